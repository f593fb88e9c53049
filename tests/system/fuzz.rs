//! Replays the fuzzing corpus through the parsers; `tests/fuzz/run.sh` extends it.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

#[path = "../fuzz/targets.rs"]
mod targets;

#[test]
fn parsers_handle_the_fuzzing_corpus() {
    let corpora = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/fuzz/corpora");
    for (name, target) in targets::TARGETS {
        let corpus = std::fs::read_to_string(corpora.join(name).with_extension("txt"));
        let corpus = corpus.unwrap_or_else(|error| panic!("the inputs of {name}: {error}"));
        assert!(!corpus.is_empty(), "{name} has inputs");
        for line in corpus.lines() {
            target(&BASE64.decode(line).expect("base64"));
        }
    }
}
