//! Reads and writes of single objects.

use super::adapter::objects::Uid;
use super::adapter::requests::{Preconditions, PropagationPolicy};
use super::adapter::{Api, DeleteOptions, ListOptions};
use super::mock_server::MockServer;
use super::*;
use serde_json::{Value, json};

#[test]
fn object_is_created_read_updated_patched_and_deleted() {
    on_single_thread(|| {
        let served = serve();
        let client = client(&served);
        let key = Key::new("ns", "m");
        let created = block_on(client.api::<ConfigMap>().create("ns", &ConfigMap::new("m", "1"))).unwrap();
        assert_eq!(created.text(), "1");
        assert!(!created.metadata.uid.is_empty() && created.metadata.namespace == "ns");
        assert!(block_on(client.api::<ConfigMap>().create("ns", &ConfigMap::new("m", "1"))).unwrap_err().is_conflict());

        let mut changed = block_on(client.api::<ConfigMap>().get(&key)).unwrap();
        changed.data.insert("v".into(), "2".into());
        let updated = block_on(client.api::<ConfigMap>().update(&key, &changed)).unwrap();
        assert_eq!(updated.text(), "2");
        let stale = block_on(client.api::<ConfigMap>().update(&key, &changed)).unwrap_err();
        assert!(stale.is_conflict() && stale.to_string().contains("409"), "{stale}");

        let patched =
            block_on(client.api::<ConfigMap>().merge_patch(&key, &json!({"data": {"v": "3", "w": "4"}}))).unwrap();
        assert_eq!((patched.text(), patched.data.len()), ("3", 2));

        let with_uid = |uid: &str| Preconditions { uid: Some(uid.into()), resource_version: None };
        assert!(block_on(client.api::<ConfigMap>().delete(&key, with_uid("another"))).unwrap_err().is_conflict());
        let gone = block_on(client.api::<ConfigMap>().delete(&key, with_uid(&created.metadata.uid))).unwrap();
        assert!(gone.is_gone() && gone.object().is_none(), "deleting a ConfigMap returns a Status");
        assert_eq!(gone.uid(), Some(&Uid::new(&created.metadata.uid)));
        let gone = block_on(client.api::<ConfigMap>().get(&key)).unwrap_err();
        assert!(gone.is_not_found() && gone.to_string().contains("\"m\" not found"), "{gone}");
        assert!(block_on(client.api::<ConfigMap>().delete(&key, DeleteOptions::default())).unwrap_err().is_not_found());
    });
}

/// Otherwise a controller would remove its finalizer while the objects that it must clean up may still exist.
#[test]
fn uninstalled_resource_is_not_reported_as_a_missing_object() {
    on_single_thread(|| {
        let served = serve();
        let client = client(&served);
        for (group, version, path) in [
            ("nope.io", "v1", "DELETE /apis/nope.io/v1/namespaces/web/things/a"),
            ("apps", "v1", "DELETE /apis/apps/v1/namespaces/web/things/a"),
            ("", "v1", "DELETE /api/v1/namespaces/web/things/a"),
        ] {
            let api = client.api_of::<DynamicObject>(Resource::namespaced(group, version, "things", "Thing"));
            let key = Key::new("web", "a");
            let error = block_on(api.delete(&key, DeleteOptions::default())).unwrap_err();
            let text = error.to_string();
            assert!(text.starts_with(&format!("{path}: the API server refused: 404 NotFound: ")), "{text}");
            assert!(
                text.contains("; check that the resource is installed") && text.contains("(here: things)"),
                "{text}"
            );
            assert!(!error.is_not_found() && !error.is_conflict(), "{text}");
            assert!(!block_on(api.get(&key)).unwrap_err().is_not_found() && block_on(api.get_opt(&key)).is_err());
        }
    });
}

/// Creates an object and returns it as a cache would hold it.
fn create(api: &Api<DynamicObject>, name: &str, mut object: Value) -> Obj<DynamicObject> {
    object["metadata"]["name"] = name.into();
    Obj::of(block_on(api.create("web", &object)).unwrap()).expect("the object has a name")
}

#[test]
fn delete_applies_the_propagation_policy_and_reports_finalizers() {
    on_single_thread(|| {
        use PropagationPolicy::{Background, Foreground, Orphan};
        let served = serve();
        let jobs = client(&served).api_of::<DynamicObject>(Resource::namespaced("batch", "v1", "jobs", "Job"));
        for (name, options, waits_for) in [
            ("by-itself", DeleteOptions::default(), None),
            ("later", Background.into(), None),
            ("first", Foreground.into(), Some("foregroundDeletion")),
            ("stay", Orphan.into(), Some("orphan")),
        ] {
            let seen = create(&jobs, name, json!({"spec": {"template": {}}}));
            let other = options.clone().with_uid("another");
            assert!(block_on(jobs.delete(&seen.key().to_key(), other)).unwrap_err().is_conflict());
            let as_seen = options.with_uid(seen.uid()).with_resource_version(seen.version());
            let deletion = block_on(jobs.delete(&seen.key().to_key(), &as_seen)).unwrap();
            assert_eq!(deletion.finalizers().first().map(String::as_str), waits_for, "{name}: {deletion:?}");
            assert_eq!((deletion.is_gone(), deletion.grace_period()), (waits_for.is_none(), None), "{name}");
            let there = block_on(jobs.get(&seen.key().to_key()));
            assert_eq!(there.is_err_and(|error| error.is_not_found()), deletion.is_gone(), "{name}");
        }
        // A Job that is already waiting to orphan its Pods can be deleted with another policy.
        let after_all = block_on(jobs.delete(&Key::new("web", "stay"), Background)).unwrap();
        assert!(after_all.is_gone(), "{after_all:?}");
    });
}

#[test]
fn delete_reports_the_grace_period_of_a_pod() {
    on_single_thread(|| {
        let served = serve();
        let pods = client(&served).api_of::<DynamicObject>(Resource::namespaced("", "v1", "pods", "Pod"));
        let seconds = |seconds| DeleteOptions::default().with_grace_period(Duration::from_secs(seconds));
        let pod = json!({"spec": {"nodeName": "n", "containers": []}});
        let key = create(&pods, "p", pod).key().to_key();
        let half = block_on(pods.delete(&key, DeleteOptions::default().with_grace_period(Duration::from_millis(500))));
        let half = half.unwrap_err().to_string();
        assert!(half.contains("nothing was sent: the grace period must be whole seconds, but is 500ms"), "{half}");
        for (options, granted) in [
            (DeleteOptions::default(), Some(30)),
            (seconds(60), Some(30)), // a grace period can only be shortened
            (seconds(5), Some(5)),
            (seconds(0), None),
        ] {
            let deletion = block_on(pods.delete(&key, &options)).unwrap();
            assert_eq!(deletion.grace_period(), granted.map(Duration::from_secs), "{options:?}");
            assert_eq!((deletion.is_gone(), deletion.finalizers().len()), (granted.is_none(), 0), "{options:?}");
        }
        assert!(block_on(pods.get(&key)).unwrap_err().is_not_found());
    });
}

#[test]
fn status_is_written_through_its_subresource() {
    on_single_thread(|| {
        let served = serve();
        let client = client(&served);
        let key = Key::new("web", "w");
        let new: Widget = serde_json::from_value(json!({"metadata": {"name": "w"}})).unwrap();
        let mut widget = block_on(client.api::<Widget>().create("web", &new)).unwrap();
        widget.status = json!({"phase": "Ready", "ready": 1});
        let updated = block_on(client.api::<Widget>().update_status(&key, &widget)).unwrap();
        assert_eq!(updated.status, widget.status);
        let patched =
            block_on(client.api::<Widget>().merge_patch_status(&key, &json!({"status": {"phase": "Gone", "more": 2}})))
                .unwrap();
        assert_eq!(patched.status, json!({"phase": "Gone", "ready": 1, "more": 2}));
        assert_eq!(patched.metadata().generation, widget.metadata().generation);
        let dynamic = client.api_of::<DynamicObject>(Widget::resource());
        assert!(block_on(dynamic.get(&key)).unwrap().json().contains("\"more\":2"));
    });
}

#[test]
fn request_without_a_response_times_out() {
    on_single_thread(|| {
        let script = Script::start(|_| Reply::Silence);
        let client = client_of(&script.url()).timeout(Duration::from_millis(200));
        let started = std::time::Instant::now();
        let error = block_on(client.api::<ConfigMap>().get(&Key::new("web", "a"))).unwrap_err();
        assert!(started.elapsed() < LONG);
        assert!(matches!(error, Error::Transport { .. }), "{error}");
        assert_eq!(error.to_string(), "GET /api/v1/namespaces/web/configmaps/a: no response within 200ms");
    });
}

#[test]
fn read_that_times_out_on_a_reused_connection_reports_no_response() {
    on_single_thread(|| {
        let script =
            Script::start(|request| match request.split(' ').nth(1).and_then(|path| path.rsplit('/').next()) {
                Some("silent") => Reply::Silence,
                Some("unfinished") => Reply::talk(|stream| {
                    _ = std::io::Write::write_all(stream, b"HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n{");
                    until_closed(stream);
                }),
                _ => Reply::Respond(200, json!({"metadata": {"name": "a"}}).to_string()),
            });
        let client = client_of(&script.url());
        let impatient = client.clone().timeout(Duration::from_millis(200));
        for name in ["silent", "unfinished"] {
            block_on(client.api::<ConfigMap>().get(&Key::new("web", "a"))).unwrap();
            let error = block_on(impatient.api::<ConfigMap>().get(&Key::new("web", name))).unwrap_err();
            let request = format!("GET /api/v1/namespaces/web/configmaps/{name}");
            assert_eq!(error.to_string(), format!("{request}: no response within 200ms"));
        }
    });
}

#[test]
fn delete_takes_the_pods_of_a_job_or_replication_controller_by_default() {
    on_single_thread(|| {
        for (group, plural, policy) in [
            ("batch", "jobs", json!("Background")),
            ("", "replicationcontrollers", json!("Background")),
            ("example.com", "jobs", Value::Null),
        ] {
            let server = MockServer::start(false, |_| {
                (200, json!({"kind": "Status", "apiVersion": "v1", "status": "Success", "details": {"name": "a"}}))
            });
            let api = client_of(&server.url).api_of::<DynamicObject>(Resource::namespaced(group, "v1", plural, ""));
            _ = block_on(api.delete(&Key::new("web", "a"), DeleteOptions::default())).unwrap();
            block_on(api.delete_collection("web", &ListOptions::default(), DeleteOptions::default())).unwrap();
            for request in server.requests() {
                let options: Value = serde_json::from_str(&request.body).unwrap_or_default();
                assert_eq!(options["propagationPolicy"], policy, "{}", request.head);
            }
        }
    });
}

#[test]
fn write_that_could_take_effect_twice_is_retried_only_if_it_was_rejected() {
    on_single_thread(|| {
        let generated = json!({"metadata": {"generateName": "a-"}});
        let named = json!({"metadata": {"generateName": "a-", "name": "a"}});
        let append = json!([{"op": "add", "path": "/spec/items/-", "value": 1}]);
        for (body, code, is_retried) in
            [(&generated, 504, false), (&append, 504, false), (&generated, 429, true), (&named, 504, true)]
        {
            let has_failed = AtomicBool::new(false);
            let script = Script::start(move |_| match has_failed.swap(true, Ordering::Relaxed) {
                true => Reply::Respond(201, json!({"metadata": {"name": "a"}}).to_string()),
                false => Reply::talk(move |stream| {
                    let head = format!("HTTP/1.1 {code} X\r\nretry-after: 0\r\nconnection: close\r\n");
                    _ = std::io::Write::write_all(stream, format!("{head}content-length: 0\r\n\r\n").as_bytes());
                }),
            });
            let api = client_of(&script.url()).api::<Widget>();
            let result = match body.is_array() {
                true => block_on(api.json_patch(&Key::new("web", "a"), body)),
                false => block_on(api.create("web", body)),
            };
            assert_eq!(script.requests().len(), 1 + usize::from(is_retried), "{body} after {code}");
            assert_eq!(result.err().map(|error| error.is_outcome_unknown()), (!is_retried).then_some(true));
        }
    });
}

#[test]
fn list_fails_on_a_cycle_of_continue_tokens() {
    on_single_thread(|| {
        let pages = AtomicUsize::new(0);
        let server = MockServer::start(false, move |_| {
            let token = ["a", "b", "a", "b", ""][pages.fetch_add(1, Ordering::Relaxed)];
            (200, json!({"kind": "WidgetList", "metadata": {"resourceVersion": "1", "continue": token}, "items": []}))
        });
        let error = block_on(client_of(&server.url).api::<Widget>().list("", &ListOptions::default())).unwrap_err();
        let expected = "the list does not end: the server repeated a continue token (3 pages read)";
        assert!(error.to_string().ends_with(expected), "{error}");
    });
}
