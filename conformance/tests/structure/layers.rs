//! A top-level module may import only the modules listed before it. Test code is exempt.

use crate::source::{self, is_test, read};
use std::fs;
use std::path::{Path, PathBuf};

const CORE: &str = "time rng fnv escape redact object guard event selector queue wire store decode reflector fifo listener lister informer \
    operator controller reconcile credentials leader sharding __private compat";
const RUNTIME: &str = "error sync clock guard observe config transport api cache handler informer events factory workqueue \
    reconcile controller testing metrics leader sharding manager program executor __private wrappers exports prelude compat";
/// Folders of the runtime that hold top-level modules.
const RUNTIME_GROUPS: [&str; 5] = ["base", "client", "informers", "operators", "adapters"];
const ADAPTER: &str = "time plain_writes socket transport client shared request driver items informer factory \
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

/// The first segment of each path that starts at the crate root, in a file `depth` modules below it.
fn imports(source: &str, depth: usize) -> Vec<String> {
    segments_after(&code(source).replace(&format!("use {}", "super::".repeat(depth)), "crate::"), "crate::")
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

/// The core's modules that informers must not know.
const OPERATOR_LAYERS: [&str; 3] = ["operator", "controller", "reconcile"];

/// An acknowledged stream retries its items as a controller does, and its public API has the controller's `Verdict`.
const USES_CONTROLLER: &str = "runtime/src/informers/events/acked.rs";

/// The modules of the core's `file` that re-export an item of [`OPERATOR_LAYERS`].
fn reexporting_modules(file: &str) -> Vec<String> {
    let source = read(format!("core/src/{file}"));
    let blocks = source.split("\npub mod ").skip(1);
    let blocks = blocks.filter(|block| imports(block, 1).iter().any(|layer| OPERATOR_LAYERS.contains(&layer.as_str())));
    blocks.map(|block| block.split(' ').next().unwrap().to_string()).collect()
}

/// The paths by which `source` imports from [`OPERATOR_LAYERS`].
fn operator_imports(source: &str) -> Vec<String> {
    let below = |root: &str| segments_after(&code(source), root);
    let old_paths = reexporting_modules("compat.rs");
    let plumbing = reexporting_modules("__private.rs");
    let mut found = below("informer_core::");
    found.retain(|module| OPERATOR_LAYERS.contains(&module.as_str()) || old_paths.contains(module));
    let private = below("__private::").into_iter().filter(|module| plumbing.contains(module));
    found.extend(private.map(|module| format!("__private::{module}")));
    found
}

#[test]
fn operator_imports_are_found_in_every_form() {
    let source = "use informer_core::__private::children::X;\nuse informer_core::__private::{decode, needs::Y};\n\
        use informer_core::{Key, operator::Z};\nuse informer_core::store::Goal;\nfn f() { informer_core::controller::g() }";
    assert_eq!(operator_imports(source), ["operator", "controller", "__private::children", "__private::needs"]);
}

#[test]
fn informers_import_nothing_of_the_cores_operator_layers() {
    let mut faults = Vec::new();
    for file in source::files("runtime/src/informers").into_iter().filter(|file| !is_test(file)) {
        for import in operator_imports(&read(&file)) {
            if file != Path::new(USES_CONTROLLER) || !["controller", "__private::acked"].contains(&import.as_str()) {
                faults.push(format!("{} imports {import}", file.display()));
            }
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}
