//! Where a gateway is, and where the others are that share its callers.

use std::collections::BTreeMap;

use rialto_types::id::{InstanceId, SpiffeId, ZoneName};
use rialto_types::local::ZoneTable;

#[derive(Debug, Clone, Default)]
pub struct GatewayZones {
    own: Option<ZoneName>,
    /// The fraction of the gateways in each zone.
    shares: Vec<(ZoneName, f64)>,
}

impl GatewayZones {
    /// `all` has one entry for each gateway, this one included.
    pub fn new<'a>(
        own: Option<&ZoneName>,
        all: impl ExactSizeIterator<Item = &'a ZoneName>,
    ) -> Self {
        let total = all.len() as f64;
        let mut counts: BTreeMap<&ZoneName, f64> = BTreeMap::new();
        all.for_each(|zone| *counts.entry(zone).or_default() += 1.0);
        let shares = counts.into_iter().map(|(zone, count)| (zone.clone(), count / total));
        Self { own: own.cloned(), shares: shares.collect() }
    }

    /// What the agent knows of this gateway, or of this replica of an `edge`.
    pub fn from_table(table: &ZoneTable, id: &InstanceId, edge: Option<&SpiffeId>) -> Option<Self> {
        let all = match edge {
            None => &table.gateways,
            Some(edge) => {
                let namespace = edge.path().split('/').nth(1)?;
                let edges = table.edges.iter().filter(|(it, _)| it.namespace.as_str() == namespace);
                edges.map(|(_, pods)| pods).find(|pods| pods.contains_key(id))?
            }
        };
        Some(Self::new(Some(all.get(id)?), all.values()))
    }

    pub(crate) fn own(&self) -> Option<&ZoneName> {
        self.own.as_ref()
    }

    pub(crate) fn shares(&self) -> impl Iterator<Item = (&ZoneName, f64)> {
        self.shares.iter().map(|(zone, share)| (zone, *share))
    }

    pub(crate) fn share(&self, zone: &ZoneName) -> Option<f64> {
        self.shares().find(|(it, _)| *it == zone).map(|(_, share)| share)
    }
}
