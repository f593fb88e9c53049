use expect_test::{Expect, expect};

use super::*;

/// The relevant ConfigMaps of kube-system, as a YAML list.
fn found(maps: &str) -> DnsSetup {
    let maps: Vec<ConfigMap> = serde_saphyr::from_str(maps).expect("ConfigMaps");
    let named = maps.into_iter().map(|map| (map.metadata.name.clone().expect("a name"), map));
    DnsSetup { maps: named.collect(), ..DnsSetup::default() }
}

fn tell(found: &DnsSetup) -> String {
    match manual_steps(found, &forwarding()) {
        None => "ours to write\n".into(),
        Some(ManualSteps { why, instructions: what }) => format!("{why}\n\n{what}"),
    }
}

fn check(found: &DnsSetup, expected: &Expect) {
    expected.assert_eq(&tell(found));
}

/// A ConfigMap with the usual Corefile, plus `more` inside its block and `after` after it.
fn coredns(name: &str, labels: &str, more: &str, after: &str) -> String {
    let blocks = format!(
        ".:53 {{\n    errors\n    kubernetes cluster.local in-addr.arpa ip6.arpa {{\n        \
         pods insecure\n    }}\n    forward . /etc/resolv.conf\n    cache 30\n    reload\n    \
         {more}\n}}\n{after}\n"
    );
    let metadata = format!("{{name: {name}, labels: {{{labels}}}}}");
    format!("- metadata: {metadata}\n  data: {{Corefile: {}}}\n", json!(blocks))
}

#[test]
fn an_unmanaged_corefile_is_edited_directly() {
    let ours = expect!["ours to write\n"];
    // kubeadm, kind, Talos.
    check(&found(&coredns("coredns", "", "", "")), &ours);
    // minikube.
    let kept = "addonmanager.kubernetes.io/mode: EnsureExists";
    check(&found(&coredns("coredns", kept, "", "")), &ours);
    let snippet = "(logged) {\n    log\n}\nexample.org {\n    import logged\n}";
    check(&found(&coredns("coredns", "", "import logged", snippet)), &ours);
    // Created by hand, and not read by anything.
    let unread = coredns("coredns", "", "", "") + "- metadata: {name: coredns-custom}\n";
    check(&found(&unread), &ours);
}

#[test]
fn a_managed_corefile_works_with_and_without_a_custom_config_map() {
    let custom = expect![[r#"
        the platform manages CoreDNS and reads extra blocks from `coredns-custom`

        kubectl apply --server-side --force-conflicts --filename - <<'END'
        apiVersion: v1
        kind: ConfigMap
        metadata: {name: coredns-custom, namespace: kube-system}
        data:
          rialto.server: |
            clusterset.local:53 {
                errors
                forward . 10.0.0.9
            }
        END
        kubectl --namespace kube-system rollout restart deployment coredns
    "#]];
    let more = "import /etc/coredns/custom/*.override";
    let after = "import /etc/coredns/custom/*.server";
    let k3s = coredns("coredns", "objectset.rio.cattle.io/hash: bce283", more, after);
    check(&found(&k3s), &custom);
    let more = "import custom/*.override";
    let after = "import custom/*.server";
    let aks = coredns("coredns", "addonmanager.kubernetes.io/mode: Reconcile", more, after);
    check(&found(&(aks + "- metadata: {name: coredns-custom}\n")), &custom);
    let linode = coredns("coredns-base", "", "import custom/*.include", after);
    check(&found(&linode), &custom);
}

#[test]
fn a_node_local_dns_cache_is_reported_by_name() {
    let cache = |name: &str| {
        let own = "bind 169.254.25.10\n    health 169.254.25.10:9254";
        found(&(coredns("coredns", "", "", "") + &coredns(name, "", own, "")))
    };
    // Kubespray's, and the one of Kubernetes' own add-on.
    check(
        &cache("nodelocaldns"),
        &expect![[r#"
        pods ask a cache on their node, which forwards other names past CoreDNS

        Add this block to the Corefile of the ConfigMap `nodelocaldns` in kube-system, and restart the DaemonSet of that name:

        clusterset.local:53 {
            errors
            bind 169.254.25.10
            forward . 10.0.0.9
        }
    "#]],
    );
    let renamed = tell(&cache("nodelocaldns")).replace("nodelocaldns", "node-local-dns");
    assert_eq!(tell(&cache("node-local-dns")), renamed);
}

#[test]
fn kube_dns_gets_a_stub_domain_that_its_caches_also_use() {
    let stubs = r#"
- metadata: {name: kube-dns}
  data: {stubDomains: '{"corp.example": ["10.1.0.53"]}'}
"#;
    let gke = DnsSetup { kube_dns: true, ..found(stubs) };
    let expected = expect![[r#"
        the cluster's DNS is kube-dns, not CoreDNS

        kubectl apply --server-side --force-conflicts --filename - <<'END'
        apiVersion: v1
        kind: ConfigMap
        metadata: {name: kube-dns, namespace: kube-system}
        data:
          stubDomains: |
            {"clusterset.local":["10.0.0.9"],"corp.example":["10.1.0.53"]}
        END
    "#]];
    check(&gke, &expected);
    let cached = stubs.to_owned() + &coredns("node-local-dns", "", "bind 169.254.20.10", "");
    check(&DnsSetup { kube_dns: true, ..found(&cached) }, &expected);
}

#[test]
fn other_platforms_get_manual_instructions() {
    let reconciled = coredns("coredns", "addonmanager.kubernetes.io/mode: Reconcile", "", "");
    check(
        &found(&reconciled),
        &expect![[r#"
            an add-on manager overwrites the configuration

            Put this block where the add-on manager takes its Corefile from, or write it anyway with `--force` (it may be taken out again):

            clusterset.local:53 {
                errors
                forward . 10.0.0.9
            }
        "#]],
    );
    let eks = coredns("coredns", "eks.amazonaws.com/component: coredns", "", "");
    check(
        &found(&eks),
        &expect![[r#"
            EKS may overwrite the configuration

            If CoreDNS is an add-on of EKS (`aws eks describe-addon --addon-name coredns`), give it a `corefile` with this block in front (`aws eks update-addon --configuration-values`); if you run it yourself, `--force` writes it:

            clusterset.local:53 {
                errors
                forward . 10.0.0.9
            }
        "#]],
    );
    check(
        &DnsSetup::default(),
        &expect![[r#"
        there is no ConfigMap `coredns` in kube-system

        Forward `clusterset.local` to 10.0.0.9, without a cache; in CoreDNS:

        clusterset.local:53 {
            errors
            forward . 10.0.0.9
        }
    "#]],
    );
}

#[test]
fn no_patch_replaces_a_list_of_servers() {
    let found = DnsSetup { openshift: true, ..DnsSetup::default() };
    let reported = manual_steps(&found, &forwarding()).expect("OpenShift writes");
    let patches: Vec<Value> = reported
        .instructions
        .split('\'')
        .skip(1)
        .step_by(2)
        .map(|patch| serde_json::from_str(patch).expect("JSON"))
        .collect();
    let [added, begun] = &patches[..] else { panic!("{}", reported.instructions) };
    assert_eq!(added[0]["path"], "/spec/servers/-");
    assert_eq!(begun[0], json!({"op": "test", "path": "/spec/servers", "value": null}));
    assert_eq!(begun[1]["value"][0], added[0]["value"]);
}

fn forwarding() -> Forwarding {
    Forwarding { proxies: [10, 0, 0, 9].into(), hostnames: BTreeSet::new() }
}
