//! Obtains the host's identity, and finds the fleet again when no agent accepts the host.

use anyhow::Context as _;
use rialto_types::error::{Chain, Code};
use rialto_types::fleet::FleetTable;
use rialto_types::token::JoinToken;
use rialto_wire::control_plane::ControlPlaneNodes;
use rialto_wire::enroll::host::{PreviousHost, redeem};
use rialto_wire::enroll::{self, Enrolled, IdentityDir};
use rialto_wire::grpc::Json;
use rialto_wire::grpc::control_client::ControlClient;
use rialto_wire::identity::{self, Svid, file, token};
use rialto_wire::subscribe::Backoff;
use tokio::time::sleep;

use crate::admin::HostAdmin;
use crate::config::Config;
use crate::limits;
use crate::state::{HostState, KnownFleet};

/// A machine that starts from another's disk image gets a new one.
const MACHINE_ID: &str = "/etc/machine-id";
const JOINED_ON: &str = "machine-id";

pub(crate) fn identity_dir(config: &Config) -> IdentityDir {
    IdentityDir::new(config.data_folder.join("identity"))
}

pub(crate) async fn load_or_join(config: &Config, admin: &HostAdmin) -> anyhow::Result<Enrolled> {
    let joined_on = std::fs::read(config.data_folder.join(JOINED_ON)).unwrap_or_default();
    let is_copy =
        !joined_on.is_empty() && std::fs::read(MACHINE_ID).is_ok_and(|it| it != joined_on);
    let stored =
        identity_dir(config).load().context("the identity cannot be loaded")?.filter(|_| !is_copy);
    let previous = stored.as_ref().map(|it| previous(&it.svid)).unwrap_or_default();
    if let Some(stored) = stored.filter(|_| previous.is_usable) {
        return Ok(stored);
    }
    // With a full disk, each restart would otherwise leave another Host behind.
    KnownFleet::load(config).store(config)?;
    let mut backoff = Backoff::default();
    loop {
        let token = read_token(config)?;
        match redeem(&token, &config.id(), &previous).await {
            Ok(enrolled) => return store(config, &enrolled, &token).map(|()| enrolled),
            Err(enroll::Error::Refused(problem)) if problem.code.is_retryable() => {
                if admin.problem.send_replace(problem.to_string()).is_empty() {
                    tracing::warn!(%problem, "not joined yet; trying again");
                }
                sleep(backoff.next(rand::random())).await;
            }
            Err(error) => return Err(error).context("the join token was not redeemed"),
        }
    }
}

fn previous(svid: &Svid) -> PreviousHost {
    PreviousHost {
        name: svid.id().as_component().map(|(_, name)| name.into()).unwrap_or_default(),
        is_usable: !svid.is_past_grace(identity::now(), limits::CERTIFICATE_GRACE),
    }
}

fn read_token(config: &Config) -> anyhow::Result<JoinToken> {
    let missing = "this host needs a `tokenFile` from `rialto join token --cluster NAME --hosts`";
    let path = config.token_file.as_ref().context(missing)?;
    let text = rialto_wire::text_file::read(path)
        .with_context(|| format!("cannot read the join token in `{}`", path.display()))?;
    Ok(token::decode(&text)?)
}

fn store(config: &Config, enrolled: &Enrolled, token: &JoinToken) -> anyhow::Result<()> {
    let mut agents = KnownFleet::load(config).agents;
    agents.extend(token.fleet.iter().flat_map(|it| &it.agents));
    agents.sort();
    agents.dedup();
    KnownFleet { agents, ..KnownFleet::default() }.store(config)?;
    identity_dir(config).store_joined(enrolled, token)?;
    file::write_private(
        &config.data_folder.join(JOINED_ON),
        &std::fs::read(MACHINE_ID).unwrap_or_default(),
    )?;
    tracing::info!(id = %enrolled.svid.id(), "joined the fleet");
    Ok(())
}

/// The gateway machines may all have moved, or the fleet may have forgotten this host. Runs until
/// dropped.
pub(crate) async fn recover(host: &HostState) {
    let mut rejected = None;
    if host.fleet.borrow().agents.is_empty() {
        find_machines(host).await;
    }
    loop {
        let _ = host.admin.agents.subscribe().wait_for(|all| all.is_empty()).await;
        sleep(limits::RECOVERY_INTERVAL).await;
        if host.admin.any_agent().is_ok() {
            continue;
        }
        if let Ok(token) = read_token(&host.config)
            && rejected.as_ref() != Some(&token)
            && !rejoin(host, &token).await
        {
            rejected = Some(token);
        }
        find_machines(host).await;
    }
}

/// Returns whether the token is worth another attempt.
async fn rejoin(host: &HostState, token: &JoinToken) -> bool {
    let (config, identity) = (&host.config, &host.tls.identity);
    let mut previous = previous(&identity.svid());
    let Ok(joined_by) = identity_dir(config).join_token_name() else { return true };
    previous.is_usable &= joined_by == token.name.as_str();
    match redeem(token, &config.id(), &previous).await {
        Ok(enrolled) => {
            if let Err(error) = store(config, &enrolled, token) {
                tracing::error!(error = format!("{error:#}"), "cannot store the new identity");
            }
            enroll::install(identity, enrolled);
            host.admin.names.send_replace(None);
            host.fleet.send_replace(KnownFleet::load(config));
            true
        }
        Err(enroll::Error::Refused(it)) if it.code.is_retryable() || it.code == Code::InUse => true,
        Err(error) => {
            tracing::warn!(error = %Chain(&error), "the token cannot be used to join again");
            false
        }
    }
}

async fn find_machines(host: &HostState) -> Option<()> {
    let dir = identity_dir(&host.config);
    let contacts = dir.load().ok()??.contacts;
    let nodes = ControlPlaneNodes::new(host.tls.identity.clone(), dir, contacts);
    let reply = ControlClient::new(nodes.channel()).poll_fleet(Json::default()).await.ok()?;
    let table: FleetTable = reply.into_inner().table?.parse().ok()??;
    host.set_machines(
        table.revision,
        &Vec::from_iter(table.gateway_machines.into_values().flatten()),
    );
    Some(())
}
