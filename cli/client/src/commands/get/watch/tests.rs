use rialto_types::object::Metadata;
use serde_json::Value;

use super::*;
use crate::print::Style;

#[test]
fn a_watch_resumes_from_its_last_bookmark_and_not_from_an_object() {
    let style = Style { colour: false };
    let format = OutputFormat::Table;
    let printer = Printer { format, style, stdout_is_terminal: false, stderr_is_terminal: false };
    let first = Some(Vec::new());
    let mut watch = WatchPrinter {
        kind: Kind::Workspace,
        key: None,
        printer: &printer,
        bookmark: None,
        initial: first,
    };
    let mut metadata = Metadata::new(None, "a".parse().expect("a name"));
    metadata.resource_version = Some(Revision::new(7, 3));
    let document = Document {
        api_version: Kind::Workspace.api_version().into(),
        kind: "Workspace".into(),
        metadata,
        spec: Value::Null,
        status: None,
    };
    watch.on_event(WatchEvent::Put(Box::new(document))).expect("kept for the table");
    assert_eq!(watch.bookmark, None);
    watch.on_disconnect();
    assert_eq!(watch.initial, Some(Vec::new()), "the list comes again");
}
