//! Reads the objects of a text, a file or a folder.

use crate::error::Error;
use crate::yaml;
use serde_json::Value;
use std::borrow::Cow;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

/// Several times the largest public CRD bundles.
const MAX_BYTES: usize = 64 << 20;

#[derive(Clone, Debug)]
pub(crate) struct Fixture {
    pub(crate) object: Value,
    /// The file and the document's number, for errors.
    pub(crate) origin: String,
}

pub(crate) fn from_text(text: &str) -> Result<Vec<Fixture>, Error> {
    check_size(text.len())?;
    let documents = yaml::documents(text).map_err(|error| Error::setup("invalid YAML", error))?;
    let mut fixtures = Vec::new();
    for (number, mut document) in (1..).zip(documents.into_iter().filter(|document| !document.is_null())) {
        let is_list = document["kind"].as_str().is_some_and(|kind| kind.ends_with("List"));
        let items = document.get_mut("items").filter(|_| is_list).and_then(Value::as_array_mut).map(std::mem::take);
        let objects = items.unwrap_or_else(|| vec![document]).into_iter();
        fixtures.extend(objects.map(|object| Fixture { object, origin: format!("document {number}") }));
    }
    Ok(fixtures)
}

/// Of a folder, reads the YAML and JSON files in the order of their names, and no subfolders. As for kubectl, some of its
/// files may be empty, but not all.
pub(crate) fn from_path(path: &Path) -> Result<Vec<Fixture>, Error> {
    let fixtures = if path.is_dir() { from_folder(path)? } else { from_file(path)? };
    if fixtures.is_empty() {
        return Err(Error::setup(path.display(), "no objects passed to apply; did the command that wrote it fail?"));
    }
    Ok(fixtures)
}

fn from_folder(path: &Path) -> Result<Vec<Fixture>, Error> {
    let entries = fs::read_dir(path).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut files: Vec<_> = entries.map_err(|error: io::Error| Error::setup(path.display(), error))?;
    files.retain(|file| {
        !file.is_dir() && file.extension().is_some_and(|it| it == "yaml" || it == "yml" || it == "json")
    });
    files.sort();
    if files.is_empty() {
        return Err(Error::setup(
            path.display(),
            "the folder has no .yaml, .yml or .json file; subfolders are not read",
        ));
    }
    let fixtures = files.iter().map(|file| from_file(file)).collect::<Result<Vec<_>, _>>()?;
    Ok(fixtures.into_iter().flatten().collect())
}

fn from_file(path: &Path) -> Result<Vec<Fixture>, Error> {
    let read = || {
        let mut bytes = Vec::new();
        let result = File::open(path).and_then(|file| file.take(MAX_BYTES as u64 + 1).read_to_end(&mut bytes));
        check_size(result.map_err(|error| Error::setup("cannot read it", error))?)?;
        from_text(&decode(&bytes)?)
    };
    let mut fixtures = read().map_err(|error| Error::setup(path.display(), error))?;
    fixtures.iter_mut().for_each(|fixture| fixture.origin = format!("{}, {}", path.display(), fixture.origin));
    Ok(fixtures)
}

/// Reads UTF-8, or UTF-16 with a byte order mark, as Windows PowerShell writes it.
fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, Error> {
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(bytes);
    if is_malformed {
        return Err(Error::setup("invalid YAML", "the text is neither UTF-8 nor UTF-16, or ends within a character"));
    }
    Ok(text)
}

fn check_size(bytes: usize) -> Result<(), Error> {
    match bytes > MAX_BYTES {
        true => Err(Error::Setup(format!("the input has more than {} MiB; split it", MAX_BYTES >> 20))),
        false => Ok(()),
    }
}
