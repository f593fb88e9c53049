//! The object store, indexed by kind, namespace and name, and by what each object refers to.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rialto_types::id::{Namespace, NamespacePattern, ResourceName, ServiceName, Timestamp};
use rialto_types::map::Map;
use rialto_types::object::{Key, Kind, Resource};
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::spec::Reference;
use serde::{Deserialize, Serialize, Serializer};

pub(super) mod usage;

use usage::{UsageIndex, owned_patterns};

pub(super) type Name = (Option<Namespace>, ResourceName);

/// The objects that contain one reference. Most references have one, which needs no map.
#[derive(Debug, Clone, PartialEq)]
enum Referrers {
    One(Key),
    /// At least two, so that equal sets compare as equal.
    Many(Map<Key, ()>),
}

impl Referrers {
    fn keys(&self) -> impl Iterator<Item = &Key> {
        let (one, many) = match self {
            Self::One(key) => (Some(key), None),
            Self::Many(keys) => (None, Some(keys)),
        };
        one.into_iter().chain(many.into_iter().flat_map(Map::keys))
    }

    fn starting_at<'a>(&'a self, first: &Key) -> impl Iterator<Item = &'a Key> + use<'a> {
        let (one, many) = match self {
            Self::One(key) => ((key >= first).then_some(key), None),
            Self::Many(keys) => (None, Some(keys.starting_at(first))),
        };
        one.into_iter().chain(many.into_iter().flatten().map(|(key, ())| key))
    }

    fn insert(&mut self, key: Key) {
        match self {
            Self::One(first) if *first == key => {}
            Self::One(first) => {
                *self = Self::Many(Map::from_iter([(first.clone(), ()), (key, ())]))
            }
            Self::Many(keys) => drop(keys.insert(key, ())),
        }
    }

    /// Returns `true` instead of removing the last key.
    fn remove_unless_last(&mut self, key: &Key) -> bool {
        let keys = match self {
            Self::One(last) => return last == key,
            Self::Many(keys) => keys,
        };
        keys.remove(key);
        let last = keys.keys().next().filter(|_| keys.len() == 1).cloned();
        if let Some(last) = last {
            *self = Self::One(last);
        }
        false
    }
}

/// All resources written through the API. Agents' reports are stored elsewhere.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(from = "Vec<Resource>")]
pub(super) struct Objects {
    /// Has an entry for every kind.
    by_kind: Arc<BTreeMap<Kind, Map<Name, Resource>>>,
    /// A derived index, so that no command has to scan all objects.
    by_reference: Map<Reference, Referrers>,
    /// The patterns in that index that end with `*`, by their stems.
    wildcards: Map<String, NamespacePattern>,
    /// Also derived.
    pub(super) usage: UsageIndex,
}

impl Objects {
    pub(super) fn get(&self, key: &Key) -> Option<&Resource> {
        self.by_kind[&key.kind].get(&(key.namespace.clone(), key.name.clone()))
    }

    /// The objects of a kind, ordered by namespace and name.
    pub(super) fn of_kind(&self, kind: Kind) -> impl Iterator<Item = &Resource> {
        self.by_kind[&kind].values()
    }

    pub(super) fn by_name(&self, kind: Kind) -> &Map<Name, Resource> {
        &self.by_kind[&kind]
    }

    /// The objects that contain this reference, ordered by key.
    pub(super) fn referrers<'a>(
        &'a self,
        reference: &Reference,
    ) -> impl Iterator<Item = &'a Resource> + use<'a> {
        let keys = self.by_reference.get(reference).into_iter().flat_map(|keys| keys.keys());
        keys.filter_map(|key| self.get(key))
    }

    pub(super) fn referrers_of_kind<'a>(
        &'a self,
        service: &ServiceName,
        kind: Kind,
    ) -> impl Iterator<Item = &'a Resource> + use<'a> {
        let first = Key { kind, namespace: None, name: service.name.clone() };
        let keys = self.by_reference.get(&Reference::Service(service.clone()));
        let keys = keys.map(|keys| keys.starting_at(&first)).into_iter().flatten();
        keys.take_while(move |key| key.kind == kind).filter_map(|key| self.get(key))
    }

    /// The workspaces' patterns in order, from `first` on, each with a workspace that lists it.
    pub(super) fn patterns_from<'a>(
        &'a self,
        first: &NamespacePattern,
    ) -> impl Iterator<Item = (&'a NamespacePattern, &'a Key)> + use<'a> {
        let references = self.by_reference.starting_at(&Reference::Namespace(first.clone()));
        references.map_while(as_pattern).flat_map(with_each_key)
    }

    /// The Workspace that owns a namespace. Patterns do not overlap, so only the two that sort next
    /// to the name can match it.
    pub(super) fn owner_key(&self, namespace: &Namespace) -> Option<&Key> {
        let name = NamespacePattern::from(namespace);
        let next = self.patterns_from(&name).take(1);
        let mut neighbours = next.chain(self.pattern_before(&name));
        neighbours.find(|(pattern, _)| pattern.contains(&name)).map(|(_, owner)| owner)
    }

    /// The last pattern that sorts before `pattern`, with the workspaces that list it.
    fn pattern_before<'a>(
        &'a self,
        pattern: &NamespacePattern,
    ) -> impl Iterator<Item = (&'a NamespacePattern, &'a Key)> + use<'a> {
        let reference = self.by_reference.last_before(&Reference::Namespace(pattern.clone()));
        reference.and_then(as_pattern).into_iter().flat_map(with_each_key)
    }

    /// The workspaces' patterns with a `*` that contain `pattern`, the widest first.
    pub(super) fn enclosing(
        &self,
        pattern: &NamespacePattern,
    ) -> impl Iterator<Item = &NamespacePattern> {
        let stem = pattern.stem();
        (0..=stem.len()).filter_map(move |end| self.wildcards.get(&stem[..end]))
    }

    /// The join tokens with their expiry times, earliest first.
    pub(super) fn tokens_by_expiry(&self) -> impl Iterator<Item = (Timestamp, &Key)> {
        // Expiry times sort before all other references.
        let references = self.by_reference.iter().map_while(|(reference, keys)| {
            if let Reference::Expiry(at) = reference { Some((*at, keys)) } else { None }
        });
        references.flat_map(|(at, keys)| keys.keys().map(move |key| (at, key)))
    }

    pub(super) fn count(&self, kind: Kind) -> usize {
        self.by_kind[&kind].len()
    }

    /// The objects of a kind that changed since `before`, as pairs of old and new version.
    pub(crate) fn changes_since<'a>(
        &'a self,
        before: &'a Self,
        kind: Kind,
    ) -> impl Iterator<Item = (Option<&'a Resource>, Option<&'a Resource>)> {
        let found = self.by_kind[&kind].diff_since(&before.by_kind[&kind]);
        found.into_iter().map(|it| (it.before, it.after))
    }

    /// The objects that `keep` accepts.
    pub(super) fn filtered(&self, keep: impl Fn(&Resource) -> bool) -> Self {
        let kinds = self.by_kind.iter();
        let by_kind = kinds.map(|(kind, all)| (*kind, all.filtered(|_, resource| keep(resource))));
        // `referrers` skips the keys of objects that are gone.
        Self { by_kind: Arc::new(by_kind.collect_tree()), ..self.clone() }
    }

    /// Adds an object without indexing its references.
    pub(super) fn insert_unindexed(&mut self, resource: Resource) {
        let Key { kind, namespace, name } = resource.key();
        self.of_kind_mut(kind).insert((namespace, name), resource);
    }

    pub(super) fn insert(&mut self, resource: Resource) {
        let key = resource.key();
        let new = references(&resource);
        let replaced = self.replace(&key, Some(resource));
        let old = replaced.map(|old| references(&old.1)).unwrap_or_default();
        for gone in old.difference(&new) {
            self.unindex(gone, &key);
        }
        for reference in new.difference(&old) {
            if let Some(keys) = self.by_reference.get_mut(reference) {
                keys.insert(key.clone());
            } else {
                self.by_reference.insert(reference.clone(), Referrers::One(key.clone()));
            }
            if let Some(pattern) = as_wildcard(reference) {
                self.wildcards.insert(pattern.stem().into(), pattern.clone());
            }
        }
    }

    pub(super) fn remove(&mut self, key: &Key) -> Option<Arc<(Name, Resource)>> {
        let removed = self.replace(key, None);
        for reference in removed.iter().flat_map(|removed| references(&removed.1)) {
            self.unindex(&reference, key);
        }
        removed
    }

    /// Stores or removes an object, and updates the usage. A workspace's namespaces are part of the
    /// cost of every policy that names it.
    fn replace(&mut self, key: &Key, new: Option<Resource>) -> Option<Arc<(Name, Resource)>> {
        let moves_namespaces = key.kind == Kind::Workspace
            && owned_patterns(self.get(key)) != owned_patterns(new.as_ref());
        let dependent_costs = |objects: &Self| -> Vec<_> {
            let policies = moves_namespaces
                .then(|| objects.referrers(&Reference::Workspace(key.name.clone())));
            policies.into_iter().flatten().map(|it| objects.cost(Some(it))).collect()
        };
        let (dependents, cost) = (dependent_costs(self), self.cost(new.as_ref()));
        new.iter().for_each(|it| self.usage.update_owners(it, usize::saturating_add));
        let name = (key.namespace.clone(), key.name.clone());
        let old = match new {
            Some(resource) => self.of_kind_mut(key.kind).insert(name, resource),
            None => self.of_kind_mut(key.kind).remove(&name),
        };
        old.iter().for_each(|it| self.usage.update_owners(&it.1, usize::saturating_sub));
        self.usage.replace(&self.cost(old.as_ref().map(|it| &it.1)), &cost);
        for (before, after) in dependents.iter().zip(dependent_costs(self)) {
            self.usage.replace(before, &after);
        }
        old
    }

    fn of_kind_mut(&mut self, kind: Kind) -> &mut Map<Name, Resource> {
        Arc::make_mut(&mut self.by_kind).get_mut(&kind).expect("every kind is here")
    }

    fn unindex(&mut self, reference: &Reference, key: &Key) {
        let Some(keys) = self.by_reference.get_mut(reference) else { return };
        if keys.remove_unless_last(key) {
            self.by_reference.remove(reference);
            if let Some(pattern) = as_wildcard(reference) {
                self.wildcards.remove(pattern.stem());
            }
        }
    }
}

fn as_wildcard(reference: &Reference) -> Option<&NamespacePattern> {
    let Reference::Namespace(pattern) = reference else { return None };
    (!pattern.is_exact()).then_some(pattern)
}

fn as_pattern<'a>(
    (reference, keys): (&'a Reference, &'a Referrers),
) -> Option<(&'a NamespacePattern, &'a Referrers)> {
    if let Reference::Namespace(pattern) = reference { Some((pattern, keys)) } else { None }
}

fn with_each_key<'a>(
    (pattern, keys): (&'a NamespacePattern, &'a Referrers),
) -> impl Iterator<Item = (&'a NamespacePattern, &'a Key)> {
    keys.keys().map(move |key| (pattern, key))
}

fn references(resource: &Resource) -> BTreeSet<Reference> {
    resource.referenced().collect_tree()
}

impl Default for Objects {
    fn default() -> Self {
        let by_kind = Kind::ALL.into_iter().map(|kind| (kind, Map::default()));
        Self {
            by_kind: Arc::new(by_kind.collect_tree()),
            by_reference: Map::default(),
            wildcards: Map::default(),
            usage: UsageIndex::default(),
        }
    }
}

impl From<Vec<Resource>> for Objects {
    fn from(resources: Vec<Resource>) -> Self {
        let mut objects = Self::default();
        for resource in resources {
            objects.insert(resource);
        }
        objects
    }
}

impl Serialize for Objects {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.by_kind.values().flat_map(|of_kind| of_kind.values()))
    }
}
