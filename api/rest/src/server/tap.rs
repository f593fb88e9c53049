//! The handler that streams a service's calls.

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use axum::Json;
use axum::extract::{Path, State};
use axum::response::IntoResponse as _;
use axum::response::sse::{Event, Sse};
use futures::stream::{self, BoxStream};
use futures::{FutureExt as _, StreamExt as _};
use rialto_types::api::tap::{TapEnd, TapRequest, TapUpdate};
use rialto_types::id::ServiceName;

use super::path;
use super::query::WriteContext;
use super::response::{ApiResult, HandlerResult, JsonBody, Principal};
use super::session::{self, SessionApi};

/// Live calls.
#[async_trait]
pub trait TapApi: Debug + Send + Sync {
    /// Dropping the stream ends the tap. A dry run has only the last update.
    async fn open(
        &self,
        service: ServiceName,
        request: TapRequest,
        context: WriteContext,
    ) -> ApiResult<BoxStream<'static, TapUpdate>>;
}

pub(super) async fn open(
    State(api): State<Arc<dyn TapApi>>,
    State(sessions): State<Arc<dyn SessionApi>>,
    Path((namespace, name)): Path<(String, String)>,
    caller: Principal,
    context: WriteContext,
    body: JsonBody<TapRequest>,
) -> HandlerResult {
    let service = path::parse_service(&namespace, &name)?;
    let Json(request) = body?;
    request.check()?;
    let updates = api.open(service, request, context).await?;
    // A node that is cut off would miss a revocation. The admin token must work in an outage.
    let needs_leader = !caller.user.is_admin_token();
    let interrupted = session::wait_for_end(sessions, caller, needs_leader).boxed();
    let events = stream::unfold(Some((updates, interrupted)), |open| async move {
        let (mut updates, mut interrupted) = open?;
        let update = tokio::select! {
            biased;
            () = &mut interrupted => TapUpdate::last(TapEnd::Interrupted),
            update = updates.next() => update?,
        };
        let open = update.end.is_none().then_some((updates, interrupted));
        Some((Event::default().event("update").json_data(&update), open))
    });
    Ok(Sse::new(events).into_response())
}
