//! Redeems a token for hosts: at one of the fleet's agents, or else at the control plane.

use rand::seq::SliceRandom as _;
use rialto_types::error::{Code, Problem};
use rialto_types::format::Format;
use rialto_types::id::{InstanceId, Role};
use rialto_types::resource::cluster::{JoinRole, bridge_trust_domain, trust_domain};
use rialto_types::token::JoinToken;

use super::{Enrolled, Error, PeerAddresses, build_enrolled};
use crate::grpc::join_client::JoinClient;
use crate::grpc::{RedeemRequest, status_to_problem};
use crate::identity::{ExpectedPeer, KeyRequest};
use crate::transport;

/// The identity that a host had before.
#[derive(Debug, Clone, Default)]
pub struct PreviousHost {
    pub name: String,
    /// Whether the host keeps it if the control plane still lists it.
    pub is_usable: bool,
}

/// Tries each server once.
pub async fn redeem(
    token: &JoinToken,
    id: &InstanceId,
    previous: &PreviousHost,
) -> Result<Enrolled, Error> {
    let mut failure = Problem::new(Code::TokenMalformed, "the token is not for hosts")
        .with_hint("make one with `rialto join token --cluster NAME --hosts`");
    let (JoinRole::Host, Some(cluster), Some(fleet)) = (token.role, &token.cluster, &token.fleet)
    else {
        return Err(Error::Refused(failure.into()));
    };
    let key = KeyRequest::new().map_err(Error::Key)?;
    let request = RedeemRequest {
        token_name: token.name.to_string(),
        secret: token.secret.clone(),
        certificate_request: key.csr().to_vec().into(),
        id: id.to_string(),
        address: String::new(),
        format: Format::CURRENT.into(),
        previous: previous.name.clone(),
        prefers_previous: previous.is_usable,
    };
    let agent =
        |at| (vec![format!("{at}")], &fleet.fingerprint, trust_domain(cluster), Role::Agent);
    let mut servers: Vec<_> = fleet.agents.iter().map(agent).collect();
    servers.shuffle(&mut rand::rng());
    servers.push((token.bridges.clone(), &token.fingerprint, bridge_trust_domain(), Role::Member));
    let mut retryable = None;
    for (addresses, pin, domain, role) in servers {
        let pins = pin.parse().into_iter().collect();
        let channel =
            transport::connect_pinned(addresses, pins, ExpectedPeer::Component { domain, role });
        let status = match JoinClient::new(channel).redeem(request.clone()).await {
            Ok(credentials) => {
                let contacts = PeerAddresses {
                    cluster: Some(cluster.clone()),
                    bridges: token.bridges.clone(),
                    agent: None,
                };
                return build_enrolled(key, credentials.into_inner(), contacts);
            }
            Err(status) => status,
        };
        failure = status_to_problem(&status);
        if failure.code.is_retryable() {
            retryable.get_or_insert_with(|| failure.clone());
        } else if transport::Error::find(&status).is_none() {
            return Err(Error::Refused(failure.into()));
        }
    }
    Err(Error::Refused(retryable.unwrap_or(failure).into()))
}
