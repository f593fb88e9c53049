use rialto_types::format::Format;

use super::*;

fn with_private_path() -> Cluster {
    let mut cluster = Cluster::http();
    let mut private = prefix("/private", "v2");
    let authorizer = json!({ "protocol": "HTTP", "backendRef": to("v3")[0] });
    private["filters"] = json!([{ "type": "ExternalAuth", "externalAuth": authorizer }]);
    cluster.route(RouteKind::Http, "infra/a", json!({ "rules": [prefix("/", "v1"), private] }));
    cluster
}

#[test]
fn an_earlier_release_serves_nothing_that_it_cannot_restrict() {
    let served = |cluster: &Cluster, reader| {
        let router = EdgeRouter::new(Arc::new(cluster.table()).for_reader(reader));
        ["/", "/private"].map(|path| get(&router, "a.test", path))
    };
    let mut cluster = with_private_path();
    assert_eq!(served(&cluster, Format::EIGHTH), ["v1", "500"]);
    cluster.annotate("denied-clients", "192.0.2.0/24");
    assert_eq!(served(&cluster, Format::EIGHTH), ["404", "404"]);
    assert_eq!(served(&cluster, Format::NINTH), ["v1", "v2"]);
}

#[test]
fn no_spelling_of_a_path_gets_around_its_authorizer() {
    let router = with_private_path().router();
    for path in
        ["/a/../private", "//private", "/%70rivate", "/private%2fa", "/private;a", "/./private"]
    {
        assert_ne!(get(&router, "a.test", path), "v1", "{path}");
    }
}

#[test]
fn an_open_request_ends_with_a_guard_that_it_has_not_passed() {
    let mut cluster = with_private_path();
    cluster.annotate("denied-clients.http", "192.0.2.0/24");
    for (client, path, was_asked, continues) in [
        ("198.51.100.1", "/", false, true),
        ("::ffff:192.0.2.1", "/", false, false),
        ("198.51.100.1", "/private", true, true),
        ("198.51.100.1", "/private", false, false),
    ] {
        let on = EdgeConnection { client: client.parse().ok(), ..tcp(80, None) };
        let http = HttpRequest::new("GET", path, None, &[]);
        let has_passed = cluster.router().has_passed_guards(on, "a.test", http, was_asked);
        assert_eq!(has_passed, continues, "{client} {path}");
    }
}
