//! Tests failures that a real API server cannot produce on demand; everything else is tested with
//! real ones (`docs/testing.md`).

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use rialto_wire::identity::crypto;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::*;
use crate::kubernetes::api::ApiServerConfig;
use crate::kubernetes::object::{Namespace, ServiceExport};
use crate::limits;

/// The response to the next request: status, headers, body.
type Answer = (u16, &'static [(&'static str, &'static str)], String);

struct Stub {
    api: KubeClient,
    /// The requested paths.
    requests: Arc<Mutex<Vec<String>>>,
    _dir: tempfile::TempDir,
    _serving: JoinSet<()>,
}

/// An API server that sends the given responses in order, and then stops responding.
async fn stub(answers: Vec<Answer>) -> Stub {
    let dir = tempfile::tempdir().expect("a folder");
    let key = rcgen::KeyPair::generate().expect("a key");
    let parameters = rcgen::CertificateParams::new(vec!["127.0.0.1".to_owned()]);
    let certificate = parameters.expect("an address").self_signed(&key).expect("a certificate");
    let ca_file = dir.path().join("ca.crt");
    let token_file = dir.path().join("token");
    std::fs::write(&ca_file, certificate.pem()).expect("written");
    std::fs::write(&token_file, "secret\n").expect("written");
    let mut config = rustls::ServerConfig::builder_with_provider(crypto::provider().clone())
        .with_safe_default_protocol_versions()
        .expect("versions")
        .with_no_client_auth()
        .with_single_cert(
            vec![certificate.der().clone()],
            rustls::pki_types::PrivateKeyDer::try_from(key.serialize_der()).expect("a key"),
        )
        .expect("a certificate and its key");
    config.alpn_protocols = vec![b"h2".to_vec()];
    let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    let requests = Arc::new(Mutex::new(Vec::new()));
    let answers = Arc::new(Mutex::new(VecDeque::from(answers)));
    let log = requests.clone();
    let mut serving = JoinSet::new();
    serving.spawn(async move {
        let mut connections = JoinSet::new();
        loop {
            let (stream, _) = listener.accept().await.expect("a connection");
            let acceptor = acceptor.clone();
            let log = log.clone();
            let answers = answers.clone();
            connections.spawn(async move {
                let Ok(stream) = acceptor.accept(stream).await else { return };
                let service = service_fn(move |request| answer(request, &log, &answers));
                let http = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
                let _ = http.serve_connection(TokioIo::new(stream), service).await;
            });
        }
    });
    let api = KubeClient::new(&ApiServerConfig { address: Some(address), ca_file, token_file });
    Stub { api: api.expect("an API server"), requests, _dir: dir, _serving: serving }
}

fn answer(
    request: Request<Incoming>,
    log: &Mutex<Vec<String>>,
    answers: &Mutex<VecDeque<Answer>>,
) -> impl Future<Output = Result<Response<Full<Bytes>>, Infallible>> + use<> {
    let token = request.headers().get("authorization").and_then(|value| value.to_str().ok());
    assert_eq!(token, Some("Bearer secret"));
    let query = request.uri().path_and_query().expect("a path").to_string();
    // The watch timeout is random.
    let (query, _) = query.split_once("&timeoutSeconds").unwrap_or((&query, ""));
    let position = request.uri().query().and_then(|it| it.split("resourceVersion=").nth(1));
    let position = position.map(|position| format!(" from {position}")).unwrap_or_default();
    log.lock().expect("no panic").push(format!("{query}{position}"));
    let next = answers.lock().expect("no panic").pop_front();
    async move {
        let Some((status, headers, body)) = next else { return std::future::pending().await };
        let mut response = Response::builder().status(status);
        for (name, value) in headers {
            response = response.header(*name, *value);
        }
        Ok(response.body(Full::new(body.into())).expect("a response"))
    }
}

fn page(version: &str, next: &str, names: &[&str]) -> Answer {
    let items: Vec<_> = names.iter().map(|name| object(name, version)).collect();
    let metadata = serde_json::json!({"resourceVersion": version, "continue": next});
    (200, &[], serde_json::json!({"metadata": metadata, "items": items}).to_string())
}

fn object(name: &str, version: &str) -> serde_json::Value {
    let metadata = serde_json::json!({"name": name, "resourceVersion": version});
    serde_json::json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})
}

fn changes(lines: &[(&str, serde_json::Value)]) -> Answer {
    let line = |(kind, object): &(&str, serde_json::Value)| {
        format!("{}\n", serde_json::json!({"type": kind, "object": object}))
    };
    (200, &[], lines.iter().map(line).collect())
}

fn status(code: u16, message: &str) -> serde_json::Value {
    serde_json::json!({"kind": "Status", "code": code, "message": message})
}

/// Returns the first updates sent to the store, and the requests that the stub got meanwhile.
async fn first_updates<T: Watched>(
    answers: Vec<Answer>,
    count: usize,
    wrap: fn(Delta<T>) -> CacheUpdate,
) -> (Vec<String>, Vec<String>) {
    let stub = stub(answers).await;
    let (sender, mut updates) = mpsc::channel(limits::KUBERNETES_UPDATES_MAX);
    let following = tokio::spawn(run(stub.api.clone(), sender, wrap));
    let mut actual = Vec::new();
    for _ in 0..count {
        actual.push(format_update(updates.recv().await.expect("it follows for ever")));
    }
    following.abort();
    let requests = stub.requests.lock().expect("no panic").clone();
    (actual, requests)
}

fn format_update(update: CacheUpdate) -> String {
    match update {
        CacheUpdate::Namespaces(Delta::All(all)) => {
            let mut names: Vec<String> = all.into_keys().map(|(_, name)| name.into()).collect();
            names.sort();
            format!("all {}", names.join(" "))
        }
        CacheUpdate::Namespaces(Delta::Put((_, name), _)) => format!("put {name}"),
        CacheUpdate::Namespaces(Delta::Deleted((_, name))) => format!("deleted {name}"),
        CacheUpdate::Exports(Delta::All(all)) => format!("all exports: {}", all.len()),
        CacheUpdate::Unreadable { objects, .. } => format!("unreadable: {}", objects.join(", ")),
        CacheUpdate::Watching(kind) => format!("watching {kind}"),
        CacheUpdate::Failed { kind, what } => format!("trouble with {kind}: {what}"),
        other @ (CacheUpdate::Services(_)
        | CacheUpdate::Slices(_)
        | CacheUpdate::Pods(_)
        | CacheUpdate::Exports(_)
        | CacheUpdate::Hosts(_)) => {
            panic!("not of this test: {other:?}")
        }
    }
}

const LIST: &str = "/api/v1/namespaces?limit=500";
const WATCH: &str = "/api/v1/namespaces?watch=1&allowWatchBookmarks=true";

#[tokio::test]
async fn a_closed_watch_resumes_from_its_last_bookmark_without_a_list() {
    let answers = vec![
        page("5", "more", &["books"]),
        page("5", "", &["shop"]),
        changes(&[
            ("ADDED", object("new", "6")),
            ("DELETED", object("shop", "7")),
            ("BOOKMARK", object("", "9")),
        ]),
        changes(&[("MODIFIED", object("books", "10"))]),
    ];
    let (actual, requests) = first_updates::<Namespace>(answers, 6, CacheUpdate::Namespaces).await;
    let expected =
        ["all books shop", "watching Namespace", "put new", "deleted shop", "watching Namespace"];
    assert_eq!(actual, [&expected[..], &["put books"]].concat());
    let expected = [
        LIST.to_owned(),
        format!("{LIST}&continue=more"),
        format!("{WATCH} from 5"),
        format!("{WATCH} from 9"),
    ];
    assert_eq!(requests[..4], expected);
}

#[tokio::test]
async fn an_expired_resource_version_triggers_one_relist() {
    let answers = vec![
        page("5", "", &["books"]),
        changes(&[("ERROR", status(410, "too old resource version"))]),
        page("90", "", &["books", "shop"]),
        changes(&[]),
    ];
    let (actual, requests) = first_updates::<Namespace>(answers, 4, CacheUpdate::Namespaces).await;
    assert_eq!(actual[0], "all books");
    assert_eq!(actual[2..], ["all books shop", "watching Namespace"]);
    assert_eq!(
        requests[..4],
        [LIST, &format!("{WATCH} from 5"), LIST, &format!("{WATCH} from 90")]
    );
}

#[tokio::test]
async fn errors_keep_the_resource_version() {
    let overloaded: Answer = (429, &[("retry-after", "0")], status(429, "too many").to_string());
    let broken: Answer = (500, &[], "not JSON".into());
    let answers = vec![
        page("5", "", &["books"]),
        overloaded,
        broken,
        changes(&[("ADDED", object("new", "6"))]),
    ];
    let (actual, requests) = first_updates::<Namespace>(answers, 4, CacheUpdate::Namespaces).await;
    assert!(actual[1].contains("500 not JSON"), "{actual:?}");
    assert_eq!(actual[2..], ["watching Namespace", "put new"]);
    let again = format!("{WATCH} from 5");
    assert_eq!(requests[1..4], [again.clone(), again.clone(), again]);
}

#[tokio::test]
async fn a_truncated_or_non_json_line_is_an_error_and_not_an_event() {
    let answers = vec![
        page("5", "", &[]),
        (200, &[], "{\"type\":\"ADDED\",\"object\":{\"metadata\":{\"name\":\"cut".into()),
        (200, &[], "no JSON\n".into()),
        changes(&[("ADDED", object("whole", "6"))]),
    ];
    let (actual, _) = first_updates::<Namespace>(answers, 6, CacheUpdate::Namespaces).await;
    assert_eq!(actual[..3], ["all ", "watching Namespace", "watching Namespace"]);
    assert!(actual[3].contains("cannot be read"), "{actual:?}");
    assert_eq!(actual[4..], ["watching Namespace", "put whole"]);
}

#[tokio::test]
async fn an_rbac_denial_names_the_missing_permission() {
    let answers = vec![(403, &[][..], status(403, "forbidden").to_string())];
    let (actual, _) = first_updates::<Namespace>(answers, 1, CacheUpdate::Namespaces).await;
    assert!(actual[0].contains("let the agent's ClusterRole get, list and watch Namespaces"));
}

#[tokio::test]
async fn a_forbidden_kind_that_is_optional_is_missing_but_a_refused_token_is_a_failure() {
    let refusal = |code| (code, &[][..], status(code, "refused").to_string());
    let stub = stub(vec![refusal(401), refusal(403)]).await;
    let collection = Collection::<Namespace> {
        name: Namespace::NAME,
        paths: vec!["/api/v1/namespaces".to_owned()],
        filter: "",
        may_be_missing: true,
        may_be_forbidden: true,
        identify: |object| (object.key(), object.version().to_owned()),
    };
    let (sender, mut updates) = mpsc::channel(limits::KUBERNETES_UPDATES_MAX);
    let wrap = std::convert::identity::<WatchUpdate<Namespace>>;
    let watching = tokio::spawn(reflector::run(stub.api.clone(), collection, sender, wrap));
    assert!(matches!(updates.recv().await, Some(WatchUpdate::Failed(_))));
    assert!(matches!(updates.recv().await, Some(WatchUpdate::Missing)));
    assert!(matches!(updates.recv().await, Some(WatchUpdate::Watching)));
    watching.abort();
}

#[tokio::test]
async fn an_older_api_version_is_used_and_a_missing_kind_is_empty() {
    let missing = || (404, &[][..], "404 page not found".to_owned());
    let listed = vec![missing(), page("5", "", &["a", "b"])];
    let (exports, requests) = first_updates::<ServiceExport>(listed, 1, CacheUpdate::Exports).await;
    assert_eq!(exports, ["all exports: 2"]);
    let versions = ["v1beta1", "v1alpha1"]
        .map(|it| format!("/apis/multicluster.x-k8s.io/{it}/serviceexports?limit=500"));
    assert_eq!(requests[..2], versions);
    let (actual, _) =
        first_updates::<ServiceExport>(vec![missing(), missing()], 2, CacheUpdate::Exports).await;
    assert_eq!(actual, ["all exports: 0", "watching ServiceExport"]);
}

#[tokio::test]
async fn a_kind_no_longer_served_is_empty_or_read_from_another_api_version() {
    let missing = || (404, &[][..], "404 page not found".to_owned());
    let listed = page("5", "", &["a", "b"]);
    let ended = changes(&[]);
    let answers = vec![listed.clone(), ended.clone(), missing(), missing(), missing()];
    let (exports, _) = first_updates::<ServiceExport>(answers, 5, CacheUpdate::Exports).await;
    let watching = "watching ServiceExport";
    assert_eq!(exports[..2], ["all exports: 2", watching]);
    assert!(exports[2].contains("404 page not found"), "{exports:?}");
    assert_eq!(exports[3..], ["all exports: 0", watching], "and it is ready again");

    let answers = vec![listed, ended.clone(), missing(), missing(), page("7", "", &["a"]), ended];
    let (exports, requests) =
        first_updates::<ServiceExport>(answers, 5, CacheUpdate::Exports).await;
    assert_eq!(exports[3..], ["all exports: 1", watching]);
    assert!(requests[5].contains("/v1alpha1/serviceexports?watch=1"), "{requests:?}");
}

#[tokio::test]
async fn an_unparsable_object_is_skipped_and_reported_until_it_is_gone() {
    use crate::kubernetes::object::EndpointSlice;

    let slice = |name: &str, port: u32| {
        let metadata =
            serde_json::json!({"namespace": "shop", "name": name, "resourceVersion": "6"});
        serde_json::json!({"metadata": metadata, "addressType": "IPv4", "ports": [{"port": port}]})
    };
    let items = [slice("good", 80), slice("typo", 80800)];
    let list = serde_json::json!({"metadata": {"resourceVersion": "5"}, "items": items});
    let answers =
        vec![(200, &[][..], list.to_string()), changes(&[("DELETED", slice("typo", 80800))])];
    let wrap: fn(Delta<EndpointSlice>) -> CacheUpdate = |delta| {
        CacheUpdate::Namespaces(match delta {
            Delta::All(all) => Delta::Deleted(all.into_keys().next().expect("the good one")),
            Delta::Put(key, _) | Delta::Deleted(key) => Delta::Deleted(key),
        })
    };
    let (actual, _) = first_updates(answers, 4, wrap).await;
    assert!(
        actual[0].starts_with("unreadable: EndpointSlice shop/typo: `ports[0].port`"),
        "{actual:?}"
    );
    assert_eq!(actual[1..], ["deleted good", "watching EndpointSlice", "unreadable: "]);
}
