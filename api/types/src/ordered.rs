//! Sorting and building B-trees with little machine code.
//!
//! The standard library compiles its whole sort, about 10 kB, for each element type and each
//! closure. `collect()` into a B-tree sorts too. Prefer the methods here, except on the data path.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

/// A B-tree set or map with items of type `T`.
pub trait Tree<T>: Default + Extend<T> {}

impl<T: Ord> Tree<T> for BTreeSet<T> {}

impl<K: Ord, V> Tree<(K, V)> for BTreeMap<K, V> {}

/// `collect()` for B-trees.
pub trait CollectTree: Iterator + Sized {
    /// Inserts the items one by one. Of a map's equal keys, the last one's value is kept.
    fn collect_tree<T: Tree<Self::Item>>(self) -> T {
        let mut tree = T::default();
        tree.extend(self);
        tree
    }
}

impl<I: Iterator> CollectTree for I {}

/// The stable sorts of a slice, through one copy of the algorithm that all callers share.
pub trait SharedSort<T> {
    fn shared_sort_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    fn shared_sort_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        self.shared_sort_by(|left, right| key(left).cmp(&key(right)));
    }

    fn shared_sort(&mut self)
    where
        T: Ord,
    {
        self.shared_sort_by(T::cmp);
    }
}

impl<T> SharedSort<T> for [T] {
    fn shared_sort_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        let swaps =
            sorting_swaps(self.len(), &mut |left, right| compare(&self[left], &self[right]));
        for (index, other) in swaps.into_iter().enumerate() {
            self.swap(index, other);
        }
    }
}

/// For each index in turn, the index to swap it with. Empty if the items are in order.
fn sorting_swaps(count: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    if (1..count).all(|index| compare(index - 1, index).is_le()) {
        return Vec::new();
    }
    let mut sources: Vec<usize> = (0..count).collect();
    sources.sort_by(|&left, &right| compare(left, right));
    for index in 0..count {
        // An item from an earlier index has been swapped away, so follow it.
        while sources[index] < index {
            sources[index] = sources[sources[index]];
        }
    }
    sources
}

#[cfg(test)]
mod tests;
