//! ingress-nginx's annotations.

use serde_json::{Value, json};

use crate::input::{Field, Labels};
use crate::limits;
use crate::output::cors_list;

const PREFIX: &str = "nginx.ingress.kubernetes.io/";
const KEEPS_QUERY: &str = "the redirect keeps the request's query, which nginx drops";

/// Annotations of other tools, which do not change how requests are served.
const BOOKKEEPING: [&str; 8] = [
    "app.kubernetes.io/",
    "helm.sh/",
    "kubectl.kubernetes.io/",
    "meta.helm.sh/",
    "argocd.argoproj.io/",
    "kustomize.toolkit.fluxcd.io/",
    "field.cattle.io/",
    "backstage.io/",
];
/// Names that only describe an object, under any prefix. An unknown name may be a controller's.
const DESCRIPTIVE: [&str; 8] = [
    "owner",
    "team",
    "contact",
    "description",
    "documentation",
    "repository",
    "cost-center",
    "change-cause",
];
/// Annotations of tools that must now watch the Gateway.
const OTHER_TOOLS: [&str; 5] = [
    "prometheus.io/",
    "cert-manager.io/",
    "acme.cert-manager.io/",
    "external-dns.",
    "kubernetes.io/tls-acme",
];
/// The beginnings of annotations that have no equivalent, and do not decide who may call.
const TUNING: [&str; 22] = [
    "limit-",
    "canary-by-",
    "mirror-",
    "proxy-redirect-",
    "proxy-cookie-",
    "custom-http-errors",
    "default-backend",
    "x-forwarded-prefix",
    "affinity",
    "session-cookie-",
    "upstream-hash-by",
    "load-balance",
    "proxy-buffer",
    "proxy-busy-buffers-size",
    "proxy-request-buffering",
    "proxy-next-upstream",
    "proxy-http-version",
    "client-body-buffer-size",
    "enable-access-log",
    "enable-opentelemetry",
    "service-upstream",
    "from-to-www-redirect",
];
/// The beginnings of annotations that also apply to the host's other Ingresses.
const HOST_WIDE: [&str; 3] = ["auth-tls-", "server-snippet", "ssl-passthrough"];

#[derive(Debug)]
pub(super) struct Settings<'a> {
    annotations: Field<'a>,
    /// A refused annotation may restrict the clients.
    pub(super) is_closed: bool,
    pub(super) closes_host: bool,
    pub(super) prefers_https: bool,
    pub(super) forces_https: bool,
    pub(super) uses_regex: bool,
    pub(super) rewrite: Option<String>,
    pub(super) upstream_host: Option<String>,
    pub(super) redirect: Option<Value>,
    pub(super) cors: Option<Value>,
    pub(super) canary: Option<Canary>,
    /// The annotations of the route.
    pub(super) client_rules: Labels,
    app_root: Option<String>,
}

#[derive(Debug)]
pub(super) struct Canary {
    pub(super) weight: u64,
    pub(super) total: u64,
    pub(super) header: Option<String>,
    pub(super) header_value: Option<String>,
}

impl<'a> Settings<'a> {
    pub(super) fn read(annotations: Field<'a>) -> Self {
        let get = |name: &str| annotations.get(&format!("{PREFIX}{name}"));
        let rewrite = get("rewrite-target").text();
        let mut settings = Self {
            annotations,
            is_closed: false,
            closes_host: false,
            prefers_https: get("ssl-redirect").flag() != Some(false),
            forces_https: get("force-ssl-redirect").flag() == Some(true),
            uses_regex: get("use-regex").flag() == Some(true) || rewrite.is_some(),
            rewrite,
            upstream_host: get("upstream-vhost").text(),
            redirect: redirect(&get),
            cors: cors(&get),
            canary: canary(&get),
            client_rules: client_rules(&get),
            app_root: get("app-root").text(),
        };
        if get("backend-protocol").text().is_some_and(|it| !it.eq_ignore_ascii_case("HTTP")) {
            get("backend-protocol").refuse("use a BackendTLSPolicy for TLS, a GRPCRoute for gRPC");
        }
        if get("ssl-passthrough").flag() == Some(true) {
            get("ssl-passthrough").refuse("use a TLS listener and a TLSRoute");
        }
        if get("service-upstream").flag() == Some(true) {
            get("service-upstream").approximate("an edge chooses among the endpoints itself");
        }
        get("app-root").approximate(KEEPS_QUERY);
        for name in ["proxy-connect-timeout", "proxy-read-timeout", "proxy-send-timeout"] {
            get(name).leave_out("a route has no such timeout; `timeouts` limits a whole request");
        }
        for (key, field) in annotations.entries().into_iter().filter(|(_, it)| !it.is_clean()) {
            let name = key.strip_prefix(PREFIX).unwrap_or_default();
            let is_in = |list: &[&str], text: &str| list.iter().any(|it| text.starts_with(it));
            let last = key.rsplit_once('/').map_or(key, |it| it.1);
            if is_in(&BOOKKEEPING, key) || DESCRIPTIVE.contains(&last) {
                field.accept();
            } else if is_in(&OTHER_TOOLS, key) {
                field.leave_out("is not copied; set that tool up for the Gateway");
            } else if !is_in(&TUNING, name) {
                settings.is_closed = true;
                settings.closes_host |= is_in(&HOST_WIDE, name);
            }
        }
        settings.is_closed |= annotations.is_refused();
        settings
    }

    pub(super) fn field(&self, name: &str) -> Field<'a> {
        self.annotations.get(&format!("{PREFIX}{name}"))
    }

    /// The hosts of `server-alias`, which is refused.
    pub(super) fn aliases(&self) -> Vec<String> {
        let field = self.field("server-alias");
        field.refuse("an alias is not served; add a rule for its host");
        let text = field.text().unwrap_or_default().to_lowercase();
        let names = text.split([',', ' ']).filter(|it| !it.is_empty() && !it.starts_with('~'));
        names.map(str::to_owned).collect()
    }

    /// Whether some clients may not reach the paths.
    pub(super) fn restricts(&self) -> bool {
        self.is_closed || self.client_rules.keys().any(|key| key.ends_with("-clients"))
    }

    pub(super) fn app_root_rule(&self) -> Option<Value> {
        let path = json!({ "type": "ReplaceFullPath", "replaceFullPath": self.app_root.as_ref()? });
        Some(json!({
            "matches": [{ "path": { "type": "Exact", "value": "/" } }],
            "filters": [{ "type": "RequestRedirect", "requestRedirect": { "path": path } }],
        }))
    }
}

fn client_rules<'a>(get: &impl Fn(&str) -> Field<'a>) -> Labels {
    let allowed = get("allowlist-source-range").text();
    let allowed = allowed.or_else(|| get("whitelist-source-range").text());
    // nginx limits bodies by default.
    let size = get("proxy-body-size").text().unwrap_or_else(|| "1m".into()).to_lowercase();
    let size = size.replace('k', "Ki").replace('m', "Mi").replace('g', "Gi");
    let rate = get("limit-rps").number().filter(|rate| *rate > 0);
    get("limit-rps").approximate("a client above it gets status 429");
    let factor = rate.and_then(|_| get("limit-burst-multiplier").number());
    let burst =
        rate.map(|it| it.saturating_mul(factor.unwrap_or(limits::NGINX_BURST_FACTOR_DEFAULT)));
    let rules = [
        ("allowed-clients", allowed),
        ("denied-clients", get("denylist-source-range").text()),
        ("max-body-size", Some(size)),
        ("requests-per-second-per-address", rate.map(|it| it.to_string())),
        ("request-burst-per-address", burst.map(|it| it.to_string())),
    ];
    let annotation =
        |(name, value): (&str, Option<String>)| Some((format!("edge.rialto.dev/{name}"), value?));
    rules.into_iter().filter_map(annotation).collect()
}

fn redirect<'a>(get: &impl Fn(&str) -> Field<'a>) -> Option<Value> {
    let kinds = [("temporal-redirect", 302), ("permanent-redirect", 301)];
    let (name, code) = kinds.into_iter().find(|(name, _)| get(name).exists())?;
    let url = get(name).text()?;
    let Some((scheme, rest)) = url.split_once("://").filter(|_| !url.contains(['$', '?', '#']))
    else {
        return get(name).refused("expected a URL without variables and without a query");
    };
    get(name).approximate(KEEPS_QUERY);
    let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
    let (host, port) = match authority.split_once(':') {
        Some((host, port)) => (host, port.parse::<u16>().map_or(json!(port), |it| json!(it))),
        None => (authority, Value::Null),
    };
    let redirect = json!({
        "scheme": scheme, "hostname": host, "port": port,
        "path": { "type": "ReplaceFullPath", "replaceFullPath": format!("/{path}") },
        "statusCode": get(&format!("{name}-code")).number().unwrap_or(code),
    });
    Some(json!({ "type": "RequestRedirect", "requestRedirect": redirect }))
}

fn cors<'a>(get: &impl Fn(&str) -> Field<'a>) -> Option<Value> {
    const HEADERS: &str = "DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,\
                           Cache-Control,Content-Type,Range,Authorization";
    let list = |name: &str, default: &str| {
        let text = get(name).text().unwrap_or_else(|| default.into());
        let items = text.split(',').map(str::trim).filter(|it| !it.is_empty());
        cors_list(items.map(str::to_owned).collect())
    };
    let origins = list("cors-allow-origin", "*");
    // Browsers ignore nginx's credentials beside `*`, but an edge would echo the origin.
    let is_open = origins.iter().flatten().any(|origin| origin == "*");
    let cors = json!({
        "allowOrigins": origins,
        "allowMethods": list("cors-allow-methods", "GET,PUT,POST,DELETE,PATCH,OPTIONS"),
        "allowHeaders": list("cors-allow-headers", HEADERS),
        "exposeHeaders": list("cors-expose-headers", ""),
        "allowCredentials": get("cors-allow-credentials").flag() != Some(false) && !is_open,
        "maxAge": get("cors-max-age").number().unwrap_or(1_728_000).max(1),
    });
    get("enable-cors").flag()?.then(|| json!({ "type": "CORS", "cors": cors }))
}

fn canary<'a>(get: &impl Fn(&str) -> Field<'a>) -> Option<Canary> {
    let canary = Canary {
        weight: get("canary-weight").number().unwrap_or(0),
        total: get("canary-weight-total").number().unwrap_or(100),
        header: get("canary-by-header").text(),
        header_value: get("canary-by-header-value").text(),
    };
    get("canary").flag()?.then_some(canary)
}
