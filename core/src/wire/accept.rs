//! Content negotiation: the `Accept` header of a list or watch, and the parser for the response's `Content-Type`.

use super::limits::DEPTH;
use super::protobuf::frames::Frames as ProtobufFrames;
use super::protobuf::list::List;
use super::{FrameDecoder as JsonFrames, Head, Limits, ListDecoder, ListEnd, Progress, RawBatch, Verb, WireError};
use crate::object::Version;
use crate::object::protobuf::PARTIAL_KIND;

const PROTOBUF: &str = "application/vnd.kubernetes.protobuf";

/// The representations that an informer requests. The default is whole objects in JSON;
/// [`Codec::accept`](crate::decode::Codec::accept) returns the best that a codec can decode.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Accept {
    pub(crate) protobuf: bool,
    pub(crate) metadata_only: bool,
}

impl Accept {
    /// True if protobuf is preferred. JSON is always accepted as well.
    pub fn prefers_protobuf(self) -> bool {
        self.protobuf
    }

    /// Turns protobuf off if `limits` has a depth below the default, which only the JSON parser can enforce.
    pub(crate) fn within(self, limits: Limits) -> Self {
        Accept { protobuf: self.protobuf && limits.depth >= DEPTH, ..self }
    }

    pub(crate) fn header(self, verb: Verb) -> &'static str {
        let all = match (self.metadata_only, verb == Verb::List) {
            (false, _) => "application/vnd.kubernetes.protobuf,application/json",
            (true, true) => {
                "application/vnd.kubernetes.protobuf;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,\
                 application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json"
            }
            (true, false) => {
                "application/vnd.kubernetes.protobuf;as=PartialObjectMetadata;g=meta.k8s.io;v=v1,\
                 application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1,application/json"
            }
        };
        all.split_once(',').filter(|_| !self.protobuf).map_or(all, |(_, json)| json)
    }

    pub(crate) fn list_parser(self, head: &Head, limits: Limits) -> ListParser {
        self.parser(head, || ListDecoder::new(limits), || List::new(limits))
    }

    pub(crate) fn watch_parser(self, head: &Head, limits: Limits) -> WatchParser {
        self.parser(head, || JsonFrames::new(limits), || ProtobufFrames::new(limits))
    }

    fn parser<J, P>(self, head: &Head, json: impl FnOnce() -> J, protobuf: impl FnOnce() -> P) -> Parser<J, P> {
        let media_type = head.content_type.as_deref().and_then(|value| value.split(';').next()).unwrap_or_default();
        let is_protobuf = self.protobuf && media_type.trim().eq_ignore_ascii_case(PROTOBUF);
        let format = if is_protobuf { Format::Protobuf(protobuf()) } else { Format::Json(json()) };
        Parser { format, metadata_only: self.metadata_only }
    }
}

pub(crate) type ListParser = Parser<ListDecoder, List>;
pub(crate) type WatchParser = Parser<JsonFrames, ProtobufFrames>;

/// Parses one response body in either encoding.
pub(crate) struct Parser<J, P> {
    format: Format<J, P>,
    metadata_only: bool,
}

/// A value for one of the two wire formats, such as its parser.
enum Format<J, P> {
    Json(J),
    Protobuf(P),
}

impl ListParser {
    pub(crate) fn feed(&mut self, bytes: &[u8], out: &mut RawBatch) -> Result<(), WireError> {
        out.metadata_only = self.metadata_only;
        match &mut self.format {
            Format::Json(list) => list.feed(bytes, out),
            Format::Protobuf(list) => list.feed(bytes, out),
        }
    }

    /// The list's version, which is empty until its metadata is parsed.
    pub(crate) fn version(&self) -> &Version {
        match &self.format {
            Format::Json(list) => list.version(),
            Format::Protobuf(list) => list.version(),
        }
    }

    pub(crate) fn finish(self) -> Result<ListEnd, WireError> {
        let mut end = match self.format {
            Format::Json(list) => list.finish(),
            Format::Protobuf(list) => list.finish(),
        }?;
        if self.metadata_only && end.kind.strip_suffix("List") == Some(PARTIAL_KIND) {
            end.kind = "List".into(); // matches every resource
        }
        Ok(end)
    }
}

impl WatchParser {
    pub(crate) fn is_inside_frame(&self) -> bool {
        match &self.format {
            Format::Json(frames) => !frames.is_clean(),
            Format::Protobuf(frames) => frames.is_inside_frame(),
        }
    }

    pub(crate) fn feed(&mut self, bytes: &[u8], out: &mut RawBatch) -> Result<Progress, WireError> {
        out.metadata_only = self.metadata_only;
        match &mut self.format {
            Format::Json(frames) => frames.feed(bytes, out),
            Format::Protobuf(frames) => frames.feed(bytes, out),
        }
    }
}
