//! `get`: prints objects as a table, or as documents that `apply` accepts.

use std::collections::BTreeMap;

use rialto_rest::client::RestClient;
use rialto_types::api::DocumentList;
use rialto_types::id::{Namespace, Revision};
use rialto_types::object::{Category, Document, Kind};
use rialto_types::view::Level;
use rialto_wire::identity::now;

use super::{ApiOptions, target};
use crate::failure::{CliError, Exit};
use crate::print::{self, OutputFormat, Printer, TextTable};

pub(super) mod columns;
mod watch;

/// Show the objects of a kind, or one of them
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto get services
  rialto get clusters -o wide
  rialto get httproute books/reviews -o yaml > reviews.yaml
  rialto get services -n books --watch")]
pub struct Arguments {
    /// The kind, such as `services` or `HTTPRoute`
    #[arg(value_parser = target::KindParser)]
    kind: Kind,
    /// One object's name, or NAMESPACE/NAME
    name: Option<String>,
    /// Only this namespace [default: all]
    #[arg(short, long)]
    namespace: Option<Namespace>,
    /// Keep watching for changes until Ctrl-C
    #[arg(short, long)]
    watch: bool,
    /// Show the objects as they were at this revision of `rialto history`
    #[arg(long, value_name = "REVISION", conflicts_with = "watch")]
    at: Option<Revision>,
    #[command(flatten)]
    api: ApiOptions,
}

pub(super) async fn run(arguments: Arguments) -> Result<Exit, CliError> {
    let Arguments { kind, namespace, .. } = &arguments;
    let name = arguments.name.as_deref();
    let key = name.map(|name| target::parse_key(*kind, namespace.as_ref(), name)).transpose()?;
    if namespace.is_some() && !kind.is_namespaced() {
        return Err(CliError::usage(format!("{} are not namespaced", kind.plural()))
            .with_hint("omit `--namespace`"));
    }
    let (client, printer) = arguments.api.client_and_printer()?;
    if arguments.watch {
        return watch::run(&client, *kind, namespace.clone(), key, &printer).await;
    }
    let is_table = matches!(printer.format, OutputFormat::Table | OutputFormat::Wide);
    let levels = match *kind == Kind::Service && is_table {
        true => {
            Some(fetch_levels(&client, name.or(namespace.as_ref().map(|it| it.as_str()))).await)
        }
        false => None,
    };
    let render = |items: &[Document]| render_table(*kind, items, levels.as_ref(), &printer).0;
    match key {
        Some(key) => {
            let document = client.get_at(&key, arguments.at).await?;
            printer.print(&document, |_| render(std::slice::from_ref(&document)))?;
        }
        None => {
            let list = client.list_at(*kind, namespace.as_ref(), arguments.at).await?;
            if levels.is_some() && !list.items.is_empty() {
                print::warnings(&list.warnings);
                printer.write(&render(&list.items))?;
            } else {
                print_list(&list, *kind, namespace.as_ref(), &printer)?;
            }
        }
    }
    Ok(Exit::Done)
}

/// The health of services, by `NAMESPACE/NAME`.
type Levels = BTreeMap<String, Level>;

/// Without a response, every service is unknown.
async fn fetch_levels(client: &RestClient, name: Option<&str>) -> Levels {
    let rows = client.service_rows(&name.unwrap_or_default().replace('/', " ")).await;
    let rows = rows.unwrap_or_default().into_iter();
    rows.map(|row| (format!("{}/{}", row.namespace, row.name), row.level)).collect()
}

pub(super) fn print_list(
    list: &DocumentList,
    kind: Kind,
    namespace: Option<&Namespace>,
    printer: &Printer,
) -> Result<(), CliError> {
    print::warnings(&list.warnings);
    match printer.format {
        OutputFormat::Json => return printer.write(&print::json(list)),
        OutputFormat::Yaml => return printer.write(&to_yaml_stream(list)?),
        OutputFormat::Table | OutputFormat::Wide | OutputFormat::Name => {}
    }
    if list.items.is_empty() {
        print::note(&empty_message(kind, namespace));
        return Ok(());
    }
    printer.write(&render_rows(kind, &list.items, printer).0)
}

/// The items as YAML documents of one stream, so that `apply -f -` takes them.
fn to_yaml_stream(list: &DocumentList) -> Result<String, CliError> {
    let texts: Result<Vec<_>, _> = list.items.iter().map(print::yaml).collect();
    Ok(texts?.join("---\n"))
}

/// The items as text, and the same without headings.
fn render_rows(kind: Kind, items: &[Document], printer: &Printer) -> (String, String) {
    render_table(kind, items, None, printer)
}

fn render_table(
    kind: Kind,
    items: &[Document],
    levels: Option<&Levels>,
    printer: &Printer,
) -> (String, String) {
    if printer.format == OutputFormat::Name {
        let names: String = items.iter().map(|item| format!("{}\n", target::name(item))).collect();
        return (names.clone(), names);
    }
    let is_wide = printer.format == OutputFormat::Wide;
    let mut columns = columns::for_kind(kind, is_wide);
    if is_wide {
        columns.extend(columns::stated_by_column(items));
    }
    let mut headings: Vec<&str> = columns.iter().map(|column| column.heading).collect();
    headings.extend(levels.map(|_| "HEALTH"));
    let mut table = TextTable::new(&headings);
    let now = now();
    for item in items {
        let level = levels.map(|it| it.get(&target::name(item)).unwrap_or(&Level::Unknown));
        let cells = columns.iter().map(|column| (column.cell)(item, now));
        table.add_row(cells.chain(level.map(|level| level.as_str().into())).collect());
    }
    (table.render(), table.render_rows())
}

/// The message for an empty list, with a next step.
pub(super) fn empty_message(kind: Kind, namespace: Option<&Namespace>) -> String {
    let place = namespace.map(|n| format!(" in namespace {n}")).unwrap_or_default();
    let next = match kind.category() {
        Category::Cluster => {
            "`rialto apply -f FILE` makes one, then `rialto join token --cluster NAME` lets it join"
        }
        Category::Service => {
            "clusters report services when their agents have joined: `rialto status`"
        }
        Category::Export => {
            "`rialto get services` shows what could be exported, `rialto apply -f FILE` exports it"
        }
        Category::Route => {
            "`rialto shift NAMESPACE/SERVICE BACKEND=WEIGHT` or `rialto apply -f FILE` makes one"
        }
        Category::Host => "`rialto join token --cluster NAME --hosts` lets machines join a fleet",
        Category::Plain if kind == Kind::JoinToken => {
            "`rialto join token --cluster NAME` issues one"
        }
        Category::Plain if kind == Kind::ApiToken => "`rialto token create` issues one",
        Category::Plain if kind == Kind::Role => "`rialto auth roles` lists the built-in ones",
        Category::Policy | Category::Naming | Category::Plain => "`rialto apply -f FILE` makes one",
    };
    format!("no {}{place}; {next}", kind.plural())
}

#[cfg(test)]
mod tests;
