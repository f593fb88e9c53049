//! Starts and shuts down the gateway's telemetry outputs: the access log and the trace exporter.

use std::io::Write;
use std::thread::JoinHandle;

use anyhow::Context as _;
use rialto_gateway_telemetry::access_log::AccessLog;
use rialto_gateway_telemetry::access_log::otlp_sink::OtlpSink;
use rialto_gateway_telemetry::limits;
use rialto_gateway_telemetry::trace::Tracer;
use rialto_types::id::{ClusterName, InstanceId};
use rialto_wire::log_file::LogFile;
use rialto_wire::otlp::{Exporter, OtlpResource, OtlpSender};
use tokio::time::{sleep, timeout};

use crate::config::{AccessLogTarget, Config};
use crate::metrics::Metrics;

/// The access log thread and the OTLP exporter. Call `finish` after the last worker has stopped.
#[derive(Debug)]
pub(super) struct Telemetry {
    log: Option<JoinHandle<()>>,
    exporter: Option<Exporter>,
}

/// Starts the outputs. Each worker derives its own log and tracer from the returned ones.
pub(super) fn start(
    config: &Config,
    (id, cluster): (&InstanceId, &ClusterName),
    metrics: &Metrics,
) -> anyhow::Result<(AccessLog, Option<Tracer>, Telemetry)> {
    let component = "rialto-gateway";
    let source = OtlpResource { component, id: id.clone(), cluster: Some(cluster.clone()) };
    let start = |collector| Exporter::start(collector, &source, metrics.exported.clone());
    let exporter = config.otlp.as_ref().map(start).transpose();
    let exporter = exporter.context("the collector configured in `otlp` cannot be used")?;
    let sender = exporter.as_ref().map(Exporter::sender);
    let (access_log, log) = match open_log_output(&config.access_log, sender.as_ref())? {
        Some(output) => {
            let (access_log, thread) =
                AccessLog::start(output).context("cannot start the access log")?;
            (access_log, Some(thread))
        }
        None => (AccessLog::disabled(), None),
    };
    let tracer = config.trace_share.zip(sender).map(|(share, to)| Tracer::new(share, to));
    Ok((access_log, tracer, Telemetry { log, exporter }))
}

type LogOutput = Box<dyn Write + Send>;

fn open_log_output(
    target: &AccessLogTarget,
    collector: Option<&OtlpSender>,
) -> anyhow::Result<Option<LogOutput>> {
    Ok(Some(match target {
        AccessLogTarget::Off => return Ok(None),
        AccessLogTarget::Stdout => Box::new(std::io::stdout()),
        AccessLogTarget::File(path) => {
            let opened = LogFile::open(path.clone());
            let failed = || format!("cannot open the access log `{}`", path.display());
            Box::new(opened.with_context(failed)?)
        }
        AccessLogTarget::Otlp => {
            let collector = collector.context("`accessLog: otlp` needs a collector")?;
            Box::new(OtlpSink(collector.clone()))
        }
    }))
}

impl Telemetry {
    pub(super) async fn finish(self) {
        if let Some(thread) = self.log {
            // The thread exits after the last record, unless the disk is full or hangs.
            let ended = async {
                while !thread.is_finished() {
                    sleep(limits::ACCESS_LOG_DELAY_MAX / 20).await;
                }
            };
            if timeout(limits::ACCESS_LOG_END_TIME_MAX, ended).await.is_err() {
                tracing::warn!("cannot write the access log; its last records are lost");
            }
        }
        if let Some(exporter) = self.exporter {
            exporter.flush_and_stop().await;
        }
    }
}
