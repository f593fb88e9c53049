use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;

/// Writes of a key, or its removal.
fn writes() -> impl Strategy<Value = Vec<(u16, Option<u8>)>> {
    let key = prop_oneof![0_u16..20, 0_u16..400];
    prop::collection::vec((key, prop::option::weighted(0.7, any::<u8>())), 0..600)
}

fn write(map: &mut Map<u16, u8>, model: &mut BTreeMap<u16, u8>, writes: &[(u16, Option<u8>)]) {
    for (key, value) in writes {
        match value {
            Some(value) => {
                let replaced = map.insert(*key, *value).map(|item| item.1);
                assert_eq!(replaced, model.insert(*key, *value));
            }
            None if key % 5 == 0 => {
                assert_eq!(map.pop_first().map(|item| *item), model.pop_first())
            }
            None => assert_eq!(map.remove(key).map(|item| item.1), model.remove(key)),
        }
    }
}

fn check(map: &Map<u16, u8>, model: &BTreeMap<u16, u8>) {
    assert!(map.iter().eq(model.iter()), "{map:?} is not {model:?}");
    assert!(map.iter().rev().eq(model.iter().rev()));
    assert_eq!((map.len(), map.is_empty()), (model.len(), model.is_empty()));
    assert!(map.leaves.iter().all(|leaf| !leaf.is_empty() && leaf.len() <= LEAF_ITEMS));
    assert!(map.leaves.iter().all(|leaf| leaf.last_key == leaf[leaf.len() - 1].0));
    for key in [0, 7, 200, 399] {
        assert_eq!(map.get(&key), model.get(&key));
        assert!(map.starting_at(&key).eq(model.range(key..)));
    }
}

proptest! {
    #[test]
    fn it_behaves_as_an_ordered_map_and_clones_are_unaffected_by_writes(before in writes(), after in writes()) {
        let mut map = Map::default();
        let mut model = BTreeMap::new();
        write(&mut map, &mut model, &before);
        let copy = map.clone();
        let copied = model.clone();
        write(&mut map, &mut model, &after);
        check(&map, &model);
        check(&copy, &copied);
        let keys: std::collections::BTreeSet<&u16> = model.keys().chain(copied.keys()).collect();
        let differing = keys.into_iter().filter(|key| model.get(key) != copied.get(key));
        let found = map.diff_since(&copy);
        prop_assert!(found.iter().map(|it| it.key).eq(differing));
        for Difference { key, before, after } in &found {
            prop_assert_eq!((*before, *after), (copied.get(key), model.get(key)));
        }
        prop_assert_eq!(map == copy, model == copied);
        let json = serde_json::to_string(&map).expect("keys are text in JSON");
        prop_assert_eq!(&json, &serde_json::to_string(&model).expect("keys are text in JSON"));
        prop_assert_eq!(serde_json::from_str::<Map<u16, u8>>(&json).expect("own text"), map);
    }
}

#[test]
fn a_write_copies_what_it_touches() {
    let map: Map<u32, u32> = (0..10_000).map(|key| (key, key)).collect();
    let mut copy = map.clone();
    copy.insert(5_000, 0);
    let shared = map.leaves.iter().zip(copy.leaves.iter()).filter(|(a, b)| Arc::ptr_eq(a, b));
    assert_eq!(shared.count(), map.leaves.len() - 1);
}

#[test]
fn the_entry_before_a_key_is_found_across_leaves() {
    let map: Map<u32, ()> = (1..500).map(|number| (number * 2, ())).collect();
    for key in 0..1_010 {
        let expected = map.keys().rfind(|other| **other < key);
        assert_eq!(map.last_before(&key).map(|(found, ())| found), expected, "{key}");
    }
    assert_eq!(Map::<u32, ()>::default().last_before(&1), None);
}
