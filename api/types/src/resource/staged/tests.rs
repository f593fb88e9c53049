use super::*;

/// `NAME=VALUE;...`, with names after `rialto.dev/`.
fn plan(text: &str) -> Result<Option<StagedPlan>, FieldError> {
    let pairs = text.split(';').filter_map(|pair| pair.split_once('='));
    let pairs = pairs.map(|(name, value)| (format!("rialto.dev/{name}"), value.to_owned()));
    StagedPlan::from_annotations(&pairs.collect())
}

#[test]
fn annotations_give_a_plan() {
    assert_eq!(plan("other=1"), Ok(None));
    let text = "stages=east, west + north ,rest\r\n;stage-every=1m;stage-revert-access=true;\
                stage-guards=errors<2%, denied<0.5%;stage-accept-denied=east";
    let plan = plan(text).expect("valid").expect("a plan");
    let expected = serde_json::json!({
        "stages": ["east", "west+north", "rest"], "every": "1m", "requests": 100,
        "guards": ["errors<2%", "denied<0.5%"], "revertAccess": true, "acceptDenied": ["east"],
    });
    assert_eq!(serde_json::to_value(&plan).expect("JSON"), expected);
    let stage_of = |name: &str| plan.stage_of(&name.parse().expect("a name"));
    assert_eq!(["east", "north", "south"].map(stage_of), [1, 2, 3]);
}

#[test]
fn a_bad_annotation_is_named() {
    for (text, field, reason) in [
        ("stages=", "stages", ""),
        ("stages=rest,east", "stages", "`rest` must be the last stage"),
        ("stages=east,west+east", "stages", "cluster east is named twice"),
        ("stages=east;stage-every=1s", "stages", "`every`: expected 10s to"),
        ("stages=east;stage-deadline=5m", "stages", "`deadline`: expected more than"),
        ("stages=east;stage-accept-denied=a b", "stages", "expected SPIFFE IDs"),
        ("stages=east;stage-guards=errors", "stage-guards", "is not a guard"),
        ("stages=east;stage-evry=1m", "stage-evry", "is unknown"),
        ("stage-every=1m", "stage-every", "needs the annotation"),
    ] {
        let error = plan(text).expect_err(text);
        assert_eq!(error.field, format!("metadata.annotations[rialto.dev/{field}]"), "{text}");
        assert!(error.reason.contains(reason), "{text}: {error}");
    }
}
