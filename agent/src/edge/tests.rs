use rialto_types::snapshot::RouteRule;

use super::*;

fn rule(source: &str, port: u16) -> Arc<EdgeRule> {
    let rule = RouteRule { source: source.into(), port: Some(port), ..RouteRule::default() };
    let (backends, mirrors, guards) = Default::default();
    Arc::new(EdgeRule { rule, backends, mirrors, guards })
}

#[test]
fn a_rule_that_was_compiled_again_is_shared_only_if_it_is_equal() {
    let earlier = [rule("a", 1), rule("a", 2), rule("b", 1)];
    let rules = [rule("new", 1), rule("a", 2), rule("b", 3)];
    let shared = share_equal(&rules, &earlier);
    assert_eq!(shared, rules);
    let origin = |rule| earlier.iter().position(|it| Arc::ptr_eq(it, rule));
    assert_eq!(Vec::from_iter(shared.iter().map(origin)), [None, Some(1), None]);
}
