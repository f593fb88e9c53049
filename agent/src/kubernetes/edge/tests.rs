use std::collections::HashMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rialto_types::id::Timestamp;
use serde_json::{Value, json};

use super::cache::{EdgeKind, Source};
use super::*;
use crate::kubernetes::reflector::Delta;
use crate::kubernetes::statements::{CONTROLLER, items};

const GATEWAY: &str = "/apis/gateway.networking.k8s.io/v1/namespaces/shop/gateways/public";

#[test]
fn a_gateway_gets_a_restricted_deployment_a_service_and_an_account() {
    let mut cache = cluster(&[]);
    let mut object = gateway(json!({"name": "shop"}));
    let labels = json!({"team": "a", "app.kubernetes.io/name": "x", "rialto.dev/gateway": "x"});
    object["spec"]["infrastructure"] = json!({"labels": labels, "annotations": {"note": "b"}});
    put(&mut cache, EdgeKind::Gateway, object);
    let objects = objects(&planned(&cache, 0));
    assert_eq!(kinds(&objects), ["ServiceAccount", "Service", "Deployment"]);
    for object in &objects {
        let metadata = &object["metadata"];
        assert_eq!(metadata["name"], "public-rialto");
        assert_eq!(metadata["ownerReferences"][0]["uid"], "u1");
        assert_eq!(metadata["annotations"]["note"], "b");
        assert_eq!(metadata["labels"]["team"], "a");
        assert_eq!(metadata["labels"]["app.kubernetes.io/name"], "rialto-edge");
        assert!(metadata["labels"]["rialto.dev/gateway"].is_null());
    }
    let port = json!({"name": "tcp-443", "protocol": "TCP", "port": 443, "targetPort": 443});
    assert_eq!(objects[1]["spec"]["ports"], json!([port]));
    let pod = &objects[2]["spec"]["template"]["spec"];
    assert_eq!(pod["automountServiceAccountToken"], false);
    assert_eq!(pod["securityContext"]["runAsNonRoot"], true);
    assert_eq!(pod["containers"][0]["securityContext"]["capabilities"]["drop"], json!(["ALL"]));
    let secret = &pod["volumes"][3]["projected"]["sources"][0]["secret"];
    assert_eq!(secret["name"], "shop");
    assert_eq!(secret["items"][1]["path"], "shop/shop/tls.key");
}

#[test]
fn a_status_is_written_on_transitions_only_and_keeps_other_conditions() {
    let mut cache = cluster(&[]);
    let mut object = gateway(json!({"name": "shop"}));
    let foreign = json!({"type": "example.com/Dns", "status": "True"});
    object["status"] = json!({"conditions": [foreign]});
    put(&mut cache, EdgeKind::Gateway, object.clone());
    let plan = planned(&cache, 0);
    object["status"] = plan.statuses[GATEWAY]["status"].clone();
    assert_eq!(object["status"]["conditions"][0], foreign);
    assert_eq!(reason(&object["status"], "Programmed"), "Pending");
    put(&mut cache, EdgeKind::Gateway, object);
    assert!(!planned(&cache, 9_000).statuses.contains_key(GATEWAY));

    let [_, mut service, mut deployment]: [Value; 3] = objects(&plan).try_into().expect("three");
    deployment["status"] = json!({"readyReplicas": 1});
    put(&mut cache, EdgeKind::Deployment, deployment.clone());
    let status = |cache: &EdgeCache| planned(cache, 0).statuses[GATEWAY]["status"].clone();
    assert_eq!(reason(&status(&cache), "Programmed"), "AddressNotAssigned");
    service["status"] = json!({"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}});
    put(&mut cache, EdgeKind::Service, service);
    assert_eq!(reason(&status(&cache), "Programmed"), "Programmed");
    assert_eq!(status(&cache)["addresses"], json!([{"type": "IPAddress", "value": "192.0.2.1"}]));

    for (ready, updated, expected) in [(2, 1, "Pending"), (3, 1, "Pending"), (2, 3, "Programmed")] {
        deployment["status"] =
            json!({"replicas": 3, "updatedReplicas": updated, "readyReplicas": ready});
        put(&mut cache, EdgeKind::Deployment, deployment.clone());
        assert_eq!(reason(&status(&cache), "Programmed"), expected);
    }
    let mut programmed = gateway(json!({"name": "shop"}));
    programmed["status"] = status(&cache);
    deployment["metadata"]["generation"] = json!(2);
    put(&mut cache, EdgeKind::Deployment, deployment);
    assert_eq!(reason(&status(&cache), "Programmed"), "Pending");
    put(&mut cache, EdgeKind::Gateway, programmed);
    assert!(!planned(&cache, 0).statuses.contains_key(GATEWAY), "scaling changes no status");

    put(&mut cache, EdgeKind::Gateway, gateway(json!({"name": "not-yet-mounted"})));
    assert_eq!(reason(&status(&cache), "Programmed"), "Pending");
}

#[test]
fn a_secret_is_copied_only_while_it_is_granted_and_valid() {
    let mut cache = cluster(&["shop", "certs"]);
    put(&mut cache, EdgeKind::Gateway, gateway(json!({"name": "shop", "namespace": "certs"})));
    put(&mut cache, EdgeKind::Secret, secret());
    let listener =
        |plan: &Plan| reason(&plan.statuses[GATEWAY]["status"]["listeners"][0], "ResolvedRefs");
    assert_eq!(listener(&planned(&cache, 0)), "RefNotPermitted");
    assert!(!kinds(&objects(&planned(&cache, 0))).contains(&"Secret"));

    put(&mut cache, EdgeKind::ReferenceGrant, grant("Gateway"));
    let copy = objects(&planned(&cache, 0)).remove(0);
    assert_eq!(copy["kind"], "Secret");
    assert_eq!(copy["metadata"]["namespace"], "shop");
    put(&mut cache, EdgeKind::Secret, copy);
    assert!(planned(&cache, 0).obsolete.is_empty());

    put(&mut cache, EdgeKind::ReferenceGrant, grant("HTTPRoute"));
    assert_eq!(planned(&cache, 0).obsolete.len(), 1);

    put(&mut cache, EdgeKind::ReferenceGrant, grant("Gateway"));
    let mut mismatched = secret();
    mismatched["data"]["tls.key"] = secret()["data"]["tls.key"].clone();
    put(&mut cache, EdgeKind::Secret, mismatched);
    assert_eq!(listener(&planned(&cache, 0)), "InvalidCertificateRef");
}

#[test]
fn a_rejected_gateway_keeps_its_objects_and_one_of_another_class_loses_them() {
    let mut cache = cluster(&[]);
    let mut object = gateway(json!({"name": "shop"}));
    put(&mut cache, EdgeKind::Gateway, object.clone());
    let service = objects(&planned(&cache, 0)).remove(1);
    put(&mut cache, EdgeKind::Service, service);
    object["spec"]["listeners"] = json!([]);
    put(&mut cache, EdgeKind::Gateway, object.clone());
    let plan = planned(&cache, 0);
    assert!(plan.objects.is_empty() && plan.obsolete.is_empty());
    assert_ne!(reason(&plan.statuses[GATEWAY]["status"], "Accepted"), "Accepted");

    let class = json!({"metadata": {"name": "other"}, "spec": {"controllerName": "example.com/x"}});
    put(&mut cache, EdgeKind::GatewayClass, class);
    object["spec"]["gatewayClassName"] = json!("other");
    put(&mut cache, EdgeKind::Gateway, object);
    let plan = planned(&cache, 0);
    assert!(plan.obsolete.keys().eq(["/api/v1/namespaces/shop/services/public-rialto"]));
    assert!(!plan.statuses.contains_key(GATEWAY));
}

#[test]
fn without_its_class_only_a_running_gateway_is_served() {
    let mut cache = cluster(&[]);
    put(&mut cache, EdgeKind::Gateway, gateway(json!({"name": "shop"})));
    let before = objects(&planned(&cache, 0));
    let deleted = WatchUpdate::Changed(Delta::Deleted(("".into(), "rialto".into())));
    cache.handle(&Source { kind: EdgeKind::GatewayClass, namespace: Box::default() }, deleted);
    assert!(planned(&cache, 0).objects.is_empty());

    put(&mut cache, EdgeKind::Service, before[1].clone());
    let plan = planned(&cache, 0);
    assert_eq!(objects(&plan), before);
    assert!(plan.obsolete.is_empty());
}

#[test]
fn a_stopping_pod_stays_in_service_for_its_handover_and_may_finish_its_drain() {
    let mut cache = cluster(&[]);
    put(&mut cache, EdgeKind::Gateway, gateway(json!({"name": "shop"})));
    let longer = json!({"config": {"handoverTimeMax": "1m", "drainTimeMax": "2m"}});
    for (config, failures, grace) in [(json!({}), 23, 355), (longer, 63, 490)] {
        let config = serde_json::from_value(config).expect("valid");
        let deployment = objects(&planned_with(&cache, &config, 0)).remove(2);
        let pod = &deployment["spec"]["template"]["spec"];
        assert_eq!(pod["containers"][0]["readinessProbe"]["failureThreshold"], failures);
        assert_eq!(pod["terminationGracePeriodSeconds"], grace);
    }
}

#[test]
fn a_disruption_budget_covers_the_pods_of_one_gateway() {
    let mut cache = cluster(&[]);
    put(&mut cache, EdgeKind::Gateway, gateway(json!({"name": "shop"})));
    let config = EdgePodsConfig { disruption_budget: true, ..EdgePodsConfig::default() };
    let objects = objects(&planned_with(&cache, &config, 0));
    assert_eq!(kinds(&objects[2..]), ["PodDisruptionBudget", "Deployment"]);
    assert_eq!(objects[2]["spec"]["selector"], objects[3]["spec"]["selector"]);
}

#[test]
fn pull_secrets_are_copied_only_into_listed_namespaces_and_deleted_when_unused() {
    let config = json!({"pod": {"imagePullSecrets": [{"name": "registry"}]}});
    let config = serde_json::from_value(config).expect("valid");
    let [unlisted, mut listed] = ["other", "shop"].map(|namespace| {
        let mut cache = cluster(&[namespace]);
        let mut object = gateway(json!({}));
        object["spec"]["listeners"] = json!([{"name": "http", "port": 80, "protocol": "HTTP"}]);
        put(&mut cache, EdgeKind::Gateway, object);
        cache.pull_secrets = vec![b"{}".to_vec()];
        cache
    });
    let plan = planned_with(&unlisted, &config, 0);
    assert!(!kinds(&objects(&plan)).contains(&"Secret"));
    assert!(plan.statuses[GATEWAY].to_string().contains("edge.copyImagePullSecrets"));

    let [_, _, copy, deployment]: [Value; 4] =
        objects(&planned_with(&listed, &config, 0)).try_into().expect("four");
    let named = &deployment["spec"]["template"]["spec"]["imagePullSecrets"];
    assert_eq!(*named, json!([{"name": copy["metadata"]["name"]}]));
    put(&mut listed, EdgeKind::PullSecret, copy);
    assert!(planned(&listed, 0).obsolete.is_empty());
    listed.pull_secrets.clear();
    assert_eq!(planned(&listed, 0).obsolete.len(), 1);
}

#[test]
fn a_class_is_accepted_with_sorted_features() {
    let plan = planned(&cluster(&[]), 0);
    let path = "/apis/gateway.networking.k8s.io/v1/gatewayclasses/rialto";
    let status = &plan.statuses[path]["status"];
    assert_eq!(reason(status, "Accepted"), "Accepted");
    let features = items(&status["supportedFeatures"]);
    assert!(!features.is_empty() && features.iter().map(|it| it["name"].as_str()).is_sorted());
}

/// A listed cluster with Rialto's class, whose agent reads the Secrets of these namespaces.
fn cluster(secret_namespaces: &[&str]) -> EdgeCache {
    let namespaces: Vec<_> =
        secret_namespaces.iter().map(|it| it.parse().expect("valid")).collect();
    let mut cache = EdgeCache::new(&namespaces);
    for source in cache.unlisted() {
        assert!(!cache.is_complete());
        cache.handle(&source, WatchUpdate::Changed(Delta::All(HashMap::new())));
    }
    let class = json!({"metadata": {"name": "rialto"}, "spec": {"controllerName": CONTROLLER}});
    put(&mut cache, EdgeKind::GatewayClass, class);
    cache
}

fn put(cache: &mut EdgeCache, kind: EdgeKind, object: Value) {
    let object: EdgeObject = serde_json::from_value(object).expect("readable");
    let update = WatchUpdate::Changed(Delta::Put(object.identify().0, object));
    cache.handle(&Source { kind, namespace: Box::default() }, update);
}

fn gateway(certificate: Value) -> Value {
    let tls = json!({"certificateRefs": [certificate]});
    json!({
        "metadata": {"namespace": "shop", "name": "public", "uid": "u1", "generation": 1},
        "spec": {
            "gatewayClassName": "rialto",
            "listeners": [{"name": "https", "port": 443, "protocol": "HTTPS", "tls": tls}],
        },
    })
}

fn grant(kind: &str) -> Value {
    let from = json!({"group": "gateway.networking.k8s.io", "kind": kind, "namespace": "shop"});
    json!({
        "metadata": {"namespace": "certs", "name": "shop"},
        "spec": {"from": [from], "to": [{"group": "", "kind": "Secret"}]},
    })
}

fn secret() -> Value {
    let made = rcgen::generate_simple_self_signed(["shop.example.com".to_owned()]).expect("made");
    let pem = |label: &str, der: &[u8]| {
        let text = STANDARD.encode(der);
        STANDARD.encode(format!("-----BEGIN {label}-----\n{text}\n-----END {label}-----\n"))
    };
    let certificate = pem("CERTIFICATE", made.cert.der());
    let key = pem("PRIVATE KEY", &made.signing_key.serialize_der());
    json!({
        "metadata": {"namespace": "certs", "name": "shop"},
        "data": {"tls.crt": certificate, "tls.key": key},
    })
}

fn planned(cache: &EdgeCache, unix_ms: u64) -> Plan {
    planned_with(cache, &EdgePodsConfig::default(), unix_ms)
}

fn planned_with(cache: &EdgeCache, config: &EdgePodsConfig, unix_ms: u64) -> Plan {
    let inputs = inputs::collect(cache);
    let cluster = "east".parse().expect("a name");
    let agent_address = "agent:9905";
    let context = PodContext { config, cluster: &cluster, agent_address, anchor: "00".into() };
    let now = Timestamp::from_unix_ms(unix_ms);
    plan::build(
        cache,
        &inputs,
        &rialto_routing::edge::compile(&inputs),
        &context,
        &Failures::new(),
        now,
    )
}

fn objects(plan: &Plan) -> Vec<Value> {
    plan.objects.values().flatten().map(|(_, object)| object.clone()).collect()
}

fn kinds(objects: &[Value]) -> Vec<&str> {
    objects.iter().filter_map(|object| object["kind"].as_str()).collect()
}

fn reason(holder: &Value, kind: &str) -> String {
    let condition = items(&holder["conditions"]).iter().find(|it| it["type"] == kind);
    condition.and_then(|it| it["reason"].as_str()).expect("a condition").to_owned()
}
