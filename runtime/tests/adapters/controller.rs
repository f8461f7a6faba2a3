//! A controller that owns children, end to end.

use super::adapter::DeleteOptions;
use super::adapter::triggers::generation_changed;
use super::*;
use serde_json::json;

pub(crate) fn put_widget(served: &informer_sim::Served, name: &str) {
    let metadata = json!({"name": name, "namespace": "web"});
    let json = json!({"apiVersion": "example.com/v1", "kind": "Widget", "metadata": metadata});
    served.with(|server, _| server.put(&Widget::resource(), &json.to_string()).unwrap());
}

#[test]
fn owned_child_is_created_and_recreated_after_a_delete() {
    on_runtime(|| {
        let served = serve();
        for name in ["a", "b", "c"] {
            put_widget(&served, name);
        }
        let factory = factory(&served);
        let maps = factory.informer::<ConfigMap>();
        let children = maps.lister();
        let client = factory.client().clone();
        let controller =
            Controller::new(factory.informer::<Widget>()).when(generation_changed()).owns(&maps).workers(2);
        let running = controller.start(move |key, cx| {
            let client = client.clone();
            let has_child = children.get(&key).is_some();
            reconcile!({
                let Some(widget) = cx.get(&key) else { return Ok(Outcome::done()) };
                if !has_child {
                    let owner = json!({
                        "apiVersion": "example.com/v1", "kind": "Widget", "name": key.name(),
                        "uid": widget.uid().to_string(), "controller": true,
                    });
                    let child = json!({"metadata": {"name": key.name(), "ownerReferences": [owner]}});
                    match wait!(client.api::<ConfigMap>().create(key.namespace(), &child)) {
                        Err(error) if error.is_conflict() => {} // the cache has not seen it yet
                        result => drop(result?),
                    }
                }
                wait!(client.api::<Widget>().merge_patch_status(&key, &json!({"status": {"ready": true}})))?;
                Ok(Outcome::done())
            })
        });
        factory.start();
        let lister = maps.lister();
        eventually("three children", || lister.len() == 3);
        let key = Key::new("web", "b");
        let first = lister.get(&key).unwrap().uid().to_uid();
        assert!(
            block_on(factory.client().api::<ConfigMap>().delete(&key, DeleteOptions::default())).unwrap().is_gone()
        );
        eventually("the child is recreated", || lister.get(&key).is_some_and(|child| child.uid() != first));
        assert_eq!(block_on(factory.client().api::<Widget>().get(&key)).unwrap().status["ready"], true);
        eventually("the controller is idle", || running.is_idle());
        running.stop();
        block_on(running.wait(STOP)).unwrap();
        assert!(running.counts().done >= 4);
        assert_eq!(running.counts().panics, 0);
        block_on(factory.stop(STOP)).unwrap();
        assert_eq!(task_count(&factory), 0);
    });
}
