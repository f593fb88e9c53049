//! Rewrites parser errors for users. The originals name Rust types.

/// Rewrites a serde or YAML error to say what was expected and what was found.
pub fn humanize_error(message: &str) -> String {
    let wrong = message.strip_prefix("invalid type: ").or(message.strip_prefix("invalid value: "));
    if let Some((found, wanted)) = wrong.and_then(|wrong| wrong.rsplit_once(", expected ")) {
        return format!("expected {}, found {}", describe_expected(wanted), describe_found(found));
    }
    // `duplicate field` is what JSON's parser says.
    let twice = message.strip_prefix("duplicate field ").or_else(|| {
        message.strip_prefix("duplicate mapping key ")?.strip_suffix(" is not allowed here")
    });
    if let Some(name) = twice {
        return format!("{name} is there already; keep one");
    }
    if let Some(rest) = message.strip_prefix("unknown variant ") {
        return format!("unknown value {rest}");
    }
    let wanted = message.strip_prefix("invalid ").or(message.strip_prefix("expected "));
    match wanted.map(|wanted| (wanted, describe_expected(wanted))) {
        Some((wanted, ours)) if ours != wanted => format!("expected {ours}"),
        _ => match message {
            "null is not allowed here" => "the value is missing; write one, or remove the field",
            "missing field `group`" => {
                "missing field `group`; a reference to a service has \
                 `group: multicluster.x-k8s.io` and `kind: ServiceImport`"
            }
            "unexpected end of file" => "the file is empty",
            "while scanning a plain scalar, found a tab" | "tab cannot be used as indentation" => {
                "a tab indents a line; write spaces"
            }
            message => message,
        }
        .to_owned(),
    }
}

fn describe_expected(wanted: &str) -> &str {
    match wanted {
        "u16" | "a nonzero u16" => "a number, 1 to 65535",
        "u8" | "u32" | "u64" | "usize" | "i32" | "i64" => "a whole number",
        wanted if wanted.starts_with("a nonzero u") => "a whole number above 0",
        "f64" | "floating point" => "a number",
        "a boolean" | "boolean" | "boolean (true or false expected)" => "`true` or `false`",
        "a string" | "a borrowed string" => "text",
        "a sequence" | "sequence start" => "a list: lines that start with `- `, or `[]`",
        "a map" | "mapping start" => "fields, `name: value`",
        "string or map" => "a name",
        "socket address syntax" => "an address with its port, such as `10.0.0.5:7600`",
        "IP address syntax" => {
            "an IP address such as `10.0.0.5`, or in a field for networks `10.0.0.0/8`"
        }
        wanted if wanted.starts_with("struct ") => "fields, `name: value`",
        wanted => wanted,
    }
}

/// Strips the parser's type name from a value; the value itself shows its type.
fn describe_found(found: &str) -> &str {
    match found {
        "null" | "unit value" => "nothing",
        "map" => "fields",
        "sequence" => "a list",
        found => found.find(['`', '"']).map_or(found, |at| &found[at..]),
    }
}
