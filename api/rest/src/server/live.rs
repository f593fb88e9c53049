//! The live stream: several views on one connection, each sent immediately and whenever it changes.

use std::sync::Arc;

use crate::limits;
use axum::extract::{Query, State};
use axum::http::Uri;
use axum::response::IntoResponse;
use axum::response::sse::{Event, KeepAlive, Sse};
use futures::StreamExt;
use rialto_types::error::{Code, Problem};
use rialto_types::object::Permission;
use rialto_types::rbac::Verb;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;

use super::access::AccessApi;
use super::response::{ApiError, HandlerResult, Principal};
use super::session::{self, SessionApi};
use super::views::{LiveEvent, Topic, ViewApi, parse, required_read};

/// The stream's query parameters. `view` may be repeated.
#[derive(Debug, Deserialize, JsonSchema)]
#[expect(dead_code, reason = "read as pairs, because one name comes several times")]
pub(super) struct LiveQuery {
    /// Views as paths below `/api/v1/views/` with their query, at most 8.
    view: Vec<String>,
}

pub(super) async fn subscribe(
    State(api): State<Arc<dyn ViewApi>>,
    State(sessions): State<Arc<dyn SessionApi>>,
    State(access): State<Arc<dyn AccessApi>>,
    caller: Principal,
    uri: Uri,
) -> HandlerResult {
    let mut topics = Vec::new();
    let mut refusals = Vec::new();
    for topic in parse_topics(&uri)? {
        let authorized = required_read(&topic.query).map_or(Ok(()), |(kind, location)| {
            access.authorize(&caller.user, Permission::new(Verb::Read, kind), location.as_ref())
        });
        match authorized {
            Ok(()) => topics.push(topic),
            Err(problem) => {
                refusals.push(LiveEvent { name: topic.name, result: Err(problem.into()) })
            }
        }
    }
    let updates = api.subscribe(caller.user.clone(), topics)?;
    let events = futures::stream::iter(refusals).chain(updates).map(|event| encode(&event));
    // A node that is cut off would miss a revocation. The admin token must work in an outage.
    let needs_leader = !caller.user.is_admin_token();
    let events = events.take_until(session::wait_for_end(sessions, caller, needs_leader));
    let keep_alive = KeepAlive::new().interval(limits::LIVE_HEARTBEAT);
    Ok(Sse::new(events).keep_alive(keep_alive).into_response())
}

fn parse_topics(uri: &Uri) -> Result<Vec<Topic>, ApiError> {
    let refuse = |detail: String| {
        let problem = Problem::new(Code::BadQuery, detail).with_field("view");
        let expected = format!("1 to {} views", limits::LIVE_VIEWS_MAX);
        ApiError(problem.with_expected(expected))
    };
    let Ok(Query(pairs)) = Query::<Vec<(String, String)>>::try_from_uri(uri) else {
        return Err(refuse("the query cannot be read".into()));
    };
    if let Some((name, _)) = pairs.iter().find(|(name, _)| name != "view") {
        return Err(refuse(format!("`{name}` is not a parameter of the stream")));
    }
    if !(1..=limits::LIVE_VIEWS_MAX).contains(&pairs.len()) {
        return Err(refuse(format!("{} views are asked for", pairs.len())));
    }
    let topic = |(_, name): (String, String)| {
        let query = parse(&name)?;
        Ok(Topic { name: name.into(), query })
    };
    pairs.into_iter().map(topic).collect()
}

fn encode(event: &LiveEvent) -> Result<Event, axum::Error> {
    let name = json!(*event.name).to_string();
    match &event.result {
        Ok(view) => {
            let json = String::from_utf8_lossy(view.json());
            let data = format!("{{\"view\":{name},\"data\":{json}}}");
            Ok(Event::default().event("view").data(data))
        }
        Err(problem) => {
            let data = json!({ "view": *event.name, "problem": problem });
            Event::default().event("problem").json_data(data)
        }
    }
}
