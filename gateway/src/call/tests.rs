use rialto_core::authorize::*;

use self::probe::*;

mod probe {
    pub(super) fn authorize() -> &'static str {
        "the probe"
    }
}

/// If `core` exported `authorize`, the name would be ambiguous here and this would not compile.
#[test]
fn the_gateway_cannot_call_authorize() {
    let _: Option<CallerInfo> = None;
    assert_eq!(authorize(), "the probe");
}
