//! The routes of plans and rehearsals.

use http::Method;
use rialto_types::api::plan::{Plan, PlanRequest, Rehearsal, RehearsalRequest};
use rialto_types::object::Kind;
use rialto_types::rbac::Verb::Read;

use super::ApiRoutes;
use crate::openapi::{ApiOperation, BodySchema};
use crate::requirement::Extent::Anywhere;
use crate::server::plan;

pub(super) fn add_routes(routes: &mut ApiRoutes) {
    let operation = ApiOperation::new(Method::POST, "/api/v1/plan", "planChange")
        .summary(
            "Predicts what a change would do to the observed traffic, and changes nothing. Each \
             object needs the permission to write or delete it.",
        )
        .body(BodySchema::of::<PlanRequest>())
        .response::<Plan>(200);
    routes.add(plan::plan, Anywhere.needs(Read, Kind::Service), operation);
    let operation = ApiOperation::new(Method::POST, "/api/v1/rehearsal", "rehearseOutage")
        .summary("Predicts what the loss of clusters would do to the observed traffic.")
        .body(BodySchema::of::<RehearsalRequest>())
        .response::<Rehearsal>(200);
    routes.add(plan::rehearse, Anywhere.needs(Read, Kind::Service), operation);
}
