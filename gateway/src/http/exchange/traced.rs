//! The head of a request whose trace is told anew at each hop.

use bytes::Bytes;

use super::ProxyRequest;
use crate::http::head::RequestHead;

impl<C> ProxyRequest<'_, C> {
    /// Sends this head from here on, which differs in its fields about traces alone. One that was
    /// full already stays without them.
    pub(crate) fn replace_head(&mut self, head: Bytes) {
        if RequestHead::parse(head.clone()).is_ok() {
            self.head = head;
            self.is_traced = true;
        }
    }

    /// As it is sent on.
    pub(crate) fn head(&self) -> Bytes {
        self.head.clone()
    }

    /// For those who translate a head: the one that was replaced will not do.
    pub(crate) fn replaced_head(&self) -> Option<RequestHead> {
        self.is_traced.then(|| RequestHead::parse(self.head.clone()).ok()).flatten()
    }
}
