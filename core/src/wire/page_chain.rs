//! [`PageChain`]: detects a paged list that does not end.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use core::hash::BuildHasher;
use foldhash::fast::FixedState;

/// The default limit on the pages of one list. With the default page size, that is 50 million objects.
pub const MAX_PAGES: u32 = 100_000;

/// The hashes of the continue tokens that one list has followed.
#[derive(Default)]
pub struct PageChain(BTreeSet<u64>);

impl PageChain {
    /// Records the token with which a page has ended.
    ///
    /// # Errors
    ///
    /// If an earlier page had the same token, or the list has more than `max_pages`.
    pub fn follow(&mut self, token: &str, max_pages: u32) -> Result<(), String> {
        let pages = self.0.len() + 1;
        let is_new_token = self.0.insert(FixedState::default().hash_one(token));
        if is_new_token && pages < max_pages as usize {
            return Ok(());
        }
        let cause = if is_new_token { "it has too many pages" } else { "the server repeated a continue token" };
        Err(format!("the list does not end: {cause} ({pages} pages read)"))
    }
}
