//! Builds a state by the shortest command sequence: the compiled result must not depend on the
//! history.

use std::collections::BTreeMap;

use rialto_types::id::Timestamp;
use rialto_types::object::Kind;

use crate::state::{Action, Command, State};
use crate::testing::actions::{put_of, report};

/// Writes the current objects directly into an empty state, oldest first.
pub(crate) fn replay(state: &State) -> State {
    let mut actions: Vec<(Timestamp, u8, Action)> = Vec::new();
    for kind in Kind::ALL {
        for resource in state.resources(kind) {
            let created_at = resource.metadata.created_at.expect("set by the server");
            let rank = u8::from(kind != Kind::Cluster);
            actions.push((created_at, rank, put_of(resource.clone())));
        }
    }
    for (cluster, record) in &state.clusters {
        for (service, held) in &record.services {
            let since = held.exported_since.unwrap_or(state.clock);
            let services = BTreeMap::from([(service.clone(), held.service.clone())]);
            let report = report(cluster.clone(), None, 0, services);
            actions.push((since, 2, Action::ApplyReport(Box::new(report))));
        }
    }
    actions.sort_by_key(|(at, rank, _)| (*at, *rank));
    let mut fresh = State::default();
    for (index, (now, _, mut action)) in (1..).zip(actions) {
        if let Action::ApplyReport(report) = &mut action {
            let held = fresh.clusters.get(&report.cluster).and_then(|record| record.position);
            report.base = held.map(|held| held.index);
            report.revision = index;
        }
        let command = Command { now, actor: "replay".into(), reason: None, action };
        let applied = fresh.apply(index, command);
        applied.outcome.expect("what is there can be written again");
    }
    fresh
}
