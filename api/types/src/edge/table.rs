//! The compiled form of one Gateway, which the agent sends to that Gateway's processes.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::path::PathBuf;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::object::{ObjectName, is_default};
use super::settings::{ClientRules, EdgeSettings};
use crate::authorizer::AuthorizerOptions;
use crate::format::Format;
use crate::id::{Namespace, ServiceName};
use crate::ordered::CollectTree as _;
use crate::resource::policy::{JwtProvider, WasmFilter};
use crate::resource::route::{Fraction, HttpFilter};
use crate::resource::service::{ServicePort, Transport};
use crate::snapshot::RouteRule;

/// Everything that an edge needs besides the snapshot and the local table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct EdgeTable {
    pub gateway: ObjectName,
    pub settings: EdgeSettings,
    /// The accepted listeners. Those of one port and transport have distinct hostnames, and either
    /// all or none of them [`ListenerProtocol::is_tls`].
    pub listeners: Vec<EdgeListener>,
    /// The rules of all attached routes, in order of precedence. Listeners refer to them by index.
    /// Unchanged rules are shared with the previous table.
    pub rules: Vec<Arc<EdgeRule>>,
    /// The local Services that rules lead to, with the ports and protocols that they use. The
    /// local table must have their endpoints under the same names, exported or not.
    pub services: BTreeMap<ServiceName, Vec<ServicePort>>,
    /// What the edge presents to endpoints under a BackendTLSPolicy.
    #[serde(default, skip_serializing_if = "is_default")]
    pub client_certificate: Option<CertificateFiles>,
}

impl EdgeTable {
    /// For an earlier release, closes each listener and rule whose demands it would miss.
    #[must_use]
    pub fn for_reader(mut self: Arc<Self>, reader: Format) -> Arc<Self> {
        if reader >= Format::NINTH {
            return self;
        }
        let Self { settings, listeners, rules, services, client_certificate, .. } =
            Arc::make_mut(&mut self);
        services.values_mut().for_each(|ports| ports.retain(|it| !it.app_protocol.is_rpc()));
        *client_certificate = None;
        settings.http3 = false;
        let (has_rules, own) =
            (!is_default(&take(&mut settings.clients)), take(&mut settings.listeners));
        let requires_tls13 = take(&mut settings.requires_tls13);
        for listener in listeners {
            let has_own =
                listener.client_validation.take().is_some() || own.contains_key(&listener.name);
            if has_own || has_rules || (requires_tls13 && listener.protocol.terminates_tls()) {
                listener.hosts.clear();
            }
        }
        for rule in rules.iter_mut().filter(|rule| !is_default(&rule.guards)) {
            let rule = Arc::make_mut(rule);
            (rule.backends, rule.mirrors, rule.guards) = Default::default();
        }
        self
    }

    /// The ports of HTTPS listeners, unless a UDP listener has one. QUIC has no PROXY header, so
    /// behind such a proxy, rules would take the proxy's address for the client's.
    pub fn http3_ports(&self) -> BTreeSet<u16> {
        let with = |protocol| self.listeners.iter().filter(move |it| it.protocol == protocol);
        let direct = with(ListenerProtocol::Https)
            .filter(|it| self.settings.http3 && !self.settings.expects_proxy_header(&it.name));
        let ports: BTreeSet<u16> = direct.map(|it| it.port).collect_tree();
        &ports - &with(ListenerProtocol::Udp).map(|it| it.port).collect_tree()
    }

    /// The providers whose tokens are demanded, each with the namespace that names it.
    pub fn providers(&self) -> impl Iterator<Item = (Namespace, &JwtProvider)> {
        let own = self.settings.clients.jwt.as_deref().map(|jwt| (None, jwt));
        let of_listeners = self.settings.listeners.iter().filter_map(|(name, it)| {
            let jwt = it.clients.jwt.as_deref()?;
            Some((name.split_once('/').and_then(|(namespace, _)| namespace.parse().ok()), jwt))
        });
        let of_rules = self
            .rules
            .iter()
            .filter_map(|it| it.guards.clients.jwt.as_deref().map(|jwt| (it.namespace(), jwt)));
        let all = own.into_iter().chain(of_listeners).chain(of_rules);
        all.map(|(owner, jwt)| (owner.unwrap_or_else(|| self.gateway.namespace.clone()), jwt))
    }

    /// The WebAssembly filters, each with the namespace that names it.
    pub fn wasm_filters(&self) -> impl Iterator<Item = (Namespace, &Arc<WasmFilter>)> {
        let of_listeners = self.settings.listeners.iter().map(|(name, it)| (&**name, &it.clients));
        let of_rules = self.rules.iter().map(|it| (&*it.rule.source, &it.guards.clients));
        let all = [("", &self.settings.clients)].into_iter().chain(of_listeners).chain(of_rules);
        all.flat_map(move |(name, rules)| {
            rules.wasm_filters.iter().map(move |it| (self.owner_of(name), it))
        })
    }

    /// The namespace of a rule's source or a listener's name. Only those of ListenerSets have one;
    /// others belong to the Gateway.
    pub fn owner_of(&self, name: &str) -> Namespace {
        let named = name.split_once('/').and_then(|(it, _)| it.rsplit(' ').next()?.parse().ok());
        named.unwrap_or_else(|| self.gateway.namespace.clone())
    }

    /// For each rule, its index in `before` if the two tables share it.
    pub fn shared_rules(&self, before: &Self) -> Vec<Option<usize>> {
        let indexes: BTreeMap<*const EdgeRule, usize> =
            before.rules.iter().map(Arc::as_ptr).zip(0..).collect_tree();
        self.rules.iter().map(|rule| indexes.get(&Arc::as_ptr(rule)).copied()).collect()
    }
}

/// The delta between two tables of a Gateway.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct EdgeChange {
    /// The new table, with only those rules that the previous one lacks.
    table: EdgeTable,
    /// For each rule of the new table, its index in the previous one if it is kept.
    kept: Vec<Option<usize>>,
}

impl EdgeChange {
    pub fn between(before: &EdgeTable, after: &EdgeTable) -> Self {
        let kept = after.shared_rules(before);
        let added = after.rules.iter().zip(&kept).filter(|(_, index)| index.is_none());
        let rules = added.map(|(rule, _)| Arc::clone(rule)).collect();
        Self { table: EdgeTable { rules, ..after.clone() }, kept }
    }

    /// `None` if the delta refers to a rule that does not exist.
    pub fn apply(self, before: &EdgeTable) -> Option<EdgeTable> {
        let Self { mut table, kept } = self;
        let mut added = std::mem::take(&mut table.rules).into_iter();
        let rule = |index: Option<usize>| match index {
            Some(index) => before.rules.get(index).cloned(),
            None => added.next(),
        };
        table.rules = kept.into_iter().map(rule).collect::<Option<_>>()?;
        Some(table)
    }
}

/// One listener and its virtual hosts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct EdgeListener {
    /// `NAMESPACE/SET/NAME` for a ListenerSet's listener.
    pub name: String,
    /// The port that clients dial.
    pub port: u16,
    pub protocol: ListenerProtocol,
    /// A name, `*.SUFFIX`, or `*` for all names; in lower case.
    pub hostname: String,
    /// If the listener terminates TLS and this is empty, its handshakes fail. It still keeps its
    /// hostname from less specific listeners.
    pub certificates: Vec<CertificateFiles>,
    /// For each hostname of a route, spelled like `hostname`: ascending indexes into
    /// [`EdgeTable::rules`].
    pub hosts: BTreeMap<String, Vec<usize>>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub client_validation: Option<ClientValidation>,
}

/// How a listener verifies its clients' certificates.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClientValidation {
    /// CA certificates in PEM.
    pub bundle: Arc<str>,
    /// Whether a client without a valid certificate is served too.
    pub is_optional: bool,
}

/// A listener's protocol and TLS mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ListenerProtocol {
    Http,
    Https,
    TlsPassthrough,
    TlsTerminate,
    Tcp,
    Udp,
}

impl ListenerProtocol {
    /// TCP or UDP.
    pub fn transport(self) -> Transport {
        if self == Self::Udp { Transport::Udp } else { Transport::Tcp }
    }

    /// Whether a connection starts with a ClientHello, whose server name selects the listener.
    pub fn is_tls(self) -> bool {
        self.terminates_tls() || self == Self::TlsPassthrough
    }

    /// Whether the listener needs a certificate.
    pub fn terminates_tls(self) -> bool {
        matches!(self, Self::Https | Self::TlsTerminate)
    }

    /// Whether the listener routes requests rather than connections.
    pub fn is_http(self) -> bool {
        matches!(self, Self::Http | Self::Https)
    }
}

/// Where an edge reads a certificate chain and its private key, both in PEM.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CertificateFiles {
    pub chain: PathBuf,
    pub key: PathBuf,
}

/// One rule with one match.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct EdgeRule {
    /// The match, filters, timeouts and retries. Its own backends and mirrors are empty.
    pub rule: RouteRule,
    pub backends: Vec<EdgeBackend>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mirrors: Vec<EdgeMirror>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub guards: RuleGuards,
}

/// What a client must pass before a rule forwards it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct RuleGuards {
    pub clients: ClientRules,
    pub authorizer: Option<Arc<Authorizer>>,
}

/// A service that allows or denies each request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Authorizer {
    pub target: BackendTarget,
    pub options: AuthorizerOptions,
}

impl EdgeRule {
    /// The route's namespace. A rule's source is `KIND NAMESPACE/NAME rule NUMBER`.
    pub fn namespace(&self) -> Option<Namespace> {
        self.rule.source.split([' ', '/']).nth(1)?.parse().ok()
    }

    /// Whether the rule forwards calls, and all of them to or through a target that `is_broken`.
    pub fn always_fails(&self, is_broken: impl Fn(&BackendTarget) -> bool) -> bool {
        let mut used = self.backends.iter().filter(|it| it.weight > 0).peekable();
        (used.peek().is_some() && used.all(|it| is_broken(&it.target)))
            || self.guards.authorizer.as_ref().is_some_and(|it| is_broken(&it.target))
    }

    /// The services without which the rule's calls fail.
    pub fn needed_targets(&self) -> impl Iterator<Item = &BackendTarget> {
        let backends = self.backends.iter().filter(|it| it.weight > 0).map(|it| &it.target);
        backends.chain(self.guards.authorizer.iter().map(|it| &it.target))
    }

    /// Every service that the rule names.
    pub fn targets(&self) -> impl Iterator<Item = &BackendTarget> {
        let backends = self.backends.iter().map(|it| &it.target);
        let mirrors = self.mirrors.iter().map(|it| &it.target);
        backends.chain(mirrors).chain(self.guards.authorizer.iter().map(|it| &it.target))
    }
}

/// A share of a rule's traffic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct EdgeBackend {
    pub target: BackendTarget,
    pub weight: u32,
    /// Header modifiers that apply after the rule's own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub filters: Vec<HttpFilter>,
}

/// A service that gets a copy of a share of the requests.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct EdgeMirror {
    pub target: BackendTarget,
    pub share: Fraction,
}

/// Where a backend reference leads.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum BackendTarget {
    /// A ServiceImport: the service in whichever cluster the federation selects.
    Import { service: ServiceName, port: u16 },
    /// A Service: its endpoints in this cluster only.
    Local { service: ServiceName, port: u16 },
    /// Requests get status 500, and connections are closed.
    Invalid { reason: String },
}

impl BackendTarget {
    /// The service, by its name in an edge's view, and the port. `None` if it is invalid.
    pub fn in_view(&self) -> Option<(ServiceName, u16)> {
        match self {
            Self::Import { service, port } => Some((service.clone(), *port)),
            Self::Local { service, port } => Some((service.to_local(), *port)),
            Self::Invalid { .. } => None,
        }
    }
}
