//! Waiting until every gateway and DNS proxy serves a change.

use std::time::{Duration, Instant};

use crate::limits;
pub(crate) use rialto_insight::check::text::{lag_reason, subscriber_name};
use rialto_rest::client::RestClient;
use rialto_types::api::Convergence;
use rialto_types::duration;
use rialto_types::id::Revision;
use rialto_types::resource::cluster::{ContactState, SubscriberStatus};
use serde::Serialize;

use crate::failure::{CliError, Exit};
use crate::print::{self, Printer, Style};

#[derive(Debug, Clone, clap::Args)]
pub(crate) struct WaitOptions {
    /// Wait until every gateway and DNS proxy serves the change, or list those that do not [default
    /// time: 60s]
    #[arg(
        long,
        value_name = "DURATION",
        num_args = 0..=1,
        require_equals = true,
        value_parser = duration::parse
    )]
    wait: Option<Option<Duration>>,
}

/// The result of waiting for a revision.
#[derive(Debug, Clone)]
pub(crate) struct WaitResult {
    pub(crate) convergence: Convergence,
    /// The subscribers that the control plane knows to serve the revision.
    pub(crate) acked: Vec<SubscriberStatus>,
    took: Duration,
}

impl WaitOptions {
    /// `None` without `--wait`, and otherwise its time, if it has one.
    pub(crate) fn requested(&self) -> Option<Option<Duration>> {
        self.wait
    }

    /// Waits if that was asked for. No revision means that nothing changed.
    pub(crate) async fn wait_if_requested(
        &self,
        client: &RestClient,
        revision: Option<Revision>,
        printer: &Printer,
    ) -> Result<Option<WaitResult>, CliError> {
        let Some((time_max, revision)) = self.wait.zip(revision) else { return Ok(None) };
        let time_max = time_max.unwrap_or(limits::WAIT_TIME_DEFAULT);
        let began = Instant::now();
        let convergence = loop {
            let convergence = client.convergence(Some(revision)).await?;
            let is_settled = convergence.is_settled() && !is_live_nowhere(&convergence);
            if is_settled || began.elapsed() >= time_max {
                break convergence;
            }
            if printer.stderr_is_terminal {
                let Convergence { acked, total, .. } = convergence;
                let took = print::format_age(began.elapsed());
                print::progress(&format!("live on {acked} of {total} after {took}"));
            }
            tokio::time::sleep(poll_interval(began.elapsed())).await;
        };
        if printer.stderr_is_terminal {
            print::progress("");
        }
        // Only for the names of those that serve it; the verdict does not depend on this.
        let subscribers = client.status().await.map_or_else(|_| vec![], |s| s.subscribers);
        let acked = subscribers.into_iter().filter(|s| s.acked >= Some(revision)).collect();
        Ok(Some(WaitResult { convergence, acked, took: began.elapsed() }))
    }
}

/// There are gateways, but all are unreachable. A gateway that is busy with a change looks so too.
fn is_live_nowhere(convergence: &Convergence) -> bool {
    convergence.total == 0 && !convergence.unreachable.is_empty()
}

fn poll_interval(waited: Duration) -> Duration {
    (waited / 10).clamp(limits::WAIT_POLL_INTERVAL_MIN, limits::WAIT_POLL_INTERVAL_MAX)
}

/// A write's response and its convergence, for JSON and YAML output.
#[derive(Debug, Serialize)]
struct ChangeOutput<'a, T> {
    #[serde(flatten)]
    answer: &'a T,
    #[serde(skip_serializing_if = "Option::is_none")]
    convergence: Option<&'a Convergence>,
}

/// Finishes a command that made one change: prints the result, waits if requested, and lists who
/// serves it. No revision means that nothing changed.
pub(crate) async fn finish_change<T: Serialize>(
    client: &RestClient,
    printer: &Printer,
    wait: &WaitOptions,
    (answer, revision): (&T, Option<Revision>),
    text: String,
) -> Result<Exit, CliError> {
    if !printer.is_structured() {
        printer.write(&text)?;
    }
    let waited = wait.wait_if_requested(client, revision, printer).await?;
    if printer.is_structured() {
        let convergence = waited.as_ref().map(|waited| &waited.convergence);
        printer.print(&ChangeOutput { answer, convergence }, |_| String::new())?;
    }
    waited.map_or(Ok(Exit::Done), |waited| waited.report(printer))
}

impl WaitResult {
    pub(crate) fn exit_code(&self) -> Exit {
        let Convergence { missing, warnings, .. } = &self.convergence;
        let waits_for = |missing: &SubscriberStatus| {
            missing.refused.is_none() && missing.contact.state == ContactState::Connected
        };
        match () {
            () if is_live_nowhere(&self.convergence) => Exit::Partial,
            () if self.convergence.is_complete() => Exit::Done,
            () if missing.iter().any(waits_for) => Exit::TimedOut,
            // Only unreachable or rejecting subscribers are missing.
            () if !missing.is_empty() || !warnings.is_empty() => Exit::Partial,
            () => Exit::TimedOut,
        }
    }

    pub(crate) fn report(&self, printer: &Printer) -> Result<Exit, CliError> {
        if printer.is_table() {
            printer.write(&self.render(printer.style))?;
        }
        Ok(self.exit_code())
    }

    fn render(&self, style: Style) -> String {
        let Convergence { revision, acked, total, missing, unreachable, warnings } =
            &self.convergence;
        let took = print::format_age(self.took);
        let mut text = match (total, self.convergence.is_complete()) {
            (0, true) => format!("revision {revision}: no gateway or DNS proxy is connected\n"),
            (_, true) if !unreachable.is_empty() => {
                format!(
                    "revision {revision} is live on the {total} that are reachable after {took}\n"
                )
            }
            (_, true) => format!("revision {revision} is live on all {total} after {took}\n"),
            _ => format!("revision {revision} is live on {acked} of {total} after {took}\n"),
        };
        for subscriber in &self.acked {
            text.push_str(&format!("  {} {}\n", style.good("✓"), subscriber_name(subscriber)));
        }
        for subscriber in missing.iter().chain(unreachable) {
            let mark = match subscriber.contact.state {
                ContactState::Connected => style.bad("✕"),
                ContactState::Silent | ContactState::Unknown => style.warning("?"),
            };
            let name = subscriber_name(subscriber);
            let why = lag_reason(subscriber);
            text.push_str(&format!("  {mark} {name}  {why}\n"));
        }
        for warning in warnings {
            text.push_str(&format!("  {} {warning}\n", style.warning("!")));
        }
        if self.exit_code() != Exit::Done {
            text.push_str("next: `rialto check` says what is wrong with them\n");
        }
        text
    }
}

#[cfg(test)]
mod tests;
