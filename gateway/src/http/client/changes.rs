//! What the route of a request changes about it.

use bytes::Bytes;
use rialto_core::choose::{self, Changes, HttpRequest};
use rialto_types::route::HeaderField;

use super::{Dialler, default_host};
use crate::http::answer::lines;
use crate::http::head::RequestHead;
use crate::http::hop::{ClientConnection, RequestChanges};
use crate::shared::Tables;

/// What a route changes; looked for only where there is one.
pub(super) fn changes<'a>(
    tables: &'a Tables,
    dialler: Dialler<'_>,
    http: HttpRequest<'_>,
) -> Option<Changes<'a>> {
    let Dialler { service, port, .. } = dialler;
    tables.snapshot.routes.get(service)?;
    choose::changes(&tables.snapshot, service, port, http)
}

pub(super) fn of_request<'a>(changes: &Changes<'a>, head: &RequestHead) -> RequestChanges<'a> {
    RequestChanges {
        path: changes.path(head.path()),
        host: changes.hostname(),
        fields: changes.request_fields(),
    }
}

/// An answer that the route has the gateway give.
pub(super) struct OwnAnswer {
    pub(super) status: u16,
    pub(super) fields: Vec<HeaderField>,
}

pub(super) fn own_answer(
    tables: &Tables,
    dialler: Dialler<'_>,
    changes: Option<&Changes<'_>>,
    (head, http): (&RequestHead, HttpRequest<'_>),
) -> Option<OwnAnswer> {
    let Dialler { service, port, .. } = dialler;
    if let Some(fields) = choose::preflight(&tables.snapshot, service, port, http) {
        return Some(OwnAnswer { status: 204, fields });
    }
    let changes = changes.filter(|changes| changes.redirects())?;
    let host = head.host().map(String::from_utf8_lossy);
    let host = host.unwrap_or_else(|| default_host(head, service).into());
    let (status, location) = changes.redirect(&host, port, &http)?;
    let mut fields = changes.own_fields(&http);
    if !fields.iter().any(|field| field.name.eq_ignore_ascii_case("location")) {
        fields.insert(0, HeaderField { name: "location".into(), value: location });
    }
    Some(OwnAnswer { status, fields })
}

impl OwnAnswer {
    pub(super) fn encode(&self, connection: ClientConnection) -> Bytes {
        // RFC 9110, section 8.6: 204 has no length.
        let (phrase, length) = match self.status {
            204 => ("No Content", ""),
            _ => ("Redirect", "content-length: 0\r\n"),
        };
        let (closing, fields) = (connection.field(), lines(&self.fields));
        format!("HTTP/1.1 {} {phrase}\r\n{closing}{fields}{length}\r\n", self.status).into()
    }
}
