//! Saved state and page tokens: released files still open, and the first list makes a preloaded cache equal the server.

use super::*;
use informer_core::LossyObjectMeta;
use informer_core::store::checkpoint::{Saved, SavedError};
use std::any::type_name;

macro_rules! released {
    ($file:literal) => {
        released!("0.1.0", $file)
    };
    ($release:literal, $file:literal) => {
        include_str!(concat!("../fixtures/", $release, "/", $file)).trim_end()
    };
}

/// The fixture names this type with another module path.
#[derive(serde::Serialize, serde::Deserialize)]
struct Pod {
    metadata: LossyObjectMeta,
}

impl Object for Pod {
    type Meta = LossyObjectMeta;
    fn resource() -> Resource {
        pods()
    }
    fn metadata(&self) -> &LossyObjectMeta {
        &self.metadata
    }
}

fn typed() -> InformerSpec<Pod> {
    InformerSpec::new().strategy(ListStrategy::Paged)
}

fn selector() -> LabelSelector {
    "l in (y,x),!m".parse().unwrap()
}

fn selected() -> InformerSpec<DynamicObject> {
    let widgets = InformerSpec::of(Resource::namespaced("example.com", "v1", "widgets", "Widget"));
    widgets.namespace("web").labels(&selector()).fields(&"metadata.name!=z".parse().unwrap())
}

fn read<T: Object>(spec: &InformerSpec<T>, file: &str) -> Result<Saved<T>, SavedError> {
    spec.read_saved(file.lines(), |json| T::decode(json.as_bytes(), &pods()))
}

fn open<T: Object>(spec: InformerSpec<T>, file: &str) -> (FactoryCore, InformerHandle<T>) {
    let factory = factory();
    let saved = read(&spec, file).unwrap();
    let informer = factory.informer(spec.preloaded(saved)).unwrap();
    (factory, informer)
}

/// A list item of a built-in kind, which has no `kind` and `apiVersion`.
fn item(name: &str, label: &str) -> String {
    object(name, "5", label).replace(r#""kind":"Pod","apiVersion":"v1","#, "")
}

fn labels<T: Object<Meta = LossyObjectMeta>>(informer: &InformerHandle<T>) -> [String; 2] {
    ["a", "b"].map(|name| informer.lister().get(&key(name)).unwrap().metadata().labels["l"].to_string())
}

/// A typed state in the current format. Its objects arrived as watch events, with fields that `Pod` drops.
fn current_file() -> String {
    let factory = factory();
    let informer = factory.informer(typed().schema("pods v1")).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&[]);
    for name in ["a", "b"] {
        let event = format!(r#"{{"type":"ADDED","object":{}}}"#, with_extra_field(&object(name, "5", "x")));
        driver.process(IoEvent::Body(driver.last.unwrap(), event.as_bytes()));
    }
    informer.saved().unwrap().lines(|pod| Ok(serde_json::to_string(pod)?)).map(|line| line.unwrap() + "\n").collect()
}

fn with_extra_field(json: &str) -> String {
    json.replace(r#""metadata""#, r#""extra":1,"metadata""#)
}

/// Preloads `file` and lists `items`. Returns the cached labels, and the objects that were decoded.
fn first_list<T: Object<Meta = LossyObjectMeta>>(
    spec: InformerSpec<T>,
    file: &str,
    items: &[String],
) -> (String, String) {
    let decoded = Arc::new(Mutex::new(String::new()));
    let log = Arc::clone(&decoded);
    let spec = spec.transform(move |object: T| {
        log.lock().push_str(&object.metadata().name);
        Ok(object)
    });
    let (factory, informer) = open(spec, file);
    let mut driver = TestDriver::take(&factory);
    driver.process(IoEvent::Start);
    driver.respond_to_list("5", items);
    (labels(&informer).concat(), decoded.lock().clone())
}

#[test]
fn released_saved_state_opens() {
    for (spec, file) in [
        (spec(), released!("dynamic.jsonl")),
        (selected(), released!("selectors.jsonl")),
        (spec().schema("pods v1"), released!("own-schema.jsonl")),
        (spec(), released!("531468e", "dynamic.jsonl")),
        (selected(), released!("531468e", "selectors.jsonl")),
        (spec().schema("pods v1"), released!("531468e", "own-schema.jsonl")),
    ] {
        let (_factory, informer) = open(spec, file);
        assert_eq!(versions(&informer), ["web/a@5", "web/b@5"]);
        assert_eq!((labels(&informer).concat(), informer.lister().version()), ("xx".into(), "5".into()));
    }
    assert_eq!(labels(&open(typed(), released!("typed.jsonl")).1), ["x", "x"]);
    assert!(matches!(read(&spec(), released!("selectors.jsonl")), Err(SavedError::Other { .. })));
    assert!(matches!(read(&spec(), released!("typed.jsonl")), Err(SavedError::OtherSchema { .. })));
}

#[test]
fn released_content_hashes_still_match() {
    let items = [item("a", "x"), item("b", "y")].map(|item| with_extra_field(&item));
    for (spec, file) in [
        (typed(), released!("531468e", "typed.jsonl")),
        (typed().without_managed_fields(), released!("531468e", "without-managed-fields.jsonl")),
    ] {
        assert_eq!(first_list(spec.schema(type_name::<Pod>()), file, &items), ("xy".into(), "b".into()));
    }
}

#[test]
fn released_page_tokens_open() {
    let all = open(spec(), released!("dynamic.jsonl")).1.lister();
    let web = open(selected(), released!("selectors.jsonl")).1.lister().namespace("web");
    for page in [
        all.page_after(released!("dynamic.token"), 5),
        web.page_after_matching(&selector(), released!("selectors.token"), 5),
    ] {
        assert_eq!(format!("{:?}", page.unwrap().objects), "[web/b@5]");
    }
}

#[test]
fn first_list_decodes_only_what_differs_from_the_saved_state() {
    let items = [item("a", "x"), item("b", "y")];
    let unnamed = spec().schema(type_name::<DynamicObject>());
    assert_eq!(first_list(unnamed, released!("dynamic.jsonl"), &items), ("xy".into(), "b".into()));
    assert_eq!(
        first_list(typed().schema("pods v1"), &current_file(), &items.map(|item| with_extra_field(&item))),
        ("xy".into(), "b".into())
    );
}

#[test]
fn recorded_hash_is_not_trusted_for_an_edited_line() {
    let items = ["a", "b"].map(|name| with_extra_field(&item(name, "x")));
    let edited = current_file().replacen(r#""l":"x""#, r#""l":"edited""#, 1);
    assert_eq!(first_list(typed().schema("pods v1"), &edited, &items), ("xx".into(), "a".into()));
}

#[test]
fn saved_state_is_identified_by_its_origin_and_not_by_display_text() {
    let file = current_file();
    let typed = || typed().schema("pods v1");
    assert!(read(&typed(), &file.replace(r#""of":"pods""#, r#""of":"reworded""#)).is_ok());
    let v2 = InformerSpec::<Pod>::of(Resource::namespaced("", "v2", "pods", "Pod")).schema("pods v1");
    let error = read(&v2, &file).unwrap_err().to_string();
    assert!(error.contains("pods (API version v1)") && error.contains("pods (API version v2)"), "{error}");
    assert_eq!(factory().informer(v2.preloaded(read(&typed(), &file).unwrap())).unwrap_err().to_string(), error);
}

#[test]
fn saved_state_and_page_tokens_of_f0307a7c_open() {
    for (spec, file) in [
        (spec(), released!("f0307a7c", "dynamic.jsonl")),
        (selected().schema("widgets v1"), released!("f0307a7c", "selectors.jsonl")),
    ] {
        let (_factory, informer) = open(spec, file);
        assert_eq!(versions(&informer), ["web/a@5", "web/b@5"]);
        assert_eq!((labels(&informer).concat(), informer.lister().version()), ("xx".into(), "5".into()));
    }
    assert_eq!(labels(&open(typed(), released!("f0307a7c", "typed.jsonl")).1), ["x", "x"]);

    let items = [item("a", "x"), item("b", "y")].map(|item| with_extra_field(&item));
    let file = released!("f0307a7c", "own-schema.jsonl");
    assert_eq!(first_list(typed().schema("pods v1"), file, &items), ("xy".into(), "b".into()));

    let all = open(spec(), released!("f0307a7c", "dynamic.jsonl")).1.lister();
    let widgets = open(selected().schema("widgets v1"), released!("f0307a7c", "selectors.jsonl")).1.lister();
    for page in [
        all.page_after(released!("f0307a7c", "dynamic.token"), 5),
        widgets.namespace("web").page_after_matching(&selector(), released!("f0307a7c", "selectors.token"), 5),
    ] {
        assert_eq!(format!("{:?}", page.unwrap().objects), "[web/b@5]");
    }
}
