//! Gathers what `core::check` needs, for the REST API, the web UI and the metrics.

use std::sync::Arc;
use std::time::Instant;

use rialto_core::check::{CaFacts, Internal, Seen, Stored};
use rialto_core::state::State;
use rialto_types::check::Checks;
use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::traffic;
use rialto_wire::identity::bundle::Anchor;
use rialto_wire::identity::now;

use super::{Answer, Service};
use crate::authority::{self, Secret};
use crate::long::long;
use crate::members::Gathered;
use crate::{limits, trust};

impl Service {
    pub(super) async fn check(self: &Arc<Self>) -> Answer<Checks> {
        // Fails without a quorum.
        let upgrade = self.upgrade().await.ok();
        let state = self.store.copy();
        let (gathered, window, judged) =
            tokio::join!(self.gather(), self.traffic(), self.failing_services());
        let (status, now) = (self.status(&state, &gathered), now());
        let (query, group_size) = (traffic::Query::default(), self.group_size);
        let over = query.over()?;
        let items = long(move || {
            let seen = Seen {
                status,
                stored: upgrade.is_some().then(|| Stored::of(&state, &gathered.merged)),
                upgrade,
                traffic: Some(window.answer(&query, over)),
                judged,
                internal: Internal { group_size, ..internal(&state, gathered) },
            };
            seen.check(env!("CARGO_PKG_VERSION"), now)
        });
        Ok(Checks { items: items.await })
    }

    /// Checks again and again, until dropped.
    pub(crate) async fn watch_checks(self: &Arc<Self>) {
        let mut pause = limits::CHECK_INTERVAL;
        loop {
            tokio::time::sleep(pause).await;
            self.token_finding.send_replace(self.check_token_file());
            let began = Instant::now();
            let checks = self.check().await.unwrap_or_default();
            let problems = checks.problems().take(limits::CHECKS_SHOWN_MAX).cloned().collect();
            self.problems.send_replace(problems);
            // Waiting for a node that does not answer is no work.
            let work = began.elapsed().min(limits::MEMBER_ANSWER_TIMEOUT);
            pause = limits::CHECK_INTERVAL.max(work * limits::CHECK_DUTY_DIVISOR);
        }
    }

    fn check_token_file(&self) -> Option<Finding> {
        let path = self.given_token_file.as_deref()?;
        let given = Secret::read(path).ok().map(|secret| secret.hash());
        if given.as_ref() == Some(&self.store.read().federation()?.admin_token_hash) {
            return None;
        }
        let text = format!("`{}` does not hold the current one", path.display());
        let fix = "put the token there, or into its Secret: new nodes and backups need it";
        Some(Finding::new("administrator's token", FindingLevel::Warning, text).with_fix(fix))
    }
}

fn internal(state: &State, gathered: Gathered) -> Internal {
    let nodes = gathered
        .members
        .into_iter()
        .filter_map(|report| Some((state.member(report.raft_id)?.name.clone(), report.own)));
    let authorities = state.authorities().filter_map(|(cluster, held)| {
        let certificate = authority::anchor(&trust::domain_of(cluster), held.issuer).ok()?;
        let anchor = Anchor::parse(&certificate).ok()?;
        Some(CaFacts {
            cluster: cluster.cloned(),
            not_before: anchor.not_before(),
            not_after: anchor.not_after(),
            rotation: held.rotation.map(|rotation| rotation.phase),
        })
    });
    Internal {
        nodes: nodes.collect(),
        group_size: None,
        authorities: authorities.collect(),
        standings: gathered.merged.standings,
    }
}
