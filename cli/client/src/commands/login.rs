//! `login` and `logout`: single sign-on, with the session kept in a context.

use std::time::Duration;

use rialto_rest::client::{Error, RestClient};
use rialto_types::api::session::{BearerSession, DeviceAuthorization, DeviceStatus};
use rialto_types::error::Code;
use tokio::time::{sleep, timeout};

use super::connect::ConnectionOptions;
use super::connect::contexts::{Contexts, absolute};
use crate::failure::{CliError, Exit};
use crate::{limits, print};

/// Sign in with your company account
///
/// Prints a link to open in any browser. The session is saved in a context, which becomes the
/// current one.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto login --server https://rialto.example.com --context production
  rialto login")]
pub struct Login {
    #[command(flatten)]
    connection: ConnectionOptions,
}

/// End the session that `rialto login` saved in a context
#[derive(Debug, clap::Args)]
pub struct Logout {
    #[command(flatten)]
    connection: ConnectionOptions,
}

pub(super) async fn login(Login { connection }: Login) -> Result<Exit, CliError> {
    let (name, context) = connection.session_context(&Contexts::load()?);
    let client = connection.client_for(&context, String::new())?;
    let session = sign_in(&client).await?;
    let BearerSession { actor, expires_at, .. } = &session;
    let message = format!("signed in as {actor} until {expires_at}, in context {name}\n");
    Contexts::update(|all| {
        let stored = all.set_server(&name, &context.server);
        stored.ca_file = context.ca_file.as_deref().map(absolute).transpose()?;
        stored.token_file = None;
        stored.session = Some(session);
        all.current_context = Some(name);
        Ok(())
    })?;
    print::text(&message)?;
    if connection.has_token_file() {
        print::warnings(["commands use RIALTO_TOKEN_FILE or `--token-file` instead, while set"]);
    }
    Ok(Exit::Done)
}

async fn sign_in(client: &RestClient) -> Result<BearerSession, CliError> {
    let (first, second) = match client.begin_login().await {
        Ok(offer) => (offer.web, offer.device),
        // An earlier release has only the device flow.
        Err(Error::Refused(problem)) if problem.code == Code::PathUnknown => {
            (client.begin_device_sign_in().await?, None)
        }
        Err(error) => return Err(error.into()),
    };
    let steps = |way: &DeviceAuthorization| {
        let (url, code) = (print::one_line(&way.verification_url), print::one_line(&way.user_code));
        format!("{url}\nand confirm the code {code}")
    };
    let alternative = second.as_ref().map(|way| format!("\n\nOr open {}", steps(way)));
    print::note(&format!("Open {}{}", steps(&first), alternative.unwrap_or_default()));
    let wait = async |way: Option<&DeviceAuthorization>| {
        let lifetime = Duration::from_secs(way?.expires_in_seconds);
        timeout(lifetime, wait_for_session(client, way?)).await.ok()
    };
    // A provider may forbid the device flow only at its last step.
    let by_device = async {
        match wait(second.as_ref()).await? {
            Err(error) if error.text.contains("`unauthorized_client`") => {
                print::warnings(["the provider forbids the device flow; use the first link"]);
                None
            }
            result => Some(result),
        }
    };
    let expired = CliError::new(Exit::TimedOut, "the sign-in was not confirmed in time");
    tokio::select! {
        Some(result) = wait(Some(&first)) => result,
        Some(result) = by_device => result,
        else => Err(expired.with_hint("run `rialto login` again")),
    }
}

/// Keeps polling through an outage of the provider or a node, and reports it once.
async fn wait_for_session(
    client: &RestClient,
    authorization: &DeviceAuthorization,
) -> Result<BearerSession, CliError> {
    let interval = Duration::from_secs(authorization.interval_seconds);
    let mut interval = interval.max(limits::LOGIN_POLL_INTERVAL_MIN);
    let mut has_warned = false;
    loop {
        sleep(interval).await;
        match client.poll_device_sign_in(&authorization.poll).await {
            Ok(DeviceStatus::SignedIn { session }) => return Ok(session),
            Ok(DeviceStatus::Pending) => {}
            Ok(DeviceStatus::SlowDown) => interval += limits::LOGIN_SLOW_DOWN_STEP,
            Err(Error::Refused(problem)) if !problem.code.is_retryable() => {
                return Err((*problem).into());
            }
            Err(error) => {
                if !std::mem::replace(&mut has_warned, true) {
                    print::warnings([format!("{error}; still trying")]);
                }
            }
        }
    }
}

/// Keeps the session if the control plane cannot end it, so that the command can be retried.
pub(super) async fn logout(Logout { connection }: Logout) -> Result<Exit, CliError> {
    let (name, context) = connection.session_context(&Contexts::load()?);
    let Some(session) = &context.session else {
        print::text(&format!("not signed in to {}\n", context.server))?;
        return Ok(Exit::Done);
    };
    match connection.client_for(&context, session.token.clone())?.sign_out().await {
        Err(Error::Refused(problem)) if problem.code == Code::Unauthenticated => {}
        other => other?,
    }
    Contexts::update(|all| {
        if let Some(stored) = all.contexts.get_mut(&name) {
            stored.session.take_if(|stored| *stored == *session);
        }
        Ok(())
    })?;
    print::text(&format!("signed out of context {name}\n"))?;
    Ok(Exit::Done)
}
