//! Detects who manages a cluster's DNS, and gives manual steps where Rialto must not change it. No
//! I/O.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::ConfigMap;
use rialto_types::id::Hostname;
use serde_json::{Value, json};

use super::corefile::{self, Forwarding};

/// The DNS setup found in a cluster.
#[derive(Debug, Clone, Default)]
pub(super) struct DnsSetup {
    /// Those of [`MAPS`] that kube-system has.
    pub(super) maps: BTreeMap<String, ConfigMap>,
    /// Whether there is a Deployment `kube-dns`.
    pub(super) kube_dns: bool,
    /// Whether there is a namespace `openshift-dns`.
    pub(super) openshift: bool,
}

/// The ConfigMaps to inspect: those of CoreDNS, of managed platforms, of node-local caches (as
/// named by the Kubernetes add-on and Kubespray), and of kube-dns.
pub(super) const MAPS: [&str; 6] =
    ["coredns", "coredns-base", "coredns-custom", "node-local-dns", "nodelocaldns", "kube-dns"];

impl DnsSetup {
    fn text(&self, map: &str, key: &str) -> Option<&str> {
        self.maps.get(map)?.data.as_ref()?.get(key).map(String::as_str)
    }

    /// The Corefile in the `coredns` ConfigMap, the only one that Rialto writes.
    pub(super) fn corefile(&self) -> Option<&str> {
        self.text("coredns", COREFILE)
    }

    /// The host names that an earlier `install dns` added, itself or by its printed steps.
    pub(super) fn forwarded_hostnames(&self) -> BTreeSet<Hostname> {
        let texts = self.maps.values().flat_map(|map| map.data.iter().flatten());
        texts.flat_map(|(_, text)| corefile::forwarded_hostnames(text)).collect()
    }

    fn has_label(&self, name: &str, value: &str) -> bool {
        let labels = self.maps.get("coredns").and_then(|map| map.metadata.labels.as_ref());
        labels.and_then(|labels| labels.get(name)).is_some_and(|it| it == value)
    }
}

pub(super) const COREFILE: &str = "Corefile";

/// Why Rialto does not write the Corefile, and the equivalent manual steps.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ManualSteps {
    pub(super) why: &'static str,
    pub(super) instructions: String,
}

/// The commands that add a server to OpenShift's DNS operator. A JSON patch can only append to an
/// existing list, so a second one creates the list if there is none.
fn openshift_commands(forwarding: &Forwarding) -> String {
    let server = json!({
        "name": "rialto",
        "zones": forwarding.zones().collect::<Vec<_>>(),
        "forwardPlugin": {"upstreams": [forwarding.proxies]},
    });
    let add = json!([{"op": "add", "path": "/spec/servers/-", "value": server}]);
    let begin = json!([
        {"op": "test", "path": "/spec/servers", "value": null},
        {"op": "add", "path": "/spec/servers", "value": [server]},
    ]);
    let patch = "oc patch dns.operator/default --type=json --patch";
    format!("{patch} '{add}' ||\n  {patch} '{begin}'\n")
}

/// The command that sets one key of a ConfigMap, creating the ConfigMap if needed.
fn apply_command(map: &str, key: &str, text: &str) -> String {
    let text: String = text.lines().map(|line| format!("    {line}\n")).collect();
    format!(
        "kubectl apply --server-side --force-conflicts --filename - <<'END'\n\
         apiVersion: v1\n\
         kind: ConfigMap\n\
         metadata: {{name: {map}, namespace: kube-system}}\n\
         data:\n  {key}: |\n{text}END\n"
    )
}

/// The command that adds a kube-dns stub domain and keeps the existing ones.
fn stub_domain_command(found: &DnsSetup, forwarding: &Forwarding) -> String {
    let current = found.text("kube-dns", "stubDomains");
    let mut domains: BTreeMap<String, Value> =
        current.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
    domains.extend(forwarding.zones().map(|zone| (zone.to_owned(), json!([forwarding.proxies]))));
    apply_command("kube-dns", "stubDomains", &json!(domains).to_string())
}

/// The manual steps for this cluster; `None` if Rialto can write the Corefile itself.
pub(super) fn manual_steps(found: &DnsSetup, forwarding: &Forwarding) -> Option<ManualSteps> {
    let manual = |why, what| Some(ManualSteps { why, instructions: what });
    if found.openshift {
        let why = "OpenShift's DNS operator writes the configuration";
        return manual(why, openshift_commands(forwarding));
    }
    // Its node-local caches read their stub domains from the same ConfigMap.
    if found.kube_dns && found.corefile().is_none() {
        let why = "the cluster's DNS is kube-dns, not CoreDNS";
        return manual(why, stub_domain_command(found, forwarding));
    }
    let caches = ["node-local-dns", "nodelocaldns"];
    if let Some(cache) = caches.into_iter().find(|name| found.maps.contains_key(*name)) {
        let block =
            corefile::server_block(found.text(cache, COREFILE).unwrap_or_default(), forwarding);
        let what = format!(
            "Add this block to the Corefile of the ConfigMap `{cache}` in kube-system, and restart \
             the DaemonSet of that name:\n\n{block}"
        );
        let why = "pods ask a cache on their node, which forwards other names past CoreDNS";
        return manual(why, what);
    }
    coredns_steps(found, forwarding)
}

/// The manual steps for a cluster whose pods query CoreDNS directly.
fn coredns_steps(found: &DnsSetup, forwarding: &Forwarding) -> Option<ManualSteps> {
    let manual = |why, what| Some(ManualSteps { why, instructions: what });
    let corefile = found.corefile().or_else(|| found.text("coredns-base", COREFILE));
    let block = corefile::server_block(corefile.unwrap_or_default(), forwarding);
    let takes_custom = match corefile {
        Some(corefile) => corefile::imports_custom_blocks(corefile),
        None => found.maps.contains_key("coredns-custom"),
    };
    if takes_custom {
        let restart = "kubectl --namespace kube-system rollout restart deployment coredns\n";
        let what = apply_command("coredns-custom", "rialto.server", &block) + restart;
        let why = "the platform manages CoreDNS and reads extra blocks from `coredns-custom`";
        return manual(why, what);
    }
    if found.corefile().is_none() {
        let (zones, proxies) = (forwarding.zones().collect::<Vec<_>>(), forwarding.proxies);
        let zones = zones.join("`, `");
        let what =
            format!("Forward `{zones}` to {proxies}, without a cache; in CoreDNS:\n\n{block}");
        return manual("there is no ConfigMap `coredns` in kube-system", what);
    }
    if found.has_label("addonmanager.kubernetes.io/mode", "Reconcile") {
        let what = format!(
            "Put this block where the add-on manager takes its Corefile from, or write it anyway \
             with `--force` (it may be taken out again):\n\n{block}"
        );
        return manual("an add-on manager overwrites the configuration", what);
    }
    if found.has_label("eks.amazonaws.com/component", "coredns") {
        let what = format!(
            "If CoreDNS is an add-on of EKS (`aws eks describe-addon --addon-name coredns`), give \
             it a `corefile` with this block in front (`aws eks update-addon \
             --configuration-values`); if you run it yourself, `--force` writes it:\n\n{block}"
        );
        return manual("EKS may overwrite the configuration", what);
    }
    None
}

#[cfg(test)]
mod tests;
