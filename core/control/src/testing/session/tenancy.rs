//! The transcript commands that show the effect of workspaces, grants and Guardrails.

use rialto_routing::explain::explain;
use rialto_routing::testing::world::World;
use rialto_types::api::ExplainRequest;
use rialto_types::format::Format;
use rialto_types::snapshot::Snapshot;
use serde_json::json;

use super::StateFixture;
use crate::compile::compile;

impl StateFixture {
    /// The snapshot that a gateway of `east` gets if it reads this format.
    pub(crate) fn snapshot_for(&self, reader: Format) -> Snapshot {
        let (entries, _) = compile(&self.state, &"east".parse().expect("a name"));
        let readable = entries.iter().filter_map(|entry| entry.for_reader(reader));
        let readable = readable.inspect(|entry| assert!(entry.format() <= reader, "{entry:?}"));
        Snapshot::from_entries(self.state.revision(), readable)
    }

    /// `call NAMESPACE|- SERVICE [FORMAT]`: the access steps that `explain` shows in `east`.
    pub fn call(&self, words: &[&str]) -> String {
        let format = |word: &&str| Format::from(word.parse::<u32>().expect("a format"));
        let snapshot = self.snapshot_for(words.get(2).map_or(Format::CURRENT, format));
        let caller = format!("spiffe://east.rialto/ns/{}/sa/app", words[0]);
        let caller = (words[0] != "-").then_some(caller);
        let request = json!({ "fromCluster": "east", "caller": caller, "service": words[1] });
        let request: ExplainRequest = serde_json::from_value(request).expect("a request");
        let explained = explain(&snapshot, None, &request, (World::new().now, self.now), 0);
        let steps = explained.steps.iter().filter(|step| step.stage == "access");
        steps.map(|step| format!("{}\n", step.text)).collect()
    }

    /// `owner NAMESPACE...`
    pub fn owners(&self, namespaces: &[&str]) -> String {
        let line = |name: &&str| {
            let owner = self.state.workspace_of(&name.parse().expect("a namespace"));
            format!("{name}: {}\n", owner.map_or("nobody", |owner| owner.as_str()))
        };
        namespaces.iter().map(line).collect()
    }
}
