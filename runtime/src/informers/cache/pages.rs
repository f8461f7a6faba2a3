//! Pages through a snapshot of a cache with continuation tokens.
//!
//! Tokens continue in the same snapshot for as long as its [`Pages`] is alive; nothing else keeps old objects in
//! memory. After that they continue in the current state, and the page reports it.
//!
//! ```
//! # use informer_core::{DynamicObject, Obj};
//! # use informer_runtime::Error;
//! # use informer_runtime::informers::cache::lister::Lister;
//! # use informer_runtime::informers::cache::pages::Page;
//! /// Renders the response to `?after=TOKEN`.
//! fn respond(pods: &Lister<DynamicObject>, after: Option<&str>) -> Result<String, Error> {
//!     let page: Page<DynamicObject> = match after {
//!         None => pods.pages(100).first(),
//!         Some(token) => pods.page_after(token, 100)?,
//!     };
//!     let mut text = String::new();
//!     if page.moved {
//!         text += "the list has changed since the last page\n";
//!     }
//!     for pod in &page.objects {
//!         text += &format!("{}\n", pod.key());
//!     }
//!     if let Some(next) = page.next {
//!         text += &format!("{} more: after={next}\n", page.remaining);
//!     }
//!     Ok(text)
//! }
//! ```

use crate::base::sync::Arc;
use informer_core::Obj;
use informer_core::lister::{TokenError, View};
use std::fmt;

pub use informer_core::lister::{Page, PageToken};

/// A snapshot sorted by key and divided into pages. Cheap to clone.
pub struct Pages<T> {
    view: Arc<View<T>>,
    limit: usize,
}

impl<T> Clone for Pages<T> {
    fn clone(&self) -> Self {
        Pages { view: Arc::clone(&self.view), limit: self.limit }
    }
}

impl<T> Pages<T> {
    pub(crate) fn new(view: Arc<View<T>>, limit: usize) -> Self {
        Pages { view, limit }
    }

    /// The total number of objects.
    pub fn len(&self) -> usize {
        self.view.len()
    }

    /// True if there is no object.
    pub fn is_empty(&self) -> bool {
        self.view.is_empty()
    }

    /// All objects, sorted by key.
    pub fn objects(&self) -> &[Obj<T>] {
        self.view.objects()
    }

    /// The first page.
    pub fn first(&self) -> Page<T> {
        self.view.page(self.limit, None).expect("only a token can be invalid")
    }

    /// The page after `token`. A token from another snapshot continues after its key in this one.
    ///
    /// # Errors
    ///
    /// If the token belongs to a different list.
    pub fn after(&self, token: &PageToken) -> Result<Page<T>, TokenError> {
        self.view.page(self.limit, Some(token))
    }

    /// Iterates over the pages. There is always at least one.
    pub fn iter(&self) -> impl Iterator<Item = Page<T>> {
        self.view.pages(self.limit)
    }
}

impl<T> fmt::Debug for Pages<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "pages of {} of a {:?}", self.limit, self.view)
    }
}
