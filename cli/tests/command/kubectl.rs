//! Real kubectl against `informer serve`. It uses `$KUBECTL`, or `kubectl` from `PATH`.

use super::Running;
use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Command, Stdio};

const DEFINITION: &str = "
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: widgets, kind: Widget, shortNames: [wd]}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, properties: {size: {type: integer}}}}
";

const MANIFEST: &str = "
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: main, image: 'web:7'}]}
---
apiVersion: example.com/v1
kind: Widget
metadata: {name: w}
size: 7
";

struct Kubectl {
    program: PathBuf,
    folder: PathBuf,
}

impl Kubectl {
    fn command(&self, arguments: &str) -> Command {
        let mut command = Command::new(&self.program);
        command.args(arguments.split(' ')).arg("--kubeconfig").arg(self.folder.join("config"));
        command.env("HOME", &self.folder).stdin(Stdio::piped()).stdout(Stdio::piped());
        command
    }

    /// Returns the output. A warning counts as a failure.
    fn pipe(&self, arguments: &str, input: &str) -> Result<String, String> {
        let mut child = self.command(arguments).stderr(Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
        let output = child.wait_with_output().unwrap();
        let [out, error] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        if output.status.success() && error.is_empty() { Ok(out) } else { Err(error) }
    }

    #[track_caller]
    fn run(&self, arguments: &str) -> String {
        self.pipe(arguments, "").expect(arguments)
    }
}

impl Drop for Kubectl {
    fn drop(&mut self) {
        _ = std::fs::remove_dir_all(&self.folder);
    }
}

#[test]
#[ignore = "needs kubectl"]
fn kubectl_works_against_serve() {
    let named = std::env::var_os("KUBECTL");
    let is_found = named.is_some() || Command::new("kubectl").args(["version", "--client"]).output().is_ok();
    assert!(is_found, "kubectl is not in PATH, and KUBECTL is not set");
    let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(format!("kubectl-{}", std::process::id()));
    std::fs::create_dir_all(&folder).unwrap();
    let config = folder.join("config");
    let mut served = Running::start(&["serve", "--garbage-collect", "--write-kubeconfig", config.to_str().unwrap()]);
    served.line();
    let kubectl = Kubectl { program: named.unwrap_or("kubectl".into()).into(), folder };

    kubectl.pipe("apply -f -", DEFINITION).unwrap();
    let resources = kubectl.run("api-resources -o name");
    assert!(resources.contains("deployments.apps\n") && resources.contains("widgets.example.com\n"), "{resources}");

    kubectl.run("create configmap a --from-literal=k=v");
    assert!(kubectl.run("get cm").lines().nth(1).unwrap().starts_with("a "));
    let mut child = kubectl.command(r#"get cm -w -o jsonpath={.data.k}{"\n"}"#).spawn().unwrap();
    let mut watch = Running { lines: BufReader::new(child.stdout.take().unwrap()).lines(), child };
    assert_eq!(watch.line(), "v");
    kubectl.run(r#"patch cm a --type=json -p [{"op":"replace","path":"/data/k","value":"w"}]"#);
    assert_eq!(watch.line(), "w");

    let json =
        kubectl.run("create deployment d --image=i --port=80 --replicas=2 -o jsonpath={..containerPort}/{..replicas}");
    assert_eq!(json, "80/2");
    assert_eq!(kubectl.run("create secret generic s --from-literal=k=v -o jsonpath={.data.k}"), "dg==");

    let state = || kubectl.run("get deploy/web wd/w -o jsonpath={..image}/{..size}");
    kubectl.pipe("apply -f -", MANIFEST).unwrap();
    assert_eq!(kubectl.pipe("apply -f -", MANIFEST).unwrap().matches(" unchanged").count(), 2);
    kubectl.run(r#"patch deploy web -p {"spec":{"template":{"spec":{"containers":[{"name":"s","image":"side"}]}}}}"#);
    kubectl.pipe("apply -f -", &MANIFEST.replace('7', "8")).unwrap();
    assert_eq!(state(), "side web:8/8");
    kubectl.pipe("apply --server-side -f -", &MANIFEST.replace('7', "9")).unwrap();
    assert_eq!(state(), "side web:9/9");
    let conflict = kubectl.pipe("apply --server-side --field-manager=other -f -", MANIFEST).unwrap_err();
    assert!(conflict.contains(r#"conflict with "kubectl": .size"#), "{conflict}");
    let typo = kubectl.pipe("create -f -", &MANIFEST.replace("image", "imag")).unwrap_err();
    assert!(typo.contains(r#"unknown field "spec.template.spec.containers[0].imag""#), "{typo}");
    let list = "apiVersion: v1\nkind: List\nitems: [{apiVersion: v1, kind: ConfigMap, metadata: {name: b}}]";
    assert_eq!(kubectl.pipe("apply -f -", list).unwrap(), "configmap/b created\n");

    kubectl.run("scale deploy d --replicas=3");
    kubectl.pipe("delete --cascade=foreground -f -", MANIFEST).unwrap();
    assert_eq!(kubectl.run("get deploy,wd -o jsonpath={..metadata.name}/{..replicas}"), "d/3");
}
