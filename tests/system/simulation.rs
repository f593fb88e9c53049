//! A whole federation in one thread, driven by a seed: crashes, partitions, restores, duplicate
//! joins, version skew and wrong clocks.
//!
//! Every decision is the product's: the state, snapshots and their deltas, reports, tables,
//! certificate validity, authorization and `check`. The streams between them are modelled here,
//! and so is Raft, which has a simulation of its own.
//!
//! `SEED=17 make simulate` replays one run and prints its events.

use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use rialto_types::id::Timestamp;

mod cluster;
mod control_plane;
mod faults;
mod invariants;
mod plans;
mod staged;

use cluster::Cluster;
use control_plane::ControlPlane;
use invariants::{Observer, Violation};

/// The duration of the initial fault-free phase and of the fault phase, in seconds.
const WARM_UP: u64 = 5;
const FAULTS: u64 = 150;
/// Everything converges within so many seconds after the last fault.
const CONVERGENCE: u64 = 30;

/// A fix that a run disables, to show that the simulation would find the bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum DisabledFix {
    Nothing,
    CertificateValidity,
    AgentEpochs,
    RestoredAddresses,
}

/// True time, in seconds since the start.
#[derive(Clone, Copy)]
struct Time {
    origin: Instant,
    seconds: u64,
}

impl Time {
    fn instant(self) -> Instant {
        self.origin + Duration::from_secs(self.seconds)
    }

    /// The reading of a clock that is `offset` seconds ahead.
    fn wall(self, offset: i64) -> Timestamp {
        Timestamp::from_unix_ms(
            (1_800_000_000 + self.seconds).saturating_add_signed(offset) * 1_000,
        )
    }
}

struct World {
    time: Time,
    random: StdRng,
    without: DisabledFix,
    control_plane: ControlPlane,
    clusters: [Cluster; 2],
    observer: Observer,
    events: Vec<String>,
}

impl World {
    fn new(seed: u64, without: DisabledFix) -> Self {
        let time = Time { origin: Instant::now(), seconds: 0 };
        let clusters = ["east", "west"].map(|name| Cluster::new(name, time));
        Self {
            time,
            random: StdRng::seed_from_u64(seed),
            without,
            control_plane: ControlPlane::new(clusters.each_ref().map(|it| &it.name), time),
            clusters,
            observer: Observer::default(),
            events: Vec::new(),
        }
    }

    fn run(&mut self) -> Result<(), Violation> {
        for second in 0..WARM_UP + FAULTS + CONVERGENCE {
            self.time.seconds = second;
            if (WARM_UP..WARM_UP + FAULTS).contains(&second) && self.random.random_ratio(1, 3) {
                let event = self.inject_fault()?;
                self.events.extend(event.map(|event| format!("{second:>4} s  {event}")));
            }
            if second == WARM_UP + FAULTS {
                self.heal();
            }
            self.step();
            self.observe()?;
        }
        self.check_converged()
    }

    fn step(&mut self) {
        self.control_plane.replicate(&mut self.random);
        for cluster in &mut self.clusters {
            cluster.step(&mut self.control_plane, self.time, self.without, &mut self.random);
        }
    }
}

fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok()?.parse().ok()
}

#[test]
#[expect(clippy::print_stdout, reason = "a replay is read by a person")]
fn no_fault_breaks_an_invariant() {
    let seeds = number("SEED").map_or(0..number("SEEDS").unwrap_or(50), |seed| seed..seed + 1);
    for seed in seeds {
        let mut world = World::new(seed, DisabledFix::Nothing);
        let outcome = world.run();
        let events = world.events.join("\n");
        assert_eq!(outcome, Ok(()), "SEED={seed} at {} s\n{events}", world.time.seconds);
        if number("SEED").is_some() {
            println!("{events}");
        }
    }
}

#[test]
fn a_seed_gives_the_same_run_again() {
    let run = || {
        let mut world = World::new(7, DisabledFix::Nothing);
        (world.run(), world.control_plane.newest().revision(), world.events)
    };
    assert_eq!(run(), run());
}

fn first_violation(without: DisabledFix) -> Violation {
    let found = (0..200).find_map(|seed| World::new(seed, without).run().err());
    found.expect("some seed shows the fault")
}

#[test]
fn it_finds_certificates_from_a_clock_that_is_ahead() {
    let found = first_violation(DisabledFix::CertificateValidity);
    assert!(found.to_string().contains("certificate is not valid"), "{found}");
}

#[test]
fn it_finds_an_agent_that_starts_with_an_earlier_clock() {
    let found = first_violation(DisabledFix::AgentEpochs);
    assert!(matches!(found, Violation::CheckIsSilent(_) | Violation::NotConverged(_)), "{found}");
}

#[test]
fn it_finds_virtual_ips_that_a_restore_swaps() {
    let found = first_violation(DisabledFix::RestoredAddresses);
    assert!(matches!(found, Violation::AddressMoved(_)), "{found}");
}
