//! The instances of each service as last read, and which services must be read again. Pure.
//!
//! Instances come only from `/v1/health/service/NAME`, so a service is never seen half changed.
//! The lists of names, nodes and checks show most changes. A *sweep* finds the others.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::catalog::{CachedInstance, Check, CheckStatus, HealthEntry, Node, Service};
use crate::adapter::Listing;
use crate::limits;

/// One of the three lists that cover the whole datacenter.
#[derive(Debug)]
pub(super) enum CatalogList {
    /// Each service with the tags of all its instances.
    Names(BTreeMap<String, Option<BTreeSet<String>>>),
    Nodes(Vec<Node>),
    Checks(Vec<Check>),
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SweepItem {
    Node(String),
    Service(String),
}

#[derive(Debug, Default)]
pub(super) struct CatalogCache {
    names: BTreeMap<String, Option<BTreeSet<String>>>,
    /// The modify index of each node.
    nodes: BTreeMap<String, u64>,
    checks: Vec<Check>,
    /// `None` for a name that Consul's API cannot look up.
    services: BTreeMap<String, Option<Vec<CachedInstance>>>,
    unswept: BTreeSet<SweepItem>,
    /// A new sweep continues here, so that a busy catalog starves no item.
    last_swept: Option<SweepItem>,
}

impl CatalogCache {
    pub(super) fn handle_list(&mut self, list: CatalogList) {
        match list {
            CatalogList::Names(names) => {
                self.services.retain(|name, _| names.contains_key(name));
                self.names = names;
            }
            CatalogList::Nodes(nodes) => {
                self.nodes = nodes.into_iter().map(|it| (it.node, it.modify_index)).collect();
            }
            CatalogList::Checks(checks) => self.checks = checks,
        }
    }

    pub(super) fn node_count(&self) -> usize {
        self.nodes.len()
    }

    pub(super) fn name_count(&self) -> usize {
        self.names.len()
    }

    /// Returns whether the service has changed. Consul ignores the case of the name in a query.
    pub(super) fn handle_service(
        &mut self,
        name: String,
        entries: Option<Vec<HealthEntry>>,
    ) -> bool {
        let instances = entries.map(|all| {
            all.into_iter()
                .map(CachedInstance::from)
                .filter(|it| it.instance.service == name)
                .collect()
        });
        self.unswept.remove(&SweepItem::Service(name.clone()));
        let differs = self.services.get(&name) != Some(&instances);
        if self.names.contains_key(&name) {
            self.services.insert(name, instances);
        }
        differs
    }

    /// The services that are new, or that contradict one of the lists.
    pub(super) fn outdated(&self) -> BTreeSet<String> {
        let mut statuses: HashMap<(&str, &str), (CheckStatus, &String)> = HashMap::new();
        for it in &self.checks {
            let worst =
                statuses.entry((&it.node, &it.service_id)).or_insert((it.status, &it.service_name));
            worst.0 = worst.0.max(it.status);
        }
        let mut outdated = BTreeSet::new();
        for (name, tags) in &self.names {
            let Some(instances) = self.services.get(name) else {
                outdated.insert(name);
                continue;
            };
            let known: BTreeSet<_> =
                instances.iter().flatten().flat_map(|it| &it.instance.tags).collect();
            let mut differs = !known.into_iter().eq(tags.iter().flatten());
            for it in instances.iter().flatten() {
                let listed = [
                    statuses.get(&(&*it.node, "")).copied(),
                    statuses.remove(&(&*it.node, &*it.id)),
                ];
                differs |= listed.map(|it| it.map(|(status, _)| status)) != it.statuses
                    || self.nodes.get(&it.node) != Some(&it.node_index);
            }
            outdated.extend(differs.then_some(name));
        }
        // What remains are the checks of nodes and of unknown instances.
        outdated.extend(statuses.values().map(|(_, name)| *name));
        let is_readable = |name: &&String| {
            self.names.contains_key(*name) && self.services.get(*name) != Some(&None)
        };
        outdated.into_iter().filter(is_readable).cloned().collect()
    }

    /// The services whose cached instances on `node` differ from `listed`.
    pub(super) fn outdated_on(&self, node: &str, listed: &[Service]) -> Vec<String> {
        let cached = self.instances().filter(|it| it.node == node);
        let cached: BTreeSet<_> =
            cached.map(|it| (&it.instance.service, &it.id, it.service_index)).collect();
        let listed = listed.iter().map(|it| (&it.service, &it.id, it.modify_index)).collect();
        cached.symmetric_difference(&listed).map(|(name, ..)| (*name).clone()).collect()
    }

    /// Sweeps the nodes or the services, whichever are fewer.
    pub(super) fn start_sweep(&mut self) {
        self.unswept = match self.nodes.len() < self.names.len() {
            true => self.nodes.keys().cloned().map(SweepItem::Node).collect(),
            false => self.names.keys().cloned().map(SweepItem::Service).collect(),
        };
    }

    pub(super) fn is_sweeping(&self) -> bool {
        !self.unswept.is_empty()
    }

    pub(super) fn next_sweep_batch(&mut self) -> Vec<SweepItem> {
        let (ahead, behind): (Vec<_>, Vec<_>) =
            self.unswept.iter().partition(|it| Some(*it) > self.last_swept.as_ref());
        let batch: Vec<_> =
            ahead.into_iter().chain(behind).take(limits::CONSUL_SWEEP_BATCH).cloned().collect();
        for item in &batch {
            self.unswept.remove(item);
        }
        self.last_swept = batch.last().cloned();
        batch
    }

    pub(super) fn listing(&self) -> Listing {
        let instances = self.instances().filter(|it| !it.is_internal).map(|it| it.instance.clone());
        let unreadable = self.services.iter().filter(|(_, instances)| instances.is_none());
        let skipped =
            unreadable.map(|(name, _)| format!("Consul cannot look up the name {name:?}"));
        Listing { instances: instances.collect(), skipped: skipped.collect(), ..Listing::default() }
    }

    fn instances(&self) -> impl Iterator<Item = &CachedInstance> {
        self.services.values().flatten().flatten()
    }
}
