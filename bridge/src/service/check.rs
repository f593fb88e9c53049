//! Collects the input of `core::check`, for the REST API, the web UI and metrics.

use std::sync::Arc;
use std::time::Instant;

use rialto_core::check::{CaStatus, CheckInput, InternalStatus, StoredObjects};
use rialto_core::state::State;
use rialto_types::check::CheckReport;
use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::traffic;
use rialto_wire::identity::bundle::TrustAnchor;
use rialto_wire::identity::now;

use super::{ApiResult, NodeService};
use crate::authority::{self, TokenSecret};
use crate::blocking::run_blocking;
use crate::members::LivenessReports;
use crate::{limits, trust};

impl NodeService {
    pub(super) async fn check(self: &Arc<Self>) -> ApiResult<CheckReport> {
        // Fails without a quorum.
        let upgrade = self.upgrade().await.ok();
        let state = self.store.copy();
        let (gathered, window, failing) =
            tokio::join!(self.gather(), self.traffic(), self.failing_services());
        let status = self.status(&state, &gathered);
        let now = now();
        let query = traffic::TrafficQuery::default();
        let group_size = self.group_size;
        let over = query.over()?;
        let items = run_blocking(move || {
            let seen = CheckInput {
                status,
                stored: upgrade
                    .is_some()
                    .then(|| StoredObjects::from_state(&state, &gathered.merged)),
                upgrade,
                traffic: Some(window.query(&query, over)),
                failing_services: failing,
                internal: InternalStatus { group_size, ..internal(&state, gathered) },
            };
            seen.check(env!("CARGO_PKG_VERSION"), now)
        });
        Ok(CheckReport { items: items.await })
    }

    /// Runs the checks periodically until dropped.
    pub(crate) async fn watch_checks(self: &Arc<Self>) {
        let mut pause = limits::CHECK_INTERVAL;
        loop {
            tokio::time::sleep(pause).await;
            self.token_finding.send_replace(self.check_token_file());
            let began = Instant::now();
            let checks = self.check().await.unwrap_or_default();
            let problems = checks.problems().take(limits::CHECKS_SHOWN_MAX).cloned().collect();
            self.problems.send_replace(problems);
            // Time spent waiting for an unreachable node does not count as work.
            let work = began.elapsed().min(limits::MEMBER_RPC_TIMEOUT);
            pause = limits::CHECK_INTERVAL.max(work * limits::CHECK_DUTY_DIVISOR);
        }
    }

    fn check_token_file(&self) -> Option<Finding> {
        let path = self.given_token_file.as_deref()?;
        let given = TokenSecret::read(path).ok().map(|secret| secret.hash());
        if given.as_ref() == Some(&self.store.read().federation()?.admin_token_hash) {
            return None;
        }
        let text = format!("`{}` does not hold the current one", path.display());
        let fix = "put the token there, or into its Secret: new nodes and backups need it";
        Some(Finding::new("administrator's token", FindingLevel::Warning, text).with_fix(fix))
    }
}

fn internal(state: &State, gathered: LivenessReports) -> InternalStatus {
    let nodes = gathered
        .members
        .into_iter()
        .filter_map(|report| Some((state.member(report.raft_id)?.name.clone(), report.own)));
    let authorities = state.authorities().filter_map(|(cluster, ca)| {
        let certificate = authority::trust_anchor(&trust::domain_of(cluster), ca.issuer).ok()?;
        let anchor = TrustAnchor::parse(&certificate).ok()?;
        Some(CaStatus {
            cluster: cluster.cloned(),
            not_before: anchor.not_before(),
            not_after: anchor.not_after(),
            rotation: ca.rotation.map(|rotation| rotation.phase),
        })
    });
    InternalStatus {
        nodes: nodes.collect(),
        group_size: None,
        authorities: authorities.collect(),
        heartbeats: gathered.merged.standings,
    }
}
