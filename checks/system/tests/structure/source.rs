//! Reads the repository's files.

use std::fs;
use std::path::{Path, PathBuf};

pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// The file at this path from the root.
pub(crate) fn read(path: impl AsRef<Path>) -> String {
    let path = root().join(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// All files below a folder, as paths from the root.
pub(crate) fn files(folder: impl AsRef<Path>) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(root().join(&folder)).unwrap() {
        let path = folder.as_ref().join(entry.unwrap().file_name());
        if root().join(&path).is_dir() {
            found.extend(files(path));
        } else {
            found.push(path);
        }
    }
    // Each file system lists a folder in its own order.
    found.sort();
    found
}

pub(crate) fn is_test(path: &Path) -> bool {
    path.with_extension("")
        .iter()
        .any(|part| ["tests", "model", "schedules", "simulation"].iter().any(|name| part == *name))
}

/// The source of the core, the operator and the runtime, without their tests.
pub(crate) fn libraries() -> String {
    let paths = ["core/src", "operator/core/src", "runtime/src"].into_iter().flat_map(files);
    let sources = paths.filter(|path| path.extension().is_some_and(|extension| extension == "rs") && !is_test(path));
    sources.map(|path| read(path).split("mod tests {").next().unwrap().to_string()).collect()
}

/// The code spans in the first column of each table of `page` that starts with this heading.
pub(crate) fn first_column(page: &str, heading: &str) -> Vec<String> {
    let page = read(page);
    let tables = page.split("\n\n").filter(|block| block.starts_with(&format!("| {heading} |")));
    let cells = tables.flat_map(|table| table.lines().skip(2)).map(|row| row.split('|').nth(1).unwrap());
    cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).map(String::from).collect()
}
