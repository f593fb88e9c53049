//! Decides which services to publish, and which writes get a registry there. Pure.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use rialto_types::id::{ClusterName, Namespace};
use rialto_types::snapshot::{ServiceEntry, Snapshot};

use crate::adapter::{PublishedService, Record};
use crate::config::{PublishConfig, PublishOverride, PublishWhen};
use crate::translate::{quote, to_label};

/// What one source publishes.
#[derive(Debug, Clone)]
pub struct PublishRules {
    pub cluster: ClusterName,
    /// The source's namespace.
    pub namespace: Namespace,
    pub config: PublishConfig,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Plan<'a> {
    pub(super) put: Vec<&'a Record>,
    pub(super) delete: Vec<&'a Record>,
    pub(super) keep: Vec<&'a Record>,
}

impl PublishRules {
    /// The services to publish, and why others cannot be. `is_up` says whether a name has a
    /// local instance that is up.
    pub(super) fn wanted(
        &self,
        snapshot: &Snapshot,
        is_up: impl Fn(&str) -> bool,
    ) -> (Vec<PublishedService>, Vec<String>) {
        let namespaces = self.config.namespaces.as_deref();
        let namespaces = namespaces.unwrap_or(std::slice::from_ref(&self.namespace));
        let default = PublishOverride::default();
        // Services that the configuration lists have the first right to a name.
        let (listed, others): (Vec<_>, Vec<_>) =
            snapshot.services.values().partition(|it| self.config.services.contains_key(&it.name));
        let others = others.into_iter().filter(|it| namespaces.contains(&it.name.namespace));
        let (mut wanted, mut problems) = (BTreeMap::new(), Vec::new());
        let unknown = self.config.services.keys().filter(|it| !snapshot.services.contains_key(it));
        problems.extend(unknown.map(|name| format!("{name}: no cluster exports it")));
        for entry in listed.into_iter().chain(others) {
            if entry.clusters.keys().all(|cluster| *cluster == self.cluster) {
                continue;
            }
            let settings = self.config.services.get(&entry.name);
            let service = match self.service(snapshot, entry, settings.unwrap_or(&default)) {
                Ok(service) => service,
                Err(why) => {
                    problems.extend(settings.map(|_| format!("{}: {why}", entry.name)));
                    continue;
                }
            };
            let label = to_label(&service.name);
            let when = settings.and_then(|it| it.when).unwrap_or(self.config.when);
            if when == PublishWhen::NoLocalInstance && is_up(&service.name) {
                continue;
            }
            match wanted.entry(label) {
                Entry::Vacant(free) => drop(free.insert(service)),
                Entry::Occupied(taken) => problems.push(format!(
                    "{}: the name {} is taken by {}",
                    entry.name,
                    quote(&service.name),
                    taken.get().service
                )),
            }
        }
        (wanted.into_values().collect(), problems)
    }

    fn service(
        &self,
        snapshot: &Snapshot,
        entry: &ServiceEntry,
        settings: &PublishOverride,
    ) -> Result<PublishedService, &'static str> {
        let address = *entry
            .virtual_ips
            .first()
            .ok_or("it has no virtual IP, as it is headless or still waits for one")?;
        let mut ports = entry.ports.iter();
        let port = ports.find(|port| settings.port.is_none_or(|chosen| chosen == port.port));
        let port = port.ok_or("it has no such TCP port")?;
        let origin = snapshot.imports.get(&entry.name).and_then(|import| import.origin.as_deref());
        let own = entry.name.name.as_str();
        // Another cluster chooses the spelling, but cannot claim a different service's name.
        let original = origin.map(|it| it.name.as_str()).filter(|name| to_label(name) == own);
        let name = || format!("{}{}", original.unwrap_or(own), self.config.suffix);
        let metadata = origin.iter().flat_map(|origin| &origin.metadata);
        let metadata = metadata.filter(|(key, _)| !key.starts_with("rialto-"));
        let metadata = metadata.chain(&settings.metadata);
        Ok(PublishedService {
            name: settings.name.clone().unwrap_or_else(name),
            service: entry.name.clone(),
            address,
            port: port.port.get(),
            protocol: port.app_protocol,
            tags: self.config.tags.iter().chain(&settings.tags).cloned().collect(),
            metadata: metadata.map(|(key, value)| (key.clone(), value.clone())).collect(),
        })
    }
}

/// `wanted` is by id. `held` has only the publisher's own records.
pub(super) fn plan<'a>(wanted: &'a BTreeMap<String, Record>, held: &'a [Record]) -> Plan<'a> {
    let by_id: BTreeMap<&String, &Record> = held.iter().map(|it| (&it.id, it)).collect();
    let (keep, put) = wanted.values().partition(|record| by_id.get(&record.id) == Some(record));
    let delete = held.iter().filter(|record| !wanted.contains_key(&record.id)).collect();
    Plan { put, delete, keep }
}

impl Plan<'_> {
    /// Restricts an agent whose snapshot may be outdated, so that it does not undo the writes of
    /// another machine's agent. It still follows local instances, and refills an empty registry.
    ///
    /// `known` is all that its snapshot could publish, and `previous` what it wanted last time.
    pub(super) fn defer_to_others(
        &mut self,
        held: &[Record],
        known: &BTreeMap<String, Record>,
        previous: &BTreeMap<String, Record>,
    ) {
        let held: BTreeSet<&String> = held.iter().map(|it| &it.id).collect();
        let is_new = |id: &String| !held.contains(id) && !previous.contains_key(id);
        self.put.retain(|it| held.is_empty() || is_new(&it.id));
        self.delete.retain(|it| known.get(&it.id) == Some(it));
    }
}
