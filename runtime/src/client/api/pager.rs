//! [`Pager`]: decides, without IO, which page of a list is requested next, and with what size.

use super::call::TooLarge;
use super::list::{DEFAULT_PAGE_SIZE, ListOptions, ObjectList};
use super::operation::Operation;
use super::verbs::Verbs;
use crate::base::error::Error;
use informer_core::__private::pages::{MAX_PAGES, PageChain};
use informer_core::Object;
use informer_core::object::DecodeError;

/// How often a list starts again because its continue token expired.
const MAX_RESTARTS: u32 = 3;

/// Divides the size of a page that was too large. Each try wastes a whole response, so the default size goes straight
/// to 31, which fits the largest objects that etcd stores.
const SHRINK_BY: u32 = 16;

/// A list in progress.
pub struct Pager<T> {
    options: ListOptions,
    /// The current page size; 0 for no limit.
    limit: u32,
    token: Option<String>,
    tokens: PageChain,
    /// Describes the request in flight.
    request: String,
    reads_all: bool,
    was_too_large: bool,
    restarts: u32,
    /// The pages read so far.
    list: Option<ObjectList<T>>,
}

impl<T: Object> Pager<T> {
    /// Reads a whole list.
    pub fn all(options: &ListOptions) -> Self {
        Pager { reads_all: true, ..Pager::one_page(options, None) }
    }

    /// Reads the page at `token`.
    pub fn one_page(options: &ListOptions, token: Option<&str>) -> Self {
        let limit = options.limit();
        let options = options.clone();
        let token = token.map(String::from);
        Pager {
            options,
            limit,
            token,
            tokens: PageChain::default(),
            request: String::new(),
            reads_all: false,
            was_too_large: false,
            restarts: 0,
            list: None,
        }
    }

    /// The next request, whose result goes to [`record`](Self::record).
    pub fn operation(&mut self, verbs: &Verbs, namespace: &str) -> Result<Operation<ObjectList<T>>, Error> {
        let operation = verbs.list(namespace, &self.options.clone().page_size(self.limit), self.token.as_deref())?;
        self.request = operation.request.describe();
        Ok(operation)
    }

    /// Takes the result of a request. Returns the list when it is complete.
    pub fn record(&mut self, result: Result<ObjectList<T>, Error>) -> Result<Option<ObjectList<T>>, Error> {
        match result {
            Ok(page) if !self.reads_all => {
                // The caller's own loop would not end either if a page led to itself.
                for token in self.token.iter().chain(&page.continue_token) {
                    follow(&mut self.tokens, token, &self.request)?;
                }
                return Ok(Some(page));
            }
            Ok(mut page) => {
                if let Some(token) = &page.continue_token {
                    follow(&mut self.tokens, token, &self.request)?;
                }
                self.token = page.continue_token.take();
                match &mut self.list {
                    Some(list) => list.items.append(&mut page.items),
                    None => self.list = Some(page),
                }
                return Ok(self.list.take_if(|_| self.token.is_none()));
            }
            Err(error) if error.has_status(410) && self.list.is_some() && self.restarts < MAX_RESTARTS => {
                self.list = None;
                self.token = None;
                self.tokens = PageChain::default();
                self.restarts += 1;
                // As in client-go: one response cannot expire again.
                if !self.was_too_large {
                    self.limit = 0;
                }
            }
            Err(error) if TooLarge::caused(&error) => {
                self.was_too_large = true;
                self.limit = match self.limit {
                    0 if self.reads_all => DEFAULT_PAGE_SIZE,
                    // A caller who asked for a single unlimited page does not expect a continue token.
                    0 | 1 => return Err(error),
                    limit => (limit / SHRINK_BY).max(1),
                };
            }
            Err(error) => return Err(error),
        }
        Ok(None)
    }
}

/// Records the `token` in the response to `request`. Fails if the list does not end.
pub(crate) fn follow(tokens: &mut PageChain, token: &str, request: &str) -> Result<(), Error> {
    tokens.follow(token, MAX_PAGES).map_err(|why| Error::undecodable_response(request.into(), DecodeError::new(why)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use informer_core::DynamicObject;
    use serde_json::json;

    /// Each response is "large", "expired", "last" or a continue token. Returns the queries and the number of items.
    fn run(mut pager: Pager<DynamicObject>, responses: &[&str]) -> (String, Option<usize>) {
        let verbs = Verbs::new("pods".parse().unwrap(), "");
        let mut queries = Vec::new();
        let result = responses.iter().cycle().take(100).find_map(|response| {
            let request = pager.operation(&verbs, "").unwrap().request;
            queries.push(request.target.split_once("limit=").unwrap().1.replace("&continue=", ""));
            let metadata = json!({"resourceVersion": "1", "continue": response.replace("last", "")});
            let page = json!({"kind": "PodList", "metadata": metadata, "items": [{"metadata": {"name": "a"}}]});
            let result = match *response {
                "large" => Err(TooLarge { is_success: true }.into_fault().into_error(request.describe())),
                "expired" => request.read_list(410, b""),
                _ => request.read_list(200, page.to_string().as_bytes()),
            };
            pager.record(result).transpose()
        });
        (queries.join(" "), result.unwrap().ok().map(|list| list.items.len()))
    }

    #[test]
    fn list_shrinks_large_pages_and_restarts_when_it_expires_within_bounds() {
        for (responses, queries, items) in [
            (&["a", "large", "b", "last"][..], "500 500a 31a 31b", Some(3)),
            (&["a", "expired", "last"], "500 500a 0", Some(1)),
            (&["a", "expired", "large", "b", "expired", "c", "last"], "500 500a 0 500 500b 500 500c", Some(2)),
            (&["a", "b"], "500 500a 500b", None),
            (&["large"], "500 31 1", None),
            (&["expired"], "500", None),
            (&["a", "expired"], "500 500a 0 0a 0 0a 0 0a", None),
        ] {
            assert_eq!(run(Pager::all(&ListOptions::default()), responses), (queries.into(), items));
        }
    }

    #[test]
    fn list_page_shrinks_only_a_limited_page_and_never_restarts() {
        let page = |size| Pager::one_page(&ListOptions::default().page_size(size), Some("a"));
        assert_eq!(run(page(100), &["large", "b"]), ("100a 6a".into(), Some(1)));
        assert_eq!(run(page(100), &["a"]), ("100a".into(), None));
        assert_eq!(run(page(0), &["large"]), ("0a".into(), None));
        assert_eq!(run(page(100), &["expired"]), ("100a".into(), None));
    }
}
