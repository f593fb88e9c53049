//! Replays the fuzzing corpus through the parsers; `tests/fuzz/run.sh` extends it.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

#[path = "../fuzz/targets.rs"]
mod targets;

use targets::{TARGETS, against_h2};

#[test]
fn parsers_handle_the_fuzzing_corpus() {
    for (name, target) in TARGETS {
        corpus(name).iter().for_each(|input| target(input));
    }
}

/// `MUTATIONS` sets the number of inputs for each target.
#[test]
fn parsers_handle_mutations_of_the_corpus() {
    let count = std::env::var("MUTATIONS").map_or(500, |text| text.parse().expect("a number"));
    for (name, target) in TARGETS {
        let corpus = corpus(name);
        let mut random = StdRng::seed_from_u64(0);
        for _ in 0..count {
            let mut input = corpus[random.random_range(0..corpus.len())].clone();
            for _ in 0..random.random_range(1..4) {
                mutate(&mut input, &mut random);
            }
            let outcome = std::panic::catch_unwind(|| target(&input));
            assert!(outcome.is_ok(), "{name} failed on {}", BASE64.encode(&input));
        }
    }
}

/// A differential target that compares nothing would pass with any input.
#[test]
fn the_corpus_has_requests_that_both_http2_servers_accept() {
    assert!(corpus("http2-against-h2").iter().any(|input| against_h2::frames(input) > 1));
    assert!(corpus("hpack-against-h2").iter().any(|input| against_h2::header_blocks(input) > 1));
}

fn corpus(name: &str) -> Vec<Vec<u8>> {
    let corpora = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/fuzz/corpora");
    let text = std::fs::read_to_string(corpora.join(name).with_extension("txt"));
    let text = text.unwrap_or_else(|error| panic!("the inputs of {name}: {error}"));
    assert!(!text.is_empty(), "{name} has inputs");
    text.lines().map(|line| BASE64.decode(line).expect("base64")).collect()
}

fn mutate(input: &mut Vec<u8>, random: &mut StdRng) {
    let index = random.random_range(0..=input.len());
    match (random.random_range(0..8), input.get_mut(index)) {
        (0, _) | (_, None) => input.insert(index, random.random()),
        (1, Some(_)) => _ = input.remove(index),
        (2..5, Some(byte)) => *byte = random.random(),
        (_, Some(byte)) => *byte ^= 1 << random.random_range(0..8),
    }
}
