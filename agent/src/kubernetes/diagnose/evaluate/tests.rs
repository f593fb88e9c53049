use super::*;

fn rule(group: &str, resource: &str, name: Option<&str>, verbs: &[&str]) -> RbacRule {
    let owned = |texts: &[&str]| texts.iter().map(ToString::to_string).collect();
    RbacRule {
        verbs: owned(verbs),
        api_groups: owned(&[group]),
        resources: owned(&[resource]),
        resource_names: name.into_iter().map(str::to_owned).collect(),
    }
}

fn seen(own: &str, shown: &str) -> SourceAddresses {
    SourceAddresses {
        own: own.parse().expect("an address"),
        observed: shown.parse().expect("an address"),
    }
}

/// A healthy cluster.
fn facts() -> ClusterFacts {
    let granted = READ_RULES.iter().chain(WRITE_RULES);
    let mut rules: Vec<RbacRule> =
        granted.map(|(group, resource, verbs)| rule(group, resource, None, verbs)).collect();
    rules.push(rule("", "secrets", Some("rialto-agent"), &["get", "patch"]));
    rules.push(rule("coordination.k8s.io", "leases", Some("rialto-agent"), &["get", "patch"]));
    ClusterFacts {
        mode: AgentMode::Control,
        secret: "rialto-agent".into(),
        lease: "rialto-agent".into(),
        rules: Ok(rules),
        mcs_versions: Ok(vec!["v1beta1".into(), "v1alpha1".into()]),
        dns_forwarding: Some(Ok(ForwardingStatus::Forwarded)),
        sources: Some(Ok(vec![seen("10.0.0.7", "10.0.0.7")])),
        unaddressed: Vec::new(),
        imports: Some(ImportHealth::default()),
        unreached: Vec::new(),
    }
}

/// The findings that report a problem, as `LEVEL ABOUT: TEXT`.
fn check(facts: &ClusterFacts, expected: &[&str]) {
    let bad = evaluate(facts).into_iter().filter(|finding| finding.level != FindingLevel::Good);
    let reported: Vec<String> = bad
        .map(|Finding { about, level, text, fix, .. }| {
            let wants_fix = level != FindingLevel::Unknown;
            assert_eq!(fix.is_some(), wants_fix, "{text} says what to do");
            format!("{level:?} {about}: {text}")
        })
        .collect();
    assert_eq!(reported, expected);
}

#[test]
fn a_healthy_cluster_needs_no_action() {
    check(&facts(), &[]);
    assert_eq!(evaluate(&facts()).len(), 6);
    let watching = ClusterFacts {
        mode: AgentMode::Observe,
        dns_forwarding: None,
        sources: None,
        imports: None,
        ..facts()
    };
    assert_eq!(evaluate(&watching).len(), 3, "names and callers do not matter there");
}

#[test]
fn missing_permissions_are_reported() {
    let mut rules = facts().rules.expect("all of them");
    rules.retain(|rule| rule.resources != ["pods"] && rule.resources != ["secrets"]);
    rules.push(rule("", "secrets", Some("another"), &["get", "patch"]));
    rules.push(rule("", "pods", None, &["list"]));
    let reported =
        "Failed permissions: the agent may not watch pods; get, patch secrets `rialto-agent`";
    check(&ClusterFacts { rules: Ok(rules), ..facts() }, &[reported]);
    check(&ClusterFacts { rules: Ok(vec![rule("*", "*", None, &["*"])]), ..facts() }, &[]);
}

#[test]
fn a_check_that_could_not_run_is_not_reported_as_ok() {
    let facts = ClusterFacts {
        rules: Err(Unchecked("it is silent".into())),
        mcs_versions: Err(Unchecked("it is silent".into())),
        dns_forwarding: Some(Err(Unchecked("10.0.0.10:53 did not answer in time".into()))),
        sources: Some(Err(Unchecked("no answer in time".into()))),
        ..facts()
    };
    check(
        &facts,
        &[
            "Unknown permissions: could not be checked: it is silent",
            "Unknown ServiceExports: could not be checked: it is silent",
            "Unknown names: could not be checked: 10.0.0.10:53 did not answer in time",
            "Unknown source addresses: could not be checked: no answer in time",
        ],
    );
}

#[test]
fn an_unsupported_cluster_is_reported() {
    let facts = ClusterFacts {
        mcs_versions: Ok(vec!["v1".into()]),
        dns_forwarding: Some(Ok(ForwardingStatus::NxDomain)),
        sources: Some(Ok(vec![seen("10.0.0.7", "10.0.0.7"), seen("10.0.0.7", "10.0.0.1")])),
        unaddressed: vec!["rialto-gateway-1".parse().expect("an id")],
        ..facts()
    };
    check(
        &facts,
        &[
            "Failed ServiceExports: the cluster serves the CRD in v1, which this release does not \
             support",
            "Failed gateway addresses: the platform gave no address to the Service of \
             rialto-gateway-1",
            "Failed names: the cluster's DNS does not forward clusterset.local: pods reach no \
             service of another cluster by name",
            "Failed source addresses: a gateway saw 10.0.0.1 instead of 10.0.0.7: callers are \
             unknown, and no rule that allows by identity matches them",
        ],
    );
}

#[test]
fn other_controllers_that_create_imports_are_reported() {
    let stopped = Some("`other-mcs` makes ServiceImports here, such as shop/web".to_owned());
    let imports = Some(ImportHealth { stop_reason: stopped, ..ImportHealth::default() });
    let reported = "Failed ServiceImports: `other-mcs` makes ServiceImports here, such as shop/web, so \
                the agent writes none";
    check(&ClusterFacts { imports, ..facts() }, &[reported]);
}

#[test]
fn unsupported_ports_are_reported_up_to_a_limit() {
    let left_off = (0..10).map(|at| format!("shop/web-{at} sctp 53/SCTP")).collect();
    let imports = Some(ImportHealth { unsupported: left_off, ..ImportHealth::default() });
    let bad = evaluate(&ClusterFacts { imports, ..facts() });
    let finding = bad.iter().find(|it| it.about == "ServiceImports").expect("one");
    assert_eq!(finding.level, FindingLevel::Warning);
    assert!(finding.text.starts_with("gateways carry TCP and UDP only: shop/web-0 sctp 53/SCTP, "));
    assert!(finding.text.ends_with("and 2 more are unreachable"), "{}", finding.text);
}

#[test]
fn headless_services_need_pod_networks_that_are_routed() {
    let west: ClusterName = "west".parse().expect("a cluster");
    let pod: SocketAddr = "10.2.0.1:42".parse().expect("an address");
    let imports =
        Some(ImportHealth { sample_pods: [(west.clone(), pod)].into(), ..ImportHealth::default() });
    let reached = ClusterFacts { imports, ..facts() };
    check(&reached, &[]);
    assert_eq!(evaluate(&reached).len(), 7);
    let reported = "Warning headless services: pods of west (10.2.0.1:42) are unreachable from this \
                cluster, and so are their headless services";
    check(&ClusterFacts { unreached: vec![(west, pod)], ..reached }, &[reported]);
}
