//! The messages, pages and files that the documentation names exist.

use crate::source::{files, first_column, libraries, read, root};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

#[test]
fn troubleshooting_quotes_real_messages() {
    let webhooks: String = files("operator/webhook/src").into_iter().map(read).collect();
    // A backslash at the end of a line continues a string literal.
    let source: String = (libraries() + &webhooks).split("\\\n").map(str::trim_start).collect();
    let quotes = first_column("docs/troubleshooting.md", "Message");
    assert!(quotes.len() > 20, "{quotes:?}");
    let parts = quotes.iter().flat_map(|quote| quote.split('…')).map(str::trim);
    assert_eq!(parts.filter(|part| !source.contains(part)).collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn troubleshooting_has_every_alert() {
    let rules: String = files("runtime/src/operators/program/alerts").into_iter().map(read).collect();
    let alerts = rules.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")).map(String::from);
    assert_eq!(BTreeSet::from_iter(first_column("docs/troubleshooting.md", "Alert")), alerts.collect());
}

fn has_heading(page: &Path, anchor: &str) -> bool {
    let to_anchor = |heading: &str| {
        let kept = heading.trim_start_matches('#').trim().chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c));
        kept.collect::<String>().to_lowercase().replace(' ', "-")
    };
    read(page).lines().any(|line| line.starts_with('#') && to_anchor(line) == anchor)
}

#[test]
fn links_lead_to_files_and_headings() {
    let top_level =
        ["README.md", "ARCHITECTURE.md", "CONTRIBUTING.md", "INTERNALS.md", "CHANGELOG.md"].map(PathBuf::from);
    let pages = files("docs").into_iter().filter(|path| path.extension().is_some_and(|extension| extension == "md"));
    let mut broken = Vec::new();
    for page in pages.chain(top_level).chain(
        ["examples/README.md", "checks/README.md", "checks/README.md", "checks/peers/README.md"].map(PathBuf::from),
    ) {
        let prose: String = read(&page).split("```").step_by(2).collect();
        let links = prose.split("](").skip(1).map(|rest| rest.split(')').next().unwrap());
        for link in links.filter(|link| !link.contains("://")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { page.clone() } else { page.with_file_name(file) };
            if !root().join(&target).exists() || !(anchor.is_empty() || has_heading(&target, anchor)) {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert_eq!(broken, [""; 0]);
}

#[test]
fn architecture_names_real_files() {
    let sources =
        ["core/src", "runtime/src", "runtime/tests", "operator/core/src", "operator/webhook/src"].map(files).concat();
    let page = read("ARCHITECTURE.md");
    let named: Vec<_> = page.split('`').skip(1).step_by(2).filter(|span| span.ends_with(".rs")).collect();
    assert!(named.len() > 20, "{named:?}");
    let missing = named.into_iter().filter(|name| !sources.iter().any(|path| path.ends_with(name)));
    assert_eq!(missing.collect::<Vec<_>>(), [""; 0]);
}

/// Users do not depend on that crate. The items in the excepted paths are hidden, and only for adapters.
#[test]
fn rustdoc_examples_hide_informer_runtime() {
    let for_adapters = ["base/sync", "base/guard", "client/transport", "informers/informer/driver.rs"];
    let is_for_users =
        |path: &PathBuf| !for_adapters.iter().any(|hidden| path.starts_with(format!("runtime/src/{hidden}")));
    let mut shown = Vec::new();
    for path in files("runtime/src").into_iter().filter(is_for_users) {
        let source = read(&path);
        let docs = source.lines().filter_map(|line| line.trim().strip_prefix("///").or(line.strip_prefix("//!")));
        for line in docs.filter(|line| line.contains("informer_runtime::") && !line.starts_with(" # ")) {
            shown.push(format!("{}:{line}", path.display()));
        }
    }
    assert_eq!(shown, [""; 0]);
}
