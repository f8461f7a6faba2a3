//! [`Pages`]: a list at one instant in pieces, for clients that come back with a token.
//!
//! Who holds a [`Pages`] decides how long its instant can be read: as long as it lives, its tokens lead to more of the
//! same. Nothing else holds old objects in memory. Afterwards the tokens go on in the present state, and the page says so.
//!
//! ```
//! use informer_core::{DynamicObject, Obj};
//! use informer_runtime::cache::lister::Lister;
//! use informer_runtime::cache::pages::Page;
//!
//! /// What a web server answers to `?after=TOKEN`.
//! fn answer(pods: &Lister<DynamicObject>, after: Option<&str>) -> Result<String, informer_runtime::Error> {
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

use crate::sync::Arc;
use informer_core::Obj;
use informer_core::lister::{TokenError, View};
use std::fmt;

pub use informer_core::lister::{Page, PageToken};

/// A list at one instant, sorted by key, and how many objects make a page. Cheap to clone.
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

    /// How many objects there are on all pages together.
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
        self.view.page(self.limit, None).expect("no token, no fault of one")
    }

    /// The page that a token leads to. If the token is of another instant, the page is what follows its key in this one.
    ///
    /// # Errors
    ///
    /// If the token is of another list.
    pub fn after(&self, token: &PageToken) -> Result<Page<T>, TokenError> {
        self.view.page(self.limit, Some(token))
    }

    /// All pages, one at least.
    pub fn iter(&self) -> impl Iterator<Item = Page<T>> {
        self.view.pages(self.limit)
    }
}

impl<T> fmt::Debug for Pages<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "pages of {} of a {:?}", self.limit, self.view)
    }
}
