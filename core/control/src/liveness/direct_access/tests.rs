use rialto_types::resource::direct_access::DirectAccessState;
use serde_json::{Value, from_value, json};

use super::*;

#[test]
fn only_a_recent_result_of_a_connected_agent_for_the_same_exceptions_closes() {
    assert!(is_closed(ContactState::Connected, (1_000, 1_000), json!([])));
    assert!(!is_closed(ContactState::Silent, (1_000, 1_000), json!([])));
    assert!(!is_closed(ContactState::Connected, (600_000, 1_000), json!([])));
    assert!(!is_closed(ContactState::Connected, (1_000, 600_000), json!([])));
    assert!(!is_closed(ContactState::Connected, (1_000, 1_000), json!([{"namespace": "a"}])));
}

fn is_closed(state: ContactState, (sent_ms, age_ms): (u64, u64), exceptions: Value) -> bool {
    let status = |state| json!({"state": state, "reason": ""});
    let result =
        json!({"status": status("Closed"), "exceptions": exceptions, "at": Timestamp::default()});
    let results = from_value(json!({"shop/till": result})).expect("results");
    let diagnostics = AgentDiagnostics {
        local_rules: Default::default(),
        inventory: None,
        version: String::new(),
        clock_ahead_ms: 0,
        age_ms,
        pod: None,
        findings: Vec::new(),
        direct_access: recent(results, Timestamp { unix_ms: sent_ms }),
    };
    let inside = json!({"exported": true, "directAccess": status("Unknown")});
    let mut inside = from_value(inside).expect("a status");
    let contact = ComponentContact { state, age_ms: None };
    add_direct_access(
        &contact,
        Some(&diagnostics),
        &"shop/till".parse().expect("a name"),
        &mut inside,
    );
    inside.direct_access.is_some_and(|it| it.state == DirectAccessState::Closed)
}
