//! Scenarios that are repeated with a crash at each disk operation of one member, in turn.

use super::*;

#[test]
fn a_tick_does_not_commit_entries_that_are_about_to_be_replaced() {
    at_every_crash_point(1, rejoining_leader, |cluster| {
        cluster.tick(1);
        cluster.settle(1);
    });
}

#[test]
fn a_snapshot_does_not_commit_entries_that_are_about_to_be_replaced() {
    at_every_crash_point(1, rejoining_leader, |cluster| {
        // A failed transfer makes it notice the damage, and take a new snapshot at once.
        let disk = cluster.disks[&1].clone();
        let name = disk.names().into_iter().rfind(|name| name.starts_with("snapshot-"));
        let name = name.expect("a snapshot");
        let intact = disk.content(&name);
        disk.replace(&name, Vec::new());
        cluster.event(1, RaftEvent::SnapshotSent { member: id(3), delivered: false });
        cluster.settle(1);
        // After an early crash, the restart still needs this file.
        disk.replace(&name, intact);
    });
}

#[test]
fn a_member_survives_a_crash_while_it_receives_a_snapshot() {
    let prepare = || {
        let mut cluster = deposed_leader();
        let leader = cluster.leader();
        // More than the log keeps before a snapshot.
        for _ in 0..=crate::limits::RAFT_TRAILING_ENTRIES {
            cluster.submit(leader, "w");
        }
        cluster.tick(3);
        cluster.heal();
        cluster
    };
    at_every_crash_point(1, prepare, |cluster| {
        cluster.tick(5);
        assert!(!cluster.members.contains_key(&1) || cluster.status(1).snapshot_index > 2_000);
    });
}

#[test]
fn leader_and_follower_survive_a_crash_while_the_membership_changes() {
    for victim in [1, 2] {
        at_every_crash_point(victim, Cluster::of_three, |cluster| {
            cluster.start(4, StartMode::Join).expect("an empty disk");
            cluster.add_learner(1, 4);
            cluster.tick(5);
            cluster.promote(1, &[4]);
            cluster.tick(3);
        });
    }
}

/// Member 1 took two writes while it was cut off, and the others have committed another in their
/// place. It is still cut off.
fn deposed_leader() -> Cluster {
    let mut cluster = Cluster::of_three();
    cluster.isolate(1);
    cluster.submit(1, "ghost");
    cluster.propose(1, "ghost");
    cluster.tick(40);
    let mut written = cluster.propose(cluster.leader(), "acknowledged");
    written.try_recv().expect("an answer").expect("a leader with a quorum");
    cluster
}

/// The entries that replace those of the deposed leader wait for its next turn.
fn rejoining_leader() -> Cluster {
    let mut cluster = deposed_leader();
    cluster.heal();
    cluster.put_to_sleep(1);
    for _ in 0..20 {
        cluster.tick(1);
        cluster.settle(1);
        cluster.deliver();
        if cluster.is_queued(1, "acknowledged") {
            return cluster;
        }
    }
    panic!("the new leader sends no entries");
}

/// After each crash, all members must reach the same state, and the victim must store new writes.
fn at_every_crash_point(victim: u64, prepare: impl Fn() -> Cluster, play: impl Fn(&mut Cluster)) {
    for operations in 0.. {
        let mut cluster = prepare();
        cluster.disks[&victim].fail_after(operations);
        play(&mut cluster);
        if cluster.failures.remove(&victim).is_none() {
            assert!(operations >= 2, "the scenario writes nothing");
            return;
        }
        cluster.heal();
        cluster.disks[&victim].crash(|_| false);
        cluster.start(victim, StartMode::Resume).expect("its own disk");
        cluster.tick(40);
        let leader = cluster.leader();
        cluster.propose(leader, "last");
        cluster.tick(3);
        let (words, context) = (cluster.words(victim), format!("after {operations} operations"));
        assert!(!words.contains(&"ghost".into()), "{context}: {words:?}");
        assert_eq!(words.last().map(String::as_str), Some("last"), "{context}");
        for member in 1..=3 {
            assert_eq!(cluster.words(member), words, "{context}");
            assert_eq!(cluster.voters(member), cluster.voters(leader), "{context}");
        }
    }
}
