//! What applies to a Gateway as a whole: its settings, and the fields that Rialto cannot honour.

use std::collections::BTreeMap;

use rialto_types::edge::{
    ANNOTATION_PREFIX, Condition, ConditionKind, EdgeSettings, Gateway, GatewaySpec, ObjectName,
    ObjectRef, Reason, SettingError,
};
use rialto_types::id::Namespace;

use crate::edge::inputs::EdgeInputs;

/// The settings from the parameters, overridden by the annotations. The error is the Gateway's
/// `Accepted` condition.
pub(super) fn resolve(gateway: &Gateway, inputs: &EdgeInputs) -> Result<EdgeSettings, Condition> {
    let spec = gateway.spec.as_ref().map_err(|error| reject(Reason::Invalid, error.to_string()))?;
    check_supported(spec)?;
    let invalid = |message: String| reject(Reason::InvalidParameters, message);
    let mut settings = EdgeSettings::default();
    if let Some(reference) = &spec.infrastructure.parameters_ref {
        let (name, data) = parameters(reference, &gateway.meta.name.namespace, inputs)?;
        for (key, value) in data {
            let set = settings.set(key, value);
            set.map_err(|reason| invalid(format!("ConfigMap {name}, key `{key}`: {reason}")))?;
        }
    }
    for (key, value) in &gateway.meta.annotations {
        let Some(name) = key.strip_prefix(ANNOTATION_PREFIX) else { continue };
        let set = settings.set(name, value);
        set.map_err(|reason| invalid(format!("annotation `{key}`: {reason}")))?;
    }
    settings
        .check()
        .and_then(|()| check_listeners(&settings, spec))
        .map_err(|error| invalid(error.to_string()))?;
    Ok(settings)
}

/// A misspelt or renamed listener must not lose its rules unnoticed.
pub(super) fn check_listeners(
    settings: &EdgeSettings,
    spec: &GatewaySpec,
) -> Result<(), SettingError> {
    let is_unknown = |name: &&String| spec.listeners.iter().all(|it| it.name != **name);
    if let Some(name) = settings.listeners.keys().find(is_unknown) {
        return Err(SettingError::NoListener(name.clone()));
    }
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
