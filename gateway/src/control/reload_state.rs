//! What the old process of a reload tells the new one, so that the new one serves no worse.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use anyhow::Context as _;
use rialto_gateway_tunnel::pool::{PeerId, TunnelPool};
use rialto_routing::edge::ClientDebts;
use rialto_routing::runtime::SpentTokens;
use rialto_types::id::InstanceId;
use rialto_wire::reload;
use serde::{Deserialize, Serialize};

use super::GatewayControl;

/// The two processes may be of different releases.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ReloadState {
    id: Option<InstanceId>,
    dialled_peers: BTreeSet<String>,
    /// The listeners of an edge that lack no certificate.
    ready_listeners: BTreeSet<String>,
    pub(super) spent_tokens: Vec<SpentTokens>,
    pub(super) client_debts: ClientDebts,
}

impl ReloadState {
    /// Empty at a start that is no reload.
    pub(super) fn inherited(id: &InstanceId) -> anyhow::Result<Self> {
        let state = match reload::state::take_inherited().as_slice() {
            [] => Self::default(),
            json => serde_json::from_slice(json).context("this release needs a restart")?,
        };
        let has_same_id = state.id.as_ref().is_none_or(|old| old == id);
        anyhow::ensure!(has_same_id, "the new `id` {id} needs a restart");
        Ok(state)
    }
}

impl GatewayControl {
    pub(super) fn provide_reload_state(self: &Arc<Self>, id: InstanceId) {
        let control = Arc::downgrade(self);
        reload::state::provide(Box::new(move || {
            let (control, id) = (control.upgrade(), id.clone());
            Box::pin(async move { serde_json::to_vec(&control?.reload_state(id).await).ok() })
        }));
    }

    async fn reload_state(&self, id: InstanceId) -> ReloadState {
        ReloadState {
            id: Some(id),
            dialled_peers: self.peer_names(TunnelPool::dialled_peers).await,
            ready_listeners: self.listener_names(true),
            spent_tokens: self.runtime.borrow().spent_tokens(Instant::now()),
            client_debts: self
                .edge
                .iter()
                .flat_map(|it| it.state.limiter.lock().debts(Instant::now()))
                .collect(),
        }
    }

    /// Names something that works in the old process, and not yet in this one.
    pub(super) async fn find_regression(&self, old: &ReloadState) -> Option<String> {
        if let Some(name) = self.listener_names(false).intersection(&old.ready_listeners).next() {
            return Some(format!(
                "listener `{name}` has no usable certificate; `rialto check` names the file"
            ));
        }
        let unconnected = self.peer_names(TunnelPool::unconnected_peers).await;
        let peer = unconnected.intersection(&old.dialled_peers).next()?;
        Some(format!(
            "it cannot connect to gateway {peer}, as the old one has; check `tunnel` in the \
             configuration and the firewall, and reload again"
        ))
    }

    async fn peer_names(&self, list: fn(&TunnelPool) -> Vec<PeerId>) -> BTreeSet<String> {
        let lists = self.workers.request_all(move |worker| list(&worker.shared.pool)).await;
        lists.iter().flatten().flatten().map(PeerId::to_string).collect()
    }

    fn listener_names(&self, are_ready: bool) -> BTreeSet<String> {
        let Some(edge) = &self.edge else { return BTreeSet::new() };
        let table = edge.table.borrow();
        let listeners = table.iter().flat_map(|table| &table.listeners);
        let selected = listeners.filter(|it| edge.state.lacks_certificate(it) != are_ready);
        selected.map(|it| it.name.clone()).collect()
    }
}
