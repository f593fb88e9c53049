use super::*;

const GRACE: Duration = Duration::from_secs(90);

/// `a` is an instance of service `a` that is up, and `a!` one that is down.
fn instances(text: &str) -> Vec<Instance> {
    let instance = |word: &str| Instance {
        service: word.trim_end_matches('!').into(),
        host: "10.0.0.1".into(),
        port: 80,
        is_down: word.ends_with('!'),
        ..Instance::default()
    };
    text.split_whitespace().map(instance).collect()
}

fn started(text: &str, now: Instant) -> SourceMemory {
    let mut memory = SourceMemory::new(KnownInstances::default(), GRACE);
    memory.handle_listing(instances(text), Continuity::Broken, now);
    memory
}

#[test]
fn a_watched_registry_is_trusted_at_once() {
    let now = Instant::now();
    let mut memory = started("a b c", now);
    memory.handle_listing(instances("a!"), Continuity::Unbroken, now);
    assert_eq!(memory.known().instances, instances("a!"));
}

#[test]
fn a_restarted_registry_removes_only_what_does_not_come_back() {
    let now = Instant::now();
    let mut memory = started("a b c", now);
    memory.handle_failure(now);
    memory.handle_listing(instances(""), Continuity::Broken, now);
    memory.handle_listing(instances("a! b"), Continuity::Unbroken, now);
    assert_eq!(memory.known().instances, instances("a b c"));
    // `b` was listed since the restart, so this is a deregistration.
    memory.handle_listing(instances("a!"), Continuity::Unbroken, now);
    assert_eq!(memory.known().instances, instances("a c"));
    assert_eq!(memory.poll_timeout(), Some(now + GRACE));
    memory.handle_timeout(now + GRACE);
    assert_eq!(memory.known().instances, instances("a!"));
}

#[test]
fn nothing_expires_during_an_outage() {
    let now = Instant::now();
    let mut memory = started("a", now);
    memory.handle_listing(instances(""), Continuity::Broken, now);
    memory.handle_failure(now);
    assert_eq!(memory.poll_timeout(), None);
    memory.handle_listing(instances(""), Continuity::Broken, now + 2 * GRACE);
    assert_eq!(memory.known().instances, instances("a"));
}

#[test]
fn a_polled_registry_that_loses_most_instances_has_restarted() {
    let now = Instant::now();
    let mut memory = started("a b c d e f", now);
    memory.handle_listing(instances("a b c d e"), Continuity::Unknown, now);
    assert_eq!(memory.known().instances, instances("a b c d e"));
    memory.handle_listing(instances("a"), Continuity::Unknown, now);
    assert_eq!(memory.known().instances, instances("a b c d e"));
}

#[test]
fn a_small_polled_registry_may_lose_most_instances() {
    let now = Instant::now();
    let mut memory = started("a b c", now);
    memory.handle_listing(instances("a"), Continuity::Unknown, now);
    assert_eq!(memory.known().instances, instances("a"));
}

#[test]
fn a_restarted_agent_keeps_stored_instances_but_heeds_down() {
    let now = Instant::now();
    let mut memory = SourceMemory::new(started("a b", now).known().clone(), GRACE);
    memory.handle_listing(instances("a!"), Continuity::Broken, now);
    assert_eq!(memory.known().instances, instances("a! b"));
}

#[test]
fn a_service_keeps_its_first_port_and_its_rank() {
    let now = Instant::now();
    let mut memory = started("b", now);
    let moved = instances("a b").into_iter().map(|it| Instance { port: 31_000, ..it });
    memory.handle_listing(moved.collect(), Continuity::Unbroken, now);
    let services = &memory.known().services;
    assert_eq!(services["b"], FirstSeen { order: 0, port: 80 });
    assert_eq!(services["a"], FirstSeen { order: 1, port: 31_000 });
}

#[test]
fn repeated_errors_do_not_keep_a_removed_instance() {
    let now = Instant::now();
    let mut memory = started("a b", now);
    for minute in 1..=3 {
        let now = now + Duration::from_secs(60 * minute);
        memory.handle_failure(now);
        memory.handle_listing(instances("a"), Continuity::Broken, now + Duration::from_secs(1));
    }
    assert_eq!(memory.known().instances, instances("a"));
}
