//! Seeded random crashes, partitions, disk errors and message loss. Acknowledged writes survive.
//!
//! Besides the crashes that a run goes on from, a copy of each disk loses power after every change.
//! A member must start from that copy, and apply nothing but a prefix of the final history.

use std::collections::BTreeSet;

use super::super::log::Sizes;
use super::super::{RaftRole, StartMode};
use super::cluster::{Answer, Cluster, Random};
use super::{super::AppliedEntry, Error};

const SEEDS: u64 = 12;
const STEPS: usize = 250;
const MEMBERS: u64 = 3;

#[test]
fn nothing_acknowledged_is_lost_and_nothing_uncommitted_is_applied() {
    let seeds = std::env::var("RAFT_SEEDS").map_or(SEEDS, |text| text.parse().expect("a number"));
    let play = |seed| std::panic::catch_unwind(|| Run::new(seed).play()).map_err(|_| seed);
    let runs: Vec<Result<usize, u64>> = (1..=seeds).map(play).collect();
    let failed: Vec<u64> = runs.iter().filter_map(|run| run.err()).collect();
    assert!(failed.is_empty(), "these seeds failed: {failed:?}");
    let acknowledged: usize = runs.into_iter().flatten().sum();
    // Otherwise the members were down all the time and the test proved nothing.
    assert!(acknowledged > 10 * seeds as usize, "only {acknowledged} writes in all");
}

struct Run {
    seed: u64,
    random: Random,
    cluster: Cluster,
    waiting: Vec<(String, Answer<Result<AppliedEntry, Error>>)>,
    acknowledged: Vec<(String, u64)>,
    /// Known to have had no effect.
    refused: Vec<String>,
    /// With the highest index that was acknowledged when the read began.
    reads: Vec<(u64, Answer<Result<u64, Error>>)>,
    proposed: usize,
    /// What each member applied from the copies of its disk.
    recovered: BTreeSet<(u64, Vec<String>)>,
}

impl Run {
    fn new(seed: u64) -> Run {
        let mut cluster = Cluster::new();
        // Small, so that batches span frames and frames span segments.
        cluster.log_sizes = Sizes { segment_bytes: 8 * 1024, frame_bytes: 600 };
        let mut cluster = cluster.with_three();
        cluster.is_busy = true;
        cluster.lose_one_in(0, seed);
        cluster.snapshot_interval = 15;
        cluster.snapshot_ticks = (seed % 4 * 3) as usize;
        cluster.holds_pauses = seed.is_multiple_of(3);
        Run {
            seed,
            random: Random::new(seed),
            cluster,
            waiting: Vec::new(),
            acknowledged: Vec::new(),
            refused: Vec::new(),
            reads: Vec::new(),
            proposed: 0,
            recovered: BTreeSet::new(),
        }
    }

    /// Returns the number of acknowledged writes.
    fn play(mut self) -> usize {
        for _ in 0..STEPS {
            self.crash_copies();
            self.step();
            self.collect();
        }
        self.cluster.is_busy = false;
        self.cluster.heal();
        for member in 1..=MEMBERS {
            self.restart(member);
        }
        self.cluster.tick(80);
        let leader = self.cluster.leader();
        let mut last = self.cluster.propose(leader, "last");
        self.cluster.tick(10);
        last.try_recv().expect("an answer").expect("a healed cluster");
        self.collect();
        self.crash_copies();
        self.check();
        self.acknowledged.len()
    }

    fn step(&mut self) {
        let member = 1 + self.random.below(MEMBERS);
        match self.random.below(22) {
            0 => self.kill(member),
            1 if self.random.below(2) == 0 => self.cluster.disks[&member].fail_next_sync(),
            1 => self.cluster.disks[&member].fail_after(self.random.below(12) as usize),
            2..=4 => self.restart(member),
            5 => self.cluster.isolate(member),
            6 => self.cluster.heal(),
            7 if self.random.below(2) == 0 => {
                let seed = self.random.below(1_000_000);
                self.cluster.lose_one_in(2 + seed % 8, seed);
            }
            8 | 9 if self.cluster.members.contains_key(&member) => {
                let known = self.acknowledged.iter().map(|(_, index)| *index).max();
                let read = self.cluster.read(member);
                self.reads.push((known.unwrap_or(0), read));
            }
            10..=13 => self.propose(),
            _ => {
                let ticks = 1 + self.random.below(12) as usize;
                self.cluster.tick(ticks);
            }
        }
    }

    /// Sends to every member that considers itself leader: one of them may be stale.
    fn propose(&mut self) {
        for member in 1..=MEMBERS {
            let running = self.cluster.members.get(&member);
            if running.is_some_and(|running| running.status().role == RaftRole::Leader) {
                let is_burst = self.random.below(6) == 0;
                for _ in 0..if is_burst { crate::limits::RAFT_PAUSE_WRITERS_MIN } else { 1 } {
                    self.proposed += 1;
                    let word = format!("w{}", self.proposed);
                    let answer = self.cluster.submit(member, &word);
                    self.waiting.push((word, answer));
                }
                self.cluster.settle(member);
                self.cluster.deliver();
            }
        }
    }

    fn kill(&mut self, member: u64) {
        if self.cluster.members.contains_key(&member) {
            self.cluster.kill(member);
        }
    }

    fn restart(&mut self, member: u64) {
        self.kill(member);
        // SIGKILL keeps what was not flushed, and a power loss keeps any part of it.
        match self.random.below(3) {
            0 => self.cluster.disks[&member].repair(),
            _ => self.cluster.disks[&member].crash(|_| self.random.below(2) == 0),
        }
        self.cluster.failures.remove(&member);
        if let Err(error) = self.cluster.start(member, StartMode::Resume) {
            panic!("seed {}: {:#}", self.seed, anyhow::Error::from(error));
        }
    }

    fn crash_copies(&mut self) {
        for (member, disk) in &self.cluster.disks {
            for image in disk.take_images() {
                image.crash(|_| self.random.below(2) == 0);
                let words = self.cluster.recover(*member, &image);
                let words = words.unwrap_or_else(|error| panic!("seed {}: {error:#}", self.seed));
                self.recovered.insert((*member, words));
            }
        }
    }

    fn collect(&mut self) {
        let acknowledged = &mut self.acknowledged;
        let refused = &mut self.refused;
        self.waiting.retain_mut(|(word, answer)| match answer.try_recv() {
            Ok(Ok(applied)) => {
                acknowledged.push((word.clone(), applied.index));
                false
            }
            Ok(Err(Error::NotLeader { .. })) => {
                refused.push(word.clone());
                false
            }
            Ok(Err(_)) => false,
            Err(_) => true,
        });
        let seed = self.seed;
        self.reads.retain_mut(|(known, read)| match read.try_recv() {
            Ok(Ok(index)) => {
                assert!(index >= *known, "seed {seed}: a stale read, {index} before {known}");
                false
            }
            Ok(Err(_)) => false,
            Err(_) => true,
        });
    }

    fn check(&self) {
        let seed = self.seed;
        let words = self.cluster.words(1);
        for member in 2..=MEMBERS {
            assert_eq!(self.cluster.words(member), words, "seed {seed}: member {member}");
        }
        assert!(self.recovered.len() > MEMBERS as usize, "seed {seed}: no copies were crashed");
        for (member, applied) in &self.recovered {
            let ghost = applied.iter().enumerate().find(|(at, word)| words.get(*at) != Some(word));
            assert_eq!(ghost, None, "seed {seed}: member {member} applied an uncommitted write");
        }
        for (word, _) in &self.acknowledged {
            let times = words.iter().filter(|applied| *applied == word).count();
            assert_eq!(times, 1, "seed {seed}: acknowledged `{word}`");
        }
        for word in &self.refused {
            assert!(!words.contains(word), "seed {seed}: refused `{word}` was applied");
        }
        assert!(self.cluster.failures.is_empty(), "seed {seed}: {:?}", self.cluster.failures);
    }
}
