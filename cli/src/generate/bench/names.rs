//! Writes on-disk state for benchmarking a DNS proxy without a control plane.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::num::NonZeroU16;
use std::path::PathBuf;
use std::sync::Arc;

use crate::limits;
use prost::Message as _;
use rialto_types::cluster::trust_domain;
use rialto_types::id::{ClusterName, Revision, Role, SpiffeId};
use rialto_types::local::LocalTable;
use rialto_types::service::{AppProtocol, ServicePort};
use rialto_types::snapshot::{HeadlessEndpoint, NamesEntry, ServiceEntry, SnapshotEntry};
use rialto_wire::enroll::{Enrolled, IdentityDir, PeerAddresses};
use rialto_wire::grpc::{Delta, Table, delta_entry};
use rialto_wire::identity::{Issuer, KeyRequest, TrustBundle, now};
use rialto_wire::subscribe::DiskCache;

use super::UNUSED_ADDRESS;

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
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
    let request = KeyRequest::new()?;
    let chain = issuer.sign(request.csr(), &id, rand::random(), limits::CERTIFICATE_TTL, now())?;
    let contacts = PeerAddresses {
        cluster: Some(cluster.clone()),
        bridges: vec![UNUSED_ADDRESS.to_owned()],
        agent: Some(UNUSED_ADDRESS.to_owned()),
    };
    let enrolled = Enrolled { svid: request.into_svid(chain)?, bundle, contacts };
    IdentityDir::new(arguments.folder.join("identity")).store(&enrolled)?;

    let mut entries =
        vec![SnapshotEntry::Names(NamesEntry { cluster: cluster.clone(), namespaces: None })];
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
    let delta = Delta {
        revision: Some(Revision { epoch: 1, index: 1 }.into()),
        entries: entries.iter().map(delta_entry).collect(),
        removed: Vec::new(),
        last: true,
    };
    DiskCache::new(&arguments.folder, "snapshot").store(&delta.encode_to_vec())?;
    let services = BTreeMap::new();
    let callers = Arc::default();
    let table =
        LocalTable { cluster, epoch: 1, revision: 1, services, callers, usage: BTreeMap::new() };
    DiskCache::new(&arguments.folder, "local").store(&Table::of(&table).encode_to_vec())?;
    Ok(())
}

fn service(name: &str, cluster: &ClusterName) -> anyhow::Result<ServiceEntry> {
    let port = NonZeroU16::new(80).expect("not 0");
    let port = ServicePort { name: None, port, app_protocol: AppProtocol::Tcp };
    Ok(super::entry(format!("bench/{name}").parse()?, port, cluster))
}
