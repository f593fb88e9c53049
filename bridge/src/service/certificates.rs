//! Issues certificates to components, and authenticates components by their certificates.

use rialto_rest::server::ApiResult;
use rialto_types::error::{Code, Problem};
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, GatewayName, InstanceId, Role, SpiffeId};
use rialto_types::resource::cluster::trust_domain;
use rialto_wire::digest::{hex, sha256};
use rialto_wire::enroll::LocalComponent;
use rialto_wire::grpc::{Anchor, Credentials, IssueRequest};
use rialto_wire::identity::now;
use rialto_wire::transport::PeerIdentity;
use tonic::Request;

use crate::authority;
use crate::node::Node;
use crate::problem::missing_ca;
use crate::trust::domain_of;

/// Issues a certificate to the caller, or at an agent's request to a component of its cluster.
pub(super) fn issue_certificate(
    node: &Node,
    request: Request<IssueRequest>,
) -> ApiResult<Credentials> {
    let Some(PeerIdentity(Some(caller))) = request.extensions().get().cloned() else {
        return Err(Problem::new(Code::IdentityRefused, "the caller presented no certificate"));
    };
    let request = request.into_inner();
    // Only the agent knows whether the Gateway still exists.
    if caller.as_edge().is_some() {
        let text = format!("`{caller}` must renew its certificate through its agent");
        return Err(Problem::new(Code::IdentityRefused, text));
    }
    let id = if request.role.is_empty() { caller } else { delegated_id(&caller, &request)? };
    if id.as_component().is_none() {
        let text = format!("`{id}` is not a Rialto component");
        return Err(Problem::new(Code::IdentityRefused, text));
    }
    if let (Some((Role::Host, name)), Some(cluster)) = (id.as_component(), cluster_of(&id)) {
        super::fleet::check_member(node, &cluster, &name)?;
    }
    // Nodes of the previous release cannot read the liveness of a subscriber with this role.
    if id.as_edge().is_some() && node.store.format() < Format::EIGHTH {
        let problem = Problem::new(Code::IdentityRefused, "edge gateways need a finished upgrade");
        return Err(problem.with_hint("run `rialto upgrade finish`"));
    }
    issue_credentials(node, &id, &request.certificate_request)
}

fn delegated_id(caller: &SpiffeId, request: &IssueRequest) -> ApiResult<SpiffeId> {
    let refuse = |text: String| Problem::new(Code::IdentityRefused, text);
    let is_agent = caller.as_component().is_some_and(|(role, _)| role == Role::Agent);
    let cluster = cluster_of(caller).filter(|_| is_agent);
    let Some(cluster) = cluster else {
        return Err(refuse(format!(
            "only an agent may request certificates for others, and `{caller}` is not an agent"
        )));
    };
    let role: Role = request.role.parse().map_err(|error| malformed_token(&error))?;
    if !matches!(role, Role::Gateway | Role::Dns | Role::Edge | Role::Host) {
        return Err(refuse(format!("an agent may not ask for a certificate of a {role}")));
    }
    let instance: InstanceId = request.id.parse().map_err(|error| malformed_token(&error))?;
    let component = match role == Role::Edge {
        true => LocalComponent::parse(&request.role, &request.id, &request.gateway)?,
        false => LocalComponent::new(role, instance),
    };
    Ok(component.spiffe_id(&trust_domain(&cluster)))
}

pub(crate) fn issue_credentials(node: &Node, id: &SpiffeId, csr: &[u8]) -> ApiResult<Credentials> {
    let cluster = cluster_of(id);
    let issuer = node.store.read().cas(cluster.as_ref()).map(|ca| ca.issuer.clone());
    let issuer = issuer.ok_or_else(|| missing_ca(cluster.as_ref()))?;
    let chain = node.authority.sign_csr(csr, id, &issuer, now());
    let chain = chain.map_err(|error| Problem::from(error).with_subject(id))?;
    Ok(Credentials {
        spiffe_id: id.to_string(),
        chain: chain.into_iter().map(Into::into).collect(),
        anchors: trust_anchors_for(node, cluster.as_ref())?,
        bridges: node.advertised_addresses(),
        member: None,
    })
}

/// Returns the trust anchors for a component: those of the control plane and of its own
/// cluster. Gateways get the other clusters' anchors from their snapshot. Control plane nodes
/// get all of them.
fn trust_anchors_for(node: &Node, cluster: Option<&ClusterName>) -> ApiResult<Vec<Anchor>> {
    let state = node.store.read();
    let mut anchors = Vec::new();
    for (of, authority) in state.all_cas() {
        if cluster.is_none() || of.is_none() || of == cluster {
            let domain = domain_of(of);
            for issuer in authority.trusted() {
                let certificate = authority::trust_anchor(&domain, issuer)?.into();
                anchors.push(Anchor { trust_domain: domain.to_string(), certificate });
            }
        }
    }
    Ok(anchors)
}

/// Authenticates the caller as a cluster component with one of these roles.
pub(super) fn authenticate_component(
    extensions: &tonic::Extensions,
    roles: &[Role],
) -> Result<(ClusterName, Role, InstanceId), tonic::Status> {
    let refuse = |text: String| {
        let roles: Vec<&str> = roles.iter().map(|role| role.as_str()).collect();
        let problem = Problem::new(Code::IdentityRefused, text)
            .with_expected(format!("a certificate of: {}", roles.join(", ")));
        rialto_wire::grpc::problem_to_status(&problem)
    };
    let Some(PeerIdentity(Some(id))) = extensions.get::<PeerIdentity>() else {
        return Err(refuse("the caller presented no certificate".into()));
    };
    let component = id.as_component().filter(|(role, _)| roles.contains(role));
    let Some(((role, instance), cluster)) = component.zip(cluster_of(id)) else {
        return Err(refuse(format!("`{id}` may not call this")));
    };
    let instance = if role == Role::Edge { qualified_id(id, &instance) } else { instance };
    Ok((cluster, role, instance))
}

/// The Gateway in the caller's certificate, if it is an edge.
pub(super) fn edge_gateway(extensions: &tonic::Extensions) -> Option<GatewayName> {
    let PeerIdentity(id) = extensions.get::<PeerIdentity>()?;
    id.as_ref()?.as_edge().map(|(gateway, _)| gateway)
}

/// An edge's id is unique only within its Gateway, and whoever owns the namespace chooses it. The
/// digest keeps it from displacing the subscription or the traffic reports of another process.
fn qualified_id(edge: &SpiffeId, instance: &InstanceId) -> InstanceId {
    let digest = hex(&sha256(edge.as_str().as_bytes())[..8]);
    format!("{:.46}-{digest}", instance.as_str()).parse().expect("a label of at most 63 bytes")
}

/// Returns the cluster whose trust domain contains the identity.
fn cluster_of(id: &SpiffeId) -> Option<ClusterName> {
    let domain = id.trust_domain();
    let cluster: ClusterName = domain.as_str().strip_suffix(".rialto")?.parse().ok()?;
    (trust_domain(&cluster) == domain).then_some(cluster)
}

pub(super) fn malformed_token(error: &rialto_types::id::Error) -> Problem {
    Problem::new(Code::TokenMalformed, error.to_string())
}
