//! Guardrails, export grants and deletion protection take effect in running gateways, and the
//! command line shows them.

use anyhow::ensure;
use serde_json::{Value, json};

use crate::federation::demo::wait_until;
use crate::federation::manual_setup::ManualSetup;

#[test]
fn a_guardrail_and_an_export_grant_apply_while_they_exist() -> anyhow::Result<()> {
    let setup = ManualSetup::start()?;
    let _bridge = setup.start_bridge(&json!({}))?;
    let _nodes = (setup.start_node("east", 1)?, setup.start_node("west", 2)?);
    let _page = setup.serve_page("west")?;
    setup.until_page("east", "west")?;
    let describe = || setup.rialto(&["describe", "service", "pages/west"]);

    let closed = json!({ "scope": "federation", "denyByDefault": true });
    let protected = json!({ "rialto.dev/deletion-protection": "true" });
    apply(&setup, ("Guardrail", "closed"), &protected, &closed)?;
    expect_failure(setup.expect_page("east", "west"), "denied by Guardrail `closed`")?;
    expect_text(&describe()?, "Guardrail closed")?;
    let delete = ["delete", "guardrail", "closed", "--wait"];
    expect_failure(setup.rialto(&delete), "RIA6018")?;
    apply(&setup, ("Guardrail", "closed"), &json!({}), &closed)?;
    setup.rialto(&delete)?;
    setup.until_page("east", "west")?;

    // A misspelled workspace covers nothing, and the response says what that does.
    let grant = json!({ "role": "exporter", "scope": "workspace:x", "subjects": ["agent:west"] });
    let written = apply(&setup, ("RoleBinding", "west"), &json!({}), &grant)?;
    expect_text(&written, "no workspace is named `x`")?;
    expect_text(&written, "cluster west stops exporting")?;
    expect_text(&describe()?, "the export of cluster west is refused")?;
    ensure!(setup.expect_page("east", "west").is_err(), "the refused export still serves");
    let reason = "RIA1012: no grant lets this cluster export in namespace `pages`";
    wait_until("the agent warns", || Ok(setup.agent_readiness("west")?.contains(reason)))?;
    expect_text(&std::fs::read_to_string(setup.path("log"))?, reason)?;
    apply(&setup, ("Workspace", "x"), &json!({}), &json!({ "namespaces": ["pa*"] }))?;
    wait_until("the warning ends", || Ok(setup.agent_readiness("west")? == "ok\n"))?;
    setup.until_page("east", "west")
}

fn apply(
    setup: &ManualSetup,
    (kind, name): (&str, &str),
    annotations: &Value,
    spec: &Value,
) -> anyhow::Result<String> {
    let document = json!({
        "apiVersion": "rialto.dev/v1alpha1",
        "kind": kind,
        "metadata": { "name": name, "annotations": annotations },
        "spec": spec,
    });
    let file = setup.write("object.yaml", &document)?;
    setup.rialto(&["apply", "-f", &file, "--wait", "-o", "json"])
}

fn expect_text(printed: &str, part: &str) -> anyhow::Result<()> {
    ensure!(printed.contains(part), "`{part}` is not in: {printed}");
    Ok(())
}

fn expect_failure<T>(result: anyhow::Result<T>, part: &str) -> anyhow::Result<()> {
    expect_text(&result.err().map_or("a success".into(), |error| format!("{error:#}")), part)
}
