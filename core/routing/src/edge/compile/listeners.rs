//! Checks a Gateway's listeners: protocol, kinds of route, certificates and conflicts.

use rialto_types::edge::{
    CertificateFiles, ClientValidation, Condition, ConditionKind, FrontendValidation,
    GATEWAY_GROUP, Gateway, GatewayParentRef, Listener, ListenerProtocol, ListenerSet,
    ListenerStatus, ObjectName, ObjectRef, Reason, RouteGroupKind, RouteKind, TlsMode,
    ValidationMode,
};
use rialto_types::id::Namespace;
use rialto_types::resource::route::is_hostname_pattern;

use super::grants::{CrossReference, Grants};
use crate::edge::bundles::{self, BundleError};
use crate::edge::hostname;
use crate::edge::inputs::EdgeInputs;

/// The reason and message of a condition that reports a problem.
type Finding = (Reason, String);

/// The Gateway or ListenerSet that defines a listener.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct ListenerOwner<'a> {
    kind: &'static str,
    pub(super) name: &'a ObjectName,
}

impl<'a> ListenerOwner<'a> {
    pub(super) fn gateway(gateway: &'a Gateway) -> Self {
        Self { kind: "Gateway", name: &gateway.meta.name }
    }

    pub(super) fn set(set: &'a ListenerSet) -> Self {
        Self { kind: ListenerSet::KIND, name: &set.meta.name }
    }

    pub(super) fn is_set(self) -> bool {
        self.kind == ListenerSet::KIND
    }

    /// Whether a route in `namespace` refers to it.
    pub(super) fn is_parent(self, parent: &GatewayParentRef, namespace: &Namespace) -> bool {
        parent.kind == self.kind
            && parent.name == self.name.name
            && *parent.namespace.as_ref().unwrap_or(namespace) == self.name.namespace
    }
}

pub(super) struct CheckedListener<'a> {
    pub(super) spec: &'a Listener,
    pub(super) owner: ListenerOwner<'a>,
    /// `None` if Rialto does not support it.
    pub(super) protocol: Option<ListenerProtocol>,
    pub(super) hostname: String,
    pub(super) kinds: Vec<RouteKind>,
    pub(super) certificates: Vec<CertificateFiles>,
    pub(super) client_validation: Option<ClientValidation>,
    unsupported: Option<Finding>,
    conflict: Option<Finding>,
    unresolved: Option<Finding>,
    /// Another listener of the port whose certificate may cover some of the same names.
    overlapping: Option<&'a str>,
}

/// One entry for each listener; none if the Gateway's spec is invalid.
pub(super) fn check<'a>(
    gateway: &'a Gateway,
    inputs: &EdgeInputs,
    grants: &Grants<'_>,
) -> Vec<CheckedListener<'a>> {
    let Ok(spec) = &gateway.spec else { return Vec::new() };
    let owner = ListenerOwner::gateway(gateway);
    let resolve = |it| CheckedListener::new(it, owner).resolve(gateway, inputs, grants);
    let mut listeners: Vec<_> = spec.listeners.iter().map(resolve).collect();
    find_conflicts(&mut listeners, &[]);
    listeners
}

/// One owner's listeners lose against `earlier` ones. If the rest conflict, none of those wins.
pub(super) fn find_conflicts<'a>(
    listeners: &mut [CheckedListener<'a>],
    earlier: &[CheckedListener<'a>],
) {
    for listener in &mut *listeners {
        // A mistake in the Gateway must not give its hostnames away.
        let holders = earlier.iter().filter(|it| !it.owner.is_set() || it.is_accepted());
        (listener.conflict, listener.overlapping) = listener.compare(holders);
    }
    let remaining = || listeners.iter().filter(|it| it.is_accepted());
    let findings: Vec<_> = listeners.iter().map(|it| it.compare(remaining())).collect();
    for (listener, (conflict, overlapping)) in listeners.iter_mut().zip(findings) {
        listener.conflict = listener.conflict.take().or(conflict);
        listener.overlapping = listener.overlapping.or(overlapping);
    }
}

impl<'a> CheckedListener<'a> {
    pub(super) fn new(spec: &'a Listener, owner: ListenerOwner<'a>) -> Self {
        let protocol = protocol_of(spec);
        let has_hostname = protocol.is_some_and(|it| it.is_http() || it.is_tls());
        let hostname = spec.hostname.as_deref().filter(|name| has_hostname && !name.is_empty());
        Self {
            spec,
            owner,
            protocol,
            hostname: hostname.unwrap_or(hostname::ANY).to_ascii_lowercase(),
            kinds: Vec::new(),
            certificates: Vec::new(),
            unsupported: unsupported(spec, hostname),
            conflict: None,
            client_validation: None,
            unresolved: None,
            overlapping: None,
        }
    }

    pub(super) fn resolve(
        mut self,
        gateway: &Gateway,
        inputs: &EdgeInputs,
        grants: &Grants<'_>,
    ) -> Self {
        self.check_port(inputs.admin_port);
        self.resolve_certificates(inputs, grants);
        if let Ok(spec) = &gateway.spec
            && let Some(validation) = spec.tls.validation(self.spec.port.get())
            && self.protocol.is_some_and(ListenerProtocol::terminates_tls)
        {
            self.resolve_client_cas(validation, ListenerOwner::gateway(gateway), inputs, grants);
        }
        self.resolve_kinds();
        self
    }

    /// Unique among the listeners of a Gateway and its ListenerSets.
    pub(super) fn name_in_table(&self) -> String {
        let name = &self.spec.name;
        if self.owner.is_set() { format!("{}/{name}", self.owner.name) } else { name.clone() }
    }

    pub(super) fn reject(&mut self, reason: Reason, message: &str) {
        self.unsupported.get_or_insert((reason, message.into()));
    }

    /// Whether the listener is in the table.
    pub(super) fn is_accepted(&self) -> bool {
        self.unsupported.is_none() && self.conflict.is_none()
    }

    /// Whether the listener can serve traffic.
    pub(super) fn is_programmed(&self) -> bool {
        let needs_certificate = self.protocol.is_some_and(ListenerProtocol::terminates_tls);
        self.is_accepted() && (!needs_certificate || !self.certificates.is_empty())
    }

    /// The Service would otherwise publish the edge's metrics.
    fn check_port(&mut self, admin_port: Option<u16>) {
        let port = self.spec.port.get();
        if admin_port == Some(port) && self.protocol != Some(ListenerProtocol::Udp) {
            let message = format!("`port`: the edge serves its metrics on {port}; use another");
            self.unsupported.get_or_insert((Reason::PortUnavailable, message));
        }
    }

    fn resolve_certificates(&mut self, inputs: &EdgeInputs, grants: &Grants<'_>) {
        let references = certificate_refs(self.spec);
        if references.is_empty() && self.protocol.is_some_and(ListenerProtocol::terminates_tls) {
            let message = "`tls.certificateRefs` is empty; name a Secret with a certificate";
            self.unresolved = Some((Reason::InvalidCertificateRef, message.into()));
        }
        for (at, reference) in references.iter().enumerate() {
            let secret = permitted_secret(reference, self.owner, grants);
            match secret.and_then(|secret| certificate(&secret, inputs)) {
                Ok(files) => self.certificates.push(files),
                Err((reason, text)) => {
                    let message = format!("`tls.certificateRefs[{at}]`: {text}");
                    self.unresolved.get_or_insert((reason, message));
                }
            }
        }
    }

    fn resolve_client_cas(
        &mut self,
        validation: &FrontendValidation,
        gateway: ListenerOwner<'_>,
        inputs: &EdgeInputs,
        grants: &Grants<'_>,
    ) {
        let mut pem = String::new();
        let mut problem = "`caCertificateRefs` is empty; name a ConfigMap".to_owned();
        for reference in &validation.ca_certificate_refs {
            let found = permitted(reference, "ConfigMap", gateway, grants).and_then(|_| {
                bundles::find(reference, &gateway.name.namespace, &inputs.bundles).map_err(
                    |error| match error {
                        BundleError::Kind(_) => {
                            (Reason::InvalidCACertificateKind, error.to_string())
                        }
                        BundleError::Unusable(_) => {
                            (Reason::InvalidCACertificateRef, error.to_string())
                        }
                    },
                )
            });
            match found {
                Ok(bundle) => pem.push_str(bundle),
                Err((reason, text)) => {
                    problem = format!("`spec.tls.frontend`: {text}");
                    self.unresolved.get_or_insert((reason, problem.clone()));
                }
            }
        }
        if pem.is_empty() {
            self.unsupported.get_or_insert((Reason::NoValidCACertificate, problem));
        }
        let is_optional = validation.mode == ValidationMode::AllowInsecureFallback;
        self.client_validation = Some(ClientValidation { bundle: pem.into(), is_optional });
    }

    fn resolve_kinds(&mut self) {
        let suitable = self.protocol.map(suitable_kinds).unwrap_or_default();
        let allowed = &self.spec.allowed_routes.kinds;
        if allowed.is_empty() {
            self.kinds = suitable.to_vec();
        }
        for (at, RouteGroupKind { group, kind }) in allowed.iter().enumerate() {
            let known = RouteKind::from_name(kind).filter(|_| group == GATEWAY_GROUP);
            let Some(known) = known.filter(|known| suitable.contains(known)) else {
                let message = format!(
                    "`allowedRoutes.kinds[{at}]`: a {} listener cannot serve kind `{kind}` of \
                     group `{group}`; remove it",
                    self.spec.protocol
                );
                self.unresolved.get_or_insert((Reason::InvalidRouteKinds, message));
                continue;
            };
            if !self.kinds.contains(&known) {
                self.kinds.push(known);
            }
        }
    }

    /// The listener's conflict with another, and the name of one whose hostname overlaps.
    fn compare<'s>(
        &'s self,
        all: impl Iterator<Item = &'s Self>,
    ) -> (Option<Finding>, Option<&'a str>) {
        let usable =
            |it: &Self| it.protocol.filter(|_| it.unsupported.is_none() || it.owner != self.owner);
        let Some(own) = usable(self) else { return (None, None) };
        let port = self.spec.port;
        let mut conflict = None;
        let mut overlapping = None;
        for other in all.filter(|it| it.spec.port == port && !std::ptr::eq(*it, self)) {
            let Some(theirs) = usable(other).filter(|it| it.transport() == own.transport()) else {
                continue;
            };
            // A status does not name another team's objects.
            let name: &'a str = if other.owner == self.owner {
                &other.spec.name
            } else {
                "(of the Gateway or an older ListenerSet)"
            };
            let are_tls = own.is_tls() && theirs.is_tls();
            let differ_by_hostname = are_tls || (own == ListenerProtocol::Http && own == theirs);
            if !differ_by_hostname {
                let message = format!(
                    "listener {name} uses port {port} for {}; give one of them another port",
                    other.spec.protocol
                );
                return (Some((Reason::ProtocolConflict, message)), None);
            }
            if other.hostname == self.hostname {
                let message = format!(
                    "listener {name} has the same hostname on port {port}; change one of them"
                );
                conflict.get_or_insert((Reason::HostnameConflict, message));
            } else if are_tls && hostname::intersects(&self.hostname, &other.hostname) {
                overlapping.get_or_insert(name);
            }
        }
        (conflict, overlapping)
    }

    /// `rejection` is the `Accepted` condition of a Gateway that is rejected as a whole.
    pub(super) fn status(&self, attached: u32, rejection: Option<&Condition>) -> ListenerStatus {
        use ConditionKind::{Accepted, Conflicted, Programmed, ResolvedRefs};
        let refusal = self.unsupported.as_ref().or(self.conflict.as_ref());
        let accepted = match refusal {
            Some((reason, message)) => Condition::unmet(Accepted, *reason, message),
            None => Condition::met(Accepted, Reason::Accepted, "the listener is valid"),
        };
        let obstacle = refusal.or(self.unresolved.as_ref()).filter(|_| !self.is_programmed());
        let conflict = self.conflict.as_ref().filter(|_| self.owner.is_set());
        let reason = conflict.map_or(Reason::Invalid, |(reason, _)| *reason);
        let obstacle = obstacle.map(|(_, message)| message).or(rejection.map(|it| &it.message));
        let programmed = match obstacle {
            Some(message) => Condition::unmet(Programmed, reason, message),
            None => Condition::met(Programmed, Reason::Programmed, "the listener is programmed"),
        };
        let resolved = match &self.unresolved {
            Some((reason, message)) => Condition::unmet(ResolvedRefs, *reason, message),
            None => Condition::met(ResolvedRefs, Reason::ResolvedRefs, "all references are valid"),
        };
        let conflicted = match &self.conflict {
            Some((reason, message)) => Condition::met(Conflicted, *reason, message),
            None => Condition::unmet(Conflicted, Reason::NoConflicts, "the listener is distinct"),
        };
        let mut conditions = vec![accepted, programmed, resolved, conflicted];
        conditions.extend(self.overlapping.map(|other| {
            let message = format!(
                "the hostname overlaps that of listener {other}; a request on a connection to the \
                 other listener gets status 421"
            );
            let kind = ConditionKind::OverlappingTLSConfig;
            Condition::met(kind, Reason::OverlappingHostnames, message)
        }));
        let group_kind = |kind: &RouteKind| RouteGroupKind {
            group: GATEWAY_GROUP.into(),
            kind: kind.as_str().into(),
        };
        ListenerStatus {
            name: self.spec.name.clone(),
            supported_kinds: self.kinds.iter().map(group_kind).collect(),
            attached_routes: attached,
            conditions,
        }
    }
}

fn protocol_of(listener: &Listener) -> Option<ListenerProtocol> {
    Some(match listener.protocol.as_str() {
        "HTTP" => ListenerProtocol::Http,
        "HTTPS" => ListenerProtocol::Https,
        "TLS" if is_passthrough(listener) => ListenerProtocol::TlsPassthrough,
        "TLS" => ListenerProtocol::TlsTerminate,
        "TCP" => ListenerProtocol::Tcp,
        "UDP" => ListenerProtocol::Udp,
        _ => return None,
    })
}

fn is_passthrough(listener: &Listener) -> bool {
    listener.tls.as_ref().is_some_and(|tls| tls.mode == TlsMode::Passthrough)
}

fn suitable_kinds(protocol: ListenerProtocol) -> &'static [RouteKind] {
    match protocol {
        ListenerProtocol::Http | ListenerProtocol::Https => &[RouteKind::Http, RouteKind::Grpc],
        ListenerProtocol::TlsPassthrough | ListenerProtocol::TlsTerminate => &[RouteKind::Tls],
        ListenerProtocol::Tcp => &[RouteKind::Tcp],
        ListenerProtocol::Udp => &[RouteKind::Udp],
    }
}

fn unsupported(spec: &Listener, hostname: Option<&str>) -> Option<Finding> {
    let Some(protocol) = protocol_of(spec) else {
        let message = format!(
            "`protocol`: `{}` is not supported; use HTTP, HTTPS, TLS, TCP or UDP",
            spec.protocol
        );
        return Some((Reason::UnsupportedProtocol, message));
    };
    let message = if !hostname.is_none_or(is_hostname_pattern) {
        "`hostname` must be a name such as `shop.example.com` or `*.example.com`"
    } else if spec.tls.is_some() && !protocol.is_tls() {
        "`tls` needs the protocol HTTPS or TLS; change the protocol, or remove it"
    } else if protocol == ListenerProtocol::Https && is_passthrough(spec) {
        "`tls.mode`: an HTTPS listener terminates TLS; use the protocol TLS for passthrough"
    } else {
        return None;
    };
    Some((Reason::UnsupportedValue, message.into()))
}

/// The references of a listener that terminates TLS. Other listeners ignore theirs.
pub(super) fn certificate_refs(listener: &Listener) -> &[ObjectRef] {
    let terminates = protocol_of(listener).is_some_and(ListenerProtocol::terminates_tls);
    listener.tls.as_ref().filter(|_| terminates).map_or(&[], |tls| tls.certificate_refs.as_slice())
}

fn permitted(
    reference: &ObjectRef,
    default_kind: &str,
    owner: ListenerOwner<'_>,
    grants: &Grants<'_>,
) -> Result<ObjectName, Finding> {
    let namespace = &owner.name.namespace;
    let target = reference.target(namespace);
    let permitted = grants.check(CrossReference {
        from_kind: owner.kind,
        from_namespace: namespace,
        to_group: &reference.group,
        to_kind: reference.kind.as_deref().unwrap_or(default_kind),
        to: &target,
    });
    permitted.map_err(|error| (Reason::RefNotPermitted, error.to_string()))?;
    Ok(target)
}

/// The certificate that the Gateway presents to backends, if it names one.
pub(super) fn client_certificate(
    gateway: &Gateway,
    inputs: &EdgeInputs,
    grants: &Grants<'_>,
) -> Option<Result<CertificateFiles, Condition>> {
    let reference = gateway.spec.as_ref().ok()?.tls.client_certificate()?;
    let secret = permitted_secret(reference, ListenerOwner::gateway(gateway), grants);
    Some(secret.and_then(|secret| certificate(&secret, inputs)).map_err(|(reason, text)| {
        let reason = if reason == Reason::RefNotPermitted {
            reason
        } else {
            Reason::InvalidClientCertificateRef
        };
        Condition::unmet(ConditionKind::ResolvedRefs, reason, format!("`spec.tls.backend`: {text}"))
    }))
}

pub(super) fn permitted_secret(
    reference: &ObjectRef,
    owner: ListenerOwner<'_>,
    grants: &Grants<'_>,
) -> Result<ObjectName, Finding> {
    let secret = permitted(reference, "Secret", owner, grants)?;
    let (group, kind) = (reference.group.as_str(), reference.kind.as_deref().unwrap_or("Secret"));
    if (group, kind) != ("", "Secret") {
        let message = format!("kind `{kind}` of group `{group}` is not supported; name a Secret");
        return Err((Reason::InvalidCertificateRef, message));
    }
    Ok(secret)
}

fn certificate(secret: &ObjectName, inputs: &EdgeInputs) -> Result<CertificateFiles, Finding> {
    let message = match inputs.secrets.get(secret) {
        Some(Ok(files)) => return Ok(files.clone()),
        Some(Err(reason)) => format!("Secret {secret} is unusable: {reason}"),
        None => format!("Secret {secret} does not exist; create it with `tls.crt` and `tls.key`"),
    };
    Err((Reason::InvalidCertificateRef, message))
}
