//! `rotate`: replaces a CA or the sealing key without interrupting traffic.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rialto_control::state::rotation::ca_name;
use rialto_rest::client::{Error, RestClient, WriteOptions};
use rialto_types::api::rotation::{RotationPhase, RotationRequest, RotationStatus, RotationStep};
use rialto_types::id::ClusterName;
use rialto_types::{duration, text};
use rialto_wire::identity::TrustBundle;

use super::ApiOptions;
use crate::confirm::ConfirmOptions;
use crate::failure::{CliError, Exit};
use crate::{limits, print};

/// Replace a CA or the sealing key without interrupting traffic
#[derive(Debug, clap::Subcommand)]
#[command(after_help = "\
Examples:
  rialto rotate cluster-ca east
  rialto rotate control-plane-ca --request ca.csr
  rialto rotate control-plane-ca --certificate ca.pem
  rialto rotate sealing-key")]
pub enum RotateCommand {
    /// Replace the CA of one cluster, or continue doing so
    ClusterCa {
        /// The cluster
        #[arg(value_name = "NAME")]
        cluster: ClusterName,
        #[command(flatten)]
        options: CaRotationOptions,
    },
    /// Replace the CA of the control plane, or continue doing so
    ControlPlaneCa(CaRotationOptions),
    /// Replace the key that encrypts the keys of all CAs; sessions of the web UI end
    SealingKey(RotateOptions),
}

#[derive(Debug, clap::Args)]
pub struct CaRotationOptions {
    /// Write a certificate request for your organisation's CA to sign, and stop
    #[arg(long, value_name = "FILE", conflicts_with_all = ["certificate", "abort"])]
    request: Option<PathBuf>,
    /// Continue with the certificate that was signed for that request
    #[arg(long, value_name = "FILE", conflicts_with = "abort")]
    certificate: Option<PathBuf>,
    /// Discard the new CA; possible until it signs
    #[arg(long)]
    abort: bool,
    /// Stop waiting for components that are unreachable or of an earlier release
    #[arg(long)]
    force: bool,
    /// How long each phase waits for components; the command can be run again
    #[arg(long, value_name = "DURATION", default_value = "2m", value_parser = duration::parse)]
    wait: Duration,
    #[command(flatten)]
    common: RotateOptions,
}

#[derive(Debug, clap::Args)]
pub struct RotateOptions {
    /// Show what would be done, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Why you make this change; recorded in the history
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    #[command(flatten)]
    consent: ConfirmOptions,
    #[command(flatten)]
    api: ApiOptions,
}

impl RotateOptions {
    fn write_options(&self) -> WriteOptions {
        WriteOptions { dry_run: self.dry_run, reason: self.reason.clone(), ..Default::default() }
    }

    fn confirm(&self, plan: &str) -> Result<(), CliError> {
        if self.dry_run {
            print::note(&format!("{plan}\nThis is a dry run; nothing is changed."));
            return Ok(());
        }
        self.consent.ask(plan)
    }
}

const NEW_BACKUP_HINT: &str = "Take a new backup: earlier ones bring the old keys back.";

pub(super) async fn run(command: RotateCommand) -> Result<Exit, CliError> {
    let (cluster, options) = match command {
        RotateCommand::ClusterCa { cluster, options } => (Some(cluster), options),
        RotateCommand::ControlPlaneCa(options) => (None, options),
        RotateCommand::SealingKey(common) => return rotate_sealing_key(&common).await,
    };
    let (client, printer) = options.common.api.client_and_printer()?;
    let name = ca_name(cluster.as_ref());
    let mut rotation = RotationDriver { client, cluster, options };
    let status = rotation.run().await?;
    printer.print(&status, |_| {
        format!("{name}: fingerprint {}, valid until {}\n", status.fingerprint, status.not_after)
    })?;
    Ok(Exit::Done)
}

async fn rotate_sealing_key(common: &RotateOptions) -> Result<Exit, CliError> {
    let (client, printer) = common.api.client_and_printer()?;
    common.confirm(
        "Every control plane node gets a new sealing key and deletes the old one. Sessions of the \
         web UI end.",
    )?;
    let replaced = client.replace_seal_key(&common.write_options()).await?;
    let verb = if common.dry_run { "would be" } else { "are" };
    let keys = print::pluralize(replaced.keys as usize, "CA", "CAs");
    printer.print(&replaced, |_| format!("the keys of {keys} {verb} sealed with a new key\n"))?;
    if !common.dry_run {
        print::note(NEW_BACKUP_HINT);
    }
    Ok(Exit::Done)
}

struct RotationDriver {
    client: RestClient,
    cluster: Option<ClusterName>,
    options: CaRotationOptions,
}

impl RotationDriver {
    async fn run(&mut self) -> Result<RotationStatus, CliError> {
        let before = self.send(self.request_for(RotationStep::Show)).await?;
        if self.options.abort {
            let status = self.send(self.request_for(RotationStep::Abort)).await?;
            if !self.options.common.dry_run {
                print::note("The new CA is discarded, and this one stays.");
            }
            return Ok(status);
        }
        if let Some(path) = self.options.request.clone() {
            return self.write_request(&path).await;
        }
        let certificate = self.options.certificate.as_deref().map(read).transpose()?;
        let step = match (before.phase, &certificate) {
            (Some(RotationPhase::Distributing | RotationPhase::Renewing), _) => RotationStep::Show,
            (None | Some(RotationPhase::Requested), Some(_)) => RotationStep::Import,
            (None | Some(RotationPhase::Requested), None) => RotationStep::Start,
        };
        self.options.common.confirm(&self.plan(&before))?;
        let mut status =
            self.send(RotationRequest { certificate, ..self.request_for(step) }).await?;
        if self.options.common.dry_run {
            return Ok(status);
        }
        while let Some(phase) = status.phase {
            print::note(match phase {
                RotationPhase::Renewing => {
                    "2. The new CA signs; components renew their certificates."
                }
                RotationPhase::Requested | RotationPhase::Distributing => {
                    "1. Components learn to trust the new CA."
                }
            });
            status = self.finish_phase(status).await?;
        }
        print::note(&format!("3. The old CA is no longer trusted.\n{NEW_BACKUP_HINT}"));
        if self.cluster.is_none() {
            print::note("Issue unused join tokens again, and replace the file of `--ca-file`.");
        }
        Ok(status)
    }

    fn plan(&self, status: &RotationStatus) -> String {
        let name = ca_name(self.cluster.as_ref());
        match status.phase {
            Some(RotationPhase::Distributing | RotationPhase::Renewing) => {
                format!("This continues the rotation of {name}.")
            }
            None | Some(RotationPhase::Requested) => format!(
                "This replaces {name} (fingerprint {}) in three steps. Each waits for every \
                 component that it concerns.",
                status.fingerprint
            ),
        }
    }

    async fn write_request(&mut self, path: &Path) -> Result<RotationStatus, CliError> {
        let status = self.send(self.request_for(RotationStep::Request)).await?;
        let Some(request) = &status.certificate_request else { return Ok(status) };
        std::fs::write(path, request).map_err(|error| {
            CliError::failed(format!("cannot write `{}`: {error}", path.display()))
        })?;
        print::note(&format!(
            "Have `{}` signed as a CA, with the extensions that it asks for. Then run this command \
             with `--certificate FILE`.",
            path.display()
        ));
        Ok(status)
    }

    /// Waits for the current phase to end. `--force` also waits first, so that it skips only the
    /// components that cannot catch up.
    async fn finish_phase(
        &mut self,
        mut status: RotationStatus,
    ) -> Result<RotationStatus, CliError> {
        let phase = status.phase;
        let began = Instant::now();
        while status.phase == phase {
            let is_late = began.elapsed() >= self.options.wait;
            if is_late && !status.waiting_for.is_empty() {
                let waiting = status.waiting_for.join("\n  ");
                if !self.options.force {
                    let text =
                        format!("the rotation is paused, which is safe, because\n  {waiting}");
                    return Err(CliError::new(Exit::TimedOut, text).with_hint(
                        "run the command again; with `--force` it goes on without them, and a \
                         cluster that is left behind needs a new join token",
                    ));
                }
                print::warnings([format!("going on, although\n  {waiting}")]);
            }
            tokio::time::sleep(limits::ROTATION_POLL_INTERVAL).await;
            let force = is_late && self.options.force;
            let request = RotationRequest { force, ..self.request_for(RotationStep::Continue) };
            match self.send(request).await {
                Ok(next) => status = next,
                Err(Error::Refused(problem)) if problem.code.is_retryable() && !is_late => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(status)
    }

    fn request_for(&self, step: RotationStep) -> RotationRequest {
        RotationRequest { cluster: self.cluster.clone(), step, certificate: None, force: false }
    }

    async fn send(&mut self, request: RotationRequest) -> Result<RotationStatus, Error> {
        let status = self.client.rotate_ca(&request, &self.options.common.write_options()).await?;
        // The node will soon present a certificate from the new CA.
        self.client.update_pinned_cas(&TrustBundle::from_pem(status.anchors.as_bytes()));
        Ok(status)
    }
}

fn read(path: &Path) -> Result<String, CliError> {
    let bytes = std::fs::read(path).map_err(|error| error.to_string());
    bytes
        .and_then(|bytes| text::decode(bytes).map_err(|error| error.to_string()))
        .map_err(|error| CliError::usage(format!("cannot read `{}`: {error}", path.display())))
}
