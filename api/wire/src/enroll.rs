//! How a component obtains, persists and renews its identity.
//!
//! ```text
//! agent, node  ── redeem(token) ──▶ control plane       the token's fingerprint pins the server
//! gateway, dns ── bootstrap ──▶ agent ──▶ control plane  Unix peer credentials, or a service
//!    and edge                                            account token in Kubernetes
//! later: keep_renewed, over mutual TLS, at half of each certificate's lifetime
//! ```

use std::collections::BTreeMap;
use std::future::Future;
use std::path::PathBuf;
use std::time::Duration;

use futures::future::BoxFuture;
use rialto_types::error::{Code, Problem};
use rialto_types::format::Format;
use rialto_types::id::{
    ClusterName, GatewayName, InstanceId, Role, SpiffeId, Timestamp, TrustDomain,
};
use rialto_types::resource::cluster::{bridge_trust_domain, trust_domain};
use rialto_types::token::JoinToken;
use rialto_types::validity::Validity;
use serde::{Deserialize, Serialize};
use tonic::Status;
use tonic::transport::Channel;

use crate::grpc::join_client::JoinClient;
use crate::grpc::local_client::LocalClient;
use crate::grpc::local_join_client::LocalJoinClient;
use crate::grpc::{
    Credentials, FirstRequest, IssueRequest, MemberSecrets, RedeemRequest, problem_to_status,
    status_to_problem,
};
use crate::identity::{
    self, ExpectedPeer, Fingerprint, KeyRequest, Svid, TrustBundle, bundle, file, key, svid,
};
use crate::limits;
use crate::subscribe::Backoff;
use crate::transport;

pub mod host;
mod renewal;

pub use renewal::{install, keep_renewed};

/// Why an identity could not be obtained or stored.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the certificate request was refused{}", hint_suffix(.0))]
    Refused(#[source] Box<Problem>),
    #[error("cannot generate a key")]
    Key(#[source] key::Error),
    #[error("the issued certificate does not match the key")]
    Svid(#[source] svid::Error),
    #[error("a received trust anchor is not valid")]
    Anchor(#[source] bundle::Error),
    #[error("`{0}` is not an identity that this component may have")]
    WrongIdentity(String),
    #[error("cannot use the identity directory; check its owner and the free disk space")]
    Dir(#[source] file::Error),
    #[error("`{0}` is damaged; remove the directory and join again")]
    Damaged(PathBuf),
    #[error(
        "the agent's `anchor` is {0:?}; expected the 64 hex digits of its cluster's CA fingerprint"
    )]
    Pin(String),
    #[error(
        "the new certificate is valid from {} to {}, and this machine's clock says {now}",
        offered.not_before,
        offered.not_after
    )]
    NotValidNow { offered: Validity, now: Timestamp },
}

/// Returns the problem's hint, which its `Display` omits.
fn hint_suffix(problem: &Problem) -> String {
    problem.hint.as_ref().map(|hint| format!("; {hint}")).unwrap_or_default()
}

/// The configuration does not name exactly one source for the first certificate.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("set either `agentSocket` or `agent`: the first certificate comes from there")]
pub struct NoAgent;

/// How to reach a cluster's agent over the network. Used in Kubernetes, where components do not
/// share a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AgentService {
    pub cluster: ClusterName,
    /// `HOST:PORT` of the agent's TLS listener.
    pub address: String,
    /// The SHA-256 of the cluster's CA certificate, in hex, which authenticates the agent.
    #[serde(default)]
    pub anchor: String,
    /// A PEM file with the cluster's current CA certificates, which take the place of `anchor`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub anchors_file: Option<PathBuf>,
    /// A projected token of this component's service account, for the audience `rialto`.
    pub token_file: PathBuf,
}

/// Where a component requests its first certificate.
#[derive(Debug, Clone)]
pub enum BootstrapSource {
    Socket(PathBuf),
    Service(AgentService),
}

impl BootstrapSource {
    /// Builds the source from a component's configuration, which must set exactly one of the two.
    pub fn from_config(
        socket: Option<&PathBuf>,
        service: Option<&AgentService>,
    ) -> Result<Self, NoAgent> {
        match (socket, service) {
            (Some(path), None) => Ok(Self::Socket(path.clone())),
            (None, Some(service)) => Ok(Self::Service(service.clone())),
            (None, None) | (Some(_), Some(_)) => Err(NoAgent),
        }
    }

    fn channel(&self) -> Result<Channel, Error> {
        match self {
            Self::Socket(path) => Ok(transport::connect_local(path.to_owned())),
            Self::Service(service) => {
                let domain = trust_domain(&service.cluster);
                // The file is missing until the agent has joined.
                let text = service.anchors_file.as_ref().and_then(|path| std::fs::read(path).ok());
                let mut pins =
                    TrustBundle::from_pem(&text.unwrap_or_default()).fingerprints(&domain);
                if pins.is_empty() && (!service.anchor.is_empty() || service.anchors_file.is_none())
                {
                    pins.push(
                        service.anchor.parse().map_err(|_| Error::Pin(service.anchor.clone()))?,
                    );
                }
                let agent = ExpectedPeer::Component { domain, role: Role::Agent };
                Ok(transport::connect_pinned(vec![service.address.clone()], pins, agent))
            }
        }
    }

    /// Read at each attempt: the platform replaces the token long before it expires.
    fn read_token(&self) -> Result<String, Problem> {
        let Self::Service(service) = self else { return Ok(String::new()) };
        let path = &service.token_file;
        let text = crate::text_file::read(path).map_err(|error| {
            Problem::new(Code::AgentSilent, format!("`{}`: {error}", path.display()))
        })?;
        Ok(text.trim().to_owned())
    }
}

/// The addresses that a component connects to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PeerAddresses {
    /// `None` for control plane nodes.
    pub cluster: Option<ClusterName>,
    /// `HOST:PORT` of the control plane's gRPC listeners.
    pub bridges: Vec<String>,
    /// `HOST:PORT` of the agent's mutual TLS listener, for gateways and DNS proxies.
    pub agent: Option<String>,
}

/// The result of enrollment: a certificate, a trust bundle and peer addresses.
#[derive(Debug)]
pub struct Enrolled {
    pub svid: Svid,
    pub bundle: TrustBundle,
    pub contacts: PeerAddresses,
}

/// The directory that stores a component's identity: `identity.pem`, `anchors.pem` and
/// `contacts.json`.
#[derive(Debug, Clone)]
pub struct IdentityDir {
    path: PathBuf,
}

impl IdentityDir {
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self { path: path.into() }
    }

    /// Loads the stored identity; `None` before the component has joined.
    pub fn load(&self) -> Result<Option<Enrolled>, Error> {
        let svid = match Svid::load(&self.file("identity.pem")) {
            Err(error) if error.is_not_found() => return Ok(None),
            svid => svid.map_err(Error::Svid)?,
        };
        let bundle = TrustBundle::load(&self.file("anchors.pem")).map_err(Error::Anchor)?;
        let path = self.file("contacts.json");
        let bytes = file::read_private(&path, limits::ADDRESS_FILE_BYTES_MAX);
        let contacts = serde_json::from_slice(&bytes.map_err(Error::Dir)?);
        let contacts = contacts.map_err(|_| Error::Damaged(path))?;
        Ok(Some(Enrolled { svid, bundle, contacts }))
    }

    /// Stores an identity. The certificate is written last, because its presence marks the identity
    /// as complete.
    pub fn store(&self, enrolled: &Enrolled) -> Result<(), Error> {
        let make = |source| file::Error::Write { path: self.path.clone(), source };
        std::fs::create_dir_all(&self.path).map_err(make).map_err(Error::Dir)?;
        self.store_contacts(&enrolled.contacts)?;
        self.store_keys(&enrolled.svid, &enrolled.bundle)
    }

    fn store_keys(&self, svid: &Svid, bundle: &TrustBundle) -> Result<(), Error> {
        bundle.store(&self.file("anchors.pem")).map_err(Error::Anchor)?;
        svid.store(&self.file("identity.pem")).map_err(Error::Svid)
    }

    /// Stores the peer addresses.
    pub fn store_contacts(&self, contacts: &PeerAddresses) -> Result<(), Error> {
        let contacts = serde_json::to_vec(contacts).expect("text keys only");
        file::write_private(&self.file("contacts.json"), &contacts).map_err(Error::Dir)
    }

    /// The name of the join token that issued this identity; empty if none was stored. The control
    /// plane takes an agent with another name for a replaced one, so a failed read is an error.
    pub fn join_token_name(&self) -> Result<String, file::Error> {
        match file::read_private(&self.file(JOINED_BY), limits::ADDRESS_FILE_BYTES_MAX) {
            Err(error) if error.is_not_found() => Ok(String::new()),
            bytes => Ok(String::from_utf8(bytes?).unwrap_or_default()),
        }
    }

    /// Stores an identity together with the name of its join token.
    pub fn store_joined(&self, enrolled: &Enrolled, token: &JoinToken) -> Result<(), Error> {
        self.store(enrolled)?;
        let name = token.name.as_str().as_bytes();
        file::write_private(&self.file(JOINED_BY), name).map_err(Error::Dir)
    }

    /// Returns the identity's files by name, for a copy elsewhere; `None` if there is no identity.
    pub fn contents(&self) -> Result<Option<BTreeMap<String, Vec<u8>>>, Error> {
        let mut contents = BTreeMap::new();
        for name in FILES {
            match file::read_private(&self.file(name), limits::REST_BODY_BYTES_MAX as u64) {
                Ok(bytes) => contents.insert(name.to_owned(), bytes),
                Err(error) if error.is_not_found() => return Ok(None),
                Err(error) => return Err(Error::Dir(error)),
            };
        }
        let joined_by =
            Some(self.join_token_name().map_err(Error::Dir)?).filter(|it| !it.is_empty());
        contents.extend(joined_by.map(|name| (JOINED_BY.to_owned(), name.into_bytes())));
        Ok(Some(contents))
    }

    /// Writes back the result of [`contents`](Self::contents). Returns `false` if it is incomplete.
    pub fn restore(&self, contents: &BTreeMap<String, Vec<u8>>) -> Result<bool, Error> {
        if FILES.iter().any(|name| !contents.contains_key(*name)) {
            return Ok(false);
        }
        let make = |source| file::Error::Write { path: self.path.clone(), source };
        std::fs::create_dir_all(&self.path).map_err(make).map_err(Error::Dir)?;
        for name in [JOINED_BY].into_iter().chain(FILES) {
            let Some(bytes) = contents.get(name) else { continue };
            file::write_private(&self.file(name), bytes).map_err(Error::Dir)?;
        }
        Ok(true)
    }

    fn file(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }
}

/// The certificate is last, because its presence marks the identity as complete.
const FILES: [&str; 3] = ["contacts.json", "anchors.pem", "identity.pem"];
const JOINED_BY: &str = "joined-by";

/// Redeems a join token at the control plane, retrying until a node responds. `id` is the requested
/// instance id. `address` is a new node's gRPC address, and empty for other components.
pub fn redeem<'a>(
    token: &'a JoinToken,
    id: &'a InstanceId,
    address: &'a str,
) -> BoxFuture<'a, Result<(Enrolled, Option<MemberSecrets>), Error>> {
    Box::pin(async move {
        let malformed = || {
            Error::Refused(Box::new(Problem::new(
                Code::TokenMalformed,
                "its fingerprint is not valid",
            )))
        };
        let fingerprint: Fingerprint = token.fingerprint.parse().map_err(|_| malformed())?;
        let member = ExpectedPeer::Component { domain: bridge_trust_domain(), role: Role::Member };
        let request = KeyRequest::new().map_err(Error::Key)?;
        let channel = transport::connect_pinned(token.bridges.clone(), vec![fingerprint], member);
        let client = JoinClient::new(channel);
        let message = RedeemRequest {
            token_name: token.name.to_string(),
            secret: token.secret.clone(),
            certificate_request: request.csr().to_vec().into(),
            id: id.to_string(),
            address: address.to_owned(),
            format: Format::CURRENT.into(),
            ..RedeemRequest::default()
        };
        let mut credentials = retry(|| {
            let mut client = client.clone();
            let message = message.clone();
            async move { client.redeem(message).await }
        })
        .await?;
        let member = credentials.member.take();
        let domain = token.cluster.as_ref().map_or_else(bridge_trust_domain, trust_domain);
        let bridges = token.bridges.clone();
        let contacts = PeerAddresses { cluster: token.cluster.clone(), bridges, agent: None };
        let enrolled = build_enrolled(request, credentials, contacts)?;
        let is_ours = enrolled.svid.id().trust_domain() == domain
            && enrolled.svid.id().as_component().is_some_and(|(role, _)| role == token.role.role());
        if !is_ours {
            return Err(Error::WrongIdentity(enrolled.svid.id().to_string()));
        }
        Ok((enrolled, member))
    })
}

/// A component that gets its certificates through its cluster's agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalComponent {
    pub role: Role,
    pub id: InstanceId,
    /// The Gateway of an edge; `None` for the other roles.
    pub gateway: Option<GatewayName>,
}

impl LocalComponent {
    /// A gateway or DNS proxy.
    pub fn new(role: Role, id: InstanceId) -> Self {
        Self { role, id, gateway: None }
    }

    /// A process of the edge gateway `gateway`.
    pub fn edge(gateway: GatewayName, id: InstanceId) -> Self {
        Self { role: Role::Edge, id, gateway: Some(gateway) }
    }

    /// The component that an identity names.
    pub fn of(identity: &SpiffeId) -> Option<Self> {
        let (role, id) = identity.as_component()?;
        Some(Self { role, id, gateway: identity.as_edge().map(|(gateway, _)| gateway) })
    }

    /// The component's identity in a cluster's trust domain.
    pub fn spiffe_id(&self, domain: &TrustDomain) -> SpiffeId {
        match &self.gateway {
            Some(gateway) => SpiffeId::edge(domain, gateway, &self.id),
            None => SpiffeId::component(domain, self.role, &self.id),
        }
    }

    /// Reads the fields of a certificate request. Only an edge names a Gateway.
    pub fn parse(role: &str, id: &str, gateway: &str) -> Result<Self, Problem> {
        let invalid = |field: &str, error: rialto_types::id::Error| {
            Problem::new(Code::Invalid, format!("{field}: {error}"))
        };
        let role: Role = role.parse().map_err(|error| invalid("role", error))?;
        let id: InstanceId = id.parse().map_err(|error| invalid("id", error))?;
        if role != Role::Edge {
            return Ok(Self::new(role, id));
        }
        Ok(Self::edge(gateway.parse().map_err(|error| invalid("gateway", error))?, id))
    }

    /// The field `gateway` of a certificate request.
    pub fn gateway_text(&self) -> String {
        self.gateway.as_ref().map(ToString::to_string).unwrap_or_default()
    }
}

/// Requests a component's first certificate from its agent, retrying until the agent responds.
pub async fn bootstrap(
    source: &BootstrapSource,
    component: &LocalComponent,
) -> Result<Enrolled, Error> {
    let request = KeyRequest::new().map_err(Error::Key)?;
    source.channel()?;
    let message = FirstRequest {
        role: component.role.to_string(),
        id: component.id.to_string(),
        gateway: component.gateway_text(),
        certificate_request: request.csr().to_vec().into(),
        service_account_token: String::new(),
    };
    let local = retry(|| {
        let mut message = message.clone();
        async move {
            // A new channel for each attempt, because the file with the anchors may have changed.
            let channel = source.channel().map_err(|it| Status::internal(it.to_string()))?;
            let mut client = LocalJoinClient::new(channel);
            message.service_account_token =
                source.read_token().map_err(|problem| problem_to_status(&problem))?;
            client.first(message).await
        }
    })
    .await?;
    let foreign = || Error::WrongIdentity(local.cluster.clone());
    let cluster: ClusterName = local.cluster.parse().map_err(|_| foreign())?;
    let expected = component.spiffe_id(&trust_domain(&cluster));
    let contacts = PeerAddresses {
        cluster: Some(cluster),
        bridges: Vec::new(),
        agent: Some(local.agent.clone()).filter(|agent| !agent.is_empty()),
    };
    let enrolled = build_enrolled(request, local.credentials.unwrap_or_default(), contacts)?;
    if *enrolled.svid.id() != expected {
        return Err(Error::WrongIdentity(enrolled.svid.id().to_string()));
    }
    Ok(enrolled)
}

/// Returns the identity stored in `dir`. Requests a new one from the agent if there is none, or if
/// it expired more than `grace` ago.
pub fn load_or_bootstrap<'a>(
    dir: &'a IdentityDir,
    source: &'a BootstrapSource,
    component: &'a LocalComponent,
    grace: Duration,
) -> BoxFuture<'a, Result<Enrolled, Error>> {
    Box::pin(async move {
        if let Some(stored) = dir.load()? {
            let is_same = LocalComponent::of(stored.svid.id()).as_ref() == Some(component);
            if is_same && !stored.svid.is_past_grace(identity::now(), grace) {
                return Ok(stored);
            }
        }
        let enrolled = bootstrap(source, component).await?;
        dir.store(&enrolled)?;
        Ok(enrolled)
    })
}

/// One renewal through the agent.
pub async fn renew_at_agent(channel: Channel, csr: Vec<u8>) -> Result<Credentials, Problem> {
    let request = IssueRequest { certificate_request: csr.into(), ..IssueRequest::default() };
    let renewed = LocalClient::new(channel).renew(request).await;
    renewed.map(tonic::Response::into_inner).map_err(|status| status_to_problem(&status))
}

/// Combines a key with the credentials issued for it.
fn build_enrolled(
    request: KeyRequest,
    credentials: Credentials,
    mut contacts: PeerAddresses,
) -> Result<Enrolled, Error> {
    let chain = credentials.chain.iter().map(|der| der.to_vec()).collect();
    let svid = request.into_svid(chain).map_err(Error::Svid)?;
    let mut bundle = TrustBundle::default();
    for anchor in &credentials.anchors {
        let domain = anchor.trust_domain.parse();
        let domain = domain.map_err(|_| Error::WrongIdentity(anchor.trust_domain.clone()))?;
        bundle.insert(&domain, &anchor.certificate).map_err(Error::Anchor)?;
    }
    if !credentials.bridges.is_empty() {
        contacts.bridges = credentials.bridges;
    }
    Ok(Enrolled { svid, bundle, contacts })
}

/// Retries a call until it succeeds or fails permanently.
async fn retry<T, F>(mut call: impl FnMut() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<tonic::Response<T>, tonic::Status>>,
{
    let mut backoff = Backoff::default();
    let mut is_logged = false;
    loop {
        let problem = match call().await {
            Ok(response) => return Ok(response.into_inner()),
            Err(status) => status_to_problem(&status),
        };
        if !problem.code.is_retryable() {
            return Err(Error::Refused(Box::new(problem)));
        }
        if !std::mem::replace(&mut is_logged, true) {
            tracing::warn!(%problem, "no certificate yet; trying until there is one");
        }
        tokio::time::sleep(backoff.next(rand::random())).await;
    }
}

#[cfg(test)]
mod tests;
