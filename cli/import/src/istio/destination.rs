//! DestinationRule to ServiceSubsets and TrafficPolicies.

use serde_json::{Value, json};

use super::mesh::{Mesh, NOT_EXPORTED, is_exported, subset_name};
use crate::input::{Field, Object};
use crate::inventory::ServiceKey;
use crate::output::{Draft, Output, import_ref, pruned, stem};

pub(super) fn convert(object: &Object<'_>, mesh: &mut Mesh<'_>, output: &mut Output) {
    let spec = object.spec();
    if spec.get("workloadSelector").exists() {
        return spec.refuse("has a `workloadSelector`, but policies apply to all callers");
    }
    let Some(service) = mesh.service(spec.get("host"), &object.namespace) else {
        return spec.refuse("`host` is neither a service nor the host of a converted ServiceEntry");
    };
    if !is_exported(object, &service.namespace) {
        return spec.refuse(NOT_EXPORTED);
    }
    if write_policy(spec.get("trafficPolicy"), &service, output) {
        mesh.affect(&service);
    }
    for subset in spec.get("subsets").items() {
        let name = subset_name(&service, &subset.get("name").text().unwrap_or_default());
        let key = ServiceKey::new(&service.namespace, &name).filter(|_| stem(&name) == name);
        let Some(key) = key.filter(|_| !output.has("ServiceSubset", &service.namespace, &name))
        else {
            subset.refuse(format!("`{name}` is not a valid name, or is that of another subset"));
            continue;
        };
        let labels = subset.get("labels").labels();
        if !subset.get("labels").is_clean() {
            subset.get("name").refuse("is not written, because it has refused labels");
            continue;
        }
        let selection = json!({ "service": service.name, "labels": labels });
        if let Err(error) =
            output.add(&Draft::new("ServiceSubset", &key.namespace, &name, selection))
        {
            subset.refuse(error.to_string());
            continue;
        }
        if mesh.inventory.services.contains_key(&key) {
            let difference = format!("the service `{key}` takes its place while it is exported");
            subset.get("name").approximate(difference);
        }
        if write_policy(subset.get("trafficPolicy"), &key, output) {
            mesh.affect(&service);
        }
    }
}

/// Returns whether it wrote a policy.
fn write_policy(policy: Field<'_>, target: &ServiceKey, output: &mut Output) -> bool {
    read_tls(policy.get("tls"));
    let balancer = policy.get("loadBalancer");
    read_locality(balancer.get("localityLbSetting"));
    let spec = json!({
        "balancing": section(balancing(balancer)),
        "breaker": section(breaker(policy.get("connectionPool"))),
        "ejection": section(ejection(policy.get("outlierDetection"))),
    });
    let Some(mut spec) = section(spec) else { return false };
    if output.has("TrafficPolicy", &target.namespace, &target.name) {
        policy.refuse(format!("another DestinationRule has a policy for `{target}`"));
        return false;
    }
    spec["targetRefs"] = json!([import_ref(&target.name)]);
    let added = output.add(&Draft::new("TrafficPolicy", &target.namespace, &target.name, spec));
    added.map_err(|error| policy.refuse(error.to_string())).is_ok()
}

/// `None` for a mapping in which nothing is set.
fn section(value: Value) -> Option<Value> {
    Some(pruned(value)).filter(|it| it.as_object().is_some_and(|map| !map.is_empty()))
}

fn read_tls(tls: Field<'_>) {
    match tls.get("mode").text().as_deref() {
        None | Some("DISABLE") => {}
        Some("ISTIO_MUTUAL") => tls.get("mode").approximate(
            "mutual TLS runs between the gateways; to a sidecar it needs a BackendTLSPolicy",
        ),
        Some(_) => tls.refuse("write a BackendTLSPolicy, or gateways connect in plain text"),
    }
}

fn balancing(balancer: Field<'_>) -> Value {
    let simple = balancer.get("simple");
    let algorithm = simple.text().and_then(|name| match name.as_str() {
        "RANDOM" => Some("Random"),
        "ROUND_ROBIN" => Some("RoundRobin"),
        "LEAST_REQUEST" | "LEAST_CONN" | "UNSPECIFIED" => Some("LeastRequest"),
        _ => simple.refused("expected `RANDOM`, `ROUND_ROBIN` or `LEAST_REQUEST`"),
    });
    let hash = balancer.get("consistentHash");
    let (header, cookie) = (hash.get("httpHeaderName").text(), hash.get("httpCookie"));
    cookie.get("ttl").refuse("Rialto does not set this cookie; use `sessionPersistence`");
    let cookie = cookie.get("name").text();
    let has_key = hash.get("useSourceIp").flag() == Some(true) || header.is_some();
    for table in ["minimumRingSize", "ringHash", "maglev"] {
        hash.get(table).leave_out("Rialto has one hashing algorithm");
    }
    let warmup = balancer.get("warmup").get("duration").duration();
    json!({
        "algorithm": if has_key || cookie.is_some() { Some("ConsistentHash") } else { algorithm },
        "header": header,
        "cookie": cookie,
        "slowStart": balancer.get("warmupDurationSecs").duration().or(warmup),
    })
}

fn breaker(pool: Field<'_>) -> Value {
    let limit = |field: Field<'_>, difference: &str| {
        field.approximate(difference);
        field.number().filter(|count| *count > 0)
    };
    let (tcp, http) = (pool.get("tcp"), pool.get("http"));
    let each = "counts at each destination gateway, not at each caller";
    let requests = limit(http.get("http2MaxRequests"), each);
    let pending = http.get("http1MaxPendingRequests");
    if requests.is_none() {
        pending.refuse("requests queue only above `http2MaxRequests`; set that too");
    }
    let only_tcp = format!("{each}, and only on ports that are carried as TCP");
    json!({
        "maxRequests": requests,
        "maxPending": requests.and_then(|_| limit(pending, each)),
        "maxConnections": limit(tcp.get("maxConnections"), &only_tcp),
        "idleTimeout": tcp.get("idleTimeout").duration().filter(|it| it != "0s"),
    })
}

fn ejection(detection: Field<'_>) -> Value {
    if !detection.exists() {
        return Value::Null;
    }
    detection.get("interval").leave_out("a gateway ejects an endpoint at once");
    let time = detection.get("baseEjectionTime");
    time.approximate("doubles with each ejection, up to 5 minutes");
    let errors = detection.get("consecutive5xxErrors");
    if errors.number() == Some(0) {
        errors.refuse("5xx responses always count; set a high number");
    }
    json!({
        "errors": errors.number().filter(|count| *count > 0),
        "breaks": detection.get("consecutiveLocalOriginFailures").number(),
        // Istio's defaults.
        "duration": time.duration().unwrap_or_else(|| "30s".into()),
        "maxPercent": detection.get("maxEjectionPercent").number().unwrap_or(10),
    })
}

fn read_locality(locality: Field<'_>) {
    if locality.get("enabled").flag() == Some(false) {
        locality.refuse("calls prefer their own cluster; set a FailoverPolicy's `weights`");
    }
    let difference = "calls stay in their cluster while it can serve, and then prefer their \
                      region; a FailoverPolicy sets another order";
    locality.get("failover").leave_out(difference);
    locality.get("failoverPriority").leave_out(difference);
    locality.get("distribute").refuse("names regions; set a FailoverPolicy's `weights` by cluster");
}
