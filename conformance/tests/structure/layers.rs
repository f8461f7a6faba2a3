//! A top-level module may import only the modules listed before it. Test code is exempt.

use std::fs;
use std::path::{Path, PathBuf};

const CORE: &str = "time rng escape redact object guard event selector queue wire store decode reflector fifo listener lister informer \
    operator controller reconcile credentials leader sharding __private compat";
const RUNTIME: &str = "error sync clock guard observe config transport api cache handler informer events factory workqueue \
    reconcile controller testing metrics leader sharding manager program executor __private wrappers exports prelude compat";
/// Folders of the runtime that hold top-level modules.
const RUNTIME_GROUPS: [&str; 5] = ["base", "client", "informers", "operators", "adapters"];
const ADAPTER: &str =
    "time socket transport client shared request driver items informer factory controller standalone manager operator";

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

/// The first segment of each path that starts at the crate root, in a file `depth` modules below it.
fn imports(source: &str, depth: usize) -> Vec<String> {
    // In an exported macro, `crate` is the adapter that expands it.
    let lines =
        source.lines().take_while(|line| !["mod tests {", "#[macro_export]"].iter().any(|end| line.ends_with(end)));
    let code = lines.map(|line| line.split("//").next().unwrap()).collect::<String>();
    let code = code.replace(&format!("use {}", "super::".repeat(depth)), "crate::");
    let paths = code.split("crate::").skip(1).flat_map(|rest| match rest.strip_prefix('{') {
        Some(group) => group.split(';').next().unwrap().split(',').collect(),
        None => vec![rest],
    });
    paths.map(|path| path.trim().chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect()).collect()
}

#[test]
fn imports_are_found_in_every_form() {
    let source = "use crate::a::X;\nuse crate::{b, c::Y};\nuse super::super::d;\nuse super::sibling;\n// crate::comment\n\
        fn f() { crate::e::g() }\nmod tests {\nuse crate::test;";
    assert_eq!(imports(source, 2), ["a", "b", "c", "d", "e"]);
}

#[test]
fn modules_import_only_lower_layers() {
    let mut faults = Vec::new();
    let adapters = ["runtime-tokio", "runtime-blocking", "runtime-smol"].map(|name| (name, ADAPTER));
    for (name, order) in [("core", CORE), ("runtime", RUNTIME)].into_iter().chain(adapters) {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(name).join("src");
        let compat = fs::read_to_string(root.join("compat.rs")).unwrap_or_default();
        let layer = |module: &str| order.split(' ').position(|layer| layer == module);
        let is_group = |path: &Path| name == "runtime" && RUNTIME_GROUPS.contains(&stem(path).as_str());
        let modules =
            entries(&root).into_iter().flat_map(|path| if is_group(&path) { entries(&path) } else { vec![path] });
        for module in modules.filter(|path| stem(path) != "lib") {
            let Some(own) = layer(&stem(&module)) else {
                faults.push(format!("{name}: {} is in no layer", stem(&module)));
                continue;
            };
            for file in files(module.clone()) {
                let path = file.strip_prefix(module.parent().unwrap()).unwrap();
                let depth = path.components().count() - usize::from(stem(path) == "mod");
                for import in imports(&fs::read_to_string(&file).unwrap(), depth) {
                    if layer(&import) > Some(own) || compat.contains(&format!("pub mod {import} {{")) {
                        faults.push(format!("{name}: {} imports {import}", path.display()));
                    }
                }
            }
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}
