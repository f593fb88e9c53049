//! One fuzzer for all targets; `RIALTO_FUZZ` names the one that it runs (`tests/fuzz/run.sh`).

#![no_main]

use std::sync::LazyLock;

use libfuzzer_sys::fuzz_target;

mod targets;

static TARGET: LazyLock<targets::FuzzTarget> = LazyLock::new(|| {
    let name = std::env::var("RIALTO_FUZZ").expect("RIALTO_FUZZ names a target");
    let known = targets::TARGETS.into_iter().find(|(target, _)| *target == name);
    known.expect("RIALTO_FUZZ is one of the names in targets.rs").1
});

fuzz_target!(|bytes: &[u8]| (*TARGET)(bytes));
