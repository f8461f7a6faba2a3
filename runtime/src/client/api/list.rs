//! [`ListOptions`] and [`ObjectList`]: lists that are read from the server, not from a cache.

use super::altered_caches::note_fetched;
use super::request::ApiRequest;
use crate::base::error::Error;
use informer_core::object::DecodeError;
use informer_core::selector::{FieldSelector, LabelSelector};
use informer_core::wire::{Limits, ListDecoder, RawBatch, RawItem};
use informer_core::{Object, Version};
use std::fmt;

/// The page size of client-go's pager and of kubectl.
pub(super) const DEFAULT_PAGE_SIZE: u32 = 500;

/// Selects the objects for a list or a collection delete. The default selects all objects.
///
/// ```
/// # use informer_runtime::adapters::exports as informer_tokio;
/// use informer_tokio::ListOptions;
///
/// let running = ListOptions::default().labels("app=shop".parse()?).fields("status.phase=Running".parse()?);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, Default)]
#[doc(alias = "ListParams")]
pub struct ListOptions {
    labels: LabelSelector,
    fields: FieldSelector,
    page_size: Option<u32>,
}

impl ListOptions {
    /// Selects by label. If called twice, both selectors apply.
    ///
    /// See the example on [`ListOptions`].
    #[must_use]
    pub fn labels(mut self, selector: LabelSelector) -> Self {
        self.labels = self.labels.and(selector);
        self
    }

    /// Selects by field. If called twice, both selectors apply.
    ///
    /// See the example on [`ListOptions`].
    #[must_use]
    pub fn fields(mut self, selector: FieldSelector) -> Self {
        self.fields = self.fields.and(selector);
        self
    }

    /// Sets the number of objects per response. The default is 500, and 0 turns paging off.
    #[must_use]
    #[doc(alias = "limit")]
    pub fn page_size(mut self, objects: u32) -> Self {
        self.page_size = Some(objects);
        self
    }

    pub(super) fn limit(&self) -> u32 {
        self.page_size.unwrap_or(DEFAULT_PAGE_SIZE)
    }
}

/// The objects of a list, or of one page of it.
#[derive(Clone)]
#[non_exhaustive]
pub struct ObjectList<T> {
    /// The objects, in the server's order.
    pub items: Vec<T>,
    /// The version of the collection at which the list was read.
    pub resource_version: Version,
    /// The token for the next page; `None` at the end of the list.
    pub continue_token: Option<String>,
}

impl<T> ObjectList<T> {
    /// Iterates over the objects.
    pub fn iter(&self) -> std::slice::Iter<'_, T> {
        self.items.iter()
    }
}

impl<T> IntoIterator for ObjectList<T> {
    type Item = T;
    type IntoIter = std::vec::IntoIter<T>;

    fn into_iter(self) -> Self::IntoIter {
        self.items.into_iter()
    }
}

impl<'a, T> IntoIterator for &'a ObjectList<T> {
    type Item = &'a T;
    type IntoIter = std::slice::Iter<'a, T>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<T> fmt::Debug for ObjectList<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} objects at version {}", self.items.len(), self.resource_version)
    }
}

impl ApiRequest {
    pub(super) fn with_selectors(self, options: &ListOptions) -> Result<Self, Error> {
        let labels = options.labels.to_query().map_err(|why| self.invalid(why))?;
        Ok(self.with_query("labelSelector", &labels).with_query("fieldSelector", &options.fields.to_query()))
    }

    pub(super) fn with_page(self, options: &ListOptions, token: Option<&str>) -> Self {
        let limit = options.limit().to_string();
        self.with_query("limit", &limit).with_query("continue", token.unwrap_or_default())
    }

    pub(super) fn read_list<T: Object>(&self, code: u16, body: &[u8]) -> Result<ObjectList<T>, Error> {
        self.decode_list(self.read(code, body)?).map_err(|error| self.undecodable(body, error))
    }

    fn decode_list<T: Object>(&self, body: &[u8]) -> Result<ObjectList<T>, DecodeError> {
        let mut decoder = ListDecoder::new(Limits::default());
        let mut batch = RawBatch::new();
        let end = decoder.feed(body, &mut batch).and_then(|()| decoder.finish()).map_err(DecodeError::new)?;
        let mut resource = self.resource.clone();
        if resource.kind.is_empty() && end.kind != "PartialObjectMetadataList" {
            resource.kind = end.kind.strip_suffix("List").unwrap_or_default().to_owned().into();
        }
        note_fetched(&self.resource, batch.iter().map(|item| item.json));
        let decode = |item: RawItem<'_>| {
            T::decode(item.json, &resource).map_err(|error| DecodeError::new(format_args!("{:?}: {error}", item.name)))
        };
        Ok(ObjectList {
            items: batch.iter().map(decode).collect::<Result<_, _>>()?,
            resource_version: end.version,
            continue_token: Some(end.continue_token).filter(|token| !token.is_empty()),
        })
    }
}
