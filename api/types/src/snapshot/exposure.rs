//! Which Gateways may expose a service to outside clients.

use serde::{Deserialize, Serialize};

use super::{CompiledRule, CompiledSource};
use crate::id::{GatewayName, NamespacePattern, ResourceName};
use crate::resource::policy::IdentityPattern;

/// Denies the clients of every Gateway but these. It does not concern workloads.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExposureEntry {
    pub guardrail: ResourceName,
    pub gateways: Vec<GatewayName>,
    /// All Gateways of these namespaces.
    pub namespaces: Vec<NamespacePattern>,
}

impl ExposureEntry {
    pub fn admits(&self, namespace: &str, name: &str) -> bool {
        let is_it =
            |it: &GatewayName| it.namespace.as_str() == namespace && it.name.as_str() == name;
        self.gateways.iter().any(is_it) || self.namespaces.iter().any(|it| it.matches(namespace))
    }

    /// Restricts an ALLOW rule to workloads and the admitted Gateways, for a reader of format 8.
    /// A rule for everybody loses unauthenticated clients, and Gateways that only a namespace
    /// pattern admits.
    pub(super) fn narrow(&self, rule: &mut CompiledRule) {
        if rule.from.is_empty() {
            rule.from.push(CompiledSource::default());
        }
        for source in &mut rule.from {
            if source.is_unrestricted() {
                let exact = self.namespaces.iter().filter(|it| it.is_exact());
                let paths = exact.map(|namespace| format!("ns/{namespace}/gateway/*"));
                let paths = paths.chain(self.gateways.iter().map(path_of)).chain(["*".into()]);
                source.identities = paths.filter_map(|path| pattern("*", &path)).collect();
            } else if !source.identities.is_empty() {
                let admitted = source.identities.iter().flat_map(|it| self.admitted_part(it));
                source.identities = admitted.collect();
                if source.identities.is_empty() {
                    *source = CompiledSource::nobody();
                }
            }
        }
    }

    fn admitted_part(&self, identity: &IdentityPattern) -> Vec<IdentityPattern> {
        let (domain, path) = identity.split();
        let gateway = path.strip_prefix("ns/").and_then(|it| it.split_once("/gateway/"));
        let Some((namespace, name)) = gateway.filter(|it| !self.admits(it.0, it.1)) else {
            return vec![identity.clone()];
        };
        let listed =
            self.gateways.iter().filter(|it| name == "*" && it.namespace.as_str() == namespace);
        listed.filter_map(|it| pattern(domain, &path_of(it))).collect()
    }
}

fn path_of(GatewayName { namespace, name }: &GatewayName) -> String {
    format!("ns/{namespace}/gateway/{name}")
}

fn pattern(domain: &str, path: &str) -> Option<IdentityPattern> {
    format!("spiffe://{domain}/{path}").try_into().ok()
}
