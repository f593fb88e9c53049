//! Builds the report for the agents: the services, their health, and what is wrong on this host.

use std::net::Ipv4Addr;

use futures::future::join_all;
use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::fleet::{HostReport, HostService};
use rialto_types::local::LocalCaller;
use rialto_types::resource::host::NamePattern;
use rialto_wire::identity;
use rialto_wire::probe::probe_tcp;
use rialto_wire::starvation;
use tokio::time::timeout;

use crate::limits;
use crate::outbound::is_refusal;
use crate::state::HostState;
use crate::workloads::Workloads;

pub(crate) async fn refresh(host: &HostState) {
    let path = host.config.workloads.clone();
    let Ok(read) = tokio::task::spawn_blocking(move || Workloads::read(&path)).await else {
        return;
    };
    let unreadable = read.map(|it| host.workloads.replace(it)).err().map(|error| {
        Finding::new("workloads", FindingLevel::Failed, format!("{error:#}")).with_fix(
            match *host.workloads.borrow() == Workloads::default() {
                true => "correct it; the host has no callers or services meanwhile",
                false => "correct it; its last good version stays in use until a restart",
            },
        )
    });
    host.gateways.recheck_callers(&host.workloads.borrow());
    let mut services = host.workloads.borrow().services.clone();
    join_all(services.values_mut().map(probe)).await;
    let findings: Vec<_> =
        unreadable.into_iter().chain(findings(host)).map(Finding::truncated).collect();
    host.admin.report.send_if_modified(|report| {
        for new in findings.iter().filter(|it| !report.findings.contains(it)) {
            tracing::warn!(about = new.about, "{}", new.text);
        }
        let trust = host.tls.identity.trust_digest();
        let next =
            HostReport { services, findings, trust, zone: host.config.zone.clone(), ..*report };
        std::mem::replace(report, next) != *report
    });
}

/// A server whose backlog is full keeps the probe waiting, and is busy rather than down.
async fn probe(service: &mut HostService) {
    let Some((_, target)) = service.ports.first() else { return };
    let probing = probe_tcp((Ipv4Addr::LOCALHOST, target.get()).into());
    service.is_up = !matches!(timeout(limits::SERVER_PROBE_TIME_MAX, probing).await, Ok(Err(_)));
}

fn findings(host: &HostState) -> Vec<Finding> {
    let (workloads, grant) = (host.workloads.borrow(), host.grant.borrow());
    let mut all = host.tls.identity.findings(identity::now());
    all.extend(starvation::finding());
    all.extend(host.dns.findings.borrow().iter().cloned());
    all.extend(host.listener_finding.borrow().clone());
    all.extend(workloads.unknown_users.first().map(|user| {
        Finding::new("callers", FindingLevel::Warning, format!("there is no user {user:?}"))
            .with_fix("create it, or correct `callers`; until then `*` matches nobody")
    }));
    let is_forbidden = |it: &&LocalCaller| {
        grant.as_ref().is_some_and(|grant| {
            !NamePattern::any_matches(&grant.identities, &it.namespace, it.account.as_str())
        })
    };
    all.extend(workloads.callers.values().find(is_forbidden).map(|it| {
        let text = format!("its token does not allow the identity {}/{}", it.namespace, it.account);
        Finding::new("callers", FindingLevel::Failed, text)
            .with_fix("correct `callers`, or leave and join with a token for this `--identity`")
    }));
    let failure = &mut *host.last_failure.borrow_mut();
    failure.take_if(|(at, _)| at.elapsed() > limits::FAILURE_FINDING_TIME);
    all.extend(failure.as_ref().map(|(_, why)| {
        Finding::new("gateways", FindingLevel::Failed, format!("no gateway accepted a call: {why}"))
            .with_fix(match is_refusal(why) {
                true => "correct that; this finding ends with the host's next successful call",
                false => "check the gateway machines, and the firewall before that port",
            })
    }));
    all
}
