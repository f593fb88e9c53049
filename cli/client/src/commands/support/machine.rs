//! Collects system information: kernel, memory, limits, network and configuration files.

use std::fs;

use super::bundle::Bundle;

/// Excludes command lines and environments, which may hold other programs' secrets.
const SYSTEM_FILES: [&str; 20] = [
    "/etc/os-release",
    "/etc/resolv.conf",
    "/proc/version",
    "/proc/uptime",
    "/proc/loadavg",
    "/proc/meminfo",
    "/proc/net/dev",
    "/proc/net/route",
    "/proc/net/snmp",
    "/proc/net/sockstat",
    "/proc/pressure/cpu",
    "/proc/pressure/io",
    "/proc/pressure/memory",
    "/proc/sys/fs/file-nr",
    "/proc/sys/net/core/rmem_max",
    "/proc/sys/net/core/wmem_max",
    "/proc/sys/net/ipv4/ip_local_port_range",
    "/sys/fs/cgroup/cpu.max",
    "/sys/fs/cgroup/memory.max",
    "/sys/fs/cgroup/memory.current",
];

/// Configuration files refer to files with secrets, but contain none themselves.
const CONFIG_FILES: [&str; 7] = ["bridge", "agent", "gateway", "edge", "dns", "node", "fleet"];

pub(super) fn collect(bundle: &mut Bundle) {
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let mut text = format!("{} {}, {cores} cores\n", std::env::consts::OS, std::env::consts::ARCH);
    for path in SYSTEM_FILES {
        // Not every kernel and container has each of them.
        if let Ok(fact) = fs::read_to_string(path) {
            text.push_str(&format!("\n== {path}\n{fact}"));
        }
    }
    bundle.add("machine.txt", &text);
    for name in CONFIG_FILES {
        let path = format!("/etc/rialto/{name}.yaml");
        match fs::read_to_string(&path) {
            Ok(settings) => bundle.add(&format!("settings/{name}.yaml"), &settings),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            Err(error) => bundle.add_missing(&path, &error.to_string()),
        }
    }
}
