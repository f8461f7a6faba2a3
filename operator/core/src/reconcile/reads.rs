//! [`Reads`]: sends one request for each item of a list, one after the other.

use super::io::Request;
use super::machine::{Machine, StepResult};
use alloc::vec::Vec;
use core::task::{Poll, ready};

/// The items that a procedure has yet to read.
pub(super) struct Reads<T> {
    /// The last one is read next.
    items: Vec<T>,
    /// The request for the last item is in flight.
    is_sent: bool,
}

impl<T> Default for Reads<T> {
    fn default() -> Self {
        Reads::last_to_first(Vec::new())
    }
}

impl<T> Reads<T> {
    pub(super) fn first_to_last(mut items: Vec<T>) -> Self {
        items.reverse();
        Reads::last_to_first(items)
    }

    pub(super) fn last_to_first(items: Vec<T>) -> Self {
        Reads { items, is_sent: false }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Sends the `request` for the next item, and is pending until the response arrives. It then returns the item with
    /// what `decode` makes of the response. Returns `None` after the last item.
    pub(super) fn next<'a, R>(
        &mut self,
        machine: &mut Machine<'a>,
        request: impl FnOnce(&T) -> Request,
        decode: impl FnOnce(&mut Machine<'a>) -> StepResult<R>,
    ) -> StepResult<Option<(T, R)>> {
        let Some(item) = self.items.last() else { return Poll::Ready(Ok(None)) };
        if !self.is_sent {
            machine.send(request(item), ());
            self.is_sent = true;
        }
        let response = ready!(decode(machine));
        self.is_sent = false;
        let item = self.items.pop();
        Poll::Ready(Ok(item.zip(Some(response?))))
    }
}
