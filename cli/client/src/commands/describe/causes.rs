//! The probable causes section of `describe service`, as on the service's page in the web UI.

use rialto_rest::client::RestClient;
use rialto_types::id::ServiceName;
use rialto_types::object::{Key, Kind};
use rialto_types::view::Level;
use serde::{Deserialize, Serialize};

use crate::print::{self, Style};

#[derive(Debug, Deserialize)]
struct Page {
    #[serde(default)]
    causes: Vec<Cause>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Cause {
    level: Level,
    text: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    detail: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    subject: Option<Subject>,
}

/// The object to look at next.
#[derive(Debug, Serialize, Deserialize)]
struct Subject {
    kind: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    namespace: Option<String>,
    name: String,
}

/// Empty for other kinds, and if the control plane has no such view.
pub(super) async fn fetch(client: &RestClient, key: &Key) -> Vec<Cause> {
    let Some(namespace) = key.namespace.clone().filter(|_| key.kind == Kind::Service) else {
        return Vec::new();
    };
    let service = ServiceName::new(namespace, key.name.clone());
    client.service_page::<Page>(&service).await.map(|page| page.causes).unwrap_or_default()
}

pub(super) fn render(causes: &[Cause], style: Style) -> String {
    if causes.is_empty() {
        return String::new();
    }
    let mut text = format!("\n{}\n", style.heading("probable causes"));
    for cause in causes {
        let mark =
            if cause.level == Level::Failing { style.bad("✕") } else { style.warning("!") };
        text.push_str(&format!("  {mark} {}\n", print::one_line(&cause.text)));
        let subject = cause.subject.as_ref().map(|it| match &it.namespace {
            Some(namespace) => format!("see {} {namespace}/{}", it.kind, it.name),
            None => format!("see {} {}", it.kind, it.name),
        });
        for line in cause.detail.iter().chain(&subject) {
            text.push_str(&format!("      {}\n", print::one_line(line)));
        }
    }
    text
}

#[cfg(test)]
mod tests;
