//! Turns the pages under `docs/` into the rustdoc module `manual` of each adapter crate. This crate has no public API for programs.
//!
//! `include_str!` would leave the pages' links and images broken. The adapters expand the macro only under rustdoc, so editing a page
//! rebuilds no code, and the pages add no doc tests.

use proc_macro::{Literal, TokenStream, TokenTree};
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// Expands to `pub mod manual`, with the README's table of contents and one module per page.
#[proc_macro]
pub fn manual(_: TokenStream) -> TokenStream {
    let code = modules(&root()).unwrap_or_else(|error| {
        // The API documentation is still useful without the manual.
        format!("#[doc = {:?}] pub mod manual {{}}", format!("The manual could not be read: {error}"))
    });
    code.parse().expect("page names are identifiers")
}

/// Takes the file name of a page, and expands to its text for doc tests. Each example that has a function `declare` and no
/// `main` gets one, which passes that function to `informer_examples::start!`.
#[doc(hidden)]
#[proc_macro]
pub fn page_with_starts(file: TokenStream) -> TokenStream {
    let path = root().join("docs").join(file.to_string().trim_matches('"'));
    let page = fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    TokenTree::from(Literal::string(&with_starts(&page))).into()
}

fn with_starts(page: &str) -> String {
    let start = |block: &str| match block.split_once('\n') {
        Some(("rust" | "rust,no_run", code)) if code.contains("\nfn declare(") && !code.contains("fn main(") => {
            format!("rust\n{code}fn main() {{ informer_examples::start!(declare) }}\n")
        }
        Some(_) | None => block.into(),
    };
    page.split("```").map(start).collect::<Vec<_>>().join("```")
}

/// The folder with `README.md` and `docs`: the package, or in a checkout the workspace.
fn root() -> PathBuf {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    if package.join("README.md").exists() { package.into() } else { package.join("../..") }
}

fn modules(root: &Path) -> io::Result<String> {
    let readme = fs::read_to_string(root.join("README.md"))?;
    // In a release, its links are absolute, for crates.io.
    let readme = readme.replace(concat!("](", env!("CARGO_PKG_REPOSITORY"), "/blob/HEAD/"), "](");
    let section = readme.split("\n## ").find(|section| section.starts_with("Manual"));
    let tables = section.and_then(|section| Some(&section[section.find('|')?..]));
    let tables = tables.ok_or_else(|| io::Error::other("README.md has no tables under the heading Manual"))?;
    let index = convert(&tables.replace("](docs/", "]("), root)?;
    let mut code = format!("#[doc = {:?}] pub mod manual {{", format!("Guides and reference pages.\n\n{index}"));

    let docs = root.join("docs");
    for file in fs::read_dir(&docs)? {
        let path = file?.path();
        if !path.is_file() {
            continue;
        }
        // Makes Cargo run rustdoc again when the file changes.
        _ = write!(code, "const _: &[u8] = include_bytes!({:?});", path.to_string_lossy());
        if let Some(module) = path.file_name().and_then(|name| module_name(name.to_str()?)) {
            _ = write!(code, "#[doc = {:?}] pub mod {module} {{}}", convert(&fs::read_to_string(&path)?, &docs)?);
        }
    }
    Ok(code + "}")
}

fn module_name(file: &str) -> Option<String> {
    file.strip_suffix(".md").filter(|name| !name.contains('/')).map(|name| name.replace('-', "_"))
}

/// Rewrites the links and images of a page, outside its code blocks.
fn convert(page: &str, folder: &Path) -> io::Result<String> {
    let mut output = String::new();
    for (index, mut rest) in page.split_inclusive("```").enumerate() {
        while let Some((before, text, target, after)) = next_link(rest).filter(|_| index % 2 == 0) {
            output = output + before + &link(text, target, folder)?;
            rest = after;
        }
        output += rest;
    }
    Ok(output)
}

/// Splits at the first `[text](target)`.
fn next_link(markdown: &str) -> Option<(&str, &str, &str, &str)> {
    let (start, end) = markdown.split_once("](")?;
    let ((before, text), (target, after)) = (start.rsplit_once('[')?, end.split_once(')')?);
    Some((before, text, target, after))
}

fn link(text: &str, target: &str, folder: &Path) -> io::Result<String> {
    let (file, anchor) = target.split_at(target.find('#').unwrap_or(target.len()));
    Ok(if file.is_empty() || file.contains("://") {
        format!("[{text}]({target})")
    } else if let Some(module) = module_name(file) {
        format!("[{text}](crate::manual::{module}{anchor})")
    } else if let Some(path) = file.strip_prefix("../") {
        // Other files of the repository are not in the package.
        if text.contains(path) { text.into() } else { format!("{text} (`{path}`)") }
    } else {
        format!("[{text}]({})", data_url(&folder.join(file))?)
    })
}

/// Rustdoc copies no images, so each is embedded.
fn data_url(image: &Path) -> io::Result<String> {
    let format = if image.extension().is_some_and(|extension| extension == "svg") { "svg+xml" } else { "png" };
    let bytes = fs::read(image).map_err(|error| io::Error::other(format!("{}: {error}", image.display())))?;
    Ok(bytes.iter().fold(format!("data:image/{format},"), |mut url, &byte| {
        _ = if byte.is_ascii_alphanumeric() { url.write_char(byte.into()) } else { write!(url, "%{byte:02X}") };
        url
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn converted(page: &str) -> String {
        convert(page, &root().join("docs")).unwrap()
    }

    #[test]
    fn links_to_pages_become_intra_doc_links() {
        assert_eq!(
            converted("`[::]` [a](large-clusters.md#protobuf), [b\nc](core.md), [d](#d), [e](https://e.example/e.md)"),
            "`[::]` [a](crate::manual::large_clusters#protobuf), [b\nc](crate::manual::core), [d](#d), [e](https://e.example/e.md)"
        );
    }

    #[test]
    fn links_to_the_repository_become_paths() {
        assert_eq!(converted("[`a/b.rs`](../a/b.rs), [c](../c/README.md#d)"), "`a/b.rs`, c (`c/README.md`)");
    }

    #[test]
    fn code_blocks_are_unchanged() {
        assert_eq!(converted("```\nf[0](x.md)\n```\n[a](b.md)"), "```\nf[0](x.md)\n```\n[a](crate::manual::b)");
    }

    #[test]
    fn example_that_declares_a_controller_is_started() {
        let page = with_starts(&fs::read_to_string(root().join("docs/reconciler.md")).unwrap());
        assert_eq!(page.matches("start!(declare)").count(), 1);
    }

    #[test]
    fn images_are_embedded() {
        assert!(converted("![a](event-flow.svg)").starts_with("![a](data:image/svg+xml,%3Csvg%20"));
        assert!(converted("![a](status-page.png)").starts_with("![a](data:image/png,%89PNG"));
    }

    #[test]
    fn every_page_is_a_module_and_is_in_the_index() {
        let code = modules(&root()).unwrap();
        let (index, pages) = code.split_once("pub mod manual {").unwrap();
        assert!(pages.contains("pub mod getting_started {}"));
        for file in fs::read_dir(root().join("docs")).unwrap() {
            let Some(module) = module_name(file.unwrap().file_name().to_str().unwrap()) else { continue };
            assert!(index.contains(&format!("(crate::manual::{module})")), "README.md does not list {module}");
        }
    }
}
