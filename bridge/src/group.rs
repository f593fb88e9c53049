//! Joins a node with an empty data directory to the other nodes of its group automatically.
//!
//! The node does what an administrator would: it uses the admin token to remove a lost node of the
//! same name and to request a join token. The peer must first prove that it has the same admin
//! token.

use anyhow::{Context as _, ensure};
use futures::future::join_all;
use rialto_rest::client::{RestClient, RestEndpoint, WriteOptions, tls_config};
use rialto_rest::secret::TokenSecret;
use rialto_types::id::InstanceId;
use rialto_types::resource::cluster::{ContactState, JoinRole, JoinTokenRequest, Platform};
use rialto_wire::enroll::{self, Enrolled};
use rialto_wire::grpc::MemberSecrets;
use rialto_wire::identity::{TrustBundle, proof, token};
use rialto_wire::web::ExternalServer;
use tokio::time::{sleep, timeout};

use crate::config::{Config, GroupPeer, PeerGroup};
use crate::limits;

pub(crate) type Redeemed = (Enrolled, Option<MemberSecrets>);

/// Retries until this node has joined. Returns `None` if no peer has a federation and this node
/// should bootstrap it.
pub(crate) async fn join(config: &Config, group: &PeerGroup) -> anyhow::Result<Option<Redeemed>> {
    let path = config.given_token_file.as_deref().context("`group` needs `givenTokenFile`")?;
    let mut logged = String::new();
    loop {
        // Reread the file on every attempt, because an operator may be correcting it.
        let secret = TokenSecret::read(path)?;
        let proofs =
            group.peers.iter().map(|peer| proof::fetch(peer.admin.clone(), secret.reveal()));
        let mut problem = None;
        for (peer, proved) in group.peers.iter().zip(join_all(proofs).await) {
            let joined = match proved {
                Err(proof::Error::Fetch(_)) => continue,
                Err(error @ proof::Error::TokenMismatch) => Err(error.into()),
                Ok(bundle) => {
                    let attempt = join_at(config, peer, &bundle, &secret);
                    let late = |_| Err(anyhow::anyhow!("it did not respond in time"));
                    timeout(limits::GROUP_JOIN_TIMEOUT, attempt).await.unwrap_or_else(late)
                }
            };
            match joined {
                Ok(redeemed) => return Ok(Some(redeemed)),
                Err(error) => problem = Some(format!("{}: {error:#}", peer.rest)),
            }
        }
        if problem.is_none() && group.bootstrap {
            return Ok(None);
        }
        let problem = problem.unwrap_or_else(|| "no peer has a federation yet".into());
        if problem != logged {
            tracing::warn!(problem, "this node has not joined its group yet; trying again");
            logged = problem;
        }
        sleep(limits::GROUP_JOIN_RETRY_DELAY).await;
    }
}

/// Whether any peer could accept this node now. If so, a node that has not joined is faulty, and a
/// rolling update must not proceed to the next node.
pub(crate) async fn is_joinable(config: &Config) -> bool {
    let is_open = async |peer: &GroupPeer| {
        let site = ExternalServer::new(peer.admin.clone());
        site.get("/readyz", &[]).await.is_ok() && site.get(proof::PATH, &[]).await.is_ok()
    };
    let peers = config.group.iter().flat_map(|group| &group.peers);
    join_all(peers.map(is_open)).await.contains(&true)
}

async fn join_at(
    config: &Config,
    peer: &GroupPeer,
    bundle: &TrustBundle,
    secret: &TokenSecret,
) -> anyhow::Result<Redeemed> {
    let server = RestEndpoint::parse(&peer.rest, tls_config(bundle))?;
    let client = RestClient::new(server, secret.reveal().into(), limits::GROUP_JOIN_TIMEOUT);
    let reason = Some(format!("{} joins its group with an empty data directory", config.id));
    remove_predecessor(&client, &config.id, reason.clone()).await?;
    let request = JoinTokenRequest {
        role: JoinRole::Member,
        hosts: None,
        cluster: None,
        ttl: limits::JOIN_TOKEN_TTL_DEFAULT,
        platform: Platform::Machine,
    };
    let token = token::decode(&client.create_token(&request, reason).await?.token)?;
    Ok(enroll::redeem(&token, &config.id, &config.member_address()).await?)
}

async fn remove_predecessor(
    client: &RestClient,
    id: &InstanceId,
    reason: Option<String>,
) -> anyhow::Result<()> {
    let members = client.status().await?.members;
    let Some(known) = members.iter().find(|member| member.id == *id) else { return Ok(()) };
    ensure!(known.state != ContactState::Connected, "another node named {id} is running");
    client.remove_member(id, &WriteOptions { reason, ..WriteOptions::default() }).await?;
    tracing::info!(%id, "removed the lost node of the same name");
    Ok(())
}
