//! Fetches suggestions.

use rialto_types::api::suggest::{PolicySuggestion, SuggestionQuery};
use rialto_types::duration;
use rialto_types::id::ServiceName;

use super::{ClientResult, RestClient};

impl RestClient {
    pub async fn suggest_policy(
        &self,
        service: &ServiceName,
        query: &SuggestionQuery,
    ) -> ClientResult<PolicySuggestion> {
        let ServiceName { namespace, name } = service;
        let path = format!("/api/v1/namespaces/{namespace}/services/{name}/suggested-policy");
        let mut pairs = vec![("anyCluster", query.any_cluster.to_string())];
        pairs.extend(query.over.map(|over| ("over", duration::format(over))));
        pairs.extend(query.mode.map(|mode| ("mode", format!("{mode:?}"))));
        self.read(&path, &pairs).await
    }
}
