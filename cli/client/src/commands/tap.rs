//! `tap`: prints a service's calls as they end.

use std::num::NonZeroUsize;
use std::time::Duration;

use rialto_rest::client::TapUpdates;
use rialto_types::api::tap::{
    CallOutcome, CallerFilter, StatusFilter, TapEnd, TapPoint, TapRequest, TapUpdate,
    TappedAttempt, TappedCall,
};
use rialto_types::duration;
use rialto_types::id::{ClusterName, ServiceName};

use super::ApiOptions;
use crate::failure::{CliError, Exit};
use crate::print::{self, OutputFormat, Printer, Style, one_line, pluralize};

/// Watch a service's calls live: who calls, where each call goes, and why it fails
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto tap books/reviews
  rialto tap books/reviews --status error --count 5
  rialto tap books/reviews --from books/productpage@east --path /reviews --min-duration 500ms
  rialto tap books/reviews --at destination --for 30s -o json")]
pub struct Arguments {
    /// The service that clients call, or one version of it
    #[arg(value_name = "NAMESPACE/SERVICE")]
    service: ServiceName,
    /// Only this caller: CLUSTER, NAMESPACE/ACCOUNT[@CLUSTER], NAMESPACE/* or a SPIFFE ID
    #[arg(long, value_name = "CALLER")]
    from: Option<CallerFilter>,
    /// Only calls that went to this cluster
    #[arg(long, value_name = "CLUSTER")]
    to: Option<ClusterName>,
    /// Only these: codes (503), classes (5xx), failed, refused, or error for all without success
    #[arg(long, value_name = "STATUS,...", value_delimiter = ',')]
    status: Vec<StatusFilter>,
    /// Only requests with this method
    #[arg(long)]
    method: Option<String>,
    /// Only requests whose path starts with this
    #[arg(long, value_name = "PREFIX")]
    path: Option<String>,
    /// Only calls that took at least this long
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    min_duration: Option<Duration>,
    /// Which gateway reports a call; the destination knows the endpoint in another cluster
    #[arg(long, value_name = "GATEWAY", default_value = "source")]
    #[arg(value_parser = ["source", "destination"])]
    at: String,
    /// Stop after this time; at most 1h [default: 10m]
    #[arg(long = "for", value_name = "DURATION", value_parser = duration::parse)]
    time: Option<Duration>,
    /// Stop after this many calls
    #[arg(long)]
    count: Option<NonZeroUsize>,
    /// Why you watch; the audit log keeps it
    #[arg(long)]
    reason: Option<String>,
    #[command(flatten)]
    api: ApiOptions,
}

pub(super) async fn run(arguments: Arguments) -> Result<Exit, CliError> {
    let Arguments { service, from, to, status, method, path, min_duration, time, .. } = arguments;
    let Arguments { at, count, reason, api, .. } = arguments;
    let at = if at == "source" { TapPoint::Source } else { TapPoint::Destination };
    let request = TapRequest { from, to, status, method, path, min_duration, at, time };
    request.check().map_err(|problem| CliError { exit: Exit::Usage, ..problem.into() })?;
    let (client, printer) = api.client_and_printer()?;
    let updates = client.tap(&service, &request, reason).await?;
    let mut watcher = Watcher {
        printer,
        start: Some(format!("tapping {service} for up to {}", duration::format(request.time()))),
        calls_max: count.map_or(usize::MAX, NonZeroUsize::get),
        shown: 0,
        dropped: 0,
        warnings: Vec::new(),
    };
    let end = watcher.watch(updates).await?;
    print::note(&format!(
        "{} shown, {} dropped",
        pluralize(watcher.shown, "call", "calls"),
        watcher.dropped
    ));
    let (exit, text) = match end {
        Some(TapEnd::Expired) => return Ok(Exit::Done),
        Some(TapEnd::Unread) => (Exit::Failed, "its output was not read; write it to a file"),
        Some(TapEnd::Forbidden) => (Exit::Refused, "you may no longer tap this service"),
        Some(TapEnd::Interrupted) => (
            Exit::Failed,
            "your session, token or roles changed, or the control plane node is stopping or cut \
             off; start it again",
        ),
        None => (Exit::Unreachable, "the connection to the control plane was lost; start it again"),
    };
    Err(CliError::new(exit, format!("the tap of {service} ended: {text}")))
}

struct Watcher {
    printer: Printer,
    /// Printed once the gateways have the tap.
    start: Option<String>,
    calls_max: usize,
    shown: usize,
    dropped: u64,
    warnings: Vec<String>,
}

impl Watcher {
    /// Returns `None` if the connection is lost.
    async fn watch(&mut self, mut updates: TapUpdates) -> Result<Option<TapEnd>, CliError> {
        while let Some(update) = updates.next().await {
            self.print_coverage(&update);
            for call in update.calls.iter().take(self.calls_max - self.shown) {
                self.print_call(call)?;
                self.shown += 1;
            }
            if self.shown == self.calls_max {
                return Ok(Some(TapEnd::Expired));
            }
            if update.dropped > 0 {
                self.dropped = self.dropped.saturating_add(update.dropped);
                print::note(&format!("{} more not shown; narrow the filter", update.dropped));
            }
            if update.end.is_some() {
                return Ok(update.end);
            }
        }
        Ok(None)
    }

    /// Prints only what has changed.
    fn print_coverage(&mut self, update: &TapUpdate) {
        let TapUpdate { covered, uncovered, warnings, end, .. } = update;
        if end.is_some_and(|end| end != TapEnd::Expired) {
            return;
        }
        let gateways =
            format!("{covered} of {}", pluralize(covered + uncovered, "gateway", "gateways"));
        if let Some(start) = self.start.take() {
            print::note(&format!("{start} at {gateways}"));
        } else if self.warnings.len() > warnings.len() {
            print::note(&format!("now tapping at {gateways}"));
        }
        let new = warnings.iter().filter(|it| !self.warnings.contains(it));
        print::warnings(new.map(|it| one_line(it)));
        self.warnings.clone_from(warnings);
    }

    fn print_call(&self, call: &TappedCall) -> Result<(), CliError> {
        let Printer { format, style, .. } = self.printer;
        self.printer.write(&match format {
            OutputFormat::Json => serde_json::to_string(call).expect("text keys only") + "\n",
            OutputFormat::Yaml => format!("---\n{}", print::yaml(call)?),
            OutputFormat::Name => one_line(&call.flow) + "\n",
            OutputFormat::Table | OutputFormat::Wide if self.shown > 0 => {
                render(call, format, style)
            }
            OutputFormat::Table | OutputFormat::Wide => {
                let headings = ["TIME", "FROM", "TO", "STATUS", "DURATION", "REQUEST"];
                row(headings.map(str::to_owned)) + "\n" + &render(call, format, style)
            }
        })
    }
}

/// Later rows are not known yet, so the columns have fixed widths.
fn row([time, from, to, status, duration, request]: [String; 6]) -> String {
    format!("{time:<13}  {from:<26}  {to:<22}  {status:<7}  {duration:>8}  {request}")
}

/// One row, and beneath it the route, the failed attempts and the cause.
fn render(call: &TappedCall, format: OutputFormat, style: Style) -> String {
    let time = call.time.to_string().split_off("2026-11-24T".len());
    let target = call.endpoint.map(|it| it.to_string()).or_else(|| call.gateway.clone());
    let to = call.cluster.as_ref().map_or_else(|| "-".into(), |it| place(it, target.as_deref()));
    let request = match (&call.method, &call.path) {
        (Some(method), Some(path)) => format!("{method} {path}"),
        _ => format!("{} :{}", call.protocol, call.port),
    };
    let cells = [time, caller(call), to, status(call), format_us(call.duration_us), request];
    let row = row(cells.map(|cell| one_line(&cell)));
    let mut text = match call.outcome {
        CallOutcome::Served => row,
        CallOutcome::Failed => style.bad(&row),
        CallOutcome::Refused => style.warning(&row),
    };
    let backend = call.backend.as_ref().filter(|backend| **backend != call.service);
    let routes = call.edge_route.iter().chain(&call.route).cloned();
    let route = Vec::from_iter(routes.chain(backend.map(ToString::to_string))).join(" -> ");
    let mut details = Vec::from_iter((!route.is_empty()).then(|| format!("route: {route}")));
    details.extend(call.failed_attempts.iter().zip(1..).map(|(it, number)| attempt(it, number)));
    details.extend(call.cause.as_ref().map(|cause| {
        match call.code.as_ref().zip(call.reason.as_ref()) {
            Some((code, reason)) => format!("cause: {code} {reason}: {cause}"),
            None => format!("cause: {cause}"),
        }
    }));
    details.extend(call.would_deny.as_ref().map(|policy| format!("audit: {policy} would deny it")));
    if format == OutputFormat::Wide {
        details.push(identifiers(call));
    }
    for detail in details {
        text += &format!("\n    {}", one_line(&detail));
    }
    text + "\n"
}

/// In the form that `--from` takes.
fn caller(call: &TappedCall) -> String {
    let cluster = &call.caller_cluster;
    let Some(identity) = &call.caller else {
        return call
            .caller_address
            .map_or_else(|| cluster.to_string(), |it| format!("{it}@{cluster}"));
    };
    match (identity.as_workload(), identity.as_edge_caller()) {
        (Some((namespace, account)), _) => format!("{namespace}/{account}@{cluster}"),
        (None, Some(gateway)) => format!("{gateway}@{cluster}"),
        (None, None) => identity.to_string(),
    }
}

fn status(call: &TappedCall) -> String {
    match (call.grpc_status, call.status, call.outcome) {
        (Some(status), ..) => format!("grpc {status}"),
        (None, Some(status), _) => status.to_string(),
        (None, None, CallOutcome::Served) => "ok".into(),
        (None, None, CallOutcome::Failed) => "failed".into(),
        (None, None, CallOutcome::Refused) => "refused".into(),
    }
}

fn place(cluster: &ClusterName, target: Option<&str>) -> String {
    target.map_or_else(|| cluster.to_string(), |target| format!("{cluster}/{target}"))
}

fn attempt(attempt: &TappedAttempt, number: u32) -> String {
    let TappedAttempt { cluster, target, reason, status, after_us } = attempt;
    let status = status.map(|status| format!(" {status}")).unwrap_or_default();
    let (place, after) = (place(cluster, target.as_deref()), format_us(*after_us));
    format!("attempt {number}: {place} failed after {after}: {reason}{status}")
}

fn identifiers(call: &TappedCall) -> String {
    let TappedCall { reported_by, flow, attempts, bytes_from_client, bytes_to_client, .. } = call;
    let client = call.caller_address.map(|it| format!(" client={it}")).unwrap_or_default();
    let trace = call.trace_id.as_ref().map(|it| format!(" trace={it}")).unwrap_or_default();
    format!(
        "gateway={reported_by}{client} attempts={attempts} sent={bytes_from_client}B \
         received={bytes_to_client}B flow={flow}{trace}"
    )
}

fn format_us(us: u64) -> String {
    let seconds = Duration::from_micros(us).as_secs_f64();
    if seconds < 1.0 { format!("{:.1}ms", seconds * 1e3) } else { format!("{seconds:.2}s") }
}
