//! An update changes only what the program has changed.

mod generated;

use super::adapter::objects::LossyObjectMeta;
use super::adapter::{Api, DeleteOptions, Metadata};
use super::mock_server::MockServer;
use super::*;
use serde::{Deserialize, Serialize};
use serde_json::value::to_raw_value;
use serde_json::{Value, json};

/// Lacks `spec.owner`, the `protocol` of a port, `status.count` and `metadata.generateName`.
#[derive(Clone, Debug, Deserialize, Serialize)]
struct Partial {
    metadata: LossyObjectMeta,
    spec: Spec,
    status: Status,
}
informer_core::impl_object!(Partial, Widget::resource(), LossyObjectMeta);

#[derive(Clone, Debug, Deserialize, Serialize)]
struct Spec {
    size: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<String>,
    ports: Vec<Port>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
struct Port {
    port: u16,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
struct Status {
    phase: String,
}

/// Creates a Widget. Returns an API that sees all its fields, its key, and what a `Partial` reads of it.
fn setup(client: &Client) -> (Api<DynamicObject>, Key, Partial) {
    let whole = client.api_of::<DynamicObject>(Widget::resource());
    let spec = json!({"size": 1, "note": "n", "owner": "ann", "ports": [{"port": 53, "protocol": "UDP"}]});
    let created = block_on(whole.create("web", &json!({"metadata": {"generateName": "w-"}, "spec": spec}))).unwrap();
    let key = Obj::of(created).unwrap().key().to_key();
    block_on(whole.merge_patch_status(&key, &json!({"status": {"phase": "New", "count": 7}}))).unwrap();
    let partial = block_on(client.api::<Partial>().get(&key)).unwrap();
    (whole, key, partial)
}

#[test]
fn update_keeps_the_fields_that_the_type_lacks_and_removes_those_that_it_has() {
    on_single_thread(|| {
        let served = serve();
        let client = client(&served);
        let (whole, key, mut partial) = setup(&client);
        partial.spec.size = 2;
        partial.spec.note = None;
        partial.spec.ports.push(Port { port: 80 });
        let expected = json!({"size": 2, "owner": "ann", "ports": [{"port": 53, "protocol": "UDP"}, {"port": 80}]});

        // It is the type of the body that counts, whatever the type of the API.
        let preview = block_on(whole.dry_run().update(&key, &Obj::of(partial.clone()).unwrap())).unwrap();
        assert_eq!(json!(preview)["spec"], expected);
        assert_eq!(json!(block_on(whole.get(&key)).unwrap())["spec"]["size"], 1);

        block_on(client.api::<Partial>().update(&key, &partial)).unwrap();
        let stored = json!(block_on(whole.get(&key)).unwrap());
        assert_eq!(stored["spec"], expected);
        assert_eq!(stored["metadata"]["generateName"], "w-");
    });
}

#[test]
fn update_of_the_status_keeps_the_fields_that_the_type_lacks() {
    on_single_thread(|| {
        let served = serve();
        let client = client(&served);
        let (whole, key, mut partial) = setup(&client);
        partial.status.phase = "Ready".into();
        // The server ignores the spec, so this edit of an incomplete item erases nothing.
        partial.spec.ports[0].port = 54;
        let mut partial = block_on(client.api::<Partial>().update_status(&key, &partial)).unwrap();
        assert_eq!(json!(block_on(whole.get(&key)).unwrap())["status"], json!({"phase": "Ready", "count": 7}));

        partial.status.phase = "Gone".into();
        let stored: Value = block_on(whole.update_subresource(&key, "status", &partial)).unwrap();
        assert_eq!(stored["status"], json!({"phase": "Gone", "count": 7}));
    });
}

#[test]
fn update_that_edits_an_incomplete_list_item_is_refused_unless_it_is_a_conflict() {
    on_single_thread(|| {
        let served = serve();
        let client = client(&served);
        let (whole, key, mut partial) = setup(&client);
        let api = client.api::<Partial>();
        partial.spec.ports[0].port = 54;
        let error = block_on(api.update(&key, &partial)).unwrap_err();
        assert!(error.is_not_sent() && error.to_string().contains("spec.ports[0].protocol"), "{error}");

        block_on(whole.merge_patch(&key, &json!({"spec": {"owner": "bob"}}))).unwrap();
        assert!(block_on(api.update(&key, &partial)).unwrap_err().is_conflict());
        partial.spec.ports[0].port = 53;
        assert!(block_on(api.update(&key, &partial)).unwrap_err().is_conflict());
        assert_eq!(json!(block_on(whole.get(&key)).unwrap())["spec"]["ports"][0]["protocol"], "UDP");

        _ = block_on(api.delete(&key, DeleteOptions::default())).unwrap();
        assert!(block_on(api.update(&key, &partial)).unwrap_err().is_not_found());
    });
}

#[test]
fn update_with_plain_json_or_a_dynamic_object_is_one_request() {
    on_single_thread(|| {
        let object = json!({"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "a", "uid": "u", "resourceVersion": "1"}});
        let response = object.clone();
        let server = MockServer::start(false, move |_| (200, response.clone()));
        let api = client_of(&server.url).api::<Widget>();
        let key = Key::new("web", "a");
        let dynamic: DynamicObject = serde_json::from_value(object.clone()).unwrap();
        block_on(api.update(&key, &object)).unwrap();
        block_on(api.update(&key, object.as_object().unwrap())).unwrap();
        block_on(api.update(&key, &*to_raw_value(&object).unwrap())).unwrap();
        block_on(api.update(&key, &to_raw_value(&object).unwrap())).unwrap();
        block_on(api.update(&key, &dynamic)).unwrap();
        block_on(api.update(&key, &Obj::of(dynamic).unwrap())).unwrap();
        let requests = server.requests();
        assert_eq!(requests.len(), 6);
        for request in requests {
            assert!(request.head.starts_with("PUT "), "{}", request.head);
            assert_eq!(serde_json::from_str::<Value>(&request.body).unwrap(), object);
        }
    });
}

#[test]
fn update_is_not_sent_if_the_type_would_not_read_the_edit_back() {
    #[derive(Deserialize, Serialize, PartialEq, Eq, PartialOrd, Ord)]
    enum Tier {
        Gold,
        #[serde(other)]
        Unknown,
    }
    #[derive(Deserialize, Serialize)]
    struct Quotas {
        metadata: Metadata,
        spec: std::collections::BTreeMap<Tier, u32>,
    }

    on_single_thread(|| {
        let served = serve();
        let api = client(&served).api_of::<DynamicObject>(Widget::resource());
        let created =
            block_on(api.create("web", &json!({"metadata": {"name": "a"}, "spec": {"Premium": 1, "Gold": 2}})));
        let mut quotas: Quotas = created.unwrap().parse().unwrap();
        quotas.spec.remove(&Tier::Unknown);
        let error = block_on(api.update(&Key::new("web", "a"), &quotas)).unwrap_err();
        assert!(error.is_not_sent() && error.to_string().contains("spec.Unknown"), "{error}");
    });
}

#[test]
fn update_is_not_sent_if_the_object_cannot_be_read() {
    #[derive(Deserialize, Serialize)]
    struct Bare {
        metadata: Metadata,
    }

    on_single_thread(|| {
        for code in [403, 500] {
            let server = MockServer::start(false, move |_| (code, json!({"kind": "Status", "code": code})));
            let api = client_of(&server.url).api::<Widget>();
            let body = Bare { metadata: Metadata { resource_version: "1".into(), ..Metadata::default() } };
            let error = block_on(api.update(&Key::new("web", "a"), &body)).unwrap_err();
            assert_eq!((error.is_not_sent(), error.is_outcome_unknown()), (code == 500, false), "{error}");
            assert!(server.requests().iter().all(|request| request.head.starts_with("GET ")));
        }
    });
}

#[test]
fn update_accepts_a_required_field_that_the_server_omits_at_zero() {
    #[derive(Deserialize, Serialize)]
    struct Schedulable {
        metadata: Metadata,
        spec: NodeSpec,
    }
    #[derive(Deserialize, Serialize)]
    struct NodeSpec {
        unschedulable: bool,
    }

    on_single_thread(|| {
        let served = serve();
        let nodes = client(&served).api_of::<DynamicObject>("nodes".parse().unwrap());
        let node = json!({"metadata": {"name": "a"}, "spec": {"providerID": "cloud"}});
        let created = json!(block_on(nodes.create("", &node)).unwrap());

        let metadata = serde_json::from_str(&created["metadata"].to_string()).unwrap();
        let cordoned = Schedulable { metadata, spec: NodeSpec { unschedulable: true } };
        let updated = json!(block_on(nodes.update(&Key::new("", "a"), &cordoned)).unwrap());
        assert_eq!(updated["spec"], json!({"providerID": "cloud", "unschedulable": true}));
    });
}

#[test]
fn update_without_a_version_does_not_erase_a_field_that_is_added_after_its_read() {
    on_single_thread(|| {
        let reads = AtomicUsize::new(0);
        let server = MockServer::start(false, move |request| {
            if request.head.starts_with("GET ") {
                let version = reads.fetch_add(1, Ordering::Relaxed) + 1;
                let mut stored = json!({"metadata": {"name": "a", "resourceVersion": version.to_string()}});
                if version == 3 {
                    stored["binaryData"] = json!({"added": "AA=="});
                }
                return (200, stored);
            }
            let body: Value = serde_json::from_str(&request.body).unwrap();
            match body["metadata"]["resourceVersion"].as_str() {
                Some(_) => (409, json!({"kind": "Status", "code": 409, "reason": "Conflict"})),
                None => (200, body),
            }
        });
        let api = client_of(&server.url).api::<ConfigMap>();
        let error = block_on(api.update(&Key::new("web", "a"), &ConfigMap::new("a", "1"))).unwrap_err();
        assert!(error.is_not_sent() && error.to_string().contains("binaryData"), "{error}");
        assert_eq!(server.requests().len(), 5);
    });
}

#[test]
fn update_of_a_custom_resource_without_a_version_is_still_rejected_by_the_server() {
    #[derive(Deserialize, Serialize)]
    struct Sized {
        metadata: Metadata,
        spec: Value,
    }

    on_single_thread(|| {
        let served = serve();
        let api = client(&served).api::<Widget>();
        let body = Sized { metadata: Metadata { name: "a".into(), ..Metadata::default() }, spec: json!({"size": 1}) };
        block_on(api.create("web", &body)).unwrap();
        let error = block_on(api.update(&Key::new("web", "a"), &body)).unwrap_err();
        assert!(!error.is_not_sent() && error.to_string().contains("resourceVersion"), "{error}");
    });
}

#[test]
fn update_keeps_what_the_decode_function_of_the_type_drops() {
    #[derive(Deserialize, Serialize)]
    struct Stripped(ConfigMap);

    impl Object for Stripped {
        type Meta = LossyObjectMeta;

        fn resource() -> Resource {
            ConfigMap::resource()
        }

        fn metadata(&self) -> &LossyObjectMeta {
            &self.0.metadata
        }

        fn decode(json: &[u8], resource: &Resource) -> Result<Self, informer_core::object::DecodeError> {
            Ok(Stripped(ConfigMap { data: Default::default(), ..ConfigMap::decode(json, resource)? }))
        }
    }

    on_single_thread(|| {
        let served = serve();
        put(&served, "web/a", "1");
        let key = Key::new("web", "a");
        let api = client(&served).api::<Stripped>();
        let mut map = block_on(api.get(&key)).unwrap();
        map.0.metadata.labels.insert("edited", "true");
        let updated = block_on(client(&served).api::<Stripped>().update(&key, &map)).unwrap();
        assert_eq!(updated.0.metadata.labels.get("edited"), Some("true"));
        assert_eq!(block_on(client(&served).api::<ConfigMap>().get(&key)).unwrap().text(), "1");
    });
}
