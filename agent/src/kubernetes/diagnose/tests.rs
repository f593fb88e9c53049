use std::time::Duration;

use tokio::net::TcpListener;
use tokio::time::timeout;

use super::*;
use crate::kubernetes::api::ApiServerConfig;

/// Nothing writes imports in this mode, so nothing reports their status.
#[tokio::test(start_paused = true)]
async fn an_observe_only_agent_keeps_running_diagnostics() {
    let dir = tempfile::tempdir().expect("a folder");
    let anchor = rcgen::generate_simple_self_signed(["localhost".to_owned()]).expect("one");
    let ca_file = dir.path().join("ca.crt");
    let token_file = dir.path().join("token");
    std::fs::write(&ca_file, anchor.cert.pem()).expect("written");
    std::fs::write(&token_file, "secret").expect("written");
    // An API server that never responds.
    let silent = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = silent.local_addr().expect("bound").to_string();
    let api = KubeClient::new(&ApiServerConfig { address: Some(address), ca_file, token_file });
    let (_unaddressed, unaddressed) = watch::channel(Vec::new());
    let (_, imports) = watch::channel(ImportHealth::default());
    let (findings, reported) = watch::channel(Vec::new());
    let examiner = ClusterDiagnostics {
        others: std::array::from_fn(|_| watch::channel(Vec::new()).1),
        api: api.expect("an API server"),
        namespace: "rialto".into(),
        mode: AgentMode::Observe,
        probe: None,
        secret: "rialto-agent".into(),
        lease: "rialto-agent".into(),
        unaddressed,
        imports,
        findings,
    };
    let looked = timeout(Duration::from_secs(600), examiner.run()).await;
    assert!(looked.is_err(), "it ended");
    assert!(!reported.borrow().is_empty());
}
