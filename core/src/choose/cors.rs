//! What a browser is told of who may read an answer, and ask for it (Fetch standard, CORS).

use rialto_types::route::{Cors, HeaderField, HeaderModifier, Origin};

use super::HttpRequest;

/// All fields by which a server speaks of it. The route's word replaces the service's.
const FIELDS: [&str; 6] = [
    "access-control-allow-origin",
    "access-control-allow-credentials",
    "access-control-allow-methods",
    "access-control-allow-headers",
    "access-control-expose-headers",
    "access-control-max-age",
];

/// The method that a browser asks permission for before it sends a request.
pub(super) fn asked_method<'a>(http: &HttpRequest<'a>) -> Option<&'a str> {
    if http.method != "OPTIONS" || value(http, "origin").is_none() {
        return None;
    }
    value(http, "access-control-request-method")
}

/// The answer to such a question: without a permission for who gets none.
pub(super) fn preflight(cors: &Cors, http: &HttpRequest<'_>) -> Vec<HeaderField> {
    let mut fields = permission(cors, http);
    if fields.iter().any(|field| field.name == FIELDS[0]) {
        let asked = value(http, "access-control-request-method");
        fields.extend(list(FIELDS[2], &cors.allow_methods, cors, asked));
        let asked = value(http, "access-control-request-headers");
        // To browsers, `*` stands for every header except `Authorization`.
        let asks_for_authorization = |asked: &&str| {
            cors.allow_headers == ["*"] && asked.to_ascii_lowercase().contains("authorization")
        };
        let echoed = asked.filter(asks_for_authorization).map(|it| field(FIELDS[3], it.into()));
        fields.extend(echoed.or_else(|| list(FIELDS[3], &cors.allow_headers, cors, asked)));
        fields.extend(list(FIELDS[4], &cors.expose_headers, cors, None));
        fields.push(field(FIELDS[5], cors.max_age.to_string()));
    }
    fields
}

/// Has an answer of the service say what the route does.
pub(super) fn change(cors: &Cors, http: &HttpRequest<'_>, answer: &mut HeaderModifier) {
    let is_other = |field: &HeaderField| !is_cors_header(&field.name);
    answer.set.retain(is_other);
    answer.add.retain(is_other);
    answer.remove.extend(FIELDS.map(Into::into));
    answer.add.extend(of_answer(cors, http));
}

pub(super) fn is_cors_header(name: &str) -> bool {
    FIELDS.iter().any(|known| name.eq_ignore_ascii_case(known))
}

/// The fields of an answer to the request itself.
fn of_answer(cors: &Cors, http: &HttpRequest<'_>) -> Vec<HeaderField> {
    let mut fields = permission(cors, http);
    if fields.iter().any(|field| field.name == FIELDS[0]) {
        fields.extend(list(FIELDS[4], &cors.expose_headers, cors, None));
    }
    fields
}

/// Who may read, where it is the one who asks.
fn permission(cors: &Cors, http: &HttpRequest<'_>) -> Vec<HeaderField> {
    let is_for_all = cors.allow_origins.iter().any(|origin| origin == "*");
    if is_for_all && !cors.allow_credentials {
        return vec![field(FIELDS[0], "*".into())];
    }
    // Caches must not give one origin's answer to another.
    let mut fields = vec![field("vary", "Origin".into())];
    let asks = value(http, "origin");
    let is_allowed = |asks: &&str| is_for_all || cors.allow_origins.iter().any(|it| fits(it, asks));
    if let Some(origin) = asks.filter(is_allowed) {
        fields.push(field(FIELDS[0], origin.into()));
        if cors.allow_credentials {
            fields.push(field(FIELDS[1], "true".into()));
        }
    }
    fields
}

/// With credentials a browser takes `*` by its letter, so that it gets what it asks for instead.
fn list(name: &str, allowed: &[String], cors: &Cors, asked: Option<&str>) -> Option<HeaderField> {
    let is_any = allowed.iter().any(|it| it == "*");
    let text = if is_any && cors.allow_credentials { asked?.into() } else { allowed.join(", ") };
    (!text.is_empty()).then(|| field(name, text))
}

fn fits(allowed: &str, origin: &str) -> bool {
    let (Some(allowed), Some(origin)) = (Origin::parse(allowed), Origin::parse(origin)) else {
        return false;
    };
    let (is_https, port) = (allowed.is_https, allowed.port);
    if (is_https, port) != (origin.is_https, origin.port) {
        return false;
    }
    match allowed.host.strip_prefix('*') {
        // Whole labels, as many as there are: what follows the star begins with a dot.
        Some(below) => {
            let start = origin.host.len().checked_sub(below.len()).filter(|start| *start > 0);
            let end = start.and_then(|start| origin.host.get(start..));
            end.is_some_and(|end| end.eq_ignore_ascii_case(below))
        }
        None => origin.host.eq_ignore_ascii_case(allowed.host),
    }
}

/// A field that comes once and is text.
fn value<'a>(http: &HttpRequest<'a>, name: &str) -> Option<&'a str> {
    let mut values = http.headers.iter().filter(|(known, _)| known.eq_ignore_ascii_case(name));
    let value = std::str::from_utf8(values.next()?.1).ok()?;
    values.next().is_none().then_some(value)
}

fn field(name: &str, value: String) -> HeaderField {
    HeaderField { name: name.into(), value }
}

#[cfg(test)]
mod tests;
