//! `get --watch`: prints the list and then each change, and reconnects if the stream breaks.

use rialto_rest::client::{RestClient, WatchEvents};
use rialto_types::api::WatchEvent;
use rialto_types::id::{Namespace, Revision};
use rialto_types::object::{Document, Key, Kind};

use super::render_rows;
use crate::failure::{CliError, Exit};
use crate::limits;
use crate::print::{self, OutputFormat, Printer};

struct WatchPrinter<'a> {
    kind: Kind,
    /// Only this object.
    key: Option<Key>,
    printer: &'a Printer,
    /// The last bookmark: everything up to it has been received.
    bookmark: Option<Revision>,
    /// Buffers the initial list until it is complete.
    initial: Option<Vec<Document>>,
}

pub(super) async fn run(
    client: &RestClient,
    kind: Kind,
    namespace: Option<Namespace>,
    key: Option<Key>,
    printer: &Printer,
) -> Result<Exit, CliError> {
    let namespace = namespace.or_else(|| key.as_ref().and_then(|key| key.namespace.clone()));
    let mut watch = WatchPrinter { kind, key, printer, bookmark: None, initial: Some(Vec::new()) };
    let mut events = client.watch(kind, namespace.as_ref(), None).await?;
    loop {
        while let Some(event) = events.next().await {
            watch.on_event(event)?;
        }
        print::note("the watch was interrupted; reconnecting");
        watch.on_disconnect();
        events = reconnect(client, kind, namespace.as_ref(), &mut watch.bookmark).await?;
    }
}

/// Retries until the control plane is reachable. Any rejection is final, except that an expired
/// bookmark restarts the list.
async fn reconnect(
    client: &RestClient,
    kind: Kind,
    namespace: Option<&Namespace>,
    seen: &mut Option<Revision>,
) -> Result<WatchEvents, CliError> {
    loop {
        tokio::time::sleep(limits::WATCH_RECONNECT_DELAY).await;
        match client.watch(kind, namespace, *seen).await.map_err(CliError::from) {
            Ok(events) => return Ok(events),
            Err(failure) if failure.exit == Exit::Unreachable => {}
            Err(failure) if failure.exit == Exit::NotFound && seen.is_some() => *seen = None,
            Err(failure) => return Err(failure),
        }
    }
}

impl WatchPrinter<'_> {
    /// Discards an incomplete initial list, which the server sends again.
    fn on_disconnect(&mut self) {
        if let Some(first) = &mut self.initial {
            first.clear();
        }
    }

    fn on_event(&mut self, event: WatchEvent) -> Result<(), CliError> {
        match event {
            WatchEvent::Put(document) if self.is_selected(&document) => self.on_put(*document),
            WatchEvent::Put(_) => Ok(()),
            WatchEvent::Delete(key) => {
                if self.key.as_ref().is_some_and(|meant| *meant != key) {
                    return Ok(());
                }
                if self.printer.is_structured() {
                    return self.print_structured(&WatchEvent::Delete(key));
                }
                self.printer.write(&format!("{key} deleted\n"))
            }
            WatchEvent::Bookmark(revision) => {
                self.bookmark = Some(revision);
                self.print_initial()
            }
            WatchEvent::Reset(_) => {
                print::note("too many changes were missed; listing everything again");
                self.bookmark = None;
                Ok(())
            }
        }
    }

    fn is_selected(&self, document: &Document) -> bool {
        self.key.as_ref().is_none_or(|key| {
            key.name == document.metadata.name && key.namespace == document.metadata.namespace
        })
    }

    fn on_put(&mut self, document: Document) -> Result<(), CliError> {
        if self.printer.is_structured() {
            return self.print_structured(&WatchEvent::Put(Box::new(document)));
        }
        match &mut self.initial {
            Some(first) => {
                first.push(document);
                Ok(())
            }
            None => self.printer.write(&render_rows(self.kind, &[document], self.printer).1),
        }
    }

    /// Prints one event as a line of JSON or a YAML document.
    fn print_structured(&self, event: &WatchEvent) -> Result<(), CliError> {
        if self.printer.format == OutputFormat::Yaml {
            return self.printer.write(&format!("---\n{}", print::yaml(event)?));
        }
        let line = serde_json::to_string(event).expect("events have text keys only");
        self.printer.write(&format!("{line}\n"))
    }

    /// Prints the table once the initial list is complete.
    fn print_initial(&mut self) -> Result<(), CliError> {
        let Some(first) = self.initial.take() else { return Ok(()) };
        if self.printer.is_structured() {
            return Ok(());
        }
        if first.is_empty() {
            print::note(&format!("no {} yet; waiting for one", self.kind.plural()));
        }
        self.printer.write(&render_rows(self.kind, &first, self.printer).0)
    }
}

#[cfg(test)]
mod tests;
