//! `get`: prints objects as a table, or as documents that `apply` accepts.

use std::collections::BTreeMap;

use rialto_rest::client::RestClient;
use rialto_types::api::DocumentList;
use rialto_types::id::{Namespace, Revision};
use rialto_types::object::{Category, Document, Kind};
use rialto_types::view::Level;
use rialto_wire::identity::now;

use super::ApiOptions;
use super::selector::{Selection, Selector, selects};
use super::target::{self, KindOrWord, KindOrWordParser};
use crate::failure::{CliError, Exit};
use crate::print::{self, OutputFormat, Printer, TextTable};

pub(super) mod columns;
mod export;
mod inventory;
mod watch;

/// Show the objects of a kind, or one of them
///
/// `all` is every object that users write; as YAML or JSON, it is a file for `apply`. `endpoints`
/// are the instances of services with their health, `gateways` the Gateways of edges with their
/// routes, and `certificates` show when each expires.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto get services
  rialto get clusters -o wide
  rialto get httproute books/reviews -o yaml > reviews.yaml
  rialto get services -n books --watch
  rialto get all -o yaml > federation.yaml
  rialto get endpoints books/reviews
  rialto get gateways")]
pub struct Arguments {
    /// The kind, such as `services` or `HTTPRoute`
    #[arg(value_parser = KindOrWordParser(&["all", "endpoints", "gateways", "certificates"]))]
    kind: KindOrWord,
    /// One object's name, or NAMESPACE/NAME
    name: Option<String>,
    /// Only this namespace [default: all]
    #[arg(short, long)]
    namespace: Option<Namespace>,
    /// Only objects with these labels, such as `team=books` or `tier in (web,api)`
    #[arg(short = 'l', long, conflicts_with = "watch")]
    selector: Option<Selector>,
    /// Print YAML or JSON for Git: without status, versions, and what clusters have in Kubernetes
    #[arg(long, conflicts_with = "watch")]
    export: bool,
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
    match arguments.kind {
        KindOrWord::Kind(kind) => return get_kind(kind, &arguments).await,
        KindOrWord::Word(word) => get_word(word, &arguments).await?,
    }
    Ok(Exit::Done)
}

async fn get_word(word: &str, arguments: &Arguments) -> Result<(), CliError> {
    let (namespace, name) = (arguments.namespace.as_ref(), arguments.name.as_deref());
    let (is_all, selector) = (word == "all", arguments.selector.as_ref());
    let misplaced = [
        (arguments.watch, "`--watch`"),
        (is_all && name.is_some(), "a name"),
        (!is_all && arguments.at.is_some(), "`--at`"),
        (!is_all && arguments.export, "`--export`"),
        (!is_all && word != "endpoints" && selector.is_some(), "`--selector`"),
    ];
    if let Some((_, option)) = misplaced.iter().find(|(is_given, _)| *is_given) {
        return Err(CliError::usage(format!("`get {word}` does not take {option}")));
    }
    let (client, printer) = arguments.api.client_and_printer()?;
    match word {
        "endpoints" => inventory::endpoints(&client, (namespace, name), selector, &printer).await,
        "gateways" => inventory::gateways(&client, namespace, name, &printer).await,
        "certificates" => inventory::certificates(&client, namespace, name, &printer).await,
        _ => {
            let selection = Selection { namespace, selector };
            let objects = selection.list_all(&client, arguments.at).await?;
            match arguments.export {
                true => export::print_export(objects, &printer),
                false => export::print_all(objects, &printer),
            }
        }
    }
}

async fn get_kind(kind: Kind, arguments: &Arguments) -> Result<Exit, CliError> {
    let (namespace, selector) = (&arguments.namespace, arguments.selector.as_ref());
    let name = arguments.name.as_deref();
    let key = name.map(|name| target::parse_key(kind, namespace.as_ref(), name)).transpose()?;
    target::check_namespace(kind, namespace.as_ref())?;
    if key.is_some() && selector.is_some() {
        return Err(CliError::usage("give a name or `--selector`, not both"));
    }
    if arguments.export && !kind.is_writable() {
        let text = format!("{} are read-only, so `apply` would not take them", kind.plural());
        return Err(CliError::usage(text).with_hint("omit `--export`"));
    }
    let (client, printer) = arguments.api.client_and_printer()?;
    if arguments.watch {
        return watch::run(&client, kind, namespace.clone(), key, &printer).await;
    }
    let is_table = matches!(printer.format, OutputFormat::Table | OutputFormat::Wide);
    let levels = match kind == Kind::Service && is_table {
        true => {
            Some(fetch_levels(&client, name.or(namespace.as_ref().map(|it| it.as_str()))).await)
        }
        false => None,
    };
    let render = |items: &[Document]| render_table(kind, items, levels.as_ref(), &printer).0;
    match key {
        Some(key) => {
            let document = client.get_at(&key, arguments.at).await?;
            match arguments.export {
                true => export::print_export(vec![document], &printer)?,
                false => printer.print(&document, |_| render(std::slice::from_ref(&document)))?,
            }
        }
        None => {
            let mut list = client.list_at(kind, namespace.as_ref(), arguments.at).await?;
            list.items.retain(|item| selects(selector, &item.metadata));
            if arguments.export {
                export::print_export(list.items, &printer)?;
            } else if let Some(selector) = selector.filter(|_| is_table && list.items.is_empty()) {
                print::note(&format!("no {} match `{selector}`", kind.plural()));
            } else if levels.is_some() && !list.items.is_empty() {
                print::warnings(&list.warnings);
                printer.write(&render(&list.items))?;
            } else {
                print_list(&list, kind, namespace.as_ref(), &printer)?;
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
        OutputFormat::Yaml => return printer.write(&print::yaml_stream(&list.items)?),
        OutputFormat::Table | OutputFormat::Wide | OutputFormat::Name => {}
    }
    if list.items.is_empty() {
        print::note(&empty_message(kind, namespace));
        return Ok(());
    }
    printer.write(&render_rows(kind, &list.items, printer).0)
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
