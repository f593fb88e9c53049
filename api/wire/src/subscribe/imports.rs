//! Requests services for a cluster that imports on request, and renews those that are in use.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use rialto_types::error::{Code, Problem};
use rialto_types::id::ServiceName;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::{ConfigHandler, SubscriptionStatus};
use crate::control_plane::ControlPlaneNodes;
use crate::grpc::control_client::ControlClient;
use crate::grpc::{ImportRequest, status_to_problem};
use crate::limits;
use crate::ticks::tick;

/// The services that a component has used since it was last asked.
#[derive(Debug, Clone)]
pub struct UsedImports {
    /// That of the cluster's import settings.
    pub idle_timeout: Duration,
    pub services: BTreeSet<ServiceName>,
}

/// Imports a service, and waits until the cluster's gateways serve it. Returns `false` if the
/// cluster cannot import it.
pub async fn request_import(
    bridges: &ControlPlaneNodes,
    service: &ServiceName,
) -> Result<bool, Problem> {
    let request = ImportRequest { services: vec![service.to_string()], wait: true };
    Ok(send(bridges, request).await?.is_empty())
}

/// Reports each service that is in use once in a quarter of the idle timeout. What cannot be
/// reported is kept until it can be. Never returns.
pub(super) async fn renew_imports(
    bridges: ControlPlaneNodes,
    receiver: Arc<dyn ConfigHandler>,
    mut snapshot: watch::Receiver<SubscriptionStatus>,
) {
    let mut reported: BTreeMap<ServiceName, Instant> = BTreeMap::new();
    let mut due: BTreeSet<ServiceName> = BTreeSet::new();
    loop {
        tick(limits::IMPORT_RENEWAL_INTERVAL).await;
        let Some(UsedImports { idle_timeout, services }) = receiver.take_used_imports().await
        else {
            (reported, due) = Default::default();
            // Only a message from the control plane can turn imports on request on.
            let _ = snapshot.changed().await;
            continue;
        };
        let now = Instant::now();
        reported.retain(|_, at| *at + idle_timeout / 4 > now);
        let room = limits::IMPORTS_DUE_MAX - due.len();
        due.extend(services.into_iter().filter(|it| !reported.contains_key(it)).take(room));
        while !due.is_empty() {
            let batch = due.iter().take(limits::IMPORT_REQUEST_SERVICES_MAX);
            let batch: Vec<ServiceName> = batch.cloned().collect();
            let services = batch.iter().map(ToString::to_string).collect();
            let Ok(unknown) = send(&bridges, ImportRequest { services, wait: false }).await else {
                break;
            };
            due.retain(|service| batch.binary_search(service).is_err());
            let known = batch.into_iter().filter(|it| !unknown.contains(&it.to_string()));
            reported.extend(known.map(|service| (service, now)));
        }
    }
}

/// Returns the services that the cluster cannot import.
async fn send(
    bridges: &ControlPlaneNodes,
    request: ImportRequest,
) -> Result<BTreeSet<String>, Problem> {
    let mut client = ControlClient::new(bridges.channel());
    let reply = timeout(limits::IMPORT_WAIT_MAX, client.import(request)).await;
    let reply = reply.map_err(|_| Problem::new(Code::NoLeader, "no response in time"))?;
    let reply = reply.map_err(|status| status_to_problem(&status))?;
    Ok(reply.into_inner().unknown.into_iter().collect())
}
