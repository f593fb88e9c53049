use super::*;

const LEAST: &str = "
id: edge-1
gateway: books/public
dataFolder: /var/lib/rialto/edge
agentSocket: /run/rialto/agent.sock
";

#[test]
fn a_minimal_configuration_uses_defaults() {
    let config = parse("");
    config.check().expect("is usable");
    assert_eq!(config.common().capture, CaptureMode::Off);
    assert_eq!(config.common().http.http2.streams_max, limits::EDGE_CLIENT_STREAMS_MAX.get());
}

#[test]
fn unusable_values_name_their_field() {
    for (text, field) in [
        ("addresses: []", "addresses"),
        ("handshakeTimeMax: 0s", "handshakeTimeMax"),
        ("tunnel: {mtuMax: 5}", "tunnel.mtuMax"),
    ] {
        let error = parse(text).check().expect_err(text).to_string();
        assert!(error.contains(field), "{error}");
    }
}

fn parse(more: &str) -> EdgeConfig {
    serde_saphyr::from_str(&format!("{LEAST}{more}\n")).expect("parses")
}
