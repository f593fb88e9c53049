//! Relays traces from the demo's gateways to a collector on the host. The namespaces have no route
//! to the host, so a process outside them forwards from a Unix socket.

use std::io::Read as _;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context as _, Result};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpStream, UnixListener};

use super::plan::Network;

/// Relay the gateways' traces to a collector outside their networks
#[derive(Debug, clap::Args)]
pub(crate) struct RelayArgs {
    collector: SocketAddr,
}

/// Returns the collector endpoint for a gateway's configuration.
pub(crate) fn endpoint(collector: SocketAddr, network: Network, dir: &Path) -> String {
    match network {
        Network::Loopback => format!("http://{collector}"),
        Network::Namespaces => format!("unix:{}", socket(dir).display()),
    }
}

fn socket(dir: &Path) -> PathBuf {
    dir.join("collector.sock")
}

/// Spawns the relay. Must be called before this process leaves the host's network. The relay exits
/// when its stdin closes, so it ends with this process.
pub(crate) fn spawn_relay(file: &Path, dir: &Path, collector: SocketAddr) -> Result<Child> {
    Command::new(file)
        .args(["demo", "outside", "--folder"])
        .arg(dir)
        .arg(collector.to_string())
        .stdin(Stdio::piped())
        // Keep Ctrl-C from the relay, because gateways flush their last traces when they stop.
        .process_group(0)
        .spawn()
        .context("could not start the relay to the collector")
}

/// Relays connections until the demo ends.
pub(crate) fn run_relay(dir: &Path, arguments: &RelayArgs) -> Result<()> {
    let runtime = super::runtime()?;
    let collector = arguments.collector;
    let path = socket(dir);
    let listener = {
        let _inside = runtime.enter();
        UnixListener::bind(&path).with_context(|| format!("could not bind `{}`", path.display()))?
    };
    // Gateways run as other users. The directory's permissions control access.
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o666))?;
    runtime.spawn(async move {
        while let Ok((mut inside, _)) = listener.accept().await {
            tokio::spawn(async move {
                if let Ok(mut outside) = TcpStream::connect(collector).await {
                    // Either side may close the connection.
                    let _ = copy_bidirectional(&mut inside, &mut outside).await;
                }
            });
        }
    });
    // The runtime has only this thread, so it relays only while it is blocked on.
    let _ = runtime.block_on(runtime.spawn_blocking(|| std::io::stdin().read(&mut [0])));
    runtime.shutdown_background();
    Ok(())
}
