//! Parses the names and actions in a request's path.

use std::str::FromStr;

use rialto_types::error::{Code, Problem};
use rialto_types::id::{self, ServiceName};

use super::response::ApiResult;

/// Parses a name. An invalid name is reported as not found.
pub(super) fn parse_name<T: FromStr<Err = id::Error>>(text: &str) -> ApiResult<T> {
    text.parse().map_err(|error: id::Error| Problem::new(Code::NotFound, error.to_string()))
}

pub(super) fn parse_service(namespace: &str, service: &str) -> ApiResult<ServiceName> {
    parse_name(&format!("{namespace}/{service}"))
}

/// Splits the last path segment of an action, `NAME:VERB`.
pub(super) fn split_action<'a>(segment: &'a str, verbs: &[&str]) -> ApiResult<(&'a str, &'a str)> {
    let split = segment.rsplit_once(':').filter(|(_, verb)| verbs.contains(verb));
    split.ok_or_else(|| {
        let detail = format!("`{segment}` is not an action: expected NAME:{}", verbs.join(" or :"));
        Problem::new(Code::PathUnknown, detail)
    })
}
