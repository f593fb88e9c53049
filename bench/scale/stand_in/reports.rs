//! What the stand-ins report: services, endpoint health and traffic, all made up.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::Bytes;
use rialto_types::id::{InstanceId, SpiffeId};
use rialto_types::limits;
use rialto_types::report::{HealthSummary, ReportChange};
use rialto_types::resource::cluster::trust_domain;
use rialto_types::traffic::{LinkReport, TrafficCounts, TrafficKey, TrafficRecord, TrafficReport};
use serde_json::{Value, json};

use crate::plan::{self, Plan};

pub(super) fn gateway_id(number: usize) -> InstanceId {
    format!("gateway-{number}").parse().expect("a label")
}

pub(super) fn services(plan: &Plan, cluster: usize) -> anyhow::Result<Bytes> {
    let export = json!({ "ports": [{ "port": 80, "appProtocol": "http" }], "exported": true });
    let services = plan.exports_of(cluster).map(|it| (plan::service_name(it), &export));
    let gateways = (0..plan.gateways_of(cluster)).map(|number| {
        let address = format!("127.{}.{}.{}:7443", 200 + cluster / 256, cluster % 256, number + 1);
        json!({ "id": gateway_id(number), "address": address })
    });
    let report = ReportChange {
        cluster: plan::cluster_name(cluster),
        epoch: 1,
        base: None,
        revision: 1,
        namespaces: None,
        gateways: serde_json::from_value(gateways.collect::<Value>())?,
        services: serde_json::from_value(json!(services.collect::<BTreeMap<_, _>>()))?,
        removed: Vec::new(),
        virtual_ips: None,
    };
    Ok(serde_json::to_vec(&report)?.into())
}

/// Endpoints stay in their cluster, so the control plane gets only their numbers.
pub(super) fn health(plan: &Plan, cluster: usize) -> anyhow::Result<Bytes> {
    let total = u32::try_from(plan.endpoints_per_export())?;
    let summary = |it| HealthSummary {
        service: plan::service_name(it),
        port: 80,
        healthy: total,
        total,
        utilization_percent: None,
    };
    Ok(serde_json::to_vec(&plan.exports_of(cluster).map(summary).collect::<Vec<_>>())?.into())
}

/// Reports one gateway's share of its cluster's calls, and a link for each cluster that it calls.
pub(super) struct TrafficReporter {
    began: Instant,
    report: TrafficReport,
}

impl TrafficReporter {
    pub(super) fn new(plan: &Plan, cluster: usize, gateway: usize) -> Self {
        let calls = plan.calls_of(cluster).skip(gateway).step_by(plan.gateways_of(cluster));
        let calls: Vec<(usize, usize)> = calls.map(|it| (it, plan.exporters(it)[0])).collect();
        let links = calls.iter().filter(|(_, to)| *to != cluster).map(|(_, to)| (*to, link(*to)));
        let report = TrafficReport {
            epoch: 1,
            entries: calls.iter().map(|(service, to)| record(cluster, *service, *to)).collect(),
            links: links.collect::<BTreeMap<_, _>>().into_values().collect(),
            ..TrafficReport::default()
        };
        Self { began: Instant::now(), report }
    }

    pub(super) fn next_report(&mut self) -> Bytes {
        let now_ms = u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX);
        let span_ms = now_ms.saturating_sub(self.report.end_ms).max(1);
        self.report.end_ms += span_ms;
        self.report.span_ms =
            span_ms.min(u64::try_from(limits::TRAFFIC_SPAN_MAX.as_millis()).unwrap_or(0));
        self.report.to_json().into()
    }
}

fn record(cluster: usize, service: usize, to: usize) -> TrafficRecord {
    let service = plan::service_name(service);
    let domain = trust_domain(&plan::cluster_name(cluster));
    let caller =
        SpiffeId::workload(&domain, &service.namespace, &"client".parse().expect("a name"));
    let mut counts = TrafficCounts {
        requests: 20,
        bytes_from_client: 6_000,
        bytes_to_client: 40_000,
        ..TrafficCounts::default()
    };
    (1..=20).for_each(|millis| counts.latency.record(Duration::from_millis(millis)));
    let (backend, cluster) = (Some(service.clone()), Some(plan::cluster_name(to)));
    TrafficRecord { key: TrafficKey { service, backend, cluster, caller: Some(caller) }, counts }
}

fn link(to: usize) -> LinkReport {
    LinkReport {
        cluster: plan::cluster_name(to),
        gateway: gateway_id(0),
        connections: 2,
        round_trip_us: 20_000,
        packets_sent: 1_000,
        packets_lost: 0,
        carried: None,
        relay: None,
    }
}
