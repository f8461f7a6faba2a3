//! Compares the image in a container's spec with the one that the container runtime reports, which it spells differently.

const DOCKER_HUB: [&str; 3] = ["docker.io", "index.docker.io", "registry-1.docker.io"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Comparison {
    Same,
    Different,
    /// One side has only a tag and the other only a digest, or nothing is reported.
    Unknown,
}

/// Compares `wanted` with `image` and `imageID` of a container's status.
pub(super) fn compare(wanted: &str, image: &str, image_id: &str) -> Comparison {
    let wanted = Reference::parse(wanted);
    let running = Reference::parse(image);
    let is_same = if wanted.digest.is_some() {
        let reported = [running.digest, Reference::parse(image_id).digest];
        if reported == [None, None] {
            return Comparison::Unknown;
        }
        reported.contains(&wanted.digest)
    } else {
        let is_untagged = running.tag.is_none() && running.digest.is_some();
        if image.is_empty() || image.starts_with("sha256:") || is_untagged {
            return Comparison::Unknown;
        }
        wanted.names_repository_of(&running) && wanted.tag.unwrap_or("latest") == running.tag.unwrap_or("latest")
    };
    if is_same { Comparison::Same } else { Comparison::Different }
}

/// `[registry/]path[:tag][@digest]`
struct Reference<'a> {
    registry: Option<&'a str>,
    path: &'a str,
    tag: Option<&'a str>,
    digest: Option<&'a str>,
}

impl<'a> Reference<'a> {
    fn parse(text: &'a str) -> Self {
        let (name, digest) = text.split_once('@').map_or((text, None), |(name, digest)| (name, Some(digest)));
        let (registry, rest) = match name.split_once('/') {
            Some((host, rest)) if DOCKER_HUB.contains(&host) => (Some(DOCKER_HUB[0]), rest),
            Some((host, rest)) if host.contains(['.', ':']) || host == "localhost" => (Some(host), rest),
            Some(_) | None => (None, name),
        };
        let (path, tag) = rest.split_once(':').map_or((rest, None), |(path, tag)| (path, Some(tag)));
        Reference { registry, path: path.strip_prefix("library/").unwrap_or(path), tag, digest }
    }

    /// A node completes a short name with a registry of its own choice, and Docker leaves out its own.
    fn names_repository_of(&self, running: &Reference<'_>) -> bool {
        self.path == running.path && self.registry.is_none_or(|host| host == running.registry.unwrap_or(DOCKER_HUB[0]))
    }
}
