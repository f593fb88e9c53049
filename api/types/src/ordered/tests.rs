use proptest::prelude::*;

use super::*;

proptest! {
    #[test]
    fn the_shared_sort_equals_the_stable_sort(mut items: Vec<(u8, u8)>) {
        let mut expected = items.clone();
        expected.sort_by_key(|item| item.0 % 8);
        items.shared_sort_by_key(|item| item.0 % 8);
        prop_assert_eq!(items, expected);
    }

    #[test]
    fn a_tree_equals_the_collected_one(items: Vec<(u8, u8)>) {
        let tree: BTreeMap<_, _> = items.iter().copied().collect_tree();
        prop_assert_eq!(tree, BTreeMap::from_iter(items));
    }
}
