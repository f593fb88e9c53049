//! The steps that say from which registry a fleet has the service. Gateways do not know that.

use rialto_control::liveness::AgentReport;
use rialto_types::api::{ExplainStep, Explanation};
use rialto_types::id::ClusterName;
use rialto_types::resource::service::ServiceOrigin;

/// Adds one step for each origin, after the step that resolves the name.
pub fn add_origins(
    explanation: &mut Explanation,
    origins: &[(&ClusterName, &ServiceOrigin)],
    agents: &[AgentReport],
) {
    let steps = origins.iter().map(|(cluster, origin)| {
        let agent = agents.iter().find(|agent| agent.cluster == **cluster);
        let failure = agent.and_then(|agent| agent.examined.as_ref()?.source_failure(origin));
        let failure = failure.map(|why| format!(", which is failing: {why}")).unwrap_or_default();
        ExplainStep {
            stage: "source".into(),
            text: format!("{cluster} has it as {origin}{failure}"),
        }
    });
    let name = explanation.steps.iter().position(|step| step.stage == "name");
    let at = name.map_or(0, |at| at + 1);
    explanation.steps.splice(at..at, steps);
}
