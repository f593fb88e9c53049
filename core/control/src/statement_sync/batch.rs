//! The batches in which an agent sends statements, and what a batch changes in the state.

use std::collections::{BTreeMap, BTreeSet};

use rialto_types::id::{ServiceName, Timestamp};
use rialto_types::object::{Key, Kind};
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::staged::StagedPlan;
use rialto_types::resource::statement::{
    InvalidSpec, Statement, StatementChange, StatementContent, StatementSource,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::limits;
use crate::size::json_bytes;

/// One message of an agent. Applying it twice changes nothing the second time.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct StatementBatch {
    pub stated: Vec<Statement>,
    pub withdrawn: BTreeSet<Key>,
    pub listings: Vec<KindListing>,
    /// See [`StatementChange::policy_crd_created_at`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub policy_crd_created_at: Option<Timestamp>,
}

/// All objects of one kind within a range of keys. Any other statement in the range is withdrawn.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct KindListing {
    pub kind: Kind,
    /// The range begins after this key, or else with the kind.
    pub after: Option<Key>,
    pub keys: BTreeSet<Key>,
    /// Whether the range ends with the kind, and not with the last of `keys`.
    pub is_last: bool,
}

impl StatementBatch {
    pub fn is_empty(&self) -> bool {
        self.stated.is_empty() && self.withdrawn.is_empty() && self.listings.is_empty()
    }

    /// Whether the batch says that the cluster does not have this object.
    pub fn withdraws(&self, key: &Key) -> bool {
        let lacks = |listing: &KindListing| {
            listing.kind == key.kind
                && listing.after.as_ref().is_none_or(|after| after < key)
                && (listing.is_last || listing.keys.last().is_some_and(|last| key < last))
                && !listing.keys.contains(key)
        };
        (self.withdrawn.contains(key) || self.listings.iter().any(lacks))
            && self.stated.iter().all(|statement| statement.key != *key)
    }
}

/// Limits the items and bytes of one message or command.
#[derive(Debug, Default)]
pub struct BatchBudget {
    items: usize,
    bytes: usize,
}

impl BatchBudget {
    /// Counts an item if it fits. The first one always fits.
    pub fn take(&mut self, item: &impl Serialize) -> bool {
        let bytes = self.bytes + json_bytes(item);
        let fits = self.items < limits::STATEMENT_BATCH_ITEMS_MAX
            && (self.items == 0 || bytes <= limits::STATEMENT_BATCH_BYTES_MAX);
        if fits {
            (self.items, self.bytes) = (self.items + 1, bytes);
        }
        fits
    }
}

/// The statement itself, or an invalid one in its place if it is larger than the REST API allows.
pub fn within_size_limit(statement: Statement) -> Statement {
    let (bytes, max) = (json_bytes(&statement), limits::REST_BODY_BYTES_MAX);
    if bytes <= max {
        return statement;
    }
    let reason = format!("has {bytes} bytes, and at most {max} are allowed; split the object");
    into_invalid(statement, reason)
}

/// An invalid statement in place of this one. An AccessPolicy keeps its targets.
pub fn into_invalid(statement: Statement, reason: String) -> Statement {
    // `to_value` would compile a second serializer for every kind.
    let json = serde_json::to_vec(&statement).and_then(|text| serde_json::from_slice(&text));
    let json: Value = json.expect("text keys only");
    Statement { content: invalid_content(&statement.key, &json, reason), staged: None, ..statement }
}

/// Decodes a batch, and counts the items that it had to skip. An unreadable spec, such as one from
/// a newer agent, becomes an invalid statement.
pub fn read_batch(json: &[u8]) -> Result<(StatementBatch, usize), serde_json::Error> {
    #[derive(Default, Deserialize)]
    #[serde(rename_all = "camelCase", default)]
    struct Items {
        stated: Vec<Value>,
        withdrawn: Vec<Value>,
        listings: Vec<Value>,
        policy_crd_created_at: Option<Timestamp>,
    }
    let Items { stated, withdrawn, listings, policy_crd_created_at } =
        serde_json::from_slice(json)?;
    let batch = StatementBatch {
        stated: stated.iter().filter_map(read_statement).collect(),
        withdrawn: withdrawn.iter().filter_map(read).collect_tree(),
        listings: listings.iter().filter_map(read).collect(),
        policy_crd_created_at,
    };
    let skipped = (stated.len() + withdrawn.len() + listings.len())
        - (batch.stated.len() + batch.withdrawn.len() + batch.listings.len());
    Ok((batch, skipped))
}

fn read<T: DeserializeOwned>(json: &Value) -> Option<T> {
    T::deserialize(json).ok()
}

fn read_statement(json: &Value) -> Option<Statement> {
    let key: Key = read(&json["key"])?;
    let source: StatementSource = read(&json["source"])?;
    let staged = Option::<Box<StagedPlan>>::deserialize(&json["staged"]);
    let both = staged.and_then(|it| Ok((StatementContent::deserialize(&json["content"])?, it)));
    let (content, staged) = both.unwrap_or_else(|error| {
        let reason = format!("the control plane cannot read it; is its release older? {error}");
        (invalid_content(&key, json, reason), None)
    });
    Some(within_size_limit(Statement { key, source, content, staged }))
}

/// Keeps the targets of an AccessPolicy, so that an unusable policy does not leave them open.
fn invalid_content(key: &Key, statement: &Value, reason: String) -> StatementContent {
    let content = &statement["content"];
    let references = content["valid"]["spec"]["targetRefs"].as_array().into_iter().flatten();
    let referenced = references.filter_map(|reference| {
        Some(ServiceName { namespace: key.namespace.clone()?, name: read(&reference["name"])? })
    });
    let named = content["invalid"]["targets"].as_array().into_iter().flatten().filter_map(read);
    let denies = key.kind == Kind::AccessPolicy && content["valid"]["spec"]["mode"] != "Audit";
    let targets = referenced.chain(named).filter(|_| denies).collect();
    StatementContent::Invalid(InvalidSpec { field: "spec".into(), reason, targets })
}

/// The commands that bring a cluster's stored statements in line with a batch; none if they are.
/// Withdrawals come last, so that a renamed policy leaves no gap.
pub fn differences<'a>(
    batch: &StatementBatch,
    stored: impl Iterator<Item = &'a Statement>,
) -> Vec<StatementChange> {
    let stored: BTreeMap<&Key, &Statement> = stored.map(|it| (&it.key, it)).collect_tree();
    let is_new = |it: &&Statement| stored.get(&it.key).is_none_or(|old| *old != *it);
    let mut stated = batch.stated.iter().filter(is_new).peekable();
    let mut withdrawn = stored.keys().copied().filter(|key| batch.withdraws(key)).peekable();
    let mut changes = Vec::new();
    while stated.peek().is_some() || withdrawn.peek().is_some() {
        let mut budget = BatchBudget::default();
        let mut change = StatementChange::default();
        while let Some(statement) = stated.next_if(|it| budget.take(it)) {
            change.stated.push(statement.clone());
        }
        if stated.peek().is_none() {
            while let Some(key) = withdrawn.next_if(|it| budget.take(it)) {
                change.withdrawn.push(key.clone());
                change.policy_crd_created_at = batch.policy_crd_created_at;
            }
        }
        changes.push(change);
    }
    changes
}

/// Splits a rejected command, to find the item at fault. `None` if it has only one item.
pub fn halves(change: &StatementChange) -> Option<[StatementChange; 2]> {
    let middle = (change.stated.len() + change.withdrawn.len()) / 2;
    let stated = change.stated.split_at(middle.min(change.stated.len()));
    let withdrawn = change.withdrawn.split_at(middle - stated.0.len());
    let half = |stated: &[Statement], withdrawn: &[Key]| StatementChange {
        stated: stated.to_vec(),
        withdrawn: withdrawn.to_vec(),
        policy_crd_created_at: change.policy_crd_created_at,
    };
    (middle > 0).then(|| [half(stated.0, withdrawn.0), half(stated.1, withdrawn.1)])
}
