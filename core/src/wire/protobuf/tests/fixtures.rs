//! Compares with the protobuf and JSON pairs in the Go module `k8s.io/api`, in which every field of every kind is set.
//! `checks/peers/protobuf/generate --check` downloads the modules.

use super::*;
use crate::decode::Codec;
use crate::object::protobuf::META_VERSION;
use crate::object::protobuf::reader::field;
use crate::object::{Meta, Schema};
use crate::wire::protobuf::envelope::Envelope;
use k8s_openapi::api::core::v1::{Event, Pod, PodStatus, ResourceRequirements, Secret, Service};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::{env, format, fs, println};

fn testdata(version: &str) -> PathBuf {
    let under = |variable, path| Some(Path::new(&env::var_os(variable)?).join(path));
    let cache = under("GOMODCACHE", "").or_else(|| under("GOPATH", "pkg/mod")).or_else(|| under("HOME", "go/pkg/mod"));
    let folder = cache.unwrap_or_default().join(format!("k8s.io/api@{version}/testdata/HEAD"));
    assert!(
        folder.is_dir(),
        "k8s.io/api {version} is not in the Go module cache; run checks/peers/protobuf/generate --check"
    );
    folder
}

#[test]
#[ignore = "needs the Go module k8s.io/api"]
fn every_kind_equals_its_json() {
    for folder in ["v0.33.0", "v0.34.0", "v0.35.0", "v0.36.1", "v0.37.2", "v0.38.0"].map(testdata) {
        let files = fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path());
        let mut compared = 0;
        for file in files.filter(|file| file.extension().is_some_and(|extension| extension == "pb")) {
            let protobuf = fs::read(&file).unwrap();
            let Envelope { api_version, kind, object } = Envelope::parse(&protobuf).unwrap();
            let kind = if kind.is_empty() { "WatchEvent" } else { kind };
            // Since 1.38 these have a recursive field, so the tables mark them as JSON only. They cannot be listed.
            if kind.ends_with("SubjectAccessReview") || kind == "AuthorizationConditionsReview" {
                continue;
            }
            let mut expected: Value = serde_json::from_slice(&fs::read(file.with_extension("json")).unwrap()).unwrap();
            let schema = Schema::find(api_version, kind).unwrap_or_else(|| {
                // Types such as Status are registered in every group.
                (expected["apiVersion"], expected["kind"]) = (META_VERSION.into(), kind.into());
                Schema::find(META_VERSION, kind).expect(kind)
            });
            assert_eq!(schema.deserialize::<Value>(object), Some(expected), "{}", file.display());
            compared += 1;
        }
        println!("{compared} pairs are equal in {}", folder.display());
        assert!(compared >= 170);
    }
}

#[test]
#[ignore = "needs the Go module k8s.io/api"]
fn typed_objects_equal_their_json() {
    fn compare<T: Object + PartialEq + core::fmt::Debug>(folder: &Path) {
        let [protobuf, json] =
            ["pb", "json"].map(|end| fs::read(folder.join(format!("core.v1.{}.{end}", T::resource().kind))).unwrap());
        let object = Envelope::parse(&protobuf).unwrap().object;
        let codec = Codec::<T>::new(T::resource());
        let whole = codec.build(&json).unwrap();
        assert_eq!(T::protobuf_schema(&T::resource()).unwrap().deserialize::<T>(object).unwrap(), whole);
        let lean = codec.without_managed_fields();
        assert_eq!(lean.build_protobuf(object), lean.build(&json));
        assert_ne!(lean.build(&json).unwrap(), whole);
        let mut without_metadata = object;
        field(&mut without_metadata).unwrap();
        // A Pod's volume claim template has `managedFields` of its own.
        if T::resource() == PODS {
            field(&mut without_metadata).unwrap();
        }
        validation::check_mutations::<T>(without_metadata);
    }
    let folder = testdata("v0.36.1");
    compare::<Pod>(&folder);
    compare::<Secret>(&folder);
    compare::<Service>(&folder);
    compare::<Event>(&folder);
}

#[test]
#[ignore = "needs the Go module k8s.io/api"]
fn projection_reads_the_values_of_the_whole_object() {
    #[derive(Deserialize)]
    struct Projected {
        metadata: LossyObjectMeta,
        spec: Spec,
        status: Option<PodStatus>,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Spec {
        node_name: Option<String>,
        priority: Option<i32>,
        containers: Vec<Container>,
        /// Their fields are those of an inline message.
        ephemeral_containers: Vec<Container>,
    }
    #[derive(Deserialize)]
    struct Container {
        name: String,
        resources: Option<ResourceRequirements>,
    }
    crate::projection!(Projected of Pod);

    let schema = Projected::protobuf_schema(&Projected::resource()).unwrap();
    for folder in ["v0.33.0", "v0.36.1", "v0.37.2", "v0.38.0"].map(testdata) {
        let [protobuf, json] = ["pb", "json"].map(|end| fs::read(folder.join(format!("core.v1.Pod.{end}"))).unwrap());
        let whole = Pod::decode(&json, &PODS).unwrap();
        let spec = whole.spec.unwrap();
        let from_protobuf = schema.deserialize(Envelope::parse(&protobuf).unwrap().object).unwrap();
        for pod in [from_protobuf, Projected::decode(&json, &PODS).unwrap()] {
            assert_eq!(pod.metadata.identity(), whole.metadata.identity());
            assert!(pod.metadata.labels().eq(whole.metadata.labels()));
            assert!(pod.metadata.owners().eq(whole.metadata.owners()));
            assert_eq!(pod.spec.node_name, spec.node_name);
            assert_eq!(pod.spec.priority, spec.priority);
            assert_eq!(pod.spec.containers[0].resources, spec.containers[0].resources);
            assert_eq!(pod.spec.ephemeral_containers[0].name, spec.ephemeral_containers.as_ref().unwrap()[0].name);
            assert_eq!(pod.status, whole.status);
        }
    }
}
