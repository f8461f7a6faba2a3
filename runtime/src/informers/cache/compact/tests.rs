use super::*;
use informer_core::DynamicObject;
use serde_json::json;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

/// Text that does not compress.
fn noise(seed: usize, bytes: usize) -> String {
    (0..bytes / 16)
        .map(|at| format!("{:016x}", BuildHasherDefault::<DefaultHasher>::new().hash_one((seed, at))))
        .collect()
}

/// Packs `count` objects, checks that they unpack unchanged, and returns their size in percent of the original.
fn packed_percent(plural: &'static str, count: usize, owner_and_spec: impl Fn(usize) -> (usize, String)) -> usize {
    let resource = Resource::cluster("example.com", "v1", plural, "Widget");
    let pack = |n| {
        let (owner, spec) = owner_and_spec(n);
        let metadata = json!({"name": noise(n, 16), "ownerReferences": [{"uid": owner.to_string()}]});
        let json = json!({"metadata": metadata, "spec": spec}).to_string();
        (Compact::<DynamicObject>::decode(json.as_bytes(), &resource).unwrap(), json)
    };
    let objects: Vec<_> = (0..count).map(pack).collect();
    assert!(objects.iter().all(|(object, json)| object.unpack().json() == json));
    let packed: usize = objects.iter().map(|(object, _)| object.packed.size()).sum();
    100 * packed / objects.iter().map(|(_, json)| json.len()).sum::<usize>()
}

#[test]
fn objects_of_one_owner_share_a_dictionary() {
    assert!(packed_percent("interleaved", 200, |n| (n % 5, noise(n % 5, 2000))) < 12);
}

#[test]
fn dictionary_is_replaced_when_objects_change() {
    assert!(packed_percent("changing", 200, |n| (0, noise(n / 100, 2000))) < 12);
}

#[test]
fn replicas_stay_under_twice_their_first_size_through_any_number_of_templates() {
    // Replicas; bytes of the template, and how often it repeats them; bytes that differ between replicas.
    for case in [(200, 2000, 1, 32), (20, 8000, 1, 32), (100, 400, 8, 32), (50, 1200, 1, 800)] {
        let (count, shared, repeats, own) = case;
        let resource = Resource::dynamic("example.com", "v1", &format!("{case:?}"), "Widget", false);
        let pack = |template: &str, seed| {
            Packed::new((noise(seed, own) + template).as_bytes(), None, &resource, Some("owner"))
        };
        let size = |replicas: &[Packed]| replicas.iter().map(Packed::size).sum::<usize>();
        let template = noise(usize::MAX, shared).repeat(repeats);
        let mut replicas: Vec<_> = (0..count).map(|n| pack(&template, n)).collect();
        let first = size(&replicas);
        for round in 1..30 {
            let template = noise(usize::MAX - round, shared).repeat(repeats);
            replicas.iter_mut().zip(round * count..).for_each(|(replica, seed)| *replica = pack(&template, seed));
            assert!(size(&replicas) < 2 * first, "{case:?}, round {round}: {first} grew to {}", size(&replicas));
        }
    }
}

#[test]
fn compression_resumes_after_many_incompressible_objects() {
    assert!(packed_percent("recovering", 1600, |n| (0, noise(n.min(800), 1000))) < 58);
}

#[test]
fn incompressible_and_large_objects_do_not_grow() {
    assert!(packed_percent("random", 50, |n| (0, noise(n, 2000))) <= 101);
    assert!(packed_percent("large", 4, |n| (0, noise(n, 100_000))) <= 101);
}

#[test]
fn object_that_does_not_fit_the_type_is_rejected_on_arrival() {
    let error = Compact::<DynamicObject>::decode(br#"{"kind": 5}"#, &"pods".parse().unwrap()).unwrap_err();
    assert!(error.to_string().starts_with("kind: invalid type"), "{error}");
}

#[test]
fn serde_round_trip_keeps_the_whole_object() {
    let json =
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"generateName": "a-"}, "data": {"k": "c2VjcmV0"}});
    let secret: Compact<DynamicObject> = serde_json::from_value(json.clone()).unwrap();
    assert_eq!(serde_json::to_value(&secret).unwrap(), json);
    assert_eq!(secret.api_version_and_kind(), ("v1".into(), "Secret".into()));
    assert!(secret.is_same(&secret.clone()) && !format!("{secret:?}").contains("c2VjcmV0"));
}

#[cfg(feature = "protobuf")]
mod read {
    use super::*;
    use informer_core::{MetadataOnly, projection};

    const PODS: Resource = Resource::namespaced("", "v1", "pods", "Pod");
    const JSON: &[u8] = br#"{"metadata":{"name":"a"},"spec":{"nodeName":"n"}}"#;
    const PROTOBUF: &[u8] = b"\x0a\x03\x0a\x01a\x12\x03\x52\x01n";

    #[derive(Debug, Deserialize)]
    struct Placement {
        metadata: LossyObjectMeta,
        spec: Option<Spec>,
    }
    #[derive(Debug, Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Spec {
        node_name: String,
    }
    projection!(Placement, PODS);

    #[derive(Debug, Deserialize)]
    struct Misspelled {
        specs: Option<Spec>,
    }
    projection!(Misspelled, PODS, without metadata);

    fn from_protobuf() -> Compact<DynamicObject> {
        Compact::decode_protobuf(PROTOBUF, Placement::protobuf_schema(&PODS).unwrap(), &PODS).unwrap()
    }

    #[test]
    fn protobuf_json_and_saved_state_give_one_value() {
        for pod in [from_protobuf(), Compact::decode(JSON, &PODS).unwrap(), serde_json::from_slice(JSON).unwrap()] {
            assert_eq!(pod.read::<Placement>().unwrap().spec.unwrap().node_name, "n");
        }
    }

    #[test]
    fn unknown_field_is_an_error_unless_json_could_have_it() {
        let error = from_protobuf().read::<Misspelled>().unwrap_err().to_string();
        assert!(error.contains("Misspelled from a: Pod is not known to have specs (did you mean spec?)"), "{error}");
        let newer = Compact::<DynamicObject>::decode(br#"{"metadata":{},"specs":{"nodeName":"n"}}"#, &PODS).unwrap();
        assert!(newer.read::<Misspelled>().unwrap().specs.is_some());
    }

    #[test]
    fn omitted_field_is_zero_and_an_unset_one_is_named_with_its_fix() {
        #[derive(Debug, Deserialize)]
        struct Started {
            status: Status,
        }
        #[derive(Debug, Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Status {
            start_time: String,
        }
        projection!(Started, PODS, without metadata);

        let pending = Compact::<DynamicObject>::decode(br#"{"metadata":{},"spec":{},"status":{}}"#, &PODS).unwrap();
        assert_eq!(pending.read::<Placement>().unwrap().spec.unwrap().node_name, "");
        let error = pending.read::<Started>().map(|pod| pod.status.start_time).unwrap_err().to_string();
        assert!(error.contains("status.startTime can be unset; use Option"), "{error}");
    }

    #[test]
    fn field_without_rename_all_is_an_error_in_json_too() {
        #[derive(Debug, Deserialize)]
        struct Typed {
            api_version: Option<String>,
        }
        projection!(Typed, PODS, without metadata);

        let pod = Compact::<DynamicObject>::decode(JSON, &PODS).unwrap();
        let error = pod.read::<Typed>().map(|pod| pod.api_version).unwrap_err().to_string();
        assert!(error.contains("the server writes api_version as apiVersion"), "{error}");
    }

    #[test]
    fn another_kind_and_a_cache_of_metadata_are_errors() {
        let node = Compact::<DynamicObject>::decode(JSON, &Resource::cluster("", "v1", "nodes", "Node")).unwrap();
        let error = node.read::<Placement>().unwrap_err().to_string();
        assert!(error.contains("it is a projection of v1 pods, not of v1 nodes"), "{error}");
        let partial = Compact::<MetadataOnly<Placement>>::decode(br#"{"metadata":{"name":"a"}}"#, &PODS).unwrap();
        assert!(partial.read::<Placement>().unwrap_err().to_string().contains("the cache has only metadata"));
    }
}
