//! `who-can-call`: who may call a service, why, and who does.

use rialto_types::api::access_review::WhoCanCall;
use rialto_types::id::{Namespace, ServiceName};
use rialto_types::object::Kind;
use rialto_types::resource::policy::AccessAction;

use super::{ApiOptions, target};
use crate::failure::{CliError, Exit};
use crate::print::{Style, TextTable};

/// Show who may call a service and why, and who called it in the last five minutes
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  rialto who-can-call books/reviews")]
pub struct Arguments {
    /// The service, as NAMESPACE/NAME
    service: String,
    /// The service's namespace, instead of NAMESPACE/
    #[arg(short, long)]
    namespace: Option<Namespace>,
    #[command(flatten)]
    api: ApiOptions,
}

pub(super) async fn run(arguments: Arguments) -> Result<Exit, CliError> {
    let key = target::parse_key(Kind::Service, arguments.namespace.as_ref(), &arguments.service)?;
    let service = ServiceName::new(key.namespace.expect("a Service has a namespace"), key.name);
    let (client, printer) = arguments.api.client_and_printer()?;
    let answer = client.who_can_call(&service).await?;
    printer.print(&answer, |style| render(&answer, style))?;
    Ok(Exit::Done)
}

fn render(answer: &WhoCanCall, style: Style) -> String {
    let mut text = format!("{}: {}\n", style.heading(&answer.service.to_string()), answer.summary);
    text.extend(answer.direct_access.iter().map(|(cluster, it)| it.describe(cluster) + "\n"));
    if !answer.rules.is_empty() {
        let mut table = TextTable::new(&["ACTION", "CALLERS", "REQUESTS", "REASON"]);
        for rule in &answer.rules {
            let action = if rule.action == AccessAction::Allow { "ALLOW" } else { "DENY" };
            let action = format!("{action}{}", if rule.audit { " (audit)" } else { "" });
            let (callers, requests) = (rule.callers.clone(), rule.requests.clone());
            table.add_row(vec![action, callers, requests, rule.reason.clone()]);
        }
        text.push_str(&format!("\n{}", table.render()));
    }
    if answer.observed.is_empty() {
        return text + "\nno gateway reported a call in the last five minutes\n";
    }
    let mut table = TextTable::new(&["OBSERVED CALLER", "CLUSTER", "REQ/S", "ACCESS", "REASON"]);
    for caller in &answer.observed {
        table.add_row(vec![
            caller.identity.as_ref().map_or("unauthenticated client".into(), ToString::to_string),
            caller.cluster.to_string(),
            format!("{:.1}", caller.requests_per_second),
            caller.access.as_str().into(),
            caller.reason.clone(),
        ]);
    }
    format!("{text}\n{}", table.render())
}
