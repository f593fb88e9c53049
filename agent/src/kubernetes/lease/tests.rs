use super::*;

fn lease(version: &str, holder: Option<&str>) -> Lease {
    Lease {
        metadata: LeaseMetadata { resource_version: version.into() },
        spec: LeaseSpec {
            holder_identity: holder.map(str::to_owned),
            lease_duration_seconds: Some(15),
            renew_time: None,
        },
    }
}

#[test]
fn a_free_lease_or_our_own_is_acquired() {
    let now = Instant::now();
    let mut watch = LeaseObserver { holder: "me".into(), seen: None, last_read: None };
    for holder in [None, Some(""), Some("me")] {
        assert_eq!(watch.handle_read(&lease("1", holder), now), LeaseAction::Take, "{holder:?}");
    }
}

#[test]
fn another_holders_lease_is_acquired_only_after_it_expires() {
    let start = Instant::now();
    let mut watch = LeaseObserver { holder: "me".into(), seen: None, last_read: None };
    let mut read = |version, after| {
        watch.handle_read(&lease(version, Some("other")), start + Duration::from_secs(after))
    };
    // A renewal at 16 s starts the time again, and so does the end of an outage at 90 s.
    for (version, seconds) in [("1", 0..=15), ("2", 16..=31), ("2", 90..=105)] {
        for second in seconds {
            assert_eq!(read(version, second), LeaseAction::Wait, "{second}");
        }
    }
    assert_eq!(read("2", 106), LeaseAction::Take);
}

#[test]
fn timestamps_have_microsecond_precision() {
    let time = Timestamp::from_unix_ms(1_764_150_000_123);
    assert_eq!(micro_time(time), "2025-11-26T09:40:00.123000Z");
}
