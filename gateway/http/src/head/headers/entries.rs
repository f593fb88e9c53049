//! The list of a message's headers. Each thread reuses the memory of its lists.

use std::cell::RefCell;
use std::ops::{Deref, DerefMut};

use super::HeaderEntry;
use crate::limits::{HTTP_POOLED_HEADER_LISTS_MAX, HTTP_POOLED_HEADERS};

thread_local! {
    static SPARE: RefCell<Vec<Vec<HeaderEntry>>> = const { RefCell::new(Vec::new()) };
}

#[derive(Debug)]
pub(super) struct HeaderEntries(Vec<HeaderEntry>);

impl HeaderEntries {
    pub(super) fn new() -> Self {
        let spare = SPARE.with_borrow_mut(Vec::pop);
        Self(spare.unwrap_or_else(|| Vec::with_capacity(HTTP_POOLED_HEADERS / 2)))
    }
}

impl Clone for HeaderEntries {
    fn clone(&self) -> Self {
        let mut copy = Self::new();
        copy.extend_from_slice(self);
        copy
    }
}

impl Drop for HeaderEntries {
    fn drop(&mut self) {
        // This fails only while the thread exits.
        let _ = SPARE.try_with(|spare| {
            let mut spare = spare.borrow_mut();
            if spare.len() < HTTP_POOLED_HEADER_LISTS_MAX
                && self.0.capacity() <= HTTP_POOLED_HEADERS
            {
                self.0.clear();
                spare.push(std::mem::take(&mut self.0));
            }
        });
    }
}

impl Deref for HeaderEntries {
    type Target = Vec<HeaderEntry>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl DerefMut for HeaderEntries {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.0
    }
}
