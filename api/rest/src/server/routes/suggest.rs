//! The route that suggests an AccessPolicy.

use rialto_types::api::suggest::{PolicySuggestion, SuggestionQuery};
use rialto_types::object::Kind;
use rialto_types::rbac::Verb::Read;

use super::{ApiRoutes, read_op};
use crate::requirement::Extent::Namespace;
use crate::server::suggest;

pub(super) fn add(routes: &mut ApiRoutes) {
    let path = "/api/v1/namespaces/{namespace}/services/{name}/suggested-policy";
    let operation = read_op(path, "suggestPolicy")
        .summary("Writes an AccessPolicy that allows only the observed callers; stores nothing.")
        .query::<SuggestionQuery>()
        .response::<PolicySuggestion>(200);
    routes.add(suggest::policy, Namespace.needs(Read, Kind::Service), operation);
}
