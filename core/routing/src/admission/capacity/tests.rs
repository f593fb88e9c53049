//! The rules are in `testdata/choose/capacity.txt`.

use proptest::prelude::*;

use super::*;
use crate::testing::world::{World, parse};

proptest! {
    #[test]
    fn no_second_exceeds_the_capacity_plus_the_burst(
        rate in 1..2_000_u32,
        gateways in 1..4_usize,
        gaps_us in prop::collection::vec(0..3_000_u64, 1..2_000),
    ) {
        let list: Vec<String> = (0..gateways).map(|at| format!("w{at}@10.2.0.{at}:7")).collect();
        let world = World::from_script(&format!(
            "own west\ncluster west gateways={}\nservice b/s ports=80/http clusters=west\n\
             capacity b/s west rate={rate}",
            list.join(",")
        ));
        let service = parse("b/s");
        let own = parse("west");
        let guest = parse("east");
        let mut now = world.now;
        let mut taken = Vec::new();
        for (nth, gap) in gaps_us.into_iter().enumerate() {
            now += Duration::from_micros(gap);
            let from = if nth % 3 == 0 { &own } else { &guest };
            if acquire(world.view(), (&service, &service), from, now).is_ok() {
                taken.push(now);
            }
        }
        let part = rate.div_ceil(u32::try_from(gateways).expect("few"));
        let burst = 2 * (rate / 10).max(10).div_ceil(u32::try_from(gateways).expect("few"));
        for (at, first) in taken.iter().enumerate() {
            let within = taken[at..].iter().take_while(|it| **it - *first < Duration::from_secs(1));
            prop_assert!(within.count() <= usize::try_from(part + burst + 1).expect("few"));
        }
    }
}
