//! Starts and stops the host proxy.

use std::rc::Rc;
use std::sync::Arc;

use anyhow::Context as _;
use futures::future::LocalBoxFuture;
use prometheus_client::registry::Registry;
use rialto_dns::HostDns;
use rialto_gateway_io::memory::MemoryBudget;
use rialto_gateway_io::scratch::ScratchBuffer;
use rialto_gateway_relay::machine::MachineTls;
use rialto_wire::enroll::{self, PeerAddresses};
use rialto_wire::grpc::{IssueRequest, status_to_problem};
use rialto_wire::identity::Identity;
use rialto_wire::reload::{self, sockets};
use rialto_wire::ticks::tick;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::LocalSet;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::admin::HostAdmin;
use crate::config::Config;
use crate::names::Names;
use crate::socket_user::SocketUsers;
use crate::state::{HostState, KnownFleet};
use crate::{agents, inbound, join, limits, report};

/// Runs a host proxy until `stop`.
#[inline(never)]
pub fn run(config: Config, stop: CancellationToken) -> LocalBoxFuture<'static, anyhow::Result<()>> {
    Box::pin(async move { LocalSet::new().run_until(start(config, stop)).await })
}

async fn start(config: Config, stop: CancellationToken) -> anyhow::Result<()> {
    let listen =
        async |at| sockets::listen(at).await.with_context(|| format!("cannot listen on `{at}`"));
    let (admin, listener) = (Arc::new(HostAdmin::default()), listen(config.listen).await?);
    let listener = rialto_wire::listener::with_large_backlog(listener)?;
    let port = listener.local_addr()?.port();
    admin.report.send_modify(|report| report.port = port);
    tokio::task::spawn_local(rialto_wire::admin::serve(listen(config.admin).await?, admin.clone()));
    let data_dir = &*config.data_folder;
    std::fs::create_dir_all(data_dir)
        .with_context(|| format!("cannot create `{}`", data_dir.display()))?;
    // First, because the machine resolves all its names here.
    let mut registry = Registry::default();
    let dns =
        HostDns::start(&config.dns, (config.id(), data_dir), admin.clone(), &mut registry).await?;
    let users = SocketUsers::open().context("cannot look up users; allow AF_NETLINK")?;
    let joined = stop.run_until_cancelled(join::load_or_join(&config, &admin)).await;
    let Some(enrolled) = joined.transpose()? else { return Ok(()) };
    let identity =
        Identity::new(enrolled.svid, enrolled.bundle).with_grace(limits::CERTIFICATE_GRACE);
    admin.set_joined(&identity, registry);
    tracing::info!(id = %identity.id(), port, "host proxy is up");
    let budget = MemoryBudget::from_cgroup();
    let (connections, gateways, workloads, grant, last_failure, listener_finding) =
        Default::default();
    let host = Rc::new(HostState {
        scratch: ScratchBuffer::new(budget.clone()),
        tls: MachineTls { identity, budget, endpoints: Default::default() },
        fleet: watch::Sender::new(KnownFleet::load(&config)),
        config,
        admin,
        dns,
        users,
        connections,
        gateways,
        workloads,
        grant,
        last_failure,
        listener_finding,
    });
    host.gateways.set_addresses(&host.fleet.borrow().gateways);
    host.connections.close();
    let serving = async {
        tokio::select! {
            () = serve(&host, listener, enrolled.contacts) => {}
            () = reload::replaced() => host.dns.stop(),
        }
        timeout(host.config.reload_drain_time_max, host.connections.wait()).await
    };
    tokio::select! {
        _ = serving => {}
        () = host.gateways.watch() => {}
        () = drain(&host, &stop) => {}
    }
    tracing::info!("host proxy has stopped");
    Ok(())
}

/// Runs until dropped.
async fn serve(host: &Rc<HostState>, listener: TcpListener, contacts: PeerAddresses) {
    report::refresh(host).await;
    let names = Names::restore(host.clone());
    reload::report_ready();
    reload::owned().await;
    let renew = |csr: Vec<u8>| async move {
        let request = IssueRequest { certificate_request: csr.into(), ..IssueRequest::default() };
        let issued = host.admin.any_agent()?.renew(request).await;
        issued.map(|it| it.into_inner()).map_err(|status| status_to_problem(&status))
    };
    let reporting = async {
        loop {
            tick(limits::REPORT_INTERVAL).await;
            report::refresh(host).await;
        }
    };
    let (identity, dir) = (host.tls.identity.clone(), join::identity_dir(&host.config));
    tokio::select! {
        () = inbound::serve(host, listener) => {}
        () = agents::attend_all(host, &names) => {}
        () = names.maintain() => {}
        () = join::recover(host) => {}
        () = enroll::keep_renewed(identity, dir, contacts, renew) => {}
        () = reporting => {}
    }
}

/// The listeners stay open meanwhile, because the host's callers have no other proxy.
async fn drain(host: &HostState, stop: &CancellationToken) {
    stop.cancelled().await;
    host.admin.report.send_modify(|report| report.is_stopping = true);
    sleep(limits::WITHDRAWAL_TIME).await;
    let _ = timeout(host.config.drain_time_max, host.connections.wait()).await;
}
