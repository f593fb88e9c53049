//! The route that taps a service.

use http::Method;
use rialto_types::api::tap::{TapRequest, TapUpdate};
use rialto_types::object::Kind;
use rialto_types::rbac::Verb::Operate;

use super::{ApiRoutes, write_op};
use crate::openapi::BodySchema;
use crate::requirement::Extent::Namespace;
use crate::server::tap;

pub(super) fn add(routes: &mut ApiRoutes) {
    let path = "/api/v1/namespaces/{namespace}/services/{name}/tap";
    let operation = write_op(Method::POST, path, "tapService")
        .summary("Streams a service's calls as server-sent events `update`. This is audited.")
        .body(BodySchema::of::<TapRequest>())
        .event_response::<TapUpdate>(200);
    routes.add(tap::open, Namespace.needs(Operate, Kind::Service), operation);
}
