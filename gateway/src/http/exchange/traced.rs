//! Replaces a request's head, which trace propagation does at each hop.

use bytes::Bytes;

use super::ProxyRequest;
use crate::http::head::RequestHead;

impl<C> ProxyRequest<'_, C> {
    /// Forwards this head from now on. If it does not parse, for example because the trace headers
    /// exceed a limit, the old head stays.
    pub(crate) fn replace_head(&mut self, head: Bytes) {
        if RequestHead::parse(head.clone()).is_ok() {
            self.head = head;
            self.is_traced = true;
        }
    }

    /// The encoded head to forward.
    pub(crate) fn head(&self) -> Bytes {
        self.head.clone()
    }

    /// Parses the replacement head, if there is one. HTTP/2 conversion must use it instead of the
    /// original.
    pub(crate) fn replaced_head(&self) -> Option<RequestHead> {
        self.is_traced.then(|| RequestHead::parse(self.head.clone()).ok()).flatten()
    }
}
