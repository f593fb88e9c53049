//! Health checks of control plane nodes, clusters, gateways and DNS proxies.

use rialto_operations::members;
use rialto_types::api::upgrade::Upgrade;
use rialto_types::api::{ClusterSummary, FederationStatus, MemberRole};
use rialto_types::error::Code;
use rialto_types::resource::cluster::{ContactState, SubscriberStatus};

use super::text::{self, UPGRADE_NEXT, UPGRADE_UNFINISHED, lag_reason, subscriber_name};
use super::{CheckOutcome, Level};

pub(super) fn check_control_plane(status: &FederationStatus) -> Vec<CheckOutcome> {
    let finding = |level, text: String| CheckOutcome::new("control plane", level, text);
    let mut findings = Vec::new();
    let leader = status.members.iter().find(|member| member.role == MemberRole::Leader);
    findings.push(match leader {
        Some(leader) => finding(Level::Good, format!("{} is the leader", leader.id)),
        None => finding(Level::Failed, "no leader: configuration cannot be changed".into())
            .with_code(Code::NoLeader)
            .with_fix(
                "start control plane nodes until a quorum (more than half) is running; see their \
                 logs for elections",
            ),
    });
    let mut reached = 0;
    for member in &status.members {
        let id = &member.id;
        let finding = |level, text| finding(level, text).with_subject(format!("member {id}"));
        if let Some(fault) = &member.fault {
            findings.push(finding(Level::Failed, fault.text.clone()).with_fix(&fault.fix));
        }
        match (member.state, members::noticeable_lag(member)) {
            (ContactState::Connected, _) if member.fault.is_some() => {}
            (ContactState::Connected, Some(lag)) => {
                let mut text = format!("{id} is {lag} entries behind");
                if members::quorum_depends_on(member, &status.members) {
                    text += "; the quorum needs it, so changes wait until it has caught up";
                }
                let fix = "it catches up by itself after a restart; if the number does not fall, \
                           see its log and the leader's, then its disk and its network";
                findings.push(finding(Level::Warning, text).with_fix(fix));
            }
            (ContactState::Connected, _) => reached += 1,
            (ContactState::Silent | ContactState::Unknown, _) => {
                let text = format!("{id} at {} is unreachable", member.address);
                let fix = format!("is `rialto bridge` running there? is {} open?", member.address);
                let found =
                    finding(Level::Failed, text).with_code(Code::MemberUnreachable).with_fix(fix);
                findings.push(found);
            }
        }
    }
    let total = status.members.len();
    if reached == total {
        findings.push(finding(Level::Good, format!("{reached} of {total} nodes reachable")));
    }
    if total > 0 && total.is_multiple_of(2) {
        let text = format!("{total} nodes tolerate no more failures than {}", total - 1);
        findings.push(finding(Level::Warning, text).with_fix("run three or five"));
    }
    // An unreachable node has a finding of its own.
    let is_repeated = |warning: &String| {
        status.members.iter().any(|member| *warning == members::no_response_warning(&member.id))
    };
    let warnings = status.warnings.iter().filter(|warning| !is_repeated(warning));
    findings.extend(warnings.map(|warning| finding(Level::Warning, warning.clone())));
    findings
}

/// For a node that cannot read the latest state. A missing leader has a finding of its own.
pub(super) fn check_cut_off(status: &FederationStatus) -> Option<CheckOutcome> {
    let leader = status.members.iter().find(|member| member.role == MemberRole::Leader)?;
    let text = format!("the node that answers cannot get the latest state from {}", leader.id);
    let fix = "check that the nodes reach each other's addresses in both directions";
    let finding = CheckOutcome::new("control plane", Level::Failed, text);
    Some(finding.with_code(Code::NoLeader).with_fix(fix))
}

pub(super) fn check_upgrade(upgrade: &Upgrade) -> Option<CheckOutcome> {
    if !upgrade.finished {
        // Not a warning: a pipeline that fails on warnings would force the irreversible step.
        let text = format!("{}; next: {}", UPGRADE_UNFINISHED, UPGRADE_NEXT);
        return Some(CheckOutcome::new("control plane", Level::Good, text));
    }
    let left_behind = upgrade.warnings.join("; ");
    (!left_behind.is_empty())
        .then(|| CheckOutcome::new("control plane", Level::Failed, left_behind))
}

pub(super) fn check_clusters(status: &FederationStatus) -> Vec<CheckOutcome> {
    if status.clusters.is_empty() {
        let finding = CheckOutcome::new("clusters", Level::Warning, "no cluster has joined");
        return vec![finding.with_fix("apply a Cluster, then `rialto join token --cluster NAME`")];
    }
    status.clusters.iter().map(|summary| check_cluster(status, summary)).collect()
}

/// The fix shown when a component may only look missing because a control plane node is.
const RETRY_SOON: &str =
    "a control plane node is down or has just started; check again in a moment";

fn check_cluster(status: &FederationStatus, cluster: &ClusterSummary) -> CheckOutcome {
    let ClusterSummary { name, agent, gateways, gateways_live, services, .. } = cluster;
    let text = text::describe_cluster(status, cluster);
    let subject = if agent.state == ContactState::Connected { "cluster" } else { "agent" };
    let subject = format!("{subject} {name}");
    let finding = |level| CheckOutcome::new("clusters", level, text.clone()).with_subject(&subject);
    let is_all_connected = agent.state == ContactState::Connected && gateways_live == gateways;
    if status.unsettled && !is_all_connected {
        return finding(Level::Skipped).with_fix(RETRY_SOON);
    }
    match agent.state {
        ContactState::Unknown => {
            return finding(Level::Failed).with_code(Code::AgentSilent).with_fix(format!(
                "is `rialto agent` of {name} running? after a restore or a forced rotation it may \
                 need a new join token"
            ));
        }
        ContactState::Silent => {
            return finding(Level::Failed).with_code(Code::AgentSilent).with_fix(format!(
                "is `rialto agent` of {name} running, and can it reach the control plane? calls \
                 continue if its gateways still reach the other clusters"
            ));
        }
        ContactState::Connected => {}
    }
    if *gateways == 0 && *services > 0 {
        return finding(Level::Failed).with_code(Code::NoHealthyEndpoint).with_fix(format!(
            "no gateway: other clusters cannot reach services in {name}; start one"
        ));
    }
    if gateways_live < gateways {
        return finding(Level::Warning).with_fix(format!(
            "`rialto describe cluster {name}` shows which gateway is unreachable"
        ));
    }
    if cluster.drained {
        return finding(Level::Warning)
            .with_fix(format!("`rialto undrain {name}` brings its traffic back"));
    }
    finding(Level::Good)
}

pub(super) fn check_data_planes(status: &FederationStatus) -> Vec<CheckOutcome> {
    let group = "gateways and DNS proxies";
    if status.subscribers.is_empty() {
        return vec![CheckOutcome::new(group, Level::Skipped, "none has subscribed yet")];
    }
    let revision = status.revision;
    let mut findings = Vec::new();
    let mut serving = 0;
    for subscriber in &status.subscribers {
        let text = format!("{}  {}", subscriber_name(subscriber), lag_reason(subscriber));
        let SubscriberStatus { cluster, role, id, .. } = subscriber;
        let finding = |level| {
            CheckOutcome::new(group, level, &text).with_subject(format!("{role} {cluster}/{id}"))
        };
        if subscriber.refused.is_some() {
            findings.push(finding(Level::Failed).with_fix(format!(
                "it serves its previous snapshot; upgrade {id} to the control plane's version, or \
                 undo the change"
            )));
        } else if subscriber.contact.state != ContactState::Connected && status.unsettled {
            findings.push(finding(Level::Skipped).with_fix(RETRY_SOON));
        } else if subscriber.contact.state != ContactState::Connected {
            findings.push(finding(Level::Failed).with_fix(format!(
                "is `rialto {}` of {} running, and can it reach the control plane?",
                subscriber.role, subscriber.cluster
            )));
        } else if subscriber.acked < Some(revision) {
            findings.push(
                finding(Level::Warning)
                    .with_fix("check again in a second; if it is still behind, read its log"),
            );
        } else {
            serving += 1;
        }
    }
    let total = status.subscribers.len();
    if serving == total {
        let text = format!("{serving} of {total} serve revision {revision}");
        findings.push(CheckOutcome::new(group, Level::Good, text));
    }
    findings
}
