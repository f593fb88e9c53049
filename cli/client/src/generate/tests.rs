use super::*;

/// `UPDATE_EXPECT=1` rewrites the chart's copy.
#[test]
fn the_chart_has_the_generated_crds() {
    let Ok(generated) = crds() else { panic!("the CRDs cannot be written as YAML") };
    expect_test::expect_file!["../../../../deploy/helm/rialto/files/policy-crds.yaml"]
        .assert_eq(&generated);
}
