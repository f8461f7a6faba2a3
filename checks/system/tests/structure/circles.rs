//! No files of these folders import each other in a circle. Test code is exempt.
//!
//! A file imports the file that defines a name, whichever `mod.rs` re-exports it. A `mod` or `pub use` line imports nothing.

use crate::source::{files, is_test, read};
use std::collections::{BTreeMap, BTreeSet};

/// Each folder, after the one at which its paths from `crate` start.
const FOLDERS: [(&str, &str); 2] =
    [("operator/core/src", "operator/core/src"), ("runtime/src", "runtime/src/operators/reconcile")];

/// A path from the crate root.
type ItemPath = Vec<String>;

/// The paths that one file names.
#[derive(Default)]
struct Module {
    imports: Vec<ItemPath>,
    /// What each `use` brings into scope, and under which name. A glob has the name `*`.
    names: Vec<(String, ItemPath)>,
}

/// Splits the code before the tests into words, `::` and single characters.
fn tokens(source: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    for line in source.lines().take_while(|line| !line.ends_with("mod tests {")) {
        let mut rest = line.split("//").next().unwrap().trim();
        while let Some(first) = rest.chars().next() {
            let word = rest.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(rest.len());
            let length = if rest.starts_with("::") { 2 } else { word.max(first.len_utf8()) };
            tokens.push(&rest[..length]);
            rest = rest[length..].trim_start();
        }
    }
    tokens
}

/// Consumes a path or a tree of paths that is relative to `path`. Returns the name and the path of each leaf.
fn leaves(tokens: &mut &[&str], mut path: ItemPath) -> Vec<(String, ItemPath)> {
    while let [token, rest @ ..] = *tokens {
        *tokens = rest;
        match *token {
            "{" => {
                let mut all = Vec::new();
                while tokens[0] != "}" {
                    all.extend(leaves(tokens, path.clone()));
                    *tokens = tokens.strip_prefix(&[","]).unwrap_or(tokens);
                }
                *tokens = &tokens[1..];
                return all;
            }
            "crate" => path.clear(),
            "super" => _ = path.pop(),
            "self" => {}
            name => path.push(name.into()),
        }
        match *tokens {
            ["::", rest @ ..] => *tokens = rest,
            ["as", alias, rest @ ..] => {
                *tokens = rest;
                return vec![(alias.to_string(), path)];
            }
            _ => break,
        }
    }
    vec![(path.last().cloned().unwrap_or_default(), path)]
}

fn parse(own: &ItemPath, source: &str) -> Module {
    let mut module = Module::default();
    let tokens = tokens(source);
    let mut tokens = tokens.as_slice();
    loop {
        match tokens {
            [] => return module,
            ["pub", "(", "in", ..] => tokens = &tokens[tokens.iter().position(|token| *token == ")").unwrap()..],
            ["pub" | ")", "use", rest @ ..] => {
                tokens = rest;
                module.names.extend(leaves(&mut tokens, own.clone()));
            }
            ["use", rest @ ..] => {
                tokens = rest;
                let names = leaves(&mut tokens, own.clone());
                module.imports.extend(names.iter().map(|(_, path)| path.clone()));
                module.names.extend(names);
            }
            [first, "::", ..] if *first != "{" => {
                module.imports.extend(leaves(&mut tokens, own.clone()).into_iter().map(|(_, path)| path));
            }
            [_, rest @ ..] => tokens = rest,
        }
    }
}

/// The module that defines `path`; `None` if it is outside of `modules`. A name of another crate counts as its user's.
fn definition<'a>(modules: &'a BTreeMap<ItemPath, Module>, path: &[String]) -> Option<&'a ItemPath> {
    let (own, module) = (1..=path.len()).rev().find_map(|length| modules.get_key_value(&path[..length]))?;
    let [name, rest @ ..] = &path[own.len()..] else { return Some(own) };
    match module.names.iter().find(|(known, target)| known == name && !target.starts_with(&path[..=own.len()])) {
        Some((_, target)) => definition(modules, &[target, rest].concat()),
        None => Some(own),
    }
}

/// Each import that is part of a circle. `sources` has each file's path from its top-level module.
fn circular_imports(sources: &[(String, String)]) -> BTreeSet<String> {
    let mut modules = BTreeMap::new();
    for (file, source) in sources {
        let own = file.trim_end_matches(".rs").trim_end_matches("/mod").split('/').map(String::from).collect();
        let module = parse(&own, source);
        modules.insert(own, module);
    }
    let mut imports: BTreeMap<_, BTreeMap<_, BTreeSet<_>>> = BTreeMap::new();
    for (own, module) in &modules {
        for (_, glob) in module.names.iter().filter(|(name, _)| name == "*") {
            assert!(!modules.contains_key(&glob[..glob.len() - 1]), "{own:?} hides its imports behind a glob");
        }
        let of_module = imports.entry(own).or_default();
        for path in &module.imports {
            if let Some(other) = definition(&modules, path).filter(|other| *other != own) {
                of_module.entry(other).or_default().insert(path.last().unwrap());
            }
        }
    }
    let mut circular = BTreeSet::new();
    for start in modules.keys() {
        let mut reached = BTreeSet::new();
        let mut pending = vec![start];
        while let Some(module) = pending.pop() {
            pending.extend(imports[module].keys().filter(|other| reached.insert(**other)));
            if let Some(names) = imports[module].get(start) {
                circular.insert(format!(
                    "{} imports {} for {}",
                    module.join("/"),
                    start.join("/"),
                    names.first().unwrap()
                ));
            }
        }
    }
    circular
}

#[test]
fn circle_is_found_through_every_form_of_import() {
    let sources = [
        ("m/mod.rs", "mod a; pub use a::A as Renamed; pub(crate) use d::D; pub struct M;"),
        ("m/a.rs", "use super::{M, b::{self, B}}; use serde::Serialize;"),
        ("m/b/mod.rs", "fn f() { c::g() }"),
        ("m/b/c.rs", "use crate::m::{D, Renamed};"),
        ("m/d.rs", "pub(in crate::m::b) struct D; // super::a::A\nmod tests {\nuse crate::m::a::A;"),
    ];
    let found = circular_imports(&sources.map(|(file, source)| (file.into(), source.into())));
    assert_eq!(
        Vec::from_iter(found),
        ["m/a imports m/b for B", "m/b imports m/b/c for g", "m/b/c imports m/a for Renamed"]
    );
}

#[test]
fn files_import_each_other_without_circles() {
    for (above, folder) in FOLDERS {
        let mut sources = Vec::new();
        for file in files(folder).iter().filter(|file| file.extension() == Some("rs".as_ref()) && !is_test(file)) {
            // The first only re-exports, and the second is a part of its parent.
            if file.ends_with("__private.rs") || file.ends_with("admission/writes.rs") {
                continue;
            }
            sources.push((file.strip_prefix(above).unwrap().to_str().unwrap().replace('\\', "/"), read(file)));
        }
        let circular = circular_imports(&sources);
        assert!(circular.is_empty(), "{folder}: {circular:#?}");
    }
}
