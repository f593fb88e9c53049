//! Creates the configuration in the working directory when `rialto node` first starts without one.

use std::fs::File;
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use rialto_client::machine::node_config::{
    self, EMPTY_REGISTRY, NodeAddresses, NodePaths, TUNNEL_PORT,
};
use rialto_client::print;

const CONFIG_FILE: &str = "node.yaml";
const PATHS: NodePaths =
    NodePaths { registry: "fleet.yaml", data: "node", run: "node", token: None };

/// The path of the configuration file, generated from the join token if it does not exist.
pub(super) fn ensure_config(token_file: Option<&Path>) -> anyhow::Result<PathBuf> {
    let path = PathBuf::from(CONFIG_FILE);
    if path.exists() {
        return Ok(path);
    }
    let Some(token_file) = token_file else {
        bail!(
            "there is no `{CONFIG_FILE}` here: pass a configuration file with `--config`, or pass \
             a token from `rialto join token --cluster NAME` with `--token-file` to create \
             `{CONFIG_FILE}`"
        );
    };
    let token = node_config::read_token(token_file)?;
    let addresses = NodeAddresses::detect(&token, node_config::can_bind_dns_port())?;
    match &addresses.membership.workloads {
        Some(text) => write_new(node_config::WORKLOADS, text)?,
        None => write_new(PATHS.registry, EMPTY_REGISTRY)?,
    }
    write_new(CONFIG_FILE, &node_config::render(&addresses, &PATHS))?;
    print::note(&instructions(&addresses));
    Ok(path)
}

fn instructions(addresses: &NodeAddresses) -> String {
    let NodeAddresses { address, dns_port, .. } = addresses;
    let (registry, reached) = match addresses.membership.workloads {
        Some(_) => (
            node_config::WORKLOADS,
            format!("Gateways reach it at port {}", node_config::HOST_PORT),
        ),
        None => (
            PATHS.registry,
            format!("Other clusters reach it at {address}, port {TUNNEL_PORT} over UDP and TCP"),
        ),
    };
    let [v4, v6] = node_config::ROUTE_COMMANDS;
    format!(
        "Wrote {CONFIG_FILE}, and {registry} for this machine's services. {reached}.\n\
         To make calls from here, run as root \
         after each boot:\n  {v4}\n  {v6}\nand resolve names of other clusters at 127.0.0.1, port \
         {dns_port}. `rialto join machine` sets all of this up permanently."
    )
}

/// Writes a file unless it already exists.
fn write_new(path: &str, text: &str) -> anyhow::Result<()> {
    let written = match File::create_new(path) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => return Ok(()),
        Err(error) => Err(error),
        Ok(mut file) => file.write_all(text.as_bytes()),
    };
    written.with_context(|| format!("cannot write `{path}` here"))
}
