//! The REST backend for suggestions. The rules are in `insight::suggest`.

use std::sync::Arc;

use async_trait::async_trait;
use rialto_insight::suggest;
use rialto_rest::server::{ApiResult, SuggestApi};
use rialto_types::api::suggest::{PolicySuggestion, SuggestionQuery};
use rialto_types::id::ServiceName;

use crate::blocking::run_blocking;
use crate::callers::CallerStore;
use crate::store::Store;
use crate::traffic::TrafficStore;

#[derive(Debug)]
pub(super) struct SuggestService {
    pub(super) store: Store,
    pub(super) traffic: Arc<TrafficStore>,
    pub(super) callers: Arc<CallerStore>,
}

#[async_trait]
impl SuggestApi for SuggestService {
    async fn policy(
        &self,
        service: ServiceName,
        query: SuggestionQuery,
    ) -> ApiResult<PolicySuggestion> {
        let window = self.traffic.fetch_window(&self.store).await;
        let (state, callers) = (self.store.copy(), self.callers.clone());
        let suggest =
            move || suggest::policy(&state, (&window, &callers.past_callers()), &service, &query);
        run_blocking(suggest).await
    }
}
