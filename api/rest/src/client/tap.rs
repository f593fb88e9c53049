//! Opens a tap, and reads its updates.

use http::Method;
use rialto_types::api::Precondition;
use rialto_types::api::tap::{TapRequest, TapUpdate};
use rialto_types::id::ServiceName;
use rialto_wire::http_client::with_query;
use serde::Deserialize;

use super::{ClientResult, RestClient, WatchEvents};
use crate::limits;

/// An open tap. Dropping it ends the tap.
#[derive(Debug)]
pub struct TapUpdates(WatchEvents);

#[derive(Deserialize)]
struct TapEvent {
    data: TapUpdate,
}

impl RestClient {
    /// `reason` goes into the audit log.
    pub async fn tap(
        &self,
        service: &ServiceName,
        request: &TapRequest,
        reason: Option<String>,
    ) -> ClientResult<TapUpdates> {
        let ServiceName { namespace, name } = service;
        let path = format!("/api/v1/namespaces/{namespace}/services/{name}/tap");
        let target = with_query(&path, &Vec::from_iter(reason.map(|reason| ("reason", reason))));
        let request = self.request(Method::POST, &target, Some(request), Precondition::None);
        Ok(TapUpdates(WatchEvents::new(self.send(request).await?.into_body())))
    }
}

impl TapUpdates {
    /// `None` if the connection is lost.
    pub async fn next(&mut self) -> Option<TapUpdate> {
        let event = tokio::time::timeout(limits::TAP_IDLE_TIMEOUT, self.0.next_as::<TapEvent>());
        Some(event.await.ok()??.data)
    }
}
