//! A module may import only those of its siblings that are listed before it, or joined to it by `+`. Test code is exempt.

use std::fs;
use std::path::{Path, PathBuf};

const CORE: &str = "time rng fnv escape redact object guard event selector queue wire store decode reflector fifo listener lister informer \
    controller credentials __private";
const OPERATOR: &str = "json shell_word view field_mask fieldset openapi pruning api_versions unconverted releases \
    installation+status+pods+readiness+ready_notes+children+volumes+rollout+plan+needs controller reconcile leader sharding __private";
const RUNTIME: &str = "base client informers operators metrics adapters __private";
/// The layers inside each of the runtime's top-level modules.
const RUNTIME_PARTS: [(&str, &str); 5] = [
    ("base", "error sync clock guard observe"),
    ("client", "config transport api"),
    ("informers", "cache handler informer events factory kinds workqueue metrics"),
    ("operators", "permissions plan external reconcile controller testing metrics leader sharding manager program"),
    ("adapters", "executor wrappers exports prelude"),
];
const ADAPTER: &str = "time plain_writes socket transport client shared request driver items informer factory kinds \
                       controller standalone manager operator";

fn stem(path: &Path) -> String {
    path.file_stem().unwrap().to_str().unwrap().to_string()
}

fn entries(folder: &Path) -> Vec<PathBuf> {
    let is_test = |path: &PathBuf| ["tests", "model", "schedules"].contains(&stem(path).as_str());
    fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).filter(|path| !is_test(path)).collect()
}

fn files(path: PathBuf) -> Vec<PathBuf> {
    if path.is_dir() { entries(&path).into_iter().flat_map(files).collect() } else { vec![path] }
}

/// The first segment of each path that starts at the module `parent`, in a file `depth` modules below that.
fn imports(source: &str, parent: &str, depth: usize) -> Vec<String> {
    segments_after(&code(source).replace(&format!("use {}", "super::".repeat(depth)), parent), parent)
}

/// The source without its comments and tests, on one line.
fn code(source: &str) -> String {
    // In an exported macro, `crate` is the adapter that expands it.
    let lines =
        source.lines().take_while(|line| !["mod tests {", "#[macro_export]"].iter().any(|end| line.ends_with(end)));
    lines.map(|line| line.split("//").next().unwrap()).collect()
}

/// The segment that follows `root` in each path of `code`.
fn segments_after(code: &str, root: &str) -> Vec<String> {
    let paths = code.split(root).skip(1).flat_map(|rest| match rest.strip_prefix('{') {
        Some(group) => group.split(';').next().unwrap().split(',').collect(),
        None => vec![rest],
    });
    paths.map(|path| path.trim().chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect()).collect()
}

#[test]
fn imports_are_found_in_every_form() {
    let source = "use crate::a::X;\nuse crate::{b, c::Y};\nuse super::super::d;\nuse super::sibling;\n// crate::comment\n\
        fn f() { crate::e::g() }\nmod tests {\nuse crate::test;";
    assert_eq!(imports(source, "crate::", 2), ["a", "b", "c", "d", "e"]);
}

/// The modules in `folder`, whose path is `parent`, that have no place in `order` or import a later one.
fn faults(folder: &str, parent: &str, order: &str) -> Vec<String> {
    let mut faults = Vec::new();
    let root = crate::source::root().join(folder);
    let layer = |module: &str| order.split(' ').position(|layer| layer.split('+').any(|name| name == module));
    for module in entries(&root).into_iter().filter(|path| !["lib", "mod"].contains(&stem(path).as_str())) {
        let Some(own) = layer(&stem(&module)) else {
            faults.push(format!("{folder}: {} is in no layer", stem(&module)));
            continue;
        };
        for file in files(module) {
            let path = file.strip_prefix(&root).unwrap();
            let depth = path.components().count() - usize::from(stem(path) == "mod");
            for import in imports(&fs::read_to_string(&file).unwrap(), parent, depth) {
                if layer(&import) > Some(own) {
                    faults.push(format!("{folder}: {} imports {import}", path.display()));
                }
            }
        }
    }
    faults
}

#[test]
fn modules_import_only_lower_layers() {
    let mut found = faults("core/src", "crate::", CORE);
    found.extend(faults("operator/core/src", "crate::", OPERATOR));
    found.extend(faults("runtime/src", "crate::", RUNTIME));
    for (part, order) in RUNTIME_PARTS {
        found.extend(faults(&format!("runtime/src/{part}"), &format!("crate::{part}::"), order));
    }
    for adapter in ["runtime-tokio", "runtime-blocking", "runtime-smol"] {
        found.extend(faults(&format!("{adapter}/src"), "crate::", ADAPTER));
    }
    assert!(found.is_empty(), "{found:#?}");
}
