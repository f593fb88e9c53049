//! The kinds of callers that a service's rules tell apart, and their names.

use std::collections::BTreeSet;

use rialto_routing::authorize::CallerInfo;
use rialto_types::id::{AccountName, ClusterName, GatewayName, Namespace, SpiffeId};
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::cluster::trust_domain;
use rialto_types::text::abbreviate;

use crate::access_review::samples::{Examples, UNNAMED};
use crate::limits;

/// [`UNNAMED`] stands for every name that no rule has.
pub(super) enum CallerClass {
    Workload(Namespace, AccountName),
    Edge(GatewayName),
    Unidentified,
}

impl CallerClass {
    pub(super) fn all(examples: &Examples) -> Vec<Self> {
        let other: AccountName = UNNAMED.parse().expect("a label");
        let mut all = vec![Self::Workload(UNNAMED.parse().expect("a label"), other.clone())];
        for (namespace, accounts) in &examples.accounts {
            let accounts = accounts.iter().chain([&other]);
            all.extend(accounts.map(|it| Self::Workload(namespace.clone(), it.clone())));
        }
        all.extend(examples.all_gateways().into_iter().map(Self::Edge));
        all.push(Self::Unidentified);
        all
    }

    pub(super) fn example(&self, cluster: &ClusterName) -> CallerInfo {
        let domain = &trust_domain(cluster);
        let identity = match self {
            Self::Workload(namespace, name) => Some(SpiffeId::workload(domain, namespace, name)),
            Self::Edge(gateway) => Some(SpiffeId::edge_caller(domain, gateway)),
            Self::Unidentified => None,
        };
        CallerInfo { identity, cluster: cluster.clone(), address: None, has_certificate: true }
    }
}

/// A whole namespace may come from another team's workspace, so its name needs `may_read`.
pub(super) fn describe(classes: &[&CallerClass], may_read: &dyn Fn(&Namespace) -> bool) -> String {
    let named = classes.iter().filter_map(|class| match class {
        CallerClass::Workload(namespace, account) => Some((false, namespace, account.as_str())),
        CallerClass::Edge(gateway) => Some((true, &gateway.namespace, gateway.name.as_str())),
        CallerClass::Unidentified => None,
    });
    let whole = named.clone().filter(|(_, _, name)| *name == UNNAMED);
    let whole: BTreeSet<_> = whole.map(|(is_edge, it, _)| (is_edge, it.as_str())).collect();
    let is_all = |is_edge: bool| whole.contains(&(is_edge, UNNAMED));
    let has_unidentified = matches!(classes.last(), Some(CallerClass::Unidentified));
    if has_unidentified && is_all(false) && is_all(true) {
        return "every caller".into();
    }
    let texts = named.map(|(is_edge, namespace, name)| {
        let (one, all) = match is_edge {
            true => ("outside clients of Gateway ", "outside clients of any Gateway"),
            false => ("", "every workload"),
        };
        let text = match whole.contains(&(is_edge, namespace.as_str())) {
            _ if is_all(is_edge) => all.to_owned(),
            true if may_read(namespace) => format!("{all} in namespace {namespace}"),
            true => format!("{all} in namespaces that you may not read"),
            false => format!("{one}{namespace}/{name}"),
        };
        // The widest come first, because the list is cut.
        (!text.starts_with(all), text.replace(UNNAMED, "*"))
    });
    let unidentified = has_unidentified.then(|| (false, "callers without an identity".into()));
    let texts: BTreeSet<(bool, String)> = texts.chain(unidentified).collect_tree();
    let texts: Vec<String> = texts.into_iter().map(|(_, text)| text).collect();
    abbreviate(&texts, limits::PLAN_NAMES_MAX)
}
