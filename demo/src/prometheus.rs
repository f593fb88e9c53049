//! Runs a Prometheus that scrapes every demo component and loads the alerts from `deploy/`.

use std::fs;
use std::net::SocketAddr;
use std::process::Command;

use anyhow::{Context as _, Result};
use serde_json::json;

use super::config_files::{DemoFiles, write};
use super::edge;
use super::plan::{AddressPlan, BRIDGE_HOSTS, DemoSite, NetworkLocation, link_hosts};
use super::process::{ProcessSpec, ReadinessProbe};

const PROGRAM: &str = "prometheus";
const RULES: &str = include_str!("../../deploy/prometheus/rules.yaml");

pub(crate) fn ensure_installed() -> Result<()> {
    let ran = Command::new(PROGRAM).arg("--version").output();
    ran.context("could not run `prometheus`; install it, or leave out `--prometheus`").map(drop)
}

/// Writes its configuration and returns its process spec.
pub(crate) fn prepare(files: &DemoFiles, plan: AddressPlan) -> Result<ProcessSpec> {
    let config = files.config_path(PROGRAM);
    let rules = files.config_path("prometheus.rules");
    let scrape = json!({ "job_name": "rialto", "static_configs": [{ "targets": targets(plan) }] });
    let global = json!({ "scrape_interval": "5s", "evaluation_interval": "5s" });
    let all = json!({ "global": global, "rule_files": [rules], "scrape_configs": [scrape] });
    write(&config, &all)?;
    fs::write(&rules, RULES).with_context(|| format!("could not write `{}`", rules.display()))?;
    let arguments = vec![
        format!("--config.file={}", config.display()),
        format!("--storage.tsdb.path={}", files.data_dir(PROGRAM).display()),
        format!("--web.listen-address={}", plan.prometheus()),
    ];
    let ready = ReadinessProbe::Http(plan.prometheus(), "/-/ready");
    let spec = ProcessSpec::new(PROGRAM, &NetworkLocation::node(DemoSite::Control), &[], ready);
    Ok(ProcessSpec { program: Some(PROGRAM), arguments, ..spec })
}

fn targets(plan: AddressPlan) -> Vec<SocketAddr> {
    let mut targets = BRIDGE_HOSTS.map(|host| plan.bridge_admin(host)).to_vec();
    for site in DemoSite::CLUSTERS {
        targets.extend([plan.agent_admin(site), plan.dns_admin(site)]);
        targets.extend(link_hosts(site).iter().map(|host| plan.gateway_admin(site, *host)));
    }
    targets.extend(edge::SITES.map(|site| plan.edge_admin(site)));
    targets
}
