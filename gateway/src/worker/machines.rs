//! The port for the other machines of a fleet. A host's call joins the path of local workloads,
//! and another gateway reaches the endpoints on this machine's loopback.

use std::io;
use std::net::Ipv4Addr;
use std::rc::Rc;

use rialto_gateway_io::clock;
use rialto_gateway_io::socket::tls::SocketTls;
use rialto_gateway_relay::machine::{MachineHeader, MachineReply, respond};
use rialto_routing::authorize::machine::{self, MachineRefusal};
use rialto_routing::choose::is_cut_off;
use rialto_types::id::VipKey;

use super::Worker;
use crate::ingress::Downstream;
use crate::metrics::Side;
use crate::shared::{FlowGuard, WorkerState};

impl Worker {
    pub(super) async fn serve_machine(self: Rc<Self>, client: Downstream, _guard: FlowGuard) {
        let source = client.source;
        if let Err(error) = self.proxy_machine(client).await {
            tracing::debug!(%source, %error, "the connection of another machine failed");
        }
    }

    pub(super) fn reset_revoked_hosts(&self) {
        let (local, machines) = (&self.shared.tables.current().local, &self.shared.machines);
        machines.hosts.reset_if(|host| !local.fleet.hosts.contains_key(host));
        machines.anonymous.reset_if(|source| local.callers.contains_key(source));
    }

    async fn proxy_machine(&self, mut client: Downstream) -> io::Result<()> {
        let (shared, machines) = (&self.shared, &self.shared.machines);
        let (tls, peer, header) = machines.tls.accept(&client.stream).await?;
        let tables = shared.tables.current();
        match header {
            MachineHeader::Endpoint(header) => {
                let verdict = machine::verify_gateway(&self.identity.id(), &peer).and_then(|()| {
                    machine::verify_endpoint(&tables.local, &header.service, header.target)
                });
                let proxy = match verdict {
                    Ok(proxy) => proxy,
                    Err(refusal) => return self.refuse_machine(&client, &tls, refusal).await,
                };
                let host = proxy.as_ref().and_then(|it| it.host.clone());
                let _tracked =
                    host.map(|it| machines.hosts.track(it, &client.stream)).transpose()?;
                let certificate = tables.local.tls.client_certificate.clone();
                drop(tables);
                machines
                    .tls
                    .serve_endpoint(
                        &shared.scratch,
                        (&mut client.stream, &tls),
                        (&header, proxy.as_ref()),
                        &certificate,
                    )
                    .await
            }
            MachineHeader::Call { destination, port, caller } => {
                let verdict = machine::verify_host_caller(&tables.local, &peer, caller.as_ref());
                let verdict = verdict.and_then(|it| {
                    machine::verify_destination(&tables.snapshot, &destination, port).map(|()| it)
                });
                let (host, identity) = match verdict {
                    Ok(verified) => verified,
                    Err(refusal) => return self.refuse_machine(&client, &tls, refusal).await,
                };
                // An unlisted user must not get the identity that the registry gives the address.
                if identity.is_none() && tables.caller(client.source.ip()).identity.is_some() {
                    client.source.set_ip(Ipv4Addr::UNSPECIFIED.into());
                }
                drop(tables);
                let track = || machines.anonymous.track(client.source.ip(), &client.stream);
                let _anonymous = identity.is_none().then(track).transpose()?;
                let _tracked = machines.hosts.track(host, &client.stream)?;
                respond(&client.stream, &tls, self.reply_to_host(&destination, port)).await?;
                let (service, endpoint, tls) =
                    (destination.service, destination.endpoint, Some(Rc::new(tls)));
                self.serve_workload(Box::new(Downstream {
                    service,
                    endpoint,
                    port,
                    tls,
                    identity,
                    ..client
                }))
                .await;
                Ok(())
            }
        }
    }

    fn reply_to_host(&self, destination: &VipKey, port: u16) -> MachineReply {
        let WorkerState { tables, health, pool, .. } = &*self.shared;
        let unreachable = [pool.unreachable_peers(), pool.suspects()].concat();
        let tables = tables.current();
        let now = clock::coarse();
        let peers = (&*health.state.borrow(), &unreachable[..]);
        match is_cut_off(&tables.snapshot, &tables.local, peers, (&destination.service, port), now)
        {
            true => MachineReply::CutOff,
            false => MachineReply::Accepted,
        }
    }

    async fn refuse_machine(
        &self,
        client: &Downstream,
        tls: &SocketTls,
        refusal: MachineRefusal,
    ) -> io::Result<()> {
        self.shared.metrics.count_refusal(Side::Near, refusal.label());
        respond(&client.stream, tls, MachineReply::Refused(refusal.to_string())).await
    }
}
