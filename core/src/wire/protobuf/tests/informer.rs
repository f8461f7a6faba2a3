//! The informer state machine on protobuf responses.

use super::*;
use crate::decode::{Codec, NoGuard};
use crate::informer::{Informer, InformerConfig, Input, Output};
use crate::object::MetadataOnly;
use crate::reflector::{End, ListStrategy};
use crate::store::Store;
use crate::time::{Deadline, Time};
use crate::wire::{Head, Request, gzip_member};

const PROTOBUF: &str = "application/vnd.kubernetes.protobuf";

struct Driver<T> {
    informer: Informer<T>,
    codec: Codec<T>,
    store: Store<T>,
    request: Option<Request>,
    now: Time,
    deadline: Option<Deadline>,
    decoded: usize,
}

impl<T: Object> Driver<T> {
    fn start(configure: impl FnOnce(&mut InformerConfig)) -> Self {
        let codec = Codec::new(PODS);
        let mut config = InformerConfig::new(PODS);
        config.accept = codec.accept();
        config.reflector.strategy = ListStrategy::Paged;
        configure(&mut config);
        let informer = Informer::new(config, 7);
        let mut driver = Driver {
            informer,
            codec,
            store: Store::new(7),
            request: None,
            now: Time::ZERO,
            deadline: None,
            decoded: 0,
        };
        driver.input(Input::Start);
        driver
    }

    #[allow(clippy::wildcard_enum_match_arm)]
    fn input(&mut self, input: Input<'_, T>) {
        self.informer.handle(self.now, input);
        self.deadline = loop {
            match self.informer.poll_output() {
                Output::Send(request) => self.request = Some(request),
                Output::Decode(mut job) => {
                    job.probe(&self.store);
                    self.decoded += job.unbuilt();
                    let decoded = job.decode(&self.codec, &self.store.indexers(), &NoGuard);
                    self.informer.handle(self.now, Input::Decoded(decoded));
                }
                Output::Commit(commit) => {
                    self.informer.handle(self.now, Input::Committed(self.store.commit(commit).into_receipt()))
                }
                Output::Wait(deadline) => break deadline,
                _ => {}
            }
        };
    }

    /// Sends a gzip response to the next request, and returns the request's `Accept` header.
    fn respond(&mut self, content_type: &str, body: &[u8]) -> &'static str {
        while self.request.is_none() {
            self.now = self.deadline.unwrap().at;
            self.input(Input::Tick);
        }
        let Request { id, accept, .. } = self.request.take().unwrap();
        let head =
            Head { content_type: Some(content_type.into()), content_encoding: Some("gzip".into()), ..Head::new(200) };
        self.input(Input::Head { id, head: &head });
        gzip_member(0, &[body]).0.chunks(9).for_each(|bytes| self.input(Input::Body { id, bytes }));
        self.input(Input::End { id, end: &End::Closed });
        accept
    }
}

#[test]
fn each_response_is_parsed_by_its_content_type() {
    let mut driver = Driver::<View<Address>>::start(|_| {});
    let accept = driver.respond(PROTOBUF, &list("PodList", "5", "next", &[pod("a", "1", "::1")]));
    assert_eq!(accept, "application/vnd.kubernetes.protobuf,application/json");
    driver.respond(
        "application/json",
        br#"{"metadata":{"resourceVersion":"5"},"items":[{"metadata":{"name":"b","resourceVersion":"2"}}]}"#,
    );
    assert_eq!(driver.store.len(), 2);
    driver.respond("application/vnd.kubernetes.protobuf;stream=watch", &frame("DELETED", "Pod", &pod("a", "6", "::1")));
    assert_eq!((driver.store.len(), driver.store.get("web/a").is_some()), (1, false));
}

#[test]
fn relist_decodes_only_changed_content() {
    let mut driver = Driver::<View<Address>>::start(|_| {});
    driver.respond(PROTOBUF, &list("PodList", "5", "", &[pod("a", "1", "::1")]));
    driver.respond(
        PROTOBUF,
        &[frame("ADDED", "Pod", &pod("b", "6", "::1")), frame("ERROR", "Status", &expired())].concat(),
    );
    driver.respond(PROTOBUF, &list("PodList", "7", "", &[pod("a", "1", "::2"), pod("b", "6", "::1")]));
    assert_eq!((driver.decoded, driver.store.len()), (3, 2));
    assert_eq!(driver.store.get("web/a").unwrap().status.as_ref().unwrap().ip.to_string(), "::2");
}

#[test]
fn streaming_list_quarantines_with_metadata_and_field_path() {
    let mut driver = Driver::<View<Address>>::start(|config| config.reflector.strategy = ListStrategy::Streaming);
    let damaged = [pod("c", "3", "::1"), vec![0xff]].concat();
    let events = [pod("a", "1", "::1"), pod("b", "2", "nowhere"), damaged].map(|pod| frame("ADDED", "Pod", &pod));
    driver.respond(PROTOBUF, &[events.concat(), end_marker("5")].concat());
    let mut errors: Vec<_> = driver.store.undecodable().map(|bad| bad.error().to_string()).collect();
    errors.sort();
    assert_eq!(errors, ["malformed or too deeply nested protobuf", "status.podIP: invalid IP address syntax"]);
    assert!(driver.store.undecodable().all(|bad| bad.metadata().labels.get("app") == Some("shop")));
    assert_eq!(driver.store.len(), 1);
}

#[test]
fn partial_metadata_is_accepted_only_if_requested() {
    let partial = list("PartialObjectMetadataList", "5", "", &[nested(1, &[bytes(1, "a"), bytes(6, "1")])]);
    let mut whole = Driver::<View<Address>>::start(|_| {});
    whole.respond(PROTOBUF, &partial);
    assert!(!whole.informer.has_synced());

    let mut driver = Driver::<MetadataOnly<View<Address>>>::start(|_| {});
    assert!(driver.respond(PROTOBUF, &partial).contains("as=PartialObjectMetadataList;"));
    // A server that cannot reduce objects sends them whole.
    let event = br#"{"type":"ADDED","object":{"kind":"Pod","metadata":{"name":"b","resourceVersion":"6"},"spec":{}}}"#;
    assert!(driver.respond("application/json", event).contains("as=PartialObjectMetadata;"));
    assert_eq!(driver.store.len(), 2);
}

#[test]
fn lowered_depth_limit_selects_json() {
    let driver = Driver::<View<Address>>::start(|config| config.reflector.limits.depth = 8);
    assert_eq!(driver.request.unwrap().accept, "application/json");
}
