use serde_json::json;

use super::*;

#[test]
fn an_idle_timeout_outside_its_range_names_the_field() {
    let check = |time: &str| {
        let settings = ImportSettings::deserialize(json!({"idleTimeout": time}));
        settings.expect("settings").check().map_err(|error| error.field)
    };
    let refused = Err("spec.imports.idleTimeout".to_owned());
    assert_eq!(["4s", "5s", "2161h"].map(check), [refused.clone(), Ok(()), refused]);
}
