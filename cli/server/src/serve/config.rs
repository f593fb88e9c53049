//! Loads and validates the components' configuration files before anything starts.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context as _, bail};
use rialto_agent::config::RegistrySource;
use rialto_agent::provider::{RegistryEvent, static_file};
use rialto_client::print;
use rialto_files::Booleans;
use rialto_types::text;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};

/// The configuration of one component, or of a whole node.
pub(super) trait ComponentConfig: DeserializeOwned {
    /// The components that must be ready before a reload takes effect; 0 if there is no reload.
    const RELOADED_COMPONENTS: u32 = 0;
    const IS_CONTROL_PLANE: bool = false;
    const IS_SINGLE_THREADED: bool = false;

    /// Validates the configuration as a start would.
    fn check(&self) -> anyhow::Result<()>;

    fn host(&self) -> Option<&rialto_gateway_host::Config> {
        None
    }

    /// The agent's configuration, if this includes one; it names the registry.
    fn agent(&self) -> Option<&rialto_agent::Config> {
        None
    }

    fn gateway(&self) -> Option<&rialto_gateway::Config> {
        None
    }
}

impl ComponentConfig for rialto_bridge::Config {
    const IS_CONTROL_PLANE: bool = true;

    fn check(&self) -> anyhow::Result<()> {
        Ok(self.validate()?)
    }
}

impl ComponentConfig for rialto_gateway::Config {
    const RELOADED_COMPONENTS: u32 = 1;

    fn check(&self) -> anyhow::Result<()> {
        Ok(self.check()?)
    }

    fn gateway(&self) -> Option<&rialto_gateway::Config> {
        Some(self)
    }
}

impl ComponentConfig for rialto_gateway::EdgeConfig {
    const RELOADED_COMPONENTS: u32 = 1;

    fn check(&self) -> anyhow::Result<()> {
        Ok(self.check()?)
    }
}

impl ComponentConfig for rialto_dns::Config {
    const RELOADED_COMPONENTS: u32 = 1;

    fn check(&self) -> anyhow::Result<()> {
        Ok(self.check()?)
    }
}

impl ComponentConfig for rialto_agent::Config {
    fn check(&self) -> anyhow::Result<()> {
        Ok(self.check()?)
    }

    fn agent(&self) -> Option<&rialto_agent::Config> {
        Some(self)
    }
}

/// The configuration of all components of one machine, each in its standalone form.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NodeConfig {
    pub(crate) agent: rialto_agent::Config,
    pub(crate) gateway: rialto_gateway::Config,
    pub(crate) dns: rialto_dns::Config,
}

impl ComponentConfig for NodeConfig {
    const RELOADED_COMPONENTS: u32 = 3;

    fn check(&self) -> anyhow::Result<()> {
        self.agent.check().context("`agent`")?;
        self.gateway.check().context("`gateway`")?;
        self.dns.check().context("`dns`")
    }

    fn agent(&self) -> Option<&rialto_agent::Config> {
        Some(&self.agent)
    }

    fn gateway(&self) -> Option<&rialto_gateway::Config> {
        Some(&self.gateway)
    }
}

/// The configuration of a machine that runs only a host proxy.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct HostNodeConfig {
    pub(super) host: rialto_gateway_host::Config,
}

impl HostNodeConfig {
    pub(super) fn is_in(path: &Path) -> bool {
        read::<BTreeMap<String, IgnoredAny>>(path)
            .is_ok_and(|sections| sections.contains_key("host"))
    }
}

impl ComponentConfig for HostNodeConfig {
    const RELOADED_COMPONENTS: u32 = 1;
    const IS_SINGLE_THREADED: bool = true;

    fn check(&self) -> anyhow::Result<()> {
        Ok(())
    }

    fn host(&self) -> Option<&rialto_gateway_host::Config> {
        Some(&self.host)
    }
}

pub(crate) fn read<C: DeserializeOwned>(path: &Path) -> anyhow::Result<C> {
    let unreadable = || format!("cannot read the configuration in `{}`", path.display());
    let bytes = std::fs::read(path).with_context(unreadable)?;
    let text = text::decode(bytes).map_err(anyhow::Error::msg).with_context(unreadable)?;
    rialto_files::deserialize(&text, Booleans::Lenient).with_context(|| invalid_message(path))
}

pub(super) fn invalid_message(path: &Path) -> String {
    format!("the configuration in `{}` cannot be used", path.display())
}

/// Validates the files that a valid configuration names, and returns the output of `--check`. An
/// agent would start with a bad registry or Gateway file and wait, but `--check` and a reload fail.
pub(super) fn check_files(path: &Path, config: &impl ComponentConfig) -> anyhow::Result<String> {
    let mut text = format!("the configuration in `{}` can be used\n", path.display());
    if let Some(RegistrySource::Static(registry)) = config.agent().map(|agent| &agent.registry) {
        match static_file::read(registry) {
            RegistryEvent::Replaced(content) => {
                let services = print::pluralize(content.services.len(), "service", "services");
                text += &format!("the registry in `{}` has {services}\n", registry.display());
            }
            RegistryEvent::Failed(errors) => {
                let errors: Vec<String> = errors.iter().map(ToString::to_string).collect();
                bail!("the registry cannot be used\n{}", errors.join("\n"));
            }
        }
    }
    let directories = config.agent().into_iter().flat_map(|agent| {
        agent.edge.iter().map(|edge| &edge.objects).chain(&agent.backend_tls.objects)
    });
    for directory in directories {
        if matches!(directory.try_exists(), Ok(false)) {
            let directory = directory.display();
            print::warnings([format!("`{directory}` does not exist; the agent will wait for it")]);
            continue;
        }
        let errors = rialto_agent::edge::directory_errors(directory);
        if !errors.is_empty() {
            bail!("the files in `{}` cannot be used\n{}", directory.display(), errors.join("\n"));
        }
        text += &format!("the files in `{}` can be used\n", directory.display());
    }
    for (field, file) in config.agent().iter().flat_map(|agent| agent.discovery.files()) {
        std::fs::File::open(file)
            .with_context(|| format!("`{field}`: `{}` cannot be read", file.display()))?;
    }
    if let Some(problem) = config.gateway().and_then(|it| it.caller_tls.as_ref()?.load(None).1) {
        bail!("`callerTls` cannot be used: {problem}");
    }
    if let Some(host) = config.host() {
        rialto_gateway_host::Workloads::read(&host.workloads)?;
    }
    if let Some(agent) = config.agent() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(rialto_agent::check_files(agent))?;
    }
    Ok(text)
}
