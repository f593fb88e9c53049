//! Redacts tokens, private keys and credentials in routes from a support bundle.

use serde_json::Value;

const REDACTED: &str = "(left out)";
/// Token prefixes. A token ends at the first character that tokens cannot contain.
const TOKEN_PREFIXES: [&str; 5] =
    ["rialto-admin.", "rialto-api.", "rialto-session.", "rialto1.", "Bearer "];
const KEY_BEGINS: &str = "-----BEGIN ";
const KEY_ENDS: &str = "-----END ";
/// JSON fields whose whole value is redacted.
const SECRET_FIELDS: [&str; 4] = ["secretHash", "token", "sealKey", "adminTokenHash"];

/// Redacts recognisable secrets and the caller's own token from a text.
pub(super) fn redact(text: &str, own: &str) -> String {
    let mut text = if own.is_empty() { text.to_string() } else { text.replace(own, REDACTED) };
    for begin in TOKEN_PREFIXES {
        text = redact_tokens(&text, begin);
    }
    redact_keys(&text)
}

fn redact_tokens(text: &str, begin: &str) -> String {
    let mut parts = text.split(begin);
    let mut out = parts.next().unwrap_or_default().to_string();
    let is_of_token = |c: char| c.is_ascii_alphanumeric() || "-_.=+/~".contains(c);
    for part in parts {
        out.push_str(begin);
        let rest = part.trim_start_matches(is_of_token);
        if rest.len() < part.len() {
            out.push_str(REDACTED);
        }
        out.push_str(rest);
    }
    out
}

/// Redacts PEM private keys. Certificates are public and stay.
fn redact_keys(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find(KEY_BEGINS) {
        let (before, block) = rest.split_at(at);
        out.push_str(before);
        let what = block[KEY_BEGINS.len()..].split("-----").next().unwrap_or_default();
        if !what.contains("PRIVATE KEY") {
            out.push_str(KEY_BEGINS);
            rest = &block[KEY_BEGINS.len()..];
            continue;
        }
        out.push_str(REDACTED);
        // A truncated key must be redacted completely too.
        let end = block.find(KEY_ENDS).map_or("", |end| &block[end + KEY_ENDS.len()..]);
        rest = end.split_once("-----").map_or("", |(_, rest)| rest);
    }
    out + rest
}

/// Redacts JSON values by field name.
pub(super) fn redact_json(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            // Any header or parameter value may be a credential.
            let is_pair = fields.contains_key("name");
            for (field, value) in fields {
                let is_secret =
                    SECRET_FIELDS.contains(&field.as_str()) || (is_pair && field == "value");
                if is_secret && value.is_string() {
                    *value = REDACTED.into();
                } else {
                    redact_json(value);
                }
            }
        }
        Value::Array(items) => items.iter_mut().for_each(redact_json),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

#[cfg(test)]
mod tests;
