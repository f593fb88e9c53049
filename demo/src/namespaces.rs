//! The demo's networks: one process tree in its own namespaces, with or without root.
//!
//! ```text
//! rialto demo             host's network; user namespace (unless root); holds DIR/lock
//!   rialto demo inside    first process of a PID namespace, own mounts: runs everything
//!     rialto demo enter   enters one of DIR/netns/*, own /etc/resolv.conf, then execs a server
//! ```
//!
//! When the outer process dies, the inner one acquires its lock and exits. Because it is the first
//! process of its PID namespace, the kernel then kills all others, which releases every namespace,
//! mount and interface. The host's `ip netns` names are never used.
//!
//! The outer process opens the REST listener before it leaves the host's user namespace, and passes
//! it to the inner one as stdin. A socket stays in the network where it was opened, so the inner
//! process accepts connections from the host directly. A forwarder and a Unix socket would add a
//! process and a copy. The bookstore's listener is passed in the same way, as stdout.

use std::fs::{self, File};
use std::io::Write as _;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, bail, ensure};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::socket::{AddressFamily, SockFlag, SockProtocol, SockType, socket};
use nix::unistd::{getegid, geteuid};

use super::link;
use super::plan::{
    AddressPlan, DemoSite, FLEET, GATEWAY_HOSTS, Guest, MACHINES, SECOND_MACHINE, guests,
    link_hosts,
};

pub(crate) mod attach;
pub(crate) mod enter;

/// Leaves the host's user and PID namespaces; the next child is the first process of the new one.
///
/// Must be called while the process has one thread, and starts no thread afterwards: Linux refuses
/// both.
pub(crate) fn unshare_user_and_pid() -> Result<()> {
    let user = geteuid();
    let group = getegid();
    if unshare(CloneFlags::CLONE_NEWPID).is_ok() {
        return Ok(());
    }
    unshare(CloneFlags::CLONE_NEWUSER | CloneFlags::CLONE_NEWPID)
        .context("the kernel refuses a user namespace")?;
    map_user(0, user.as_raw(), 0, group.as_raw())
}

/// Maps one user and one group of the parent namespace into this one, which needs no privilege.
fn map_user(user: u32, outer_user: u32, group: u32, outer_group: u32) -> Result<()> {
    let entries = [
        ("/proc/self/setgroups", "deny".to_owned()),
        ("/proc/self/uid_map", format!("{user} {outer_user} 1")),
        ("/proc/self/gid_map", format!("{group} {outer_group} 1")),
    ];
    for (path, text) in entries {
        fs::write(path, text).with_context(|| format!("could not write `{path}`"))?;
    }
    Ok(())
}

/// Checks in a child process that namespaces are available. The error says what was denied and how
/// to fix it.
pub(crate) fn probe(program: &Path) -> Result<()> {
    let tried = Command::new(program)
        .args(["demo", "probe"])
        .stdin(Stdio::null())
        .output()
        .with_context(|| format!("could not run `{}`", program.display()))?;
    if tried.status.success() {
        return Ok(());
    }
    bail!("{}", String::from_utf8_lossy(&tried.stderr).trim())
}

/// The body of `rialto demo probe`.
pub(crate) fn run_probe() -> Result<()> {
    unshare_user_and_pid().and_then(|()| unshare_mounts()).with_context(fix_hint)?;
    unshare(CloneFlags::CLONE_NEWNET)
        .context("the kernel refuses a network namespace")
        .with_context(fix_hint)?;
    ip("the probe", "link set lo up\nlink add probe type veth peer name other\n")
        .with_context(fix_hint)?;
    socket(AddressFamily::Packet, SockType::Raw, SockFlag::SOCK_CLOEXEC, SockProtocol::EthAll)
        .context("the kernel refuses packet sockets")
        .with_context(fix_hint)?;
    Ok(())
}

fn fix_hint() -> String {
    let setting = |path: &str| fs::read_to_string(path).unwrap_or_default().trim().to_owned();
    let fix = if setting("/proc/sys/kernel/apparmor_restrict_unprivileged_userns") == "1" {
        "or set `sysctl kernel.apparmor_restrict_unprivileged_userns=0`"
    } else if setting("/proc/sys/user/max_user_namespaces") == "0" {
        "or set `sysctl user.max_user_namespaces=15000`"
    } else {
        "outside of a container or in a privileged one"
    };
    format!("namespaces are not available; run as root, {fix}")
}

/// The named networks of a running demo, seen from its inner process.
#[derive(Clone, Debug)]
pub(crate) struct Namespaces {
    dir: PathBuf,
}

impl Namespaces {
    /// Builds all networks, and leaves this process in the control plane's network.
    ///
    /// Must be called by the first process of the PID namespace while it has one thread.
    pub(crate) fn build(dir: &Path, plan: AddressPlan) -> Result<Self> {
        unshare_mounts()?;
        // This fails if a container masks parts of /proc. The existing /proc is then good enough.
        let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
        let _ = mount(Some("proc"), "/proc", Some("proc"), flags, None::<&str>);
        let namespaces = Self { dir: dir.to_owned() };
        let networks = dir.join("netns");
        fs::create_dir_all(&networks).context("could not create the run directory")?;
        mount(Some("tmpfs"), &networks, Some("tmpfs"), MsFlags::empty(), None::<&str>)
            .with_context(|| format!("could not mount over `{}`", networks.display()))?;
        for site in DemoSite::ALL {
            namespaces.create(&site.to_string())?;
            for guest in guests(site) {
                namespaces.create(&guest.location().to_string())?;
            }
            enter::write_resolver_files(dir, site.name(), plan.resolver(site).ip())?;
        }
        for machine in MACHINES {
            enter::write_resolver_files(
                dir,
                &machine.location().to_string(),
                Ipv4Addr::LOCALHOST.into(),
            )?;
        }
        namespaces.create(HUB)?;
        namespaces.ip(HUB, &namespaces.hub_commands())?;
        for site in DemoSite::ALL {
            enter_network(dir, site.name())?;
            fs::write("/proc/sys/net/ipv4/ip_forward", "1")
                .context("could not switch on forwarding")?;
            namespaces.ip(&site.to_string(), &namespaces.node_commands(site, plan))?;
            for guest in guests(site) {
                namespaces.ip(&guest.location().to_string(), &guest_commands(guest, plan))?;
            }
        }
        enter_network(dir, DemoSite::Control.name())?;
        Ok(namespaces)
    }

    /// Runs `work` on a thread in the named network; a socket opened by it stays there.
    pub(crate) fn run_in<T: Send>(&self, name: &str, work: impl FnOnce() -> T + Send) -> Result<T> {
        std::thread::scope(|scope| {
            let thread = scope.spawn(|| enter_network(&self.dir, name).map(|()| work()));
            thread.join().expect("work in a namespace does not panic")
        })
    }

    /// Unmounts the namespace directory, so that it can be removed from inside.
    pub(crate) fn unmount(dir: &Path) {
        let _ = umount2(&dir.join("netns"), MntFlags::MNT_DETACH);
    }

    fn create(&self, name: &str) -> Result<()> {
        let path = namespace_path(&self.dir, name);
        File::create(&path).with_context(|| format!("could not make `{}`", path.display()))?;
        unshare(CloneFlags::CLONE_NEWNET)
            .with_context(|| format!("could not make a network for `{name}`"))?;
        mount(Some("/proc/self/ns/net"), &path, None::<&str>, MsFlags::MS_BIND, None::<&str>)
            .with_context(|| format!("could not keep the network of `{name}`"))?;
        // Avoid needless router solicitations and similar traffic on the link.
        let _ = fs::write("/proc/sys/net/ipv6/conf/default/disable_ipv6", "1");
        // Programs run by `demo exec` are unprivileged, but must be able to bind port 80 and ping.
        let _ = fs::write("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0");
        let _ = fs::write("/proc/sys/net/ipv4/ping_group_range", "0 2147483647");
        ip(name, "link set lo up\n")
    }

    fn ip(&self, name: &str, commands: &str) -> Result<()> {
        enter_network(&self.dir, name)?;
        ip(name, commands)
    }

    fn hub_commands(&self) -> String {
        let pair = |site: DemoSite| {
            let peer = namespace_path(&self.dir, site.name());
            let peer = peer.display();
            format!("link add {site} type veth peer name wan0 netns {peer}\nlink set {site} up\n")
        };
        DemoSite::ALL.map(pair).concat()
    }

    fn node_commands(&self, site: DemoSite, plan: AddressPlan) -> String {
        let mut text = format!(
            // Disable GSO, so that the link loses single packets instead of 64 KiB at a time.
            "link set wan0 address {} gso_max_segs 1 txqueuelen 4000 up\n",
            link::mac(site)
        );
        for host in link_hosts(site).iter().chain(&[1]) {
            text += &format!("address add {}/24 dev wan0\n", plan.link_ip(site, *host));
        }
        for other in DemoSite::ALL.into_iter().filter(|other| *other != site) {
            let network = plan.link_ip(other, 0);
            let hop = plan.link_ip(other, 1);
            let mac = link::mac(other);
            text += &format!("neighbour add {hop} lladdr {mac} dev wan0 nud permanent\n");
            text += &format!("route add {network}/24 via {hop} dev wan0 onlink\n");
        }
        let node = plan.node_ip(site);
        text += &format!("address add {node}/32 dev lo\n");
        // A workload's packets must not leak to other sites, which have no route back.
        let workloads_here = plan.workload_ip(site, 0);
        let links = plan.link_ip(DemoSite::Control, 0);
        text += &format!("rule add from {workloads_here}/24 to {links}/16 prohibit\n");
        text += &format!("route add local {} dev lo src {node}\n", plan.vip_range(site));
        for guest in guests(site) {
            let interface = format!("w{}", guest.host);
            let peer = namespace_path(&self.dir, &guest.location().to_string());
            let address = plan.workload_ip(site, guest.host);
            text += &format!(
                "link add {interface} type veth peer name eth0 netns {}\n\
                 link set {interface} up\n\
                 route add {address}/32 dev {interface} src {node}\n",
                peer.display()
            );
            if guest == SECOND_MACHINE {
                let on_link = plan.link_ip(site, GATEWAY_HOSTS[1]);
                text += &format!("route add {on_link}/32 dev {interface}\n");
            }
        }
        text
    }
}

/// Where the link runs.
pub(crate) const HUB: &str = "hub";

fn guest_commands(guest: Guest, plan: AddressPlan) -> String {
    let address = plan.workload_ip(guest.site, guest.host);
    let node = plan.node_ip(guest.site);
    let mut text = format!(
        "link set eth0 up\n\
         address add {address}/32 dev eth0\n\
         route add default via {node} dev eth0 onlink\n"
    );
    if MACHINES.contains(&guest) {
        text += &format!("route add local {} dev lo src {address}\n", plan.vip_range(FLEET));
    }
    if guest == SECOND_MACHINE {
        let own = plan.link_ip(FLEET, GATEWAY_HOSTS[1]);
        let links = plan.link_ip(DemoSite::Control, 0);
        text += &format!("address add {own}/32 dev eth0\n");
        text += &format!("route add {links}/16 via {node} dev eth0 onlink src {own}\n");
    }
    text
}

/// Moves the calling thread into the named network.
fn enter_network(dir: &Path, name: &str) -> Result<()> {
    let namespace = File::open(namespace_path(dir, name));
    let namespace = namespace.with_context(|| format!("the demo has no network `{name}`"))?;
    setns(namespace, CloneFlags::CLONE_NEWNET)
        .with_context(|| format!("could not enter the network of `{name}`"))
}

fn namespace_path(dir: &Path, name: &str) -> PathBuf {
    dir.join("netns").join(name)
}

/// Enters a private mount namespace, so that the host does not see later mounts.
fn unshare_mounts() -> Result<()> {
    unshare(CloneFlags::CLONE_NEWNS).context("the kernel refuses a mount namespace")?;
    mount(None::<&str>, "/", None::<&str>, MsFlags::MS_REC | MsFlags::MS_PRIVATE, None::<&str>)
        .context("could not make the mounts private")
}

/// Runs a batch of iproute2 commands in the network where this process is.
fn ip(name: &str, commands: &str) -> Result<()> {
    let mut child = Command::new("ip")
        .args(["-batch", "-"])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .context("could not run `ip`; install the package `iproute2`")?;
    let mut input = child.stdin.take().expect("stdin was asked for");
    input.write_all(commands.as_bytes()).context("could not write to `ip`")?;
    drop(input);
    let output = child.wait_with_output().context("could not wait for `ip`")?;
    ensure!(
        output.status.success(),
        "`ip` could not set up the network of `{name}`: {}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(())
}
