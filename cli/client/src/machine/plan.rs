//! Plans the steps of `join machine` and `leave` from the machine's state. No I/O.

use std::path::Path;

use super::node_config::{
    EMPTY_REGISTRY, HOST_PORT, NodeAddresses, NodePaths, ROUTE_COMMANDS, TUNNEL_PORT, render,
};

pub(super) const PATHS: NodePaths = NodePaths {
    registry: "/etc/rialto/fleet.yaml",
    data: "/var/lib/rialto",
    run: "/run/rialto",
    token: Some(TOKEN_FILE),
};
pub(super) const NODE_CONFIG: &str = "/etc/rialto/node.yaml";
pub(super) const WORKLOADS_FILE: &str = "/etc/rialto/host.yaml";
const TOKEN_FILE: &str = "/etc/rialto/join.token";
/// The unit reads its environment from this file.
pub(super) const ENVIRONMENT_FILE: &str = "/etc/rialto/node.env";
/// Where the unit is installed if no package provides it.
const UNIT: &str = "/etc/systemd/system/rialto-node.service";
/// Where the binary is installed for that unit.
const PROGRAM: &str = "/usr/local/lib/rialto/rialto";
const UNIT_TEXT: &str = include_str!("../../../../deploy/systemd/rialto-node.service");
const RESOLVED_DROP_IN: &str = "/etc/systemd/resolved.conf.d/rialto.conf";
pub(super) const RESOLV_CONF: &str = "/etc/resolv.conf";
const NAMESERVER_LINE: &str = "nameserver 127.0.0.1 # Rialto";
/// Begins a line that keeps the original of the next one.
const ORIGINAL_PREFIX: &str = "# `rialto leave` restores: ";

/// The machine's current state.
#[derive(Debug, Clone)]
pub(super) struct MachineState {
    /// The path of the running binary.
    pub(super) program: String,
    pub(super) has_systemd: bool,
    /// The machine resolves names through systemd-resolved.
    pub(super) has_resolved: bool,
    /// systemd-resolved has global resolvers. One added to that list would get queries for all
    /// names.
    pub(super) has_global_dns: bool,
    /// A package provides `rialto-node.service`.
    pub(super) has_package: bool,
    pub(super) has_user: bool,
    pub(super) has_environment_file: bool,
    pub(super) resolv_conf: String,
    /// The registry file, if there is one.
    pub(super) registry: Option<String>,
    pub(super) has_workloads: bool,
    /// A host proxy has left its data directory.
    pub(super) is_host: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum PlanStep {
    Run(String),
    /// Like `Run`, but a failure is ignored: what it undoes may not exist.
    Try(String),
    Write {
        path: &'static str,
        text: String,
        /// Readable only by the components' user.
        is_secret: bool,
    },
    Remove(&'static str),
}

/// Each step with its reason.
pub(super) type MachinePlan = Vec<(PlanStep, String)>;

pub(super) fn join(
    machine: &MachineState,
    addresses: &NodeAddresses,
    token: &str,
    proxy: Option<&str>,
) -> MachinePlan {
    let mut plan = Vec::new();
    let mut add = |step, reason: &str| plan.push((step, reason.to_owned()));
    let write = |path, text: String| PlanStep::Write { path, text, is_secret: false };
    if !machine.has_user {
        let user = "useradd --system --home-dir /var/lib/rialto --shell /usr/sbin/nologin rialto";
        add(PlanStep::Run(user.into()), "the user that the components run as");
    }
    let token = PlanStep::Write { path: TOKEN_FILE, text: token.to_owned(), is_secret: true };
    let workloads = addresses.membership.workloads.clone();
    add(token, if workloads.is_some() { "valid until it expires" } else { "valid once" });
    if let Some(proxy) = proxy {
        let escaped = proxy.replace('\\', "\\\\").replace('"', "\\\"");
        let text = format!("RIALTO_PROXY=\"{escaped}\"\n");
        add(PlanStep::Write { path: ENVIRONMENT_FILE, text, is_secret: true }, "the HTTP proxy");
    }
    let reason = match addresses.outbound_only {
        _ if workloads.is_some() => format!("the fleet's gateways reach it at port {HOST_PORT}"),
        true => "its gateway needs no inbound port".into(),
        false => format!("other clusters reach it at {}, port {TUNNEL_PORT}", addresses.address),
    };
    add(write(NODE_CONFIG, render(addresses, &PATHS)), &reason);
    let components =
        if workloads.is_some() { "the host proxy" } else { "agent, gateway and DNS proxy" };
    if let Some(text) = workloads {
        if !machine.has_workloads {
            add(write(WORKLOADS_FILE, text), "this host's callers and services");
        }
    } else if machine.registry.is_none() {
        add(write(PATHS.registry, EMPTY_REGISTRY.into()), "this machine's services: none yet");
    }
    let is_image = addresses.membership.is_image;
    if machine.has_systemd || is_image {
        if !machine.has_package {
            // The unit cannot access home directories, where the binary may be now.
            let copy = format!("install -D -m 0755 {} {PROGRAM}", machine.program);
            add(PlanStep::Run(copy), "where the unit finds it");
            let unit = UNIT_TEXT.replace("/usr/bin/rialto", PROGRAM);
            add(write(UNIT, unit), &format!("{components}, and the routes to virtual IPs"));
            if !is_image {
                add(PlanStep::Run("systemctl daemon-reload".into()), "");
            }
        }
        let (now, when) = if is_image { ("", "") } else { (" --now", "now and ") };
        add(
            PlanStep::Run(format!("systemctl enable{now} rialto-node")),
            &format!("{when}after each boot"),
        );
    } else {
        let folders = "install -d -o rialto -g rialto -m 0700 /var/lib/rialto /run/rialto";
        add(PlanStep::Run(folders.into()), "");
        for route in ROUTE_COMMANDS {
            add(PlanStep::Try(route.into()), "the route to other clusters' services");
        }
    }
    plan.extend(resolver_steps(machine, addresses));
    plan
}

fn resolver_steps(machine: &MachineState, addresses: &NodeAddresses) -> MachinePlan {
    let mut plan = Vec::new();
    let mut add = |step, reason: &str| plan.push((step, reason.to_owned()));
    let write = |path, text: String| PlanStep::Write { path, text, is_secret: false };
    if machine.has_resolved && machine.has_global_dns {
        // The user must decide which resolver serves which names.
    } else if machine.has_resolved {
        let port = addresses.dns_port;
        let text = format!("[Resolve]\nDNS=127.0.0.1:{port}\nDomains=~clusterset.local\n");
        let why = "resolves names of other clusters here, all others as before";
        add(write(RESOLVED_DROP_IN, text), why);
        add(PlanStep::Run("systemctl restart systemd-resolved".into()), "");
    } else if addresses.dns_port == 53 && !machine.resolv_conf.contains(NAMESERVER_LINE) {
        let text = format!("{NAMESERVER_LINE}\n{}", without_rotation(&machine.resolv_conf));
        add(write(RESOLV_CONF, text), "queries come here first; other names are forwarded");
    }
    plan
}

/// With `options rotate`, the other name servers would get their share of the federated names.
fn without_rotation(resolv_conf: &str) -> String {
    let rewrite = |line: &str| {
        if !line.starts_with("options") || line.split_whitespace().all(|it| it != "rotate") {
            return format!("{line}\n");
        }
        let rest = Vec::from_iter(line.split_whitespace().filter(|it| *it != "rotate"));
        format!("{ORIGINAL_PREFIX}{line}\n{}\n", rest.join(" "))
    };
    resolv_conf.lines().map(rewrite).collect()
}

fn original_resolv_conf(resolv_conf: &str) -> String {
    let mut lines = resolv_conf.lines().filter(|line| *line != NAMESERVER_LINE).peekable();
    let mut text = String::new();
    while let Some(line) = lines.next() {
        let original = line.strip_prefix(ORIGINAL_PREFIX);
        lines.next_if(|next| original.is_some() && next.starts_with("options"));
        text.extend([original.unwrap_or(line), "\n"]);
    }
    text
}

/// Removes data and configuration, but keeps a registry file that the user edited.
pub(super) fn leave(machine: &MachineState) -> MachinePlan {
    let mut plan = Vec::new();
    let mut add = |step, reason: &str| plan.push((step, reason.to_owned()));
    if machine.has_resolved {
        add(PlanStep::Remove(RESOLVED_DROP_IN), "");
        add(PlanStep::Run("systemctl restart systemd-resolved".into()), "");
    } else if machine.resolv_conf.contains(NAMESERVER_LINE) {
        let text = original_resolv_conf(&machine.resolv_conf);
        add(PlanStep::Write { path: RESOLV_CONF, text, is_secret: false }, "names as before");
    }
    if machine.has_systemd {
        let stop = PlanStep::Try("systemctl disable --now rialto-node".into());
        add(stop, "open connections end first");
        if !machine.has_package {
            add(PlanStep::Remove(UNIT), "");
            add(PlanStep::Remove(PROGRAM), "");
            add(PlanStep::Run("systemctl daemon-reload".into()), "");
        }
    }
    for route in ROUTE_COMMANDS {
        add(PlanStep::Try(route.replace("replace", "del")), "");
    }
    add(PlanStep::Remove(TOKEN_FILE), "");
    add(PlanStep::Remove(NODE_CONFIG), "");
    if machine.has_environment_file {
        add(PlanStep::Remove(ENVIRONMENT_FILE), "");
    }
    if machine.registry.as_deref() == Some(EMPTY_REGISTRY) {
        add(PlanStep::Remove(PATHS.registry), "");
    }
    for part in ["agent", "gateway", "dns"].into_iter().chain(machine.is_host.then_some("host")) {
        let folder = Path::new(PATHS.data).join(part);
        let reason = if part == "agent" { "with its identity" } else { "" };
        add(PlanStep::Run(format!("rm -rf {}", folder.display())), reason);
    }
    plan
}

/// Whether a systemd-resolved configuration file sets `DNS=`.
pub(super) fn has_dns_servers(settings: &str) -> bool {
    let value = |line: &str| {
        Some(line.trim().strip_prefix("DNS")?.trim_start().strip_prefix('=')?.trim().len())
    };
    settings.lines().filter_map(value).any(|length| length > 0)
}

/// Renders the plan for the user.
pub(super) fn show(plan: &MachinePlan) -> String {
    let line = |(step, reason): &(PlanStep, String)| {
        let what = match step {
            PlanStep::Run(command) | PlanStep::Try(command) => format!("run     {command}"),
            PlanStep::Write { path, .. } => format!("write   {path}"),
            PlanStep::Remove(path) => format!("remove  {path}"),
        };
        let reason = if reason.is_empty() { String::new() } else { format!("  ({reason})") };
        format!("  {what}{reason}\n")
    };
    plan.iter().map(line).collect()
}

#[cfg(test)]
mod tests;
