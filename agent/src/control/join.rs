//! Obtains the agent's identity, from disk or by redeeming a join token.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use rialto_control::join::{DisconnectedAgent, TokenAction, rejoin_action};
use rialto_types::error::Chain;
use rialto_types::id::Role;
use rialto_types::resource::cluster::{JoinRole, bridge_trust_domain};
use rialto_types::text;
use rialto_types::token::JoinToken;
use rialto_wire::control_plane::ControlPlaneNodes;
use rialto_wire::enroll::{self, Enrolled, IdentityDir};
use rialto_wire::identity::{self, ExpectedPeer, Identity, peer, token};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::config::Config;
use crate::discovery::store::StateFile;
use crate::machines::roster::Roster;
use crate::machines::tasks::ROSTER_FILE;
use crate::{limits, link};

/// Returns the persisted identity if it is usable, or else redeems the join token.
pub(super) async fn load_or_join(config: &Config, dir: &IdentityDir) -> anyhow::Result<Enrolled> {
    let stored = dir.load().context("the identity cannot be loaded")?;
    let is_ours = |stored: &Enrolled| {
        let spiffe_id = stored.svid.id();
        spiffe_id.as_component().is_some_and(|(role, id)| role == Role::Agent && id == config.id)
    };
    let is_usable =
        |stored: &Enrolled| !stored.svid.is_past_grace(identity::now(), config.certificate_grace);
    let expired = match stored {
        Some(stored) if is_ours(&stored) && is_usable(&stored) => return Ok(stored),
        Some(stored) => format!(" (the one of `{}` cannot be used any more)", stored.svid.id()),
        None => String::new(),
    };
    let Some(path) = &config.token_file else {
        anyhow::bail!(
            "this agent has no identity{expired} and no join token; make one with \
             `rialto join token --cluster NAME` and give its file as `--token-file`"
        );
    };
    let token = read_token(path)?;
    anyhow::ensure!(
        token.role.role() == Role::Agent,
        "the join token is for a {}, not for an agent; make one with \
         `rialto join token --cluster NAME`",
        token.role
    );
    let redeemed = enroll::redeem(&token, &config.id, "").await;
    let (enrolled, _) = redeemed.context("the join token was not redeemed")?;
    if token.role == JoinRole::Standby {
        let roster = Roster { awaits_peer: true, ..Roster::default() };
        std::fs::create_dir_all(&config.data_folder).context("cannot create `dataFolder`")?;
        let is_saved = StateFile::new(&config.data_folder, ROSTER_FILE).save(roster).await;
        anyhow::ensure!(is_saved, "cannot write to `dataFolder`");
    }
    dir.store_joined(&enrolled, &token).context("cannot store the new identity")?;
    tracing::info!(id = %enrolled.svid.id(), "joined the federation");
    Ok(enrolled)
}

fn read_token(path: &Path) -> anyhow::Result<JoinToken> {
    let unreadable = || format!("cannot read the join token in `{}`", path.display());
    let bytes = std::fs::read(path).with_context(unreadable)?;
    let text = text::decode(bytes).map_err(anyhow::Error::msg).with_context(unreadable)?;
    token::decode(&text).context("the join token cannot be used")
}

/// Watches the token file while the control plane is unreachable, and redeems a new token.
pub(super) struct Rejoin {
    pub(super) token_file: Option<PathBuf>,
    pub(super) identity: Identity,
    pub(super) dir: IdentityDir,
    pub(super) bridges: ControlPlaneNodes,
    pub(super) link: watch::Receiver<link::LinkStatus>,
}

impl Rejoin {
    /// Runs until dropped.
    pub(super) async fn run(self) {
        let Some(path) = self.token_file.clone() else { return std::future::pending().await };
        let mut tried = None;
        loop {
            let _ = self.link.clone().wait_for(|it| !it.connected).await;
            sleep(limits::TOKEN_FILE_POLL).await;
            let state = self.link.borrow().clone();
            if state.connected {
                continue;
            }
            let Ok(token) = read_token(&path) else { continue };
            let Ok(joined_by) = self.dir.join_token_name() else { continue };
            let agent = DisconnectedAgent {
                id: &self.identity.id(),
                has_failed: state.problem.is_some(),
                joined_by: &joined_by,
                last_tried: tried.as_ref(),
            };
            let redeemed = match rejoin_action(&agent, &token) {
                TokenAction::Ignore => continue,
                TokenAction::Reject => Err(anyhow::Error::msg(self.foreign_token_message())),
                TokenAction::Redeem => self.redeem(&token).await,
            };
            match redeemed {
                Ok(false) => continue,
                Ok(true) => tracing::info!(bridges = ?token.bridges, "rejoined with a new token"),
                Err(error) => {
                    let error = format!("{error:#}");
                    tracing::warn!(error, token = %token.name, "the join token is not used");
                }
            }
            tried = Some(token);
        }
    }

    /// Returns `false` if none of the token's addresses responded.
    async fn redeem(&self, token: &JoinToken) -> anyhow::Result<bool> {
        let id = self.identity.id();
        let trusted = self.identity.bundle();
        let (_, instance) = id.as_component().context("the identity is not an agent's")?;
        let redeemed = timeout(limits::REJOIN_TIME_MAX, enroll::redeem(token, &instance, ""));
        // Do not cancel if the session reconnects: the control plane may have accepted this token
        // already.
        let Ok(redeemed) = redeemed.await else { return Ok(false) };
        let enrolled = redeemed?.0;
        // The server must have used the key of a CA that this agent trusts: the control plane's in
        // the handshake, or the cluster's for the new certificate. The other one may be new.
        let known = trusted.fingerprints(&bridge_trust_domain());
        let chain = enrolled.svid.chain();
        anyhow::ensure!(
            known.iter().any(|known| known.to_string() == token.fingerprint)
                || peer::verify(chain, &trusted, &ExpectedPeer::Anyone, identity::now()).is_ok(),
            "{}; this token is used up",
            self.foreign_token_message()
        );
        if let Err(error) = self.dir.store_joined(&enrolled, token) {
            tracing::error!(error = %Chain(&error), "cannot store the new identity");
        }
        let addresses = enrolled.contacts.bridges.clone();
        enroll::install(&self.identity, enrolled);
        self.bridges.set_addresses(&addresses);
        Ok(true)
    }

    fn foreign_token_message(&self) -> String {
        format!(
            "it is for another cluster or federation than `{}`, or all CAs were replaced; empty \
             the data directories of this cluster's components to move there",
            self.identity.id()
        )
    }
}
