use rialto_control::state::{Action, Command};
use rialto_types::id::Timestamp;

use super::*;
use crate::raft::StateMachine;
use crate::replay::LogReplay;
use crate::store::StoreWriter;
use crate::store::tests::stored;

#[tokio::test]
async fn nodes_that_look_at_different_times_hash_the_same_command() {
    let mut found = Vec::new();
    for last in [70, 100] {
        let ((store, mut writer), hasher) = (Store::new(), StateHasher::default());
        (1..=last).for_each(|second| write(&mut writer, second));
        assert!(hasher.hash_next(&store, None).await);
        assert!(!hasher.hash_next(&store, None).await, "the other writes cost no hash");
        found.push(hasher.latest());
    }
    assert_eq!(found[0], found[1]);
    assert_eq!(found[0][0].index, 60);
}

#[tokio::test]
async fn an_idle_state_is_hashed_once_under_the_index_that_it_has_reached() {
    let ((store, mut writer), hasher) = (Store::new(), StateHasher::default());
    write(&mut writer, 5);
    for (idle_at, is_new) in [(4, true), (5, false), (6, true), (6, false)] {
        assert_eq!(hasher.hash_next(&store, Some(idle_at)).await, is_new, "at {idle_at}");
    }
    let [command, election] = &hasher.latest()[..] else { panic!("two hashes") };
    assert_eq!((command.index, election.index), (5, 6));
    assert_eq!(command.hash, election.hash);
}

#[test]
fn the_hash_does_not_depend_on_where_a_node_restored_a_snapshot() {
    let formats = ["1", "5", "7-upgraded", "8", "8-teams", "8-statements", "8-imports", "9"];
    let mut steps = 0;
    for format in formats {
        let dir = stored(&format!("format-{format}"));
        let mut replay = LogReplay::open(dir.path()).expect("a log");
        let mut restored = replay.state().clone();
        while let Some(step) = replay.next() {
            let (step, before) = (step.expect("a command"), hash(&restored));
            restored = codec::decode(&codec::encode(&restored)).expect("its own encoding");
            restored.apply(step.index, step.command);
            assert_eq!(hash(&restored), hash(replay.state()), "{format} at {}", step.index);
            assert_ne!(hash(&restored), before);
            steps += 1;
        }
    }
    assert!(steps > 20, "only {steps} commands");
}

/// Applies a command whose index is also its time in seconds.
fn write(writer: &mut StoreWriter, index: u64) {
    let action = Action::Audit { summary: "signed in".into(), refused: None };
    let now = Timestamp::from_unix_ms(index * 1_000);
    let command = Command { now, actor: "test".into(), reason: None, action };
    writer.apply(index, &command.encode()).expect("a command of this release");
}
