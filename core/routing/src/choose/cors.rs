//! CORS: builds the headers of preflight and actual responses (Fetch standard).

use rialto_types::resource::route::{Cors, CorsOrigin, HeaderField, HeaderModifier};

use super::HttpRequest;

/// All CORS response headers. The route's values replace the service's.
const HEADERS: [&str; 6] = [
    "access-control-allow-origin",
    "access-control-allow-credentials",
    "access-control-allow-methods",
    "access-control-allow-headers",
    "access-control-expose-headers",
    "access-control-max-age",
];

/// The method that a preflight request asks about; `None` if it is not a preflight request.
pub(crate) fn requested_method<'a>(http: &HttpRequest<'a>) -> Option<&'a str> {
    if http.method != "OPTIONS" || single_header(http, "origin").is_none() {
        return None;
    }
    single_header(http, "access-control-request-method")
}

/// The headers of a preflight response. An origin that is not allowed gets no CORS headers.
pub(super) fn preflight(cors: &Cors, http: &HttpRequest<'_>) -> Vec<HeaderField> {
    let mut headers = origin_headers(cors, http);
    if headers.iter().any(|header| header.name == HEADERS[0]) {
        let requested = single_header(http, "access-control-request-method");
        headers.extend(list_header(HEADERS[2], &cors.allow_methods, cors, requested));
        let requested = single_header(http, "access-control-request-headers");
        // To browsers, `*` stands for every header except `Authorization`.
        let asks_for_authorization = |requested: &&str| {
            cors.allow_headers == ["*"] && requested.to_ascii_lowercase().contains("authorization")
        };
        let echoed =
            requested.filter(asks_for_authorization).map(|it| header(HEADERS[3], it.into()));
        let listed = || list_header(HEADERS[3], &cors.allow_headers, cors, requested);
        headers.extend(echoed.or_else(listed));
        headers.extend(list_header(HEADERS[4], &cors.expose_headers, cors, None));
        headers.push(header(HEADERS[5], cors.max_age.to_string()));
    }
    headers
}

/// Makes `response` replace the service's CORS headers with the route's.
pub(super) fn apply(cors: &Cors, http: &HttpRequest<'_>, response: &mut HeaderModifier) {
    let is_other = |header: &HeaderField| !is_cors_header(&header.name);
    response.set.retain(is_other);
    response.add.retain(is_other);
    response.remove.extend(HEADERS.map(Into::into));
    response.add.extend(response_headers(cors, http));
}

pub(super) fn is_cors_header(name: &str) -> bool {
    HEADERS.iter().any(|known| name.eq_ignore_ascii_case(known))
}

fn response_headers(cors: &Cors, http: &HttpRequest<'_>) -> Vec<HeaderField> {
    let mut headers = origin_headers(cors, http);
    if headers.iter().any(|header| header.name == HEADERS[0]) {
        headers.extend(list_header(HEADERS[4], &cors.expose_headers, cors, None));
    }
    headers
}

/// The headers that allow the request's origin, if the policy allows it.
fn origin_headers(cors: &Cors, http: &HttpRequest<'_>) -> Vec<HeaderField> {
    let is_for_all = cors.allow_origins.iter().any(|origin| origin == "*");
    if is_for_all && !cors.allow_credentials {
        return vec![header(HEADERS[0], "*".into())];
    }
    // Caches must not serve one origin's response to another.
    let mut headers = vec![header("vary", "Origin".into())];
    let sent = single_header(http, "origin");
    let is_allowed =
        |sent: &&str| is_for_all || cors.allow_origins.iter().any(|it| origin_matches(it, sent));
    if let Some(origin) = sent.filter(is_allowed) {
        headers.push(header(HEADERS[0], origin.into()));
        if cors.allow_credentials {
            headers.push(header(HEADERS[1], "true".into()));
        }
    }
    headers
}

/// With credentials, browsers treat `*` literally, so the requested values are echoed instead.
fn list_header(
    name: &str,
    allowed: &[String],
    cors: &Cors,
    requested: Option<&str>,
) -> Option<HeaderField> {
    let is_any = allowed.iter().any(|it| it == "*");
    let text =
        if is_any && cors.allow_credentials { requested?.into() } else { allowed.join(", ") };
    (!text.is_empty()).then(|| header(name, text))
}

fn origin_matches(allowed: &str, origin: &str) -> bool {
    let (Some(allowed), Some(origin)) = (CorsOrigin::parse(allowed), CorsOrigin::parse(origin))
    else {
        return false;
    };
    if (allowed.is_https, allowed.port) != (origin.is_https, origin.port) {
        return false;
    }
    match allowed.host.strip_prefix('*') {
        // The wildcard matches one or more whole labels, because its suffix starts with a dot.
        Some(suffix) => {
            let start = origin.host.len().checked_sub(suffix.len()).filter(|start| *start > 0);
            let end = start.and_then(|start| origin.host.get(start..));
            end.is_some_and(|end| end.eq_ignore_ascii_case(suffix))
        }
        None => origin.host.eq_ignore_ascii_case(allowed.host),
    }
}

/// The value of a header that occurs exactly once and is UTF-8.
fn single_header<'a>(http: &HttpRequest<'a>, name: &str) -> Option<&'a str> {
    let mut values = http.headers.iter().filter(|(known, _)| known.eq_ignore_ascii_case(name));
    let value = std::str::from_utf8(values.next()?.1).ok()?;
    values.next().is_none().then_some(value)
}

fn header(name: &str, value: String) -> HeaderField {
    HeaderField { name: name.into(), value }
}

#[cfg(test)]
mod tests;
