//! The messages that the troubleshooting page quotes are in the libraries' source.

use std::fs;
use std::path::Path;

fn source(path: &Path) -> String {
    match fs::read_dir(path) {
        Ok(entries) => entries.map(|entry| source(&entry.unwrap().path())).collect(),
        Err(_) if path.ends_with("tests.rs") => String::new(),
        Err(_) => fs::read_to_string(path).unwrap_or_default().split("mod tests {").next().unwrap().into(),
    }
}

#[test]
fn troubleshooting_quotes_real_messages() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let source = source(&root.join("core/src")) + &source(&root.join("runtime/src"));
    // A backslash at the end of a line continues a string literal.
    let source: String = source.split("\\\n").map(str::trim_start).collect();
    let page = fs::read_to_string(root.join("docs/troubleshooting.md")).unwrap();

    let tables = page.split("\n\n").filter(|block| block.starts_with("| Message |"));
    let cells = tables.flat_map(|table| table.lines().skip(2)).map(|row| row.split('|').nth(1).unwrap());
    let quotes: Vec<_> = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect();
    assert!(quotes.len() > 20, "{quotes:?}");
    let parts = quotes.iter().flat_map(|quote| quote.split('…')).map(str::trim);
    assert_eq!(parts.filter(|part| !source.contains(part)).collect::<Vec<_>>(), [""; 0]);
}
