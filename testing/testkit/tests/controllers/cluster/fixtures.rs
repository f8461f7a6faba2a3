//! Fixtures give the same objects on both servers.

use informer_core::__private::wire::rfc3339;
use informer_testkit::Cluster;
use serde_json::{Value, json};
use std::fs;
use std::time::SystemTime;

on_both_servers!(a_folder_is_applied_with_its_crds_first, large_files_are_applied, objects_are_read_and_written);

const CRD: &str = include_str!("../../../../../examples/src/bugs/crd.yaml");

fn names(cluster: &Cluster, resource: &str) -> Vec<String> {
    let name = |it: &Value| ["namespace", "name"].map(|field| it["metadata"][field].as_str().unwrap()).join("/");
    cluster.list(resource).unwrap().iter().map(name).collect()
}

fn a_folder_is_applied_with_its_crds_first(cluster: Cluster) {
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| fs::write(folder.path().join(name), text).unwrap();
    let error = || cluster.apply_file(folder.path()).unwrap_err().to_string();
    write("README.md", "not: [yaml");
    assert!(error().contains("has no .yaml, .yml or .json file"));

    let database = |name: &str, replicas: u32| {
        let metadata = json!({"name": name, "namespace": "new"});
        json!({"apiVersion": "example.com/v1", "kind": "Database", "metadata": metadata, "replicas": replicas})
    };
    write("a.json", &json!({"kind": "List", "items": [database("b", 1), database("a", 1)]}).to_string());
    write("b.yml", &database("a", 2).to_string());
    write("z.yaml", CRD);
    cluster.apply_file(folder.path()).unwrap();
    assert_eq!(names(&cluster, "databases"), ["new/a", "new/b"]);
    assert_eq!(cluster.get("Database", "new/a").unwrap().unwrap()["replicas"], 2);

    write("c.yaml", &format!("{}\n---\nkind: Database", database("c", 1)));
    assert!(error().contains("c.yaml, document 2: it has no apiVersion"), "{}", error());
    fs::File::create(folder.path().join("d.yaml")).unwrap().set_len((64 << 20) + 1).unwrap();
    assert!(error().contains("d.yaml: the input has more than 64 MiB"), "{}", error());

    cluster.delete("customresourcedefinitions", "databases.example.com").unwrap();
    assert!(cluster.list("databases").unwrap_err().to_string().contains("not served"));
}

fn large_files_are_applied(cluster: Cluster) {
    let field = |at| format!("          field{at}: {{type: string, description: {}}}\n", "word ".repeat(60));
    cluster.apply(&format!("{CRD}{}", (0..3_000).map(field).collect::<String>())).unwrap();
    cluster.apply("{apiVersion: example.com/v1, kind: Database, metadata: {name: a}, field2999: x}").unwrap();
    let map = |at| format!("---\napiVersion: v1\nkind: ConfigMap\nmetadata: {{name: map-{at}}}\n");
    cluster.apply(&(0..2_000).map(map).collect::<String>()).unwrap();
    assert_eq!(names(&cluster, "configmaps").len(), 2_000);
    let error = cluster.apply(&format!("{}data: {{a: {}}}", map(0), "x".repeat(8 << 20))).unwrap_err();
    assert!(error.to_string().contains("too large: limit is 3145728"), "{error}");
}

fn objects_are_read_and_written(cluster: Cluster) {
    const POD: &str = "
        apiVersion: v1
        kind: Pod
        metadata: {name: a, namespace: web, finalizers: [example.com/hold]}
        spec:
          nodeName: node
          serviceAccountName: missing
          enableServiceLinks: no
          containers: [{name: c, image: i}]
          volumes: [{name: v, secret: {secretName: s, defaultMode: 0400}}]
        status: {phase: Running}";
    let earlier = rfc3339(SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() - 3_600);
    cluster.apply(POD).unwrap();
    let pod = cluster.get("pods", "web/a").unwrap().unwrap();
    assert_eq!(pod["spec"]["volumes"][0]["secret"]["defaultMode"], 256);
    assert_eq!((&pod["spec"]["enableServiceLinks"], &pod["status"]["phase"]), (&json!(false), &json!("Running")));
    assert!(pod["metadata"]["creationTimestamp"].as_str().unwrap() > earlier.as_str());
    assert_eq!(cluster.list("Pod").unwrap(), [pod]);
    assert_eq!(names(&cluster, "services"), [""; 0]);

    cluster.patch("pods", "web/a", &json!({"status": {"phase": "Succeeded"}})).unwrap();
    cluster.delete("pods", "web/a").unwrap();
    assert_eq!(cluster.get("pods", "web/a").unwrap().unwrap()["status"]["phase"], "Succeeded");
    assert!(cluster.apply(POD).unwrap_err().to_string().contains("it is being deleted"));
    cluster.patch("pods", "web/a", &json!({"metadata": {"finalizers": null}})).unwrap();
    assert_eq!(cluster.get("pods", "web/a").unwrap(), None);
}

#[test]
fn an_empty_file_is_refused_and_utf_16_is_read() {
    let cluster = Cluster::simulated().unwrap();
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("a.yaml");
    for empty in ["", "# nothing\n---\n", "{kind: List, items: []}"] {
        fs::write(&file, empty).unwrap();
        for path in [&file, folder.path()] {
            assert!(cluster.apply_file(path).unwrap_err().to_string().contains("no objects passed to apply"));
        }
    }

    let text =
        |name: &str| format!("\u{feff}{{apiVersion: v1, kind: ConfigMap, metadata: {{name: {name}}}, data: {{a: é}}}}");
    let little: Vec<u8> = text("little").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let big: Vec<u8> = text("big").encode_utf16().flat_map(u16::to_be_bytes).collect();
    for (name, bytes) in [("little", &little[..]), ("big", &big), ("utf8", text("utf8").as_bytes())] {
        fs::write(folder.path().join(format!("{name}.yaml")), bytes).unwrap();
        cluster.apply_file(folder.path()).unwrap();
        assert_eq!(cluster.get("configmaps", name).unwrap().unwrap()["data"]["a"], "é");
    }
    fs::write(&file, &little[..little.len() - 1]).unwrap();
    assert!(cluster.apply_file(&file).unwrap_err().to_string().contains("ends within a character"));
}
