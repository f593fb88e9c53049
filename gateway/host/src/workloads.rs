//! The file that lists a host's callers and services.

use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use nix::unistd::User;
use rialto_files::workloads::{CallerItem, PortItem, ServiceItem};
use rialto_types::fleet::HostService;
use rialto_types::id::ServiceName;
use rialto_types::local::LocalCaller;
use rialto_types::resource::service::{AppProtocol, ServicePort};

use crate::limits;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Workloads {
    /// By user id; `None` stands for all other users.
    pub(crate) callers: BTreeMap<Option<u32>, LocalCaller>,
    pub(crate) services: BTreeMap<ServiceName, HostService>,
    /// A package may create them after the host has joined.
    pub(crate) unknown_users: Vec<String>,
}

impl Workloads {
    /// Blocks, also to look users up.
    pub fn read(path: &Path) -> anyhow::Result<Self> {
        let read = || {
            ensure!(
                path.metadata()?.len() <= limits::STATIC_FILE_BYTES_MAX,
                "it is larger than 4 MiB"
            );
            Self::parse(&rialto_wire::text_file::read(path)?)
        };
        read().with_context(|| format!("`{}` cannot be used", path.display()))
    }

    fn parse(text: &str) -> anyhow::Result<Self> {
        let file = rialto_files::workloads::parse(text)?;
        // An editor empties a file before it writes it.
        let file = file.context("it is empty; write `services: []` to have none")?;
        let mut workloads = Self::default();
        for CallerItem { user, namespace, account } in file.callers.unwrap_or_default() {
            let by_name = || Some(User::from_name(&user).ok()??.uid.as_raw());
            let id = (user != "*").then(|| user.parse().ok().or_else(by_name));
            if id == Some(None) {
                workloads.unknown_users.push(user);
            } else if workloads
                .callers
                .insert(id.flatten(), LocalCaller { namespace, account })
                .is_some()
            {
                bail!("`callers` has the user {user:?} twice; remove one");
            }
        }
        for ServiceItem { namespace, name, export, labels, ports } in
            file.services.unwrap_or_default()
        {
            let name = ServiceName::new(namespace, name);
            let ports = parse_ports(ports).with_context(|| format!("`ports` of {name}"))?;
            let earlier = workloads
                .services
                .insert(name.clone(), HostService { ports, export, labels, is_up: false });
            ensure!(earlier.is_none(), "`services` has {name} twice; list its ports in one item");
        }
        let max = limits::HOST_SERVICES_MAX;
        ensure!(workloads.services.len() <= max, "`services` may have {max} items");
        Ok(workloads)
    }

    pub(crate) fn caller(&self, user: u32) -> Option<LocalCaller> {
        // This may be the user whose lookup has failed.
        let others = self.callers.get(&None).filter(|_| self.unknown_users.is_empty());
        self.callers.get(&Some(user)).or(others).cloned()
    }
}

fn parse_ports(items: Vec<PortItem>) -> anyhow::Result<Vec<(ServicePort, NonZeroU16)>> {
    let (count, max) = (items.len(), limits::PORTS_PER_SERVICE_MAX);
    ensure!((1..=max).contains(&count), "list 1 to {max} ports");
    let mut ports: Vec<(ServicePort, NonZeroU16)> = Vec::new();
    for PortItem { name, port, target_port, protocol } in items {
        ensure!(
            protocol != AppProtocol::Udp,
            "a host proxy carries no UDP; list {port} in a gateway machine's registry file"
        );
        ensure!(count == 1 || name.is_some(), "give {port} a `name`, because there are several");
        ensure!(
            !ports.iter().any(|(it, _)| it.port == port || it.name == name),
            "{port} repeats a number or a name"
        );
        ports.push((
            ServicePort { name, port, app_protocol: protocol },
            target_port.unwrap_or(port),
        ));
    }
    Ok(ports)
}

#[cfg(test)]
mod tests;
