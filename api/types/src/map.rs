//! A copy-on-write ordered map with structural sharing.
//!
//! ```text
//!  clone ─▶ leaves ──▶ leaf ──▶ item          a write after a clone copies one leaf of pointers
//!                 └──▶ leaf ──▶ items         and the list of leaves; everything else stays shared
//! ```
//!
//! Cloning a state or snapshot of ten thousand services copies one pointer. A change costs only
//! what it touches, and a comparison with an earlier clone skips what they share.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt;
use std::iter::FlatMap;
use std::marker::PhantomData;
use std::ops::Deref;
use std::slice;
use std::sync::Arc;

use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Items per leaf. At 10,000 items, a write copies about as many pointers here as in the leaf list.
const LEAF_ITEMS: usize = 64;

type Item<K, V> = Arc<(K, V)>;
type Leaf<K, V> = Arc<LeafItems<K, V>>;

/// An ordered map whose clones share unchanged entries.
pub struct Map<K, V> {
    /// In order; none is empty.
    leaves: Arc<Vec<Leaf<K, V>>>,
    count: usize,
}

/// Consecutive items, at least one.
struct LeafItems<K, V> {
    /// A copy of the last item's key. It saves the search for a leaf two cache misses in each step.
    last_key: K,
    items: Vec<Item<K, V>>,
}

impl<K: Clone, V> LeafItems<K, V> {
    fn shared(items: Vec<Item<K, V>>) -> Leaf<K, V> {
        let last_key = items.last().expect("a leaf is not empty").0.clone();
        Arc::new(Self { last_key, items })
    }

    /// Changes which items a leaf has. The caller removes a leaf that becomes empty.
    fn edit<T>(leaf: &mut Leaf<K, V>, change: impl FnOnce(&mut Vec<Item<K, V>>) -> T) -> T {
        let leaf = Arc::make_mut(leaf);
        let result = change(&mut leaf.items);
        if let Some(last) = leaf.items.last() {
            leaf.last_key.clone_from(&last.0);
        }
        result
    }
}

impl<K: Clone, V> Clone for LeafItems<K, V> {
    fn clone(&self) -> Self {
        Self { last_key: self.last_key.clone(), items: self.items.clone() }
    }
}

impl<K, V> Deref for LeafItems<K, V> {
    type Target = [Item<K, V>];

    fn deref(&self) -> &Self::Target {
        &self.items
    }
}

/// A key whose value differs between two maps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Difference<'a, K, V> {
    pub key: &'a K,
    pub before: Option<&'a V>,
    pub after: Option<&'a V>,
}

impl<K, V> Map<K, V> {
    pub fn len(&self) -> usize {
        self.count
    }

    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub fn iter<'a>(&'a self) -> Iter<'a, K, V> {
        let items: LeafIterFn<'a, K, V> = |leaf| leaf.iter();
        Iter(self.leaves.iter().flat_map(items))
    }

    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &K> {
        self.iter().map(|(key, _)| key)
    }

    /// The entries that `keep` accepts, shared with this map.
    #[must_use]
    pub fn filtered(&self, keep: impl Fn(&K, &V) -> bool) -> Self
    where
        K: Clone,
    {
        let items = self.leaves.iter().flat_map(|leaf| leaf.iter());
        let mut leaves = Vec::new();
        let mut count = 0;
        for item in items.filter(|item| keep(&item.0, &item.1)) {
            push(&mut leaves, item.clone());
            count += 1;
        }
        if count == self.count { self.clone() } else { Self { leaves: Arc::new(leaves), count } }
    }

    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }
}

impl<K: Ord, V> Map<K, V> {
    #[inline]
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        // Each call looks into the maps of many features that are not in use.
        if self.is_empty() {
            return None;
        }
        self.get_key_value(key).map(|(_, value)| value)
    }

    pub fn get_key_value<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(&K, &V)>
    where
        K: Borrow<Q>,
    {
        let (leaf, place) = self.find(key);
        let item = &self.leaves.get(leaf)?[place.ok()?];
        Some((&item.0, &item.1))
    }

    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.find(key).1.is_ok()
    }

    /// Iterates from the first key that is not less than `key`.
    pub fn starting_at<'a, Q: Ord + ?Sized>(
        &'a self,
        key: &Q,
    ) -> impl Iterator<Item = (&'a K, &'a V)> + use<'a, K, V, Q>
    where
        K: Borrow<Q>,
    {
        let (leaf, place) = self.find(key);
        let place = place.unwrap_or_else(|place| place);
        let first = self.leaves.get(leaf).map_or(&[][..], |leaf| &leaf[place..]);
        let later = self.leaves.get(leaf + 1..).unwrap_or_default();
        first.iter().chain(later.iter().flat_map(|leaf| leaf.iter())).map(|item| (&item.0, &item.1))
    }

    /// The entry with the greatest key that is less than `key`.
    pub fn last_before(&self, key: &K) -> Option<(&K, &V)> {
        let (leaf, place) = self.find(key);
        let item = match place.unwrap_or_else(|place| place).checked_sub(1) {
            Some(previous) => self.leaves.get(leaf)?.get(previous)?,
            None => self.leaves.get(leaf.checked_sub(1)?)?.last()?,
        };
        Some((&item.0, &item.1))
    }

    /// The differences from `before`, in key order.
    pub fn diff_since<'a>(&'a self, before: &'a Self) -> Vec<Difference<'a, K, V>>
    where
        V: PartialEq,
    {
        let mut found = Vec::new();
        if Arc::ptr_eq(&self.leaves, &before.leaves) {
            return found;
        }
        let mut new = MapCursor::new(&self.leaves);
        let mut old = MapCursor::new(&before.leaves);
        loop {
            if new.is_at_leaf_of(&old) {
                new.skip_leaf();
                old.skip_leaf();
                continue;
            }
            let (after, before) = match (new.item(), old.item()) {
                (None, None) => return found,
                // Reading the keys of the shared items of a leaf would miss the cache for each.
                same @ (Some(after), Some(before)) if Arc::ptr_eq(after, before) => same,
                (Some(after), Some(before)) => match after.0.cmp(&before.0) {
                    Ordering::Less => (Some(after), None),
                    Ordering::Equal => (Some(after), Some(before)),
                    Ordering::Greater => (None, Some(before)),
                },
                one => one,
            };
            if after.is_some() {
                new.step();
            }
            if before.is_some() {
                old.step();
            }
            let is_same = match (after, before) {
                (Some(after), Some(before)) => Arc::ptr_eq(after, before) || after.1 == before.1,
                (None, _) | (_, None) => false,
            };
            if let (false, Some(item)) = (is_same, after.or(before)) {
                let before = before.map(|item| &item.1);
                let after = after.map(|item| &item.1);
                found.push(Difference { key: &item.0, before, after });
            }
        }
    }

    /// The leaf that holds or would hold `key`, and the index within it.
    fn find<Q: Ord + ?Sized>(&self, key: &Q) -> (usize, Result<usize, usize>)
    where
        K: Borrow<Q>,
    {
        let order = |item: &Item<K, V>| item.0.borrow().cmp(key);
        let is_before = |leaf: &Leaf<K, V>| leaf.last_key.borrow() < key;
        // The last leaf needs no comparison, and a small map has no other.
        let Some((_, earlier)) = self.leaves.split_last() else { return (0, Err(0)) };
        let at = earlier.partition_point(is_before);
        match self.leaves[at].binary_search_by(order) {
            Err(end) if end == self.leaves[at].len() => (at + 1, Err(0)),
            place => (at, place),
        }
    }
}

impl<K: Ord + Clone, V> Map<K, V> {
    /// Returns the replaced entry, which clones may still share.
    pub fn insert(&mut self, key: K, value: V) -> Option<Arc<(K, V)>> {
        let is_last = self.leaves.last().is_none_or(|leaf| leaf.last_key < key);
        let (at, place) = if is_last { (self.leaves.len(), Err(0)) } else { self.find(&key) };
        let item = Arc::new((key, value));
        let leaves = Arc::make_mut(&mut self.leaves);
        let Some(leaf) = leaves.get_mut(at) else {
            self.count += 1;
            push(leaves, item);
            return None;
        };
        // The leaf's last key is not less than `key`, so it stays the last unless the leaf splits.
        let items = &mut Arc::make_mut(leaf).items;
        let place = match place {
            Ok(place) => return Some(std::mem::replace(&mut items[place], item)),
            Err(place) => place,
        };
        self.count += 1;
        items.insert(place, item);
        if items.len() > LEAF_ITEMS {
            let upper = LeafItems::edit(leaf, |items| items.split_off(items.len() / 2));
            leaves.insert(at + 1, LeafItems::shared(upper));
        }
        None
    }

    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<Arc<(K, V)>>
    where
        K: Borrow<Q>,
    {
        let (at, place) = self.find(key);
        Some(self.remove_at(at, place.ok()?))
    }

    /// Removes the entry with the least key.
    pub fn pop_first(&mut self) -> Option<Arc<(K, V)>> {
        (!self.is_empty()).then(|| self.remove_at(0, 0))
    }

    fn remove_at(&mut self, at: usize, place: usize) -> Item<K, V> {
        self.count -= 1;
        let leaves = Arc::make_mut(&mut self.leaves);
        let removed = LeafItems::edit(&mut leaves[at], |items| items.remove(place));
        let left = leaves[at].len();
        if left == 0 {
            leaves.remove(at);
        } else if leaves.get(at + 1).is_some_and(|next| left + next.len() <= LEAF_ITEMS / 2) {
            let next = leaves.remove(at + 1);
            LeafItems::edit(&mut leaves[at], |items| items.extend(next.iter().cloned()));
        }
        removed
    }
}

impl<K: Ord + Clone, V: Clone> Map<K, V> {
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let (at, place) = self.find(key);
        let place = place.ok()?;
        let leaf = &mut Arc::make_mut(&mut self.leaves)[at];
        Some(&mut Arc::make_mut(&mut Arc::make_mut(leaf).items[place]).1)
    }

    /// Returns the value for `key`, inserting the default if there is none.
    pub fn get_or_default(&mut self, key: &K) -> &mut V
    where
        V: Default,
    {
        if !self.contains_key(key) {
            self.insert(key.clone(), V::default());
        }
        self.get_mut(key).expect("inserted above")
    }
}

/// Appends an item. A full leaf is not split, so keys inserted in order waste no space.
fn push<K: Clone, V>(leaves: &mut Vec<Leaf<K, V>>, item: Item<K, V>) {
    match leaves.last_mut().filter(|leaf| leaf.len() < LEAF_ITEMS) {
        Some(leaf) => LeafItems::edit(leaf, |items| items.push(item)),
        None => leaves.push(LeafItems::shared(vec![item])),
    }
}

/// A cursor over the items of a map.
struct MapCursor<'a, K, V> {
    leaves: &'a [Leaf<K, V>],
    index: usize,
}

impl<'a, K, V> MapCursor<'a, K, V> {
    fn new(leaves: &'a [Leaf<K, V>]) -> Self {
        Self { leaves, index: 0 }
    }

    fn item(&self) -> Option<&'a Item<K, V>> {
        self.leaves.first()?.get(self.index)
    }

    fn step(&mut self) {
        self.index += 1;
        if self.leaves.first().is_some_and(|leaf| self.index == leaf.len()) {
            self.skip_leaf();
        }
    }

    fn skip_leaf(&mut self) {
        self.leaves = &self.leaves[1..];
        self.index = 0;
    }

    /// Whether both are at the beginning of a leaf that they share.
    fn is_at_leaf_of(&self, other: &Self) -> bool {
        let are_same = match (self.leaves.first(), other.leaves.first()) {
            (Some(one), Some(other)) => Arc::ptr_eq(one, other),
            (None, _) | (_, None) => false,
        };
        are_same && self.index == 0 && other.index == 0
    }
}

type Leaves<'a, K, V> = slice::Iter<'a, Leaf<K, V>>;
type Items<'a, K, V> = slice::Iter<'a, Item<K, V>>;
type LeafIterFn<'a, K, V> = fn(&'a Leaf<K, V>) -> Items<'a, K, V>;

/// The items of a map, in order.
pub struct Iter<'a, K, V>(FlatMap<Leaves<'a, K, V>, Items<'a, K, V>, LeafIterFn<'a, K, V>>);

impl<'a, K, V> Iterator for Iter<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        self.0.next().map(|item| (&item.0, &item.1))
    }
}

impl<K, V> DoubleEndedIterator for Iter<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.0.next_back().map(|item| (&item.0, &item.1))
    }
}

impl<'a, K, V> IntoIterator for &'a Map<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Iter<'a, K, V> {
        self.iter()
    }
}

impl<K, V> Clone for Map<K, V> {
    fn clone(&self) -> Self {
        Self { leaves: self.leaves.clone(), count: self.count }
    }
}

impl<K, V> Default for Map<K, V> {
    fn default() -> Self {
        Self { leaves: Arc::default(), count: 0 }
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for Map<K, V> {
    fn eq(&self, other: &Self) -> bool {
        if self.count != other.count {
            return false;
        }
        let mut one = MapCursor::new(&self.leaves);
        let mut two = MapCursor::new(&other.leaves);
        loop {
            if one.is_at_leaf_of(&two) {
                one.skip_leaf();
                two.skip_leaf();
                continue;
            }
            match (one.item(), two.item()) {
                (None, None) => return true,
                (Some(item), Some(other)) if Arc::ptr_eq(item, other) || item == other => {}
                _ => return false,
            }
            one.step();
            two.step();
        }
    }
}

impl<K: Eq, V: Eq> Eq for Map<K, V> {}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for Map<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

impl<K: Ord + Clone, V> Extend<(K, V)> for Map<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, items: I) {
        for (key, value) in items {
            self.insert(key, value);
        }
    }
}

impl<K: Ord + Clone, V> FromIterator<(K, V)> for Map<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(items: I) -> Self {
        let mut map = Self::default();
        map.extend(items);
        map
    }
}

impl<K: Serialize, V: Serialize> Serialize for Map<K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self)
    }
}

impl<'de, K, V> Deserialize<'de> for Map<K, V>
where
    K: Ord + Clone + Deserialize<'de>,
    V: Deserialize<'de>,
{
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(MapVisitor(PhantomData))
    }
}

struct MapVisitor<K, V>(PhantomData<(K, V)>);

impl<'de, K, V> Visitor<'de> for MapVisitor<K, V>
where
    K: Ord + Clone + Deserialize<'de>,
    V: Deserialize<'de>,
{
    type Value = Map<K, V>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Self::Value, A::Error> {
        let mut map = Map::default();
        while let Some((key, value)) = entries.next_entry()? {
            map.insert(key, value);
        }
        Ok(map)
    }
}

#[cfg(test)]
mod tests;
