use std::collections::BTreeMap;

use rand::SeedableRng as _;
use rand::rngs::StdRng;

use super::dial_order;

#[test]
fn components_spread_evenly_over_the_nodes_also_after_one_stops() {
    let nodes = ["a", "b", "c"].map(String::from);
    let mut random = StdRng::seed_from_u64(1);
    let mut by_first_and_next = BTreeMap::new();
    for _ in 0..6_000 {
        let order = dial_order(&nodes, &mut random);
        *by_first_and_next.entry(order[..2].concat()).or_insert(0) += 1;
    }
    assert_eq!(by_first_and_next.keys().collect::<Vec<_>>(), ["ab", "ac", "ba", "bc", "ca", "cb"]);
    assert!(
        by_first_and_next.values().all(|it| (880..1_120).contains(it)),
        "{by_first_and_next:?}"
    );
}
