//! What applies to a Gateway as a whole: its settings, and the fields that Rialto cannot honour.

use std::collections::{BTreeMap, BTreeSet};

use rialto_types::edge::{
    ANNOTATION_PREFIX, ClientRules, Condition, ConditionKind, EdgeSettings, Gateway, GatewaySpec,
    ListenerSettings, ObjectName, ObjectRef, Reason, SettingError,
};
use rialto_types::id::Namespace;
use rialto_types::ordered::CollectTree as _;

use crate::edge::inputs::EdgeInputs;

/// The settings that keep their last valid values after a mistake (decision 0139).
const KEPT: [&str; 8] = [
    "health-path",
    "http3",
    "max-connections-per-address",
    "proxy-protocol",
    "request-burst-per-address",
    "requests-per-second-per-address",
    "trusted-hops",
    "trusted-proxies",
];

/// The settings from the parameters, overridden by the annotations, and the Gateway's `Accepted`
/// condition if it is rejected. Without settings, a running edge keeps its table.
pub(super) fn resolve(
    gateway: &Gateway,
    inputs: &EdgeInputs,
) -> (Option<EdgeSettings>, Option<Condition>) {
    let spec = gateway.spec.as_ref().map_err(|error| reject(Reason::Invalid, error.to_string()));
    let spec = match spec.and_then(|spec| check_supported(spec).map(|()| spec)) {
        Ok(spec) => spec,
        Err(rejection) => return (None, Some(rejection)),
    };
    let listeners = spec.listeners.iter().map(|it| it.name.as_str()).collect_tree();
    let mut reader = SettingsReader { listeners, ..SettingsReader::default() };
    if let Some(reference) = &spec.infrastructure.parameters_ref {
        match parameters(reference, &gateway.meta.name.namespace, inputs) {
            Ok((name, data)) => {
                for (key, value) in data {
                    reader.set((key, value), &format!("ConfigMap {name}, key `{key}`"));
                }
            }
            // Tools replace a ConfigMap in two steps. The last settings open nothing meanwhile.
            Err(rejection) => {
                return (inputs.served_settings.get(&gateway.meta.name).cloned(), Some(rejection));
            }
        }
    }
    for (key, value) in &gateway.meta.annotations {
        let Some(name) = key.strip_prefix(ANNOTATION_PREFIX) else { continue };
        reader.set((name, value), &format!("annotation `{key}`"));
    }
    reader.check(spec);
    reader.finish(inputs.served_settings.get(&gateway.meta.name))
}

/// Applies every valid setting, and closes what an invalid one may have restricted.
#[derive(Default)]
struct SettingsReader<'a> {
    listeners: BTreeSet<&'a str>,
    settings: EdgeSettings,
    /// Why the Gateway, or else a listener, is closed.
    closure: Option<String>,
    /// The first mistake that closes nothing.
    mistake: Option<String>,
    /// The first unknown name, which may be a misspelt restriction.
    unknown: Option<String>,
}

impl SettingsReader<'_> {
    fn set(&mut self, (key, value): (&str, &str), source: &str) {
        let Err(error) = self.settings.set(key, value) else { return };
        let (name, listener) = key.split_once('.').map_or((key, None), |(a, b)| (a, Some(b)));
        let problem = format!("{source}: {error}");
        let is_unknown = error == SettingError::Unknown
            && listener.is_none_or(|it| !self.listeners.contains(it));
        if is_unknown {
            self.unknown.get_or_insert(problem);
        } else if KEPT.contains(&key) || name == "proxy-protocol" {
            self.mistake.get_or_insert(problem);
        } else {
            self.close(listener, &problem);
        }
    }

    fn close(&mut self, listener: Option<&str>, problem: &str) {
        if let Some(name) = listener {
            self.settings.listeners.entry(name.into()).or_default().clients.is_closed = true;
            self.closure.get_or_insert(format!("listener {name} refuses all clients: {problem}"));
        } else if !std::mem::replace(&mut self.settings.clients.is_closed, true) {
            self.closure = Some(format!("the Gateway refuses all clients: {problem}"));
        }
    }

    fn check(&mut self, spec: &GatewaySpec) {
        // A misspelt or renamed listener must not lose its rules.
        let is_unknown = |name: &String| !self.listeners.contains(name.as_str());
        let unknown: Vec<_> =
            self.settings.listeners.extract_if(.., |name, _| is_unknown(name)).collect();
        for (name, own) in unknown {
            let problem = SettingError::NoListener(name).to_string();
            if is_restricted(&own) {
                self.close(None, &problem);
            } else {
                self.mistake.get_or_insert(problem);
            }
        }
        for (name, own) in self.settings.listeners.clone() {
            if let Err(error) = own.clients.check() {
                self.close(Some(&name), &error.to_string());
            }
        }
        if let Err(error) = self.settings.clients.check() {
            self.close(None, &error.to_string());
        }
        if let Err(error) = self
            .settings
            .check_rates()
            .and(self.settings.check_proxies())
            .and_then(|()| check_ports(&self.settings, spec))
        {
            self.mistake.get_or_insert(error.to_string());
        }
    }

    fn finish(
        mut self,
        served: Option<&EdgeSettings>,
    ) -> (Option<EdgeSettings>, Option<Condition>) {
        let rejection = |message| reject(Reason::InvalidParameters, message);
        if let Some(problem) = self.unknown.take() {
            if has_restrictions(&self.settings) || served.is_some_and(has_restrictions) {
                self.close(None, &problem);
            } else {
                self.mistake = Some(problem);
            }
        }
        match (self.mistake.clone(), served) {
            (None, _) => {}
            (Some(_), Some(served)) => restore_kept(served, &mut self.settings),
            // The addresses of the other listeners' clients may be unknown.
            (Some(mistake), None) if self.closure.is_some() => self.close(None, &mistake),
            (Some(mistake), None) => {
                let message =
                    format!("{mistake}; its edges take no change until that is corrected");
                return (None, Some(rejection(message)));
            }
        }
        let kept = self.mistake.map(|it| format!("{it}; the last valid value stays in use"));
        (Some(self.settings), self.closure.or(kept).map(rejection))
    }
}

/// Whether the Gateway itself has a restriction other than those of [`KEPT`].
fn has_restrictions(settings: &EdgeSettings) -> bool {
    let mut own = settings.listeners.iter().filter(|(name, _)| !name.contains('/'));
    settings.requires_tls13
        || settings.clients != ClientRules::default()
        || own.any(|(_, it)| is_restricted(it))
}

fn is_restricted(listener: &ListenerSettings) -> bool {
    listener.clients != ClientRules::default() || listener.requires_tls13 == Some(true)
}

fn restore_kept(served: &EdgeSettings, settings: &mut EdgeSettings) {
    settings.health_path.clone_from(&served.health_path);
    settings.trusted_proxies.clone_from(&served.trusted_proxies);
    settings.http3 = served.http3;
    settings.max_connections_per_address = served.max_connections_per_address;
    settings.requests_per_second_per_address = served.requests_per_second_per_address;
    settings.request_burst_per_address = served.request_burst_per_address;
    settings.trusted_hops = served.trusted_hops;
    settings.proxy_protocol = served.proxy_protocol;
    settings.listeners.values_mut().for_each(|it| it.proxy_protocol = None);
    for (name, own) in served.listeners.iter().filter(|(_, it)| it.proxy_protocol.is_some()) {
        settings.listeners.entry(name.clone()).or_default().proxy_protocol = own.proxy_protocol;
    }
}

fn check_ports(settings: &EdgeSettings, spec: &GatewaySpec) -> Result<(), SettingError> {
    // The header comes before anything that selects a listener.
    let mut ports = BTreeMap::new();
    for listener in spec.listeners.iter().filter(|it| it.protocol != "UDP") {
        let expects = settings.expects_proxy_header(&listener.name);
        if *ports.entry(listener.port).or_insert(expects) != expects {
            return Err(SettingError::MixedPort(listener.port.get()));
        }
    }
    Ok(())
}

fn check_supported(spec: &GatewaySpec) -> Result<(), Condition> {
    // An IP address without a value asks for any, which every Gateway gets.
    let is_specific = |address: &serde_json::Value| {
        address["value"].as_str().is_some_and(|value| !value.is_empty())
            || address["type"].as_str().is_some_and(|kind| kind != "IPAddress")
    };
    if let Some(at) = spec.addresses.iter().position(is_specific) {
        let message = format!(
            "`spec.addresses[{at}]`: Rialto cannot assign a specific address; remove it, and ask \
             your load balancer for one in `spec.infrastructure.annotations`"
        );
        return Err(reject(Reason::UnsupportedAddress, message));
    }
    Ok(())
}

fn parameters<'a>(
    reference: &ObjectRef,
    namespace: &Namespace,
    inputs: &'a EdgeInputs,
) -> Result<(ObjectName, &'a BTreeMap<String, String>), Condition> {
    let invalid = |reason: &str| {
        reject(Reason::InvalidParameters, format!("`spec.infrastructure.parametersRef`: {reason}"))
    };
    let name = reference.target(namespace);
    let is_config_map =
        reference.group.is_empty() && reference.kind.as_deref() == Some("ConfigMap");
    if !is_config_map || name.namespace != *namespace {
        return Err(invalid(
            "must name a ConfigMap of the Gateway's namespace, with an empty group",
        ));
    }
    let data = inputs.config_maps.get(&name);
    let data =
        data.ok_or_else(|| invalid(&format!("ConfigMap {name} does not exist; create it")))?;
    Ok((name, data))
}

fn reject(reason: Reason, message: String) -> Condition {
    Condition::unmet(ConditionKind::Accepted, reason, message)
}
