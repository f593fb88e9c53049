//! Renders plans and rehearsals for people.

use std::time::Duration;

use rialto_types::api::WriteOutcome;
use rialto_types::api::plan::{
    CaveatKind, DenialExtent, DeniedCaller, Impact, ObservedCaller, Plan, PlannedObject,
    PredictedFailure, PredictedLoad, PredictedTransfer, RateChange, Rehearsal, StrandedService,
    TrafficMove,
};
use rialto_types::duration;

use crate::commands::{apply, diff, top};
use crate::limits;
use crate::print::{OutputFormat, Style, TextTable, one_line, pluralize};

pub(super) fn plan(plan: &Plan, format: OutputFormat, style: Style) -> String {
    let window = window(&plan.impact);
    let mut text = format!("Plan against revision {} ({window})\n\n", plan.revision);
    text.extend(plan.objects.iter().map(|it| object(it, style)));
    text += &impact(&plan.impact, format, style);
    let outcomes: Vec<WriteOutcome> = plan.objects.iter().map(|it| it.outcome).collect();
    text + &apply::dry_run_summary(&outcomes)
}

pub(super) fn rehearsal(rehearsal: &Rehearsal, format: OutputFormat, style: Style) -> String {
    let Rehearsal { revision, lost, impact: predicted } = rehearsal;
    let (lost, window) = (join(lost), window(predicted));
    let heading = format!("Rehearsal of losing {lost} at revision {revision} ({window})\n");
    heading + &impact(predicted, format, style)
}

fn window(impact: &Impact) -> String {
    format!("traffic of the last {}", duration::format(Duration::from_millis(impact.over_ms)))
}

fn object(object: &PlannedObject, style: Style) -> String {
    let key = &object.key;
    let mut text = match object.diff.as_str() {
        "" => format!("{key} would not change\n"),
        changes => diff::colorize_all(changes, style),
    };
    for warning in &object.warnings {
        text += &format!("{} {key}: {}\n", style.warning("!"), one_line(warning));
    }
    text
}

fn impact(impact: &Impact, format: OutputFormat, style: Style) -> String {
    let max = if format == OutputFormat::Wide { usize::MAX } else { limits::PLAN_ROWS_SHOWN_MAX };
    let mut out = Sections { text: String::new(), max, style };
    out.add("Callers that would gain access", &impact.gains, |gains| {
        let lines = gains.iter().map(|gain| {
            let (line, reason) = (apply::describe_gain(gain), one_line(&gain.reason));
            format!("{} {line}\n    {reason}\n", style.warning("!"))
        });
        lines.collect()
    });
    out.add("Traffic that moves, in requests a second", &impact.moves, |it| moves(it, style));
    out.add("Load, in requests a second", &impact.loads, |it| loads(it, style));
    if format == OutputFormat::Wide || impact.transfers.iter().any(|it| it.cost_per_month.is_some())
    {
        out.add("Data between regions, in bytes a second", &impact.transfers, transfers);
    }
    out.add("Callers that would be denied", &impact.denials, |it| lines(it, style, denial));
    out.add("Calls that would fail", &impact.failures, |it| lines(it, style, failure));
    out.add("Services left without a cluster", &impact.stranded, |it| lines(it, style, stranded));
    let caveats = impact.caveats.iter().map(|caveat| &caveat.text);
    let notes: Vec<&String> = caveats.chain(impact.gaps.iter().map(|gap| &gap.text)).collect();
    out.add("Limits of this prediction", &notes, |notes| {
        notes.iter().map(|note| format!("{} {}\n", style.warning("!"), one_line(note))).collect()
    });
    format!("{}\n{}\n", out.text, verdict(impact, style))
}

/// Says "No disruption" only of a prediction without limits.
pub(super) fn verdict(impact: &Impact, style: Style) -> String {
    let services = pluralize(impact.services as usize, "service", "services");
    let has_gains = !impact.gains.is_empty();
    let gains = if has_gains { ", and callers gain access" } else { "" };
    let mut kinds = impact.caveats.iter().map(|caveat| caveat.kind);
    if impact.disruptive {
        style.bad(&format!("Disruptive{gains}; {services} affected."))
    } else if kinds.clone().any(|kind| kind == CaveatKind::Incomplete) {
        style.warning(&format!("Incomplete{gains}; {services} affected."))
    } else if has_gains {
        style.warning(&format!("Callers gain access; {services} affected."))
    } else if impact.services == 0 {
        "No service that you may read is affected.".to_owned()
    } else if kinds.any(|kind| kind != CaveatKind::Truncated) {
        format!("No failure found, within the limits above; {services} affected.")
    } else {
        format!("No disruption of the observed traffic; {services} affected.")
    }
}

struct Sections {
    text: String,
    /// Entries shown in each section.
    max: usize,
    style: Style,
}

impl Sections {
    fn add<T>(&mut self, heading: &str, entries: &[T], render: impl FnOnce(&[T]) -> String) {
        if entries.is_empty() {
            return;
        }
        let (shown, rest) = entries.split_at(entries.len().min(self.max));
        self.text += &format!("\n{}\n", self.style.heading(heading));
        self.text.extend(render(shown).lines().map(|line| format!("  {line}\n")));
        if !rest.is_empty() {
            self.text += &format!("  {} more; `--output wide` shows them\n", rest.len());
        }
    }
}

fn moves(moves: &[TrafficMove], style: Style) -> String {
    let mut table = TextTable::new(&["SERVICE", "FROM", "TO", "BEFORE", "AFTER"]);
    for TrafficMove { service, from, destinations, unserved } in moves {
        let served = destinations.iter().map(|to| match to.backend == *service {
            true => (to.cluster.to_string(), to.requests_per_second),
            false => (format!("{}@{}", to.backend.name, to.cluster), to.requests_per_second),
        });
        let unserved =
            (*unserved != RateChange::default()).then(|| (style.bad("(not served)"), *unserved));
        for (to, RateChange { before, after }) in served.chain(unserved) {
            table.add_row(vec![
                service.to_string(),
                from.to_string(),
                to,
                rate(before),
                rate(after),
            ]);
        }
    }
    table.render()
}

fn loads(loads: &[PredictedLoad], style: Style) -> String {
    let mut table = TextTable::new(&["SERVICE", "CLUSTER", "BEFORE", "AFTER", "CAPACITY", "USED"]);
    for PredictedLoad { service, cluster, requests_per_second, capacity, overflow } in loads {
        let RateChange { before, after } = *requests_per_second;
        let used = capacity.map(f64::from).map(|capacity| {
            let used =
                format!("{:.0}% → {:.0}%", 100.0 * before / capacity, 100.0 * after / capacity);
            match overflow.after > 0.0 {
                true => style.bad(&format!("{used}, rejects {}", rate(overflow.after))),
                false => used,
            }
        });
        table.add_row(vec![
            service.to_string(),
            cluster.to_string(),
            rate(before),
            rate(after),
            capacity.map(|capacity| capacity.to_string()).unwrap_or_default(),
            used.unwrap_or_default(),
        ]);
    }
    table.render()
}

fn transfers(transfers: &[PredictedTransfer]) -> String {
    let mut table = TextTable::new(&["FROM", "TO", "BEFORE", "AFTER", "COST/MONTH"]);
    for PredictedTransfer { from, to, bytes_per_second, cost_per_month } in transfers {
        table.add_row(vec![
            from.to_string(),
            to.to_string(),
            top::format_bytes(bytes_per_second.before),
            top::format_bytes(bytes_per_second.after),
            cost_per_month.map_or("?".into(), |it| format!("{:.2} → {:.2}", it.before, it.after)),
        ]);
    }
    table.render()
}

/// Each entry is a line that is marked as a failure, and details beneath it.
fn lines<T>(entries: &[T], style: Style, describe: fn(&T) -> (String, Vec<String>)) -> String {
    let mut text = String::new();
    for (line, details) in entries.iter().map(describe) {
        text += &format!("{} {line}\n", style.bad("✕"));
        text.extend(details.iter().map(|detail| format!("    {}\n", one_line(detail))));
    }
    text
}

fn denial(denial: &DeniedCaller) -> (String, Vec<String>) {
    let extent = match denial.extent {
        DenialExtent::All => "all requests",
        DenialExtent::Some => "some requests",
    };
    let line = format!("{}: {extent} of {}", denial.service, caller(&denial.caller));
    (line, vec![denial.reason.clone()])
}

fn failure(failure: &PredictedFailure) -> (String, Vec<String>) {
    let PredictedFailure { service, from, requests_per_second, code, reason } = failure;
    let (before, after) = (rate(requests_per_second.before), rate(requests_per_second.after));
    (format!("{service} from {from}: {before}/s → {after}/s"), vec![format!("{code} {reason}")])
}

fn stranded(stranded: &StrandedService) -> (String, Vec<String>) {
    let mut callers: Vec<String> =
        stranded.callers.iter().map(|it| format!("called by {}", caller(it))).collect();
    if callers.is_empty() {
        callers.push("no caller was observed in the remaining clusters".into());
    }
    (format!("{}, today in {}", stranded.service, join(&stranded.clusters)), callers)
}

/// `NAMESPACE/ACCOUNT@CLUSTER`, as `explain --from` takes it.
fn caller(caller: &ObservedCaller) -> String {
    let ObservedCaller { cluster, identity, requests_per_second, last_served } = caller;
    let name = identity.as_ref().map(|identity| {
        let workload = identity.path().strip_prefix("ns/").and_then(|it| it.split_once("/sa/"));
        match workload {
            Some((namespace, account)) => format!("{namespace}/{account}@{cluster}"),
            None => identity.to_string(),
        }
    });
    let name = name.unwrap_or_else(|| format!("unidentified callers in {cluster}"));
    match last_served {
        Some(at) => format!("{name} (idle, last served {at})"),
        None => format!("{name} ({}/s)", rate(*requests_per_second)),
    }
}

/// A rare call must not look like none.
fn rate(per_second: f64) -> String {
    let digits = if per_second > 0.0 && per_second < 0.1 { 3 } else { 1 };
    format!("{per_second:.digits$}")
}

fn join(names: &[impl ToString]) -> String {
    names.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
