//! Reloads and saves the tokens of the `oidc` auth provider.
//!
//! Many issuers invalidate a refresh token when it is used, so refreshing without saving would log kubectl out.
//! Only the two values are replaced; comments and layout stay.

use super::parse::{decode, parse};
use crate::config::auth::{Oidc, OidcTokens};
use crate::config::file;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

/// The tokens that the file holds now.
pub(crate) fn load(oidc: &Oidc) -> Option<OidcTokens> {
    tokens(&read(&oidc.file).ok()?, oidc)
}

/// Writes `new` over the tokens in the file, and returns what the file then holds.
pub(crate) fn save(oidc: &Oidc, new: &OidcTokens) -> io::Result<OidcTokens> {
    let path = fs::canonicalize(&oidc.file)?;
    // kubectl's lock file. It receives the new content, so one rename replaces the file and releases the lock.
    let mut lock = path.clone().into_os_string();
    lock.push(".lock");
    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let copy = options.write(true).create_new(true).open(&lock)?;
    let saved = write_copy(&path, copy, oidc, new).and_then(|saved| fs::rename(&lock, &path).map(|()| saved));
    saved.inspect_err(|_| drop(fs::remove_file(&lock)))
}

fn write_copy(path: &Path, mut copy: File, oidc: &Oidc, new: &OidcTokens) -> io::Result<OidcTokens> {
    let metadata = fs::metadata(path)?;
    if metadata.permissions().readonly() {
        return Err(io::ErrorKind::PermissionDenied.into());
    }
    let mut text = read(path)?;
    let old = tokens(&text, oidc).ok_or_else(|| io::Error::other("the user has changed"))?;
    let expected = OidcTokens { id: old.id.as_ref().and(new.id.clone()), refresh: new.refresh.clone() };
    for (key, old, new) in [("id-token", old.id, &new.id), ("refresh-token", old.refresh, &new.refresh)] {
        if let (Some(old), Some(new)) = (old, new) {
            text = replace(&text, key, old.expose(), new.expose());
        }
    }
    // Also keeps an issuer from injecting YAML: such a token does not read back as itself.
    if tokens(&text, oidc).as_ref() != Some(&expected) {
        return Err(io::Error::other("the tokens cannot be replaced in place"));
    }
    #[cfg(unix)]
    {
        use std::os::unix::fs::{MetadataExt, fchown};
        fchown(&copy, Some(metadata.uid()), Some(metadata.gid()))?;
    }
    copy.set_permissions(metadata.permissions())?;
    copy.write_all(text.as_bytes())?;
    copy.sync_all()?;
    Ok(expected)
}

/// Replaces `old` wherever it is the whole value of `key`.
fn replace(text: &str, key: &str, old: &str, new: &str) -> String {
    let mut result = text.to_owned();
    for (at, _) in text.rmatch_indices(old) {
        let before = text[..at].trim_end_matches(|c: char| c.is_whitespace() || "\"':>|-".contains(c));
        let next = text[at + old.len()..].chars().next();
        if before.ends_with(key) && next.is_none_or(|c| c.is_whitespace() || "\"',}".contains(c)) {
            result.replace_range(at..at + old.len(), new);
        }
    }
    result
}

fn read(path: &Path) -> io::Result<String> {
    file::read(path, file::MAX_KUBECONFIG).and_then(decode).map_err(io::Error::other)
}

fn tokens(text: &str, oidc: &Oidc) -> Option<OidcTokens> {
    let entry = parse(text).ok()?.users?.into_iter().flatten().find(|entry| entry.name.as_ref() == Some(&oidc.user))?;
    let provider = entry.user?.auth_provider?;
    let same = provider.get("idp-issuer-url")? == oidc.issuer && provider.get("client-id")? == oidc.client_id;
    same.then(|| provider.tokens())
}
