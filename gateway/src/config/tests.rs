use super::*;

const LEAST: &str = "
id: gateway-1
dataFolder: /var/lib/rialto/gateway
agentSocket: /run/rialto/agent.sock
tunnel:
  listen: 10.0.0.1:7443
";

fn parse(text: &str) -> Config {
    serde_saphyr::from_str(text).expect("parses")
}

#[test]
fn a_minimal_configuration_uses_defaults() {
    let config = parse(LEAST);
    config.check().expect("is usable");
    assert_eq!(config.capture, CaptureMode::Bind);
    assert_eq!(config.access_log, AccessLogTarget::Stdout);
    assert_eq!(config.tunnel.mtu_max, limits::TUNNEL_MTU_MAX);
    assert!(config.admin.ip().is_loopback());
    assert!((1..=limits::WORKERS_MAX).contains(&config.workers()));
}

#[test]
fn an_outbound_only_gateway_needs_no_address_and_may_advertise_none() {
    let text = format!("{}  outboundOnly: true\n", LEAST.replace("10.0.0.1", "0.0.0.0"));
    parse(&text).check().expect("is usable");
    assert_eq!(
        parse(&text).advertise_address(),
        Some(AdvertisedAddress::Ip(GatewayAddress::OUTBOUND_ONLY))
    );
    let config = parse(&format!("{text}  advertise: 192.0.2.1:443\n"));
    assert!(matches!(config.check(), Err(Error::OutboundOnly)));
}

#[test]
fn unknown_fields_are_refused() {
    let error = serde_saphyr::from_str::<Config>(&format!("{LEAST}colour: red\n"));
    assert!(error.expect_err("no such field").to_string().contains("colour"));
}

#[test]
fn errors_name_the_out_of_range_value() {
    let config = parse(&LEAST.replace("10.0.0.1", "0.0.0.0"));
    assert!(matches!(config.check(), Err(Error::Advertise(_))));
    let mut config = parse(LEAST);
    config.tunnel.mtu_max = 9_000;
    assert!(matches!(config.check(), Err(Error::Mtu(9_000))));
    let mut config = parse(LEAST);
    config.tunnel.send_window_bytes = 1;
    assert!(matches!(config.check(), Err(Error::SendWindow(1))));
    let config = parse(&format!("{LEAST}memoryBudgetBytes: 256\n"));
    assert!(matches!(config.check(), Err(Error::MemoryBudget(256))));
    let config = parse(&format!("{LEAST}memoryBudgetBytes: 67108864\n"));
    assert_eq!(config.memory_budget().usage().limit, 64 * 1024 * 1024);
    for (workers, is_good) in [(0, false), (1, true), (12, true), (13, false)] {
        let config = parse(&format!("{LEAST}workers: {workers}\n"));
        assert_eq!(config.check().is_ok(), is_good, "{workers}");
    }
}

#[test]
fn http_limits_are_set_individually_and_validated() {
    let with = |http: &str| parse(&format!("{LEAST}http: {http}\n"));
    let config = with("{idleTimeMax: 10m, http2: {streamsMax: 100}}");
    config.check().expect("is usable");
    assert_eq!(config.http.idle_time_max, Duration::from_secs(600));
    assert_eq!(config.http.http2, Http2Config { streams_max: 100, ..Http2Config::default() });
    for (http, error) in [
        ("{http1: {headerBytesMax: 1}}", "http.http1.headerBytesMax is 1; it must be from 1024"),
        ("{http2: {pingInterval: 0s}}", "http.http2.pingInterval must be longer than 0s"),
        ("{http2: {streamWindowBytes: 1048576}}", "http.http2.streamsMax times"),
    ] {
        let found = with(http).check().expect_err("out of range").to_string();
        assert!(found.starts_with(error), "{found}");
    }
}
