//! Writes on-disk state for benchmarking a DNS proxy without a control plane.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::num::NonZeroU16;
use std::path::PathBuf;

use rialto_types::id::{ClusterName, Role, SpiffeId};
use rialto_types::resource::cluster::trust_domain;
use rialto_types::resource::service::{AppProtocol, ServicePort};
use rialto_types::snapshot::{HeadlessEndpoint, NamesEntry, ServiceEntry, SnapshotEntry};
use rialto_wire::identity::{Issuer, TrustBundle, now};

use super::{empty_table, store_documents, store_identity};

#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// The DNS proxy's data directory
    #[arg(long)]
    folder: PathBuf,
    /// Services with a virtual IP each, `svc-N.bench`
    #[arg(long, default_value_t = 1_000)]
    services: u16,
    /// Endpoints of headless services, `many-N.bench`, one service for each number
    #[arg(long, value_delimiter = ',')]
    headless: Vec<u16>,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let cluster: ClusterName = "east".parse()?;
    let issuer = Issuer::create(&trust_domain(&cluster), rand::random(), now())?;
    let mut bundle = TrustBundle::default();
    bundle.insert(issuer.domain(), issuer.certificate())?;
    let id = SpiffeId::component(issuer.domain(), Role::Dns, &"one".parse()?);
    store_identity(&arguments.folder, &issuer, &id, &bundle, cluster.clone())?;

    let mut entries = vec![SnapshotEntry::Names(NamesEntry::new(cluster.clone(), None))];
    for number in 0..arguments.services {
        let [high, low] = number.to_be_bytes();
        let mut service = service(&format!("svc-{number}"), &cluster)?;
        service.virtual_ips = vec![IpAddr::from([246, 0, high, low])];
        entries.push(SnapshotEntry::Service(service));
    }
    for count in &arguments.headless {
        let endpoint = |number| HeadlessEndpoint {
            cluster: cluster.clone(),
            hostname: Some(format!("pod-{number}").parse().expect("a label")),
            address: Ipv4Addr::from_bits(0x0a00_0001 + u32::from(number)).into(),
            ports: BTreeMap::new(),
            udp_ports: BTreeMap::new(),
        };
        let mut service = service(&format!("many-{count}"), &cluster)?;
        service.headless = Some((0..*count).map(endpoint).collect());
        entries.push(SnapshotEntry::Service(service));
    }
    store_documents(&arguments.folder, &entries, &empty_table(cluster))
}

fn service(name: &str, cluster: &ClusterName) -> anyhow::Result<ServiceEntry> {
    let port = NonZeroU16::new(80).expect("not 0");
    let port = ServicePort { name: None, port, app_protocol: AppProtocol::Tcp };
    Ok(super::service_entry(format!("bench/{name}").parse()?, port, cluster))
}
