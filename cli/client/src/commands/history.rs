//! `history`: who changed what, when and why.

use std::time::Duration;

use rialto_rest::client::RestClient;
use rialto_types::api::access_review::HistoryFilter;
use rialto_types::api::{History, HistoryEntry, ObjectChange};
use rialto_types::duration;
use rialto_types::id::{Namespace, Revision, Timestamp};
use rialto_types::object::Kind;
use rialto_wire::identity::now;

use super::{ApiOptions, diff, target};
use crate::failure::{CliError, Exit};
use crate::limits;
use crate::print::{self, Style, TextTable};

const DAY_SECONDS: u64 = 24 * 3600;

/// Show who changed what, newest first
///
/// The table lists changes by users. `--all` adds automatic changes by agents and control plane
/// nodes, which JSON and YAML output always includes.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto history
  rialto history 1.35
  rialto history --diff --limit 3
  rialto history --since 2h --search timeout
  rialto history --since 2026-01-01 --until 2026-03-31 --csv > changes.csv
  rialto history httproute books/reviews
  rialto history service books/reviews --actor token:ci")]
pub struct Arguments {
    /// Show only this revision with its diff, or only changes of this kind; those of a service are
    /// those of its exports, routes and policies
    #[arg(value_name = "REVISION|KIND", value_parser = parse_selection)]
    selection: Option<Selection>,
    /// Only changes of this object: its name, or NAMESPACE/NAME
    name: Option<String>,
    /// Only changes in this namespace
    #[arg(short, long)]
    namespace: Option<Namespace>,
    /// Only entries of this actor, such as `user:NAME` or `token:NAME`
    #[arg(long)]
    actor: Option<String>,
    /// Only entries with all these words in their actor, change, reason or objects
    #[arg(long, value_name = "WORDS")]
    search: Option<String>,
    /// Only entries from this time on: an age such as `2h` or `7d`, a date in UTC, or an RFC 3339
    /// time
    #[arg(long, value_name = "TIME", value_parser = parse_since)]
    since: Option<Timestamp>,
    /// Only entries before this time; a date includes that day
    #[arg(long, value_name = "TIME", value_parser = parse_until)]
    until: Option<Timestamp>,
    /// How many entries to show [default: 20, or all with `--csv`]
    #[arg(long, value_name = "COUNT")]
    limit: Option<usize>,
    /// Include automatic changes by agents and control plane nodes
    #[arg(short, long)]
    all: bool,
    /// Show each change as a diff
    #[arg(long)]
    diff: bool,
    /// Print the table as CSV, for a spreadsheet
    #[arg(long, conflicts_with = "diff")]
    csv: bool,
    #[command(flatten)]
    api: ApiOptions,
}

#[derive(Debug, Clone, Copy)]
enum Selection {
    Revision(Revision),
    Kind(Kind),
}

fn parse_selection(text: &str) -> anyhow::Result<Selection> {
    if text.starts_with(|letter: char| letter.is_ascii_digit()) {
        return Ok(Selection::Revision(text.parse()?));
    }
    target::parse_kind(text).map(Selection::Kind)
}

fn parse_since(text: &str) -> anyhow::Result<Timestamp> {
    parse_time(text, Duration::ZERO, now())
}

fn parse_until(text: &str) -> anyhow::Result<Timestamp> {
    parse_time(text, Duration::from_secs(DAY_SECONDS), now())
}

/// Parses an age, a time, or a date, which stands for `time_of_day` on that day.
fn parse_time(text: &str, time_of_day: Duration, now: Timestamp) -> anyhow::Result<Timestamp> {
    let days = text.strip_suffix('d').and_then(|days| days.parse::<u64>().ok());
    let days = days.map(|days| Duration::from_secs(days.saturating_mul(DAY_SECONDS)));
    if let Some(age) = days.or_else(|| duration::parse(text).ok()) {
        let age_ms = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
        return Ok(Timestamp::from_unix_ms(now.unix_ms.saturating_sub(age_ms)));
    }
    let midnight = format!("{text}T00:00:00Z").parse::<Timestamp>();
    midnight.map(|it| it.plus(time_of_day)).or_else(|_| text.parse()).map_err(|_| {
        anyhow::anyhow!(
            "expected a time such as `2h`, `7d`, `2026-11-24` or `2026-11-24T16:00:00Z`"
        )
    })
}

impl Arguments {
    fn filter(&self) -> Result<HistoryFilter, CliError> {
        if self.since.zip(self.until).is_some_and(|(since, until)| since > until) {
            return Err(CliError::usage("`--since` is later than `--until`; swap them"));
        }
        let filter = HistoryFilter {
            namespace: self.namespace.clone(),
            actor: self.actor.clone(),
            search: self.search.clone(),
            since: self.since,
            until: self.until,
            ..HistoryFilter::default()
        };
        match (self.selection, &self.name) {
            (Some(Selection::Kind(kind)), Some(name)) => {
                let key = target::parse_key(kind, self.namespace.as_ref(), name)?;
                let (namespace, name) = (key.namespace, Some(key.name));
                Ok(HistoryFilter { kind: Some(kind), namespace, name, ..filter })
            }
            (Some(Selection::Kind(kind)), None) => Ok(HistoryFilter { kind: Some(kind), ..filter }),
            (Some(Selection::Revision(_)), name)
                if name.is_some() || self.csv || filter != HistoryFilter::default() =>
            {
                Err(CliError::usage("a revision takes no name, no filter and no `--csv`"))
            }
            (Some(Selection::Revision(_)) | None, _) => Ok(filter),
        }
    }
}

pub(super) async fn run(arguments: Arguments) -> Result<Exit, CliError> {
    let filter = arguments.filter()?;
    let (client, printer) = arguments.api.client_and_printer()?;
    if arguments.csv && !printer.is_table() {
        return Err(CliError::usage("`--csv` and `--output` are two formats; choose one"));
    }
    if let Some(Selection::Revision(revision)) = arguments.selection {
        let history = client.history(limits::HISTORY_RETAINED_MAX).await?;
        let entry = history.items.into_iter().find(|entry| entry.revision == revision);
        let entry = entry.ok_or_else(|| {
            let text = format!("revision {revision} has no change that you may read");
            CliError::new(Exit::NotFound, text)
                .with_hint(format!("the oldest retained revision is {}", history.oldest))
        })?;
        let text = render_entry(&entry, printer.style)?;
        printer.print(&entry, |_| text)?;
        return Ok(Exit::Done);
    }
    let usual = if arguments.csv { limits::HISTORY_RETAINED_MAX } else { limits::HISTORY_SHOWN };
    let limit = arguments.limit.unwrap_or(usual);
    // Whoever names an object or an actor wants its automatic changes too.
    let is_named = filter.kind.is_some() || filter.namespace.is_some() || filter.actor.is_some();
    let history = if printer.is_table() && !arguments.all && !is_named {
        fetch_user_changes(&client, &filter, limit).await?
    } else {
        let history = client.find_history(&filter, limit).await?;
        if history.items.is_empty() && filter != HistoryFilter::default() {
            print::note("no entry of the retained history matches");
        }
        history
    };
    let text = if arguments.csv {
        history.to_csv()
    } else if arguments.diff {
        let entries = history.items.iter().map(|entry| render_entry(entry, printer.style));
        entries.collect::<Result<Vec<_>, _>>()?.join("\n")
    } else {
        table(&history)
    };
    printer.print_list(&history, history.items.iter().map(|entry| entry.revision), |_| text)?;
    Ok(Exit::Done)
}

/// The newest changes by users. Fetches the whole history only if the recent part has too few.
async fn fetch_user_changes(
    client: &RestClient,
    filter: &HistoryFilter,
    limit: usize,
) -> Result<History, CliError> {
    let newest = limit.max(limits::DESCRIBE_LOOK_BACK_MAX);
    let history = client.find_history(filter, newest).await?;
    let has_more = history.items.len() >= newest;
    let (history, omitted) = match user_changes(history, limit) {
        (found, _) if found.items.len() < limit && has_more => {
            let retained = limits::HISTORY_RETAINED_MAX;
            user_changes(client.find_history(filter, retained).await?, limit)
        }
        found => found,
    };
    if history.items.is_empty() && *filter != HistoryFilter::default() {
        print::note("no change by a user matches; `--all` includes what agents report");
    } else if history.items.is_empty() {
        print::note("nobody has changed anything yet; `--all` shows what agents report");
    } else if omitted > 0 {
        let reports = print::pluralize(omitted, "report", "reports");
        print::note(&format!(
            "{reports} by agents and control plane nodes hidden; `--all` shows them"
        ));
    }
    Ok(history)
}

/// The first `limit` changes by users, and how many automatic ones were skipped.
fn user_changes(history: History, limit: usize) -> (History, usize) {
    let mut omitted = 0;
    let mut items = Vec::new();
    for entry in history.items {
        if items.len() == limit {
            break;
        }
        if entry.is_shown_by_default() { items.push(entry) } else { omitted += 1 }
    }
    (History { items, ..history }, omitted)
}

fn table(history: &History) -> String {
    let mut table = TextTable::new(&["REVISION", "TIME", "ACTOR", "CHANGE", "REASON"]);
    for entry in &history.items {
        let change = match &entry.refused {
            Some(refused) => format!("refused: {refused} ({})", entry.summary),
            None => entry.summary.clone(),
        };
        table.add_row(vec![
            entry.revision.to_string(),
            entry.time.to_string(),
            entry.actor.clone(),
            change,
            entry.reason.clone().unwrap_or_default(),
        ]);
    }
    table.render()
}

fn render_entry(entry: &HistoryEntry, style: Style) -> Result<String, CliError> {
    let HistoryEntry { revision, time, actor, summary, .. } = entry;
    let mut text = style.heading(&format!("revision {revision}  {time}  {actor}"));
    text.push_str(&format!("\n{summary}\n"));
    if let Some(reason) = &entry.reason {
        text.push_str(&format!("reason: {}\n", print::one_line(reason)));
    }
    if let Some(refused) = &entry.refused {
        text.push_str(&style.bad(&format!("refused: {refused}\n")));
    }
    text.push_str(&render_diffs(entry, style)?);
    Ok(text)
}

/// The diff of every object that changed.
pub(super) fn render_diffs(entry: &HistoryEntry, style: Style) -> Result<String, CliError> {
    let diffs = entry.changes.iter().map(|ObjectChange { key, before, after, .. }| {
        diff::unified(&key.to_string(), before.as_deref(), after.as_deref(), style)
    });
    diffs.collect()
}

#[cfg(test)]
mod tests;
