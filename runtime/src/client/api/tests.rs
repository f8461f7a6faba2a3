use super::*;
use crate::Config;
use informer_core::{Key, Resource};
use serde_json::{Value, json};
use std::time::Duration;

const CONFIG_MAPS: Resource = Resource::namespaced("", "v1", "configmaps", "ConfigMap");

pub(super) fn update(
    resource: &Resource,
    key: &Key,
    subresource: Option<&str>,
    object: &(impl informer_core::object::UpdateBody + ?Sized),
) -> Result<ApiRequest, crate::Error> {
    let verbs = verbs::Verbs::new(resource.clone(), "");
    Ok(verbs.update::<informer_core::DynamicObject>(key.borrowed(), subresource, object)?.request)
}

#[test]
fn a_create_carries_its_kind_and_a_patch_does_not() {
    let made = ApiRequest::create(&CONFIG_MAPS, "web", &json!({"metadata": {"name": "a"}})).unwrap();
    assert_eq!(made.describe(), "POST /api/v1/namespaces/web/configmaps");
    let body: Value = serde_json::from_slice(&made.body).unwrap();
    assert_eq!((&body["kind"], &body["apiVersion"]), (&"ConfigMap".into(), &"v1".into()));
    let patch = ApiRequest::merge_patch_status(&CONFIG_MAPS, &Key::new("web", "a"), &json!({})).unwrap();
    assert_eq!(patch.describe(), "PATCH /api/v1/namespaces/web/configmaps/a/status");
    assert_eq!((patch.body.as_slice(), patch.content_type), (&b"{}"[..], "application/merge-patch+json"));
}

#[test]
fn object_of_unknown_kind_is_not_sent_and_the_error_suggests_a_fix() {
    let unknown: Resource = "widgets.v1.example.com".parse().unwrap();
    let object = json!({"metadata": {"name": "a"}});
    let refused = ApiRequest::create(&unknown, "web", &object).unwrap_err().to_string();
    assert!(
        refused.starts_with("POST /apis/example.com/v1/namespaces/web/widgets: nothing was sent: the kind of")
            && refused.contains("widgets.example.com")
            && refused.contains("Resource::dynamic"),
        "{refused}"
    );
    assert!(update(&unknown, &Key::new("web", "a"), None, &object).is_err());
    let mut known = unknown.clone();
    known.kind = "Widget".into();
    let with_kind = json!({"kind": "Widget", "metadata": {"name": "a"}});
    let made = [ApiRequest::create(&known, "web", &object), ApiRequest::create(&unknown, "web", &with_kind)];
    for made in made.map(Result::unwrap) {
        assert_eq!(serde_json::from_slice::<Value>(&made.body).unwrap()["kind"], "Widget");
    }
    // A merge patch needs no kind.
    ApiRequest::merge_patch(&unknown, &Key::new("web", "a"), &json!({})).unwrap();
    let get = ApiRequest::get(&unknown, &Key::new("web", "a")).unwrap();
    let error = get.read_object::<informer_core::DynamicObject>(200, b"7").unwrap_err().to_string();
    assert!(error.contains("its response cannot be decoded: "), "{error}");
    let create = ApiRequest::create(&known, "web", &object).unwrap();
    let error = create.read_object::<informer_core::DynamicObject>(201, b"7").unwrap_err();
    assert!(error.is_response_undecodable() && !error.is_outcome_unknown(), "{error}");
    assert!(create.read_object::<informer_core::DynamicObject>(200, b"<html>").unwrap_err().is_outcome_unknown());
}

#[test]
fn delete_sends_its_options_and_no_body_by_default() {
    let delete = |options| ApiRequest::delete(&CONFIG_MAPS, &Key::new("web", "a"), options);
    assert!(delete(DeleteOptions::default()).unwrap().body.is_empty());
    let half = delete(DeleteOptions::default().with_grace_period(Duration::from_millis(500))).unwrap_err().to_string();
    let place = "DELETE /api/v1/namespaces/web/configmaps/a: nothing was sent: the grace period must be whole seconds";
    assert!(half.starts_with(place), "{half}");
    let empty = delete(DeleteOptions::default().with_uid("")).unwrap_err();
    assert!(!empty.is_conflict() && empty.to_string().contains("the precondition uid is empty"), "{empty}");
    let delete = delete(DeleteOptions::from(PropagationPolicy::Background).with_uid("u")).unwrap();
    assert_eq!(
        (delete.describe(), delete.content_type),
        ("DELETE /api/v1/namespaces/web/configmaps/a".into(), "application/json")
    );
    let body: Value = serde_json::from_slice(&delete.body).unwrap();
    let wanted = json!({"kind": "DeleteOptions", "apiVersion": "v1", "preconditions": {"uid": "u"},
        "propagationPolicy": "Background"});
    assert_eq!(body, wanted);
    assert!(delete.read(409, b"{}").unwrap_err().is_conflict());
    let missing = json!({"kind": "Status", "reason": "NotFound", "details": {"name": "a"}, "code": 404}).to_string();
    assert!(delete.read(404, missing.as_bytes()).unwrap_err().is_not_found());
    assert!(
        !delete.read(404, b"gone").unwrap_err().is_not_found(),
        "a 404 without a Status is not from the API server"
    );
    let odd = delete.read_deletion::<informer_core::DynamicObject>(200, b"<html>").unwrap_err().to_string();
    assert!(odd.starts_with("DELETE /api/v1/namespaces/web/configmaps/a: the response is neither"), "{odd}");
}

#[test]
fn credentials_are_refreshed_once_after_a_401() {
    let config = Config::from_url("https://a").unwrap().with_client_certificate("cert", "key");
    let mut call = Call::new(ApiRequest::get(&CONFIG_MAPS, &Key::new("web", "a")).unwrap());
    let fresh = |call: &Call| call.outgoing(&config).unwrap().fresh;
    assert!(!fresh(&call));
    call.part(b"stale").unwrap();
    assert_eq!(call.answered(401), None);
    assert!(fresh(&call));
    assert_eq!(call.answered(401), Some((401, Vec::new())));
    let mut forbidden = Call::new(ApiRequest::get(&CONFIG_MAPS, &Key::new("web", "a")).unwrap());
    assert_eq!(forbidden.answered(403), Some((403, Vec::new())));
}

#[test]
fn response_size_is_limited() {
    let mut call = Call::new(ApiRequest::get(&CONFIG_MAPS, &Key::new("web", "a")).unwrap());
    let megabyte = vec![b'x'; 1 << 20];
    for _ in 0..MAX_ANSWER / megabyte.len() {
        call.part(&megabyte).unwrap();
    }
    let error = call.failed(call.clone().part(b"x").unwrap_err());
    let text = "GET /api/v1/namespaces/web/configmaps/a: the response is larger than 67108864 bytes";
    assert_eq!(error.to_string(), text);
}

#[test]
fn request_with_the_wrong_scope_is_not_sent() {
    // Its 404 would look like a deleted object.
    let nodes = Resource::cluster("", "v1", "nodes", "Node");
    let object = json!({"metadata": {"name": "a"}});
    let calls = |resource: &Resource, namespace: &str| {
        let key = Key::new(namespace, "a");
        [
            ApiRequest::get(resource, &key),
            ApiRequest::create(resource, namespace, &object),
            update(resource, &key, None, &object),
            update(resource, &key, Some("status"), &object),
            ApiRequest::merge_patch(resource, &key, &object),
            ApiRequest::merge_patch_status(resource, &key, &object),
            ApiRequest::delete(resource, &key, DeleteOptions::default()),
        ]
    };
    for (resource, namespace, wanted) in [
        (&CONFIG_MAPS, "", "nothing was sent: configmaps are namespaced: give a namespace"),
        (&nodes, "web", "nothing was sent: nodes are cluster-scoped: leave out the namespace, here \"web\""),
    ] {
        for call in calls(resource, namespace) {
            let error = call.unwrap_err();
            assert!(error.to_string().ends_with(wanted) && !error.is_not_found(), "{error}");
        }
        let right = if namespace.is_empty() { "web" } else { "" };
        assert!(calls(resource, right).iter().all(Result::is_ok));
    }
    // A resource that is known only by name is assumed to be namespaced.
    let named: Resource = "widgets.v1.example.com".parse().unwrap();
    let error = ApiRequest::get(&named, &Key::new("", "a")).unwrap_err().to_string();
    assert!(error.contains("widgets.example.com are namespaced") && error.contains("set `namespaced`"), "{error}");
}

#[test]
fn name_cannot_escape_its_path_segment() {
    for key in [("web", ""), ("web", "."), ("web", ".."), ("web", "a/b"), ("web", "a%2fb"), ("..", "a")] {
        let key = Key::new(key.0, key.1);
        let refused = ApiRequest::delete(&CONFIG_MAPS, &key, DeleteOptions::default()).unwrap_err().to_string();
        assert!(refused.contains("nothing was sent: ") && refused.contains("is not a valid"), "{refused}");
        assert!(ApiRequest::get(&CONFIG_MAPS, &key).is_err());
    }
    let odd = ApiRequest::get(&CONFIG_MAPS, &Key::new("web", "system:a?b#c \u{e9}")).unwrap();
    assert_eq!(odd.target, "/api/v1/namespaces/web/configmaps/system:a%3Fb%23c%20%C3%A9");
}

#[test]
fn numbers_are_encoded_as_the_server_writes_them() {
    let object = std::collections::BTreeMap::from([(
        "spec".to_owned(),
        (0.1_f32, 0.942_000_000_000_000_1, 3.0, 1e10_f32, i64::MAX),
    )]);
    let body = update(&CONFIG_MAPS, &Key::new("web", "a"), None, &object).unwrap().body;
    let spec = r#""spec":[0.1,0.9420000000000001,3,10000000000,9223372036854775807]"#;
    assert_eq!(String::from_utf8(body).unwrap(), format!(r#"{{"apiVersion":"v1","kind":"ConfigMap",{spec}}}"#));
}

#[test]
fn requests_that_could_address_something_else_are_not_sent() {
    use informer_core::{DynamicObject, selector::LabelSelector, wire::Verb};
    let verbs = verbs::Verbs::new(CONFIG_MAPS, "a&force=true");
    let key = Key::new("web", "a");
    let nothing = ListOptions::default().labels(LabelSelector::nothing());
    for error in [
        verbs.delete_collection("", &ListOptions::default(), &DeleteOptions::default()).unwrap_err(),
        verbs.delete_collection("web", &nothing, &DeleteOptions::default()).unwrap_err(),
        verbs.update::<DynamicObject>(key.borrowed(), Some(""), &json!({})).unwrap_err(),
        verbs.get::<DynamicObject>(key.borrowed(), Some("../b")).unwrap_err(),
        Operation::raw(Verb::Get, "version").unwrap_err(),
        Operation::raw(Verb::Get, "/a\r\nb: c").unwrap_err(),
        Operation::raw(Verb::Delete, "/pods/#a").unwrap_err(),
    ] {
        assert!(error.is_not_sent(), "{error}");
    }
    let create = verbs.create::<DynamicObject>("web", &json!({})).unwrap();
    assert_eq!(create.request().target, "/api/v1/namespaces/web/configmaps?fieldManager=a%26force%3Dtrue");
}

#[test]
fn metadata_only_update_is_refused_whatever_kind_the_body_states() {
    use informer_core::{DynamicObject, LossyObjectMeta, Obj, Object};

    #[derive(Default, serde::Serialize, serde::Deserialize)]
    struct Labels {
        metadata: LossyObjectMeta,
        data: Option<()>,
    }

    impl Object for Labels {
        type Meta = LossyObjectMeta;

        fn resource() -> Resource {
            CONFIG_MAPS
        }

        fn metadata(&self) -> &LossyObjectMeta {
            &self.metadata
        }

        fn is_metadata_only() -> bool {
            true
        }
    }

    /// Named like kube's type.
    #[derive(serde::Deserialize, serde::Serialize)]
    struct PartialObjectMeta<K>(K);

    let verbs = verbs::Verbs::new(CONFIG_MAPS, "");
    let key = Key::new("web", "a");
    let bare = json!({"kind": "ConfigMap", "metadata": {"name": "a", "resourceVersion": "1"}});
    let cached = Obj::of(serde_json::from_value::<Labels>(bare.clone()).unwrap()).unwrap();
    for subresource in [None, Some("status"), Some("finalize")] {
        for error in [
            verbs.update::<Labels>(key.borrowed(), subresource, &cached).unwrap_err(),
            verbs.update::<Labels>(key.borrowed(), subresource, &bare).unwrap_err(),
            verbs.update::<DynamicObject>(key.borrowed(), subresource, &PartialObjectMeta(bare.clone())).unwrap_err(),
        ] {
            assert!(error.is_not_sent() && error.to_string().ends_with("use merge_patch"), "{error}");
        }
    }
    assert!(verbs.update::<DynamicObject>(key.borrowed(), None, &bare).is_ok());
}
