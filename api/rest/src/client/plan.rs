//! Requests for plans and rehearsals.

use http::Method;
use rialto_types::api::plan::{Plan, PlanRequest, Rehearsal, RehearsalRequest};

use super::{ClientResult, RestClient, WriteOptions};

impl RestClient {
    pub async fn plan(&self, request: &PlanRequest) -> ClientResult<Plan> {
        self.write(Method::POST, "/api/v1/plan", Some(request), &WriteOptions::default()).await
    }

    pub async fn rehearse(&self, request: &RehearsalRequest) -> ClientResult<Rehearsal> {
        self.write(Method::POST, "/api/v1/rehearsal", Some(request), &WriteOptions::default()).await
    }
}
