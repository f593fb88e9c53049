use std::time::Duration;

use serde_json::json;

use super::*;

fn refusal(status: u16) -> Error {
    let message = "exceeded quota".into();
    Error::Refused { path: String::new(), status, message, retry_after: None }
}

#[test]
fn a_refused_import_is_its_services_failure_until_it_is_written() {
    let object = json!({"metadata": {"annotations": {"rialto.dev/service": "shop/web"}}});
    let write = (&Method::PATCH, "/api/v1/namespaces/rialto/services/web?force=true", &object);
    // A webhook, a quota, an admission policy, and a full range of cluster IPs.
    for error in [400, 403, 422, 500].map(refusal) {
        let (mut writes, start) = (RefusedWrites::default(), Instant::now());
        let later = start + Duration::from_secs(5);
        writes.record(write, Some(&error), start);
        assert_eq!(writes.findings(later), []);
        writes.record(write, Some(&error), later);
        let found = writes.findings(later).remove(0);
        assert_eq!(found.level, FindingLevel::Failed);
        assert_eq!(found.owner, Some(FindingOwner::Service("shop/web".parse().expect("a name"))));
        assert!(found.text.contains("shop/web") && found.text.contains("quota"), "{found:?}");
        writes.record(write, None, later);
        assert_eq!(writes.findings(later), []);
    }
}

#[test]
fn refused_statuses_are_one_warning_for_their_namespace_until_nobody_retries() {
    let (mut writes, start) = (RefusedWrites::default(), Instant::now());
    let later = start + Duration::from_secs(5);
    for (name, status) in [("a", 403), ("b", 403), ("changed", 409), ("gone", 404)] {
        let path = format!("/apis/x/v1/namespaces/shop/httproutes/{name}/status");
        for now in [start, later] {
            writes.record((&Method::PATCH, &path, &Value::Null), Some(&refusal(status)), now);
        }
    }
    let [found] = &writes.findings(later)[..] else { panic!("{writes:?}") };
    assert_eq!(found.level, FindingLevel::Warning);
    assert_eq!(found.owner, Some(FindingOwner::Namespace("shop".parse().expect("a name"))));
    assert!(found.text.ends_with("(and 1 more)"), "{found:?}");
    assert_eq!(writes.findings(later + limits::REFUSED_WRITE_TTL), []);
}
