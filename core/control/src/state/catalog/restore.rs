//! Keeps service addresses stable after a restore or recovery has lost recent changes.
//!
//! Callers still use the addresses of services that were created after the backup. The state
//! allocates new addresses far from those, and adopts the old ones when gateways report them.

use rialto_types::format::Format;
use rialto_types::id::{ClusterName, Revision, Timestamp};
use rialto_types::snapshot::AssignedAddresses;

use super::vip::{self, PortKey};
use crate::limits;
use crate::state::trust::Member;
use crate::state::{ApplyContext, ApplyError, Effect, State, Success, service_key};

impl State {
    /// Call after `Action::Refound`. `kept` is the last revision before it.
    pub fn reserve_lost_addresses(&mut self, kept: Revision) {
        let seed = self.revision.epoch;
        for cluster in self.vips.keys().cloned().collect::<Vec<_>>() {
            let capacity = self.cluster_spec(&cluster).map_or(0, vip::capacity);
            self.vips.get_mut(&cluster).expect("just listed").skip_ahead(capacity, seed);
        }
        for table in self.gateway_ports.values_mut() {
            table.skip_ahead(limits::GATEWAY_PORTS_MAX.into(), seed);
        }
        self.restored_from = Some(kept).filter(|_| self.agreed >= Format::EIGHTH);
    }

    /// Whether a snapshot of this revision has changes that the state lost.
    pub fn has_lost_revision(&self, revision: Revision) -> bool {
        revision.epoch < self.revision.epoch
            && self.restored_from.is_some_and(|kept| kept < revision)
    }

    /// Call after the `Action::Refound` of a recovery, with the nodes that it removed.
    pub fn record_lost_nodes(&mut self, lost: Vec<Member>, now: Timestamp) {
        if self.agreed >= Format::EIGHTH {
            self.dismissed.retain(|(_, since)| since.age(now) < limits::DISMISSAL_TIME_MAX);
            self.dismissed.extend(lost.into_iter().map(|member| (member, now)));
        }
    }

    /// Removed nodes that must be stopped if they return, because they could form their own quorum.
    pub fn nodes_to_fence(&self, now: Timestamp) -> impl Iterator<Item = &Member> {
        let is_reused = |lost: &Member| self.members().any(|it| it.address == lost.address);
        let recent = self.dismissed.iter().filter(move |(lost, since)| {
            since.age(now) < limits::DISMISSAL_TIME_MAX && !is_reused(lost)
        });
        recent.map(|(member, _)| member)
    }

    pub(in crate::state) fn adopt_addresses(
        &mut self,
        cluster: &ClusterName,
        addresses: &AssignedAddresses,
        at: ApplyContext,
    ) -> Result<Effect, ApplyError> {
        let unknown = || ApplyError::ClusterUnknown { cluster: cluster.clone() };
        let spec = self.cluster_spec(cluster).ok_or_else(unknown)?;
        let network = spec.vip_range.network().to_bits();
        let capacity = vip::capacity(spec);
        let mut adopted = Vec::new();
        for (owner, in_use) in addresses {
            let mut is_changed = false;
            let number = in_use.ip.and_then(|ip| ip.to_bits().checked_sub(network));
            if let (Some(table), Some(number)) = (self.vips.get_mut(cluster), number) {
                is_changed |= table.adopt(owner, number.into(), capacity, at.now);
            }
            for (port, target) in &in_use.ports {
                let Some(table) = self.gateway_ports.get_mut(cluster) else { break };
                let Some(offset) = target.checked_sub(limits::GATEWAY_PORT_FIRST) else { continue };
                let key = PortKey { owner: owner.clone(), port: *port };
                let number = offset + 1;
                is_changed |=
                    table.adopt(&key, number.into(), limits::GATEWAY_PORTS_MAX.into(), at.now);
            }
            adopted.extend(is_changed.then_some(&owner.service));
        }
        let count = adopted.len();
        let summary = format!("kept the addresses of {count} services that {cluster} had");
        let mut effect = Effect::new(Success::Accepted, summary);
        effect.audited = count > 0;
        let known = adopted.into_iter().filter(|service| self.holders.contains_key(*service));
        effect.touched.extend(known.cloned().map(service_key));
        Ok(effect)
    }
}
