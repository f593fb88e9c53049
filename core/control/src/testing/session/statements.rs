//! The transcript commands for what clusters state.

use rialto_types::id::{ClusterName, ServiceName, Timestamp};
use rialto_types::object::{Key, Spec};
use rialto_types::resource::staged::StagedPlan;
use rialto_types::resource::statement::{
    InvalidSpec, Statement, StatementChange, StatementContent, StatementSource,
};
use serde_json::{Value, json};

use super::{StateFixture, expand, key, put};
use crate::state::command::Put;
use crate::state::traffic::rollout::RolloutTransition;
use crate::state::traffic::shift::UnshiftScope;
use crate::state::{Action, Precondition};

impl StateFixture {
    /// `None` if the command is none of these.
    pub(super) fn run_on_statements(&mut self, command_name: &str, rest: &str) -> Option<String> {
        let words: Vec<&str> = rest.split_whitespace().collect();
        let cluster = || -> ClusterName { words[0].parse().expect("a cluster") };
        let action = match command_name {
            "state" => {
                let stated = rest.split(" and ").map(|text| self.statement(text)).collect();
                let change = Box::new(StatementChange { stated, ..StatementChange::default() });
                Action::ApplyStatements { cluster: cluster(), change }
            }
            "withdraw" => {
                // With `new-crd`, the cluster's CRD is newer than all its objects.
                let is_new = words.contains(&"new-crd");
                let crd = Timestamp::from_unix_ms(if is_new { self.now.unix_ms + 1 } else { 0 });
                let change = StatementChange {
                    stated: Vec::new(),
                    withdrawn: vec![key(&words[1..])],
                    policy_crd_created_at: Some(crd),
                };
                Action::ApplyStatements { cluster: cluster(), change: Box::new(change) }
            }
            "silent" | "connected" => {
                Action::SetSilent { cluster: cluster(), is_silent: command_name == "silent" }
            }
            "rejoin" => Action::AdmitAgent { cluster: cluster(), token: "new".parse().ok() },
            "take-over" => {
                let Action::Put(put) = put(rest) else { panic!("`put` makes a put") };
                Action::TakeOver(put)
            }
            "release" => Action::Release { key: key(&words), precondition: Precondition::None },
            "advance" => {
                let service: ServiceName = words[0].parse().expect("a service");
                if self.state.awaits_stated_route(&service, self.now) {
                    return Some("the leader waits for the route".into());
                }
                self.advance_rollout(service)
            }
            "stage" => {
                let puts = rest.split(" and ").map(|text| {
                    let Action::Put(put) = put(text) else { panic!("`put` makes a put") };
                    *put
                });
                Action::BeginStaged { puts: puts.collect(), plan: plan(&words) }
            }
            "unshift" => return Some(self.unshift(&words)),
            "status" => return Some(self.statement_statuses(&key(&words))),
            "revert-summary" => {
                return Some(self.state.revert_summary(words[0].parse().expect("a revision")));
            }
            _ => return None,
        };
        Some(self.apply(action).to_string())
    }

    /// `CLUSTER KIND NAME {SPEC} [uid=UID]` or `CLUSTER KIND NAME invalid [TARGET...]`. The spec is
    /// not validated, as if the agent had a bug.
    fn statement(&self, text: &str) -> Statement {
        let words: Vec<&str> = text.split_whitespace().collect();
        let key = key(&words[1..]);
        let content = if let Some((start, end)) = text.find('{').zip(text.rfind('}')) {
            let spec: Value = serde_json::from_str(&expand(&text[start..=end])).expect("JSON");
            let tagged = json!({ "kind": key.kind, "spec": spec });
            let spec: Spec = serde_json::from_value(tagged).expect("a spec");
            StatementContent::Valid(Box::new(spec))
        } else {
            let targets = words[4..].iter().map(|it| it.parse().expect("a service")).collect();
            let (field, reason) = ("spec.rules".into(), "is unreadable".into());
            StatementContent::Invalid(InvalidSpec { field, reason, targets })
        };
        let uid = words.iter().find_map(|word| word.strip_prefix("uid=")).unwrap_or("u1").into();
        let manager = Some("kubectl".into());
        let source = StatementSource { uid, generation: 1, created_at: self.now, manager };
        let staged = words.iter().any(|word| word.starts_with("stages=")).then(|| plan(&words));
        Statement { key, source, content, staged }
    }

    /// What the leader proposes when a step has passed.
    fn advance_rollout(&self, parent: ServiceName) -> Action {
        let rollout = self.state.rollout(&parent).expect("a rollout");
        let order = if let Some(why) = self.state.manual_change(&parent) {
            RolloutTransition::GiveUp { why }
        } else if rollout.is_last_step() {
            RolloutTransition::Finish
        } else {
            RolloutTransition::Step(rollout.step + 1)
        };
        Action::SteerRollout { parent, began: rollout.began, order }
    }

    /// `unshift SERVICE [header]`
    fn unshift(&mut self, words: &[&str]) -> String {
        let scope = if words.len() > 1 { UnshiftScope::ByHeader } else { UnshiftScope::All };
        let plan = self.state.plan_unshift(&words[0].parse().expect("a service"), scope);
        let mut text = String::new();
        for (key, route) in plan.expect("a shift that can end").routes {
            let precondition = Precondition::None;
            let action = match route {
                Some(resource) => {
                    self.state.undo_action(Put { resource, precondition, fresh_issuer: None })
                }
                None => Action::Delete { key, precondition },
            };
            text += &self.apply(action).to_string();
        }
        if text.is_empty() { "nothing is shifted".into() } else { text }
    }

    /// The object's owner, and what each cluster is told about its statement.
    fn statement_statuses(&self, key: &Key) -> String {
        let owner = self.state.resource(key).and_then(|it| it.metadata.owner.as_ref());
        let mut text = owner.map_or_else(|| "no object\n".into(), |it| format!("owned by {it}\n"));
        for cluster in self.state.clusters().map(|cluster| cluster.name) {
            let Some((status, since)) = self.state.statement_status(cluster, key) else { continue };
            text += &format!("{cluster} since {since}: {:?}\n", status.verdict);
            for unresolved in status.unresolved {
                text += &format!("  unresolved: {unresolved}\n");
            }
            if let Some(overridden) = status.overridden {
                text += &format!("  overridden: {overridden}\n");
            }
        }
        text
    }
}

/// The plan in words such as `stages=east,rest stage-every=1m`, which stand for annotations.
fn plan(words: &[&str]) -> Box<StagedPlan> {
    let pairs =
        words.iter().filter(|it| it.starts_with("stage")).filter_map(|it| it.split_once('='));
    let annotations = pairs.map(|(name, value)| (format!("rialto.dev/{name}"), value.to_owned()));
    let plan = StagedPlan::from_annotations(&annotations.collect());
    Box::new(plan.expect("a valid plan").expect("`stages=`"))
}
