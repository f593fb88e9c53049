//! Which cluster has which gateways, exports and calls. Clusters 0 and 1 are the real ones.

use std::fmt;
use std::ops::Range;

use anyhow::ensure;
use rialto_types::id::{ClusterName, ServiceName};
use serde_json::{Value, json};

/// The cluster that exports the services which the real caller uses.
pub(crate) const SERVER: usize = 0;
pub(crate) const CALLER: usize = 1;
const REAL_CLUSTERS: usize = 2;
/// How many stand-in clusters export each of the other services.
const EXPORTERS: usize = 2;
const SERVICES_PER_NAMESPACE: usize = 50;

#[derive(Debug, Clone, Copy, clap::Args)]
pub(crate) struct Size {
    #[arg(long, default_value_t = 200)]
    clusters: usize,
    #[arg(long, default_value_t = 1_000)]
    gateways: usize,
    #[arg(long, default_value_t = 10_000)]
    services: usize,
    /// Endpoints of each service
    #[arg(long, default_value_t = 100)]
    endpoints: usize,
    /// Services that each cluster calls
    #[arg(long, default_value_t = 100)]
    used: usize,
}

#[derive(Debug)]
pub(crate) struct Plan(Size);

impl Plan {
    pub(crate) fn new(size: Size) -> anyhow::Result<Self> {
        ensure!(size.clusters >= REAL_CLUSTERS + EXPORTERS, "`--clusters` must be at least 4");
        ensure!(size.gateways >= size.clusters, "`--gateways` must be at least `--clusters`");
        ensure!(size.used > 0 && size.services >= 2 * size.used, "`--services` is too small");
        ensure!((2..=250).contains(&size.endpoints), "`--endpoints` must be from 2 to 250");
        Ok(Self(size))
    }

    pub(crate) fn stand_in_clusters(&self) -> Range<usize> {
        REAL_CLUSTERS..self.0.clusters
    }

    pub(crate) fn stand_in_gateways(&self) -> usize {
        self.0.gateways - REAL_CLUSTERS
    }

    /// Each agent has a session and a subscription, and each gateway a subscription.
    pub(crate) fn stand_in_streams(&self) -> usize {
        2 * self.stand_in_clusters().len() + self.stand_in_gateways()
    }

    pub(crate) fn gateways_of(&self, cluster: usize) -> usize {
        let (all, clusters) = (self.stand_in_gateways(), self.stand_in_clusters().len());
        all / clusters + usize::from(cluster - REAL_CLUSTERS < all % clusters)
    }

    /// The numbers of the services that the real server exports.
    pub(crate) fn real_services(&self) -> Range<usize> {
        0..self.0.used
    }

    pub(crate) fn endpoints_per_service(&self) -> usize {
        self.0.endpoints
    }

    pub(crate) fn endpoints_per_export(&self) -> usize {
        self.0.endpoints / EXPORTERS
    }

    pub(crate) fn exporters(&self, service: usize) -> [usize; EXPORTERS] {
        std::array::from_fn(|at| REAL_CLUSTERS + (service + at) % self.stand_in_clusters().len())
    }

    pub(crate) fn exports_of(&self, cluster: usize) -> impl Iterator<Item = usize> {
        (self.0.used..self.0.services).filter(move |it| self.exporters(*it).contains(&cluster))
    }

    /// The services that a stand-in cluster calls, spread over all others.
    pub(crate) fn calls_of(&self, cluster: usize) -> impl Iterator<Item = usize> {
        let Size { used, services, .. } = self.0;
        let others = services - used;
        (0..used).map(move |at| used + (cluster * 31 + at * (others / used)) % others)
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Size { clusters, gateways, services, endpoints, used } = self.0;
        let endpoints = services * endpoints;
        write!(
            f,
            "{clusters} clusters, {gateways} gateways, {services} services, {endpoints} endpoints; \
             each cluster calls {used} services"
        )
    }
}

pub(crate) fn cluster_name(number: usize) -> ClusterName {
    format!("cluster-{number:03}").parse().expect("a label")
}

pub(crate) fn service_name(number: usize) -> ServiceName {
    let namespace = number / SERVICES_PER_NAMESPACE;
    format!("team-{namespace:03}/service-{number:05}").parse().expect("labels")
}

/// The service that every cluster imports, so that a change of its route concerns all gateways.
pub(crate) fn common_service() -> ServiceName {
    service_name(0)
}

/// Virtual IPs on loopback need no route.
pub(crate) fn cluster_spec(number: usize) -> Value {
    let range = format!("127.{}.0.0/16", 100 + number.min(REAL_CLUSTERS));
    json!({ "vipRange": range, "imports": { "mode": "Requested", "always": [common_service()] } })
}
