//! Warns about identities that no caller can have. In a DENY rule or a rate limit, such a mistake
//! restricts nobody.

use rialto_types::error::{Code, Problem};
use rialto_types::id::{ClusterName, Namespace};
use rialto_types::object::{Resource, Spec};
use rialto_types::resource::policy::{AccessSource, IdentityPattern};

use crate::state::State;

pub(super) fn check(state: &State, resource: &Resource, problems: &mut Vec<Problem>) {
    let mistake = sources(&resource.spec).into_iter().find_map(|(field, source)| {
        source.identities.iter().enumerate().find_map(|(at, identity)| {
            let reason = why_impossible(state, identity)?;
            let detail = format!("`{}` matches no caller: {reason}", identity.as_str());
            Some(
                Problem::new(Code::Dangling, detail)
                    .with_field(format!("{field}.identities[{at}]")),
            )
        })
    });
    let hint = "a workload is `spiffe://CLUSTER.rialto/ns/NAMESPACE/sa/ACCOUNT`, and `*` stands \
                for every cluster's trust domain";
    problems.extend(mistake.map(|it| it.with_subject(resource.key()).with_hint(hint)));
}

fn sources(spec: &Spec) -> Vec<(String, &AccessSource)> {
    if let Spec::AccessPolicy(spec) = spec {
        spec.sources()
    } else if let Spec::TrafficPolicy(spec) = spec {
        spec.sources()
    } else {
        Vec::new()
    }
}

fn why_impossible(state: &State, identity: &IdentityPattern) -> Option<String> {
    let (domain, path) = identity.split();
    let cluster = domain.strip_suffix(".rialto").and_then(|it| it.parse::<ClusterName>().ok());
    let may_exist = |name| state.is_restricted() || state.cluster(&name).is_some();
    if domain != "*" && !cluster.is_some_and(may_exist) {
        return Some(format!("no cluster has the trust domain `{domain}`"));
    }
    let is_possible = match path.split('/').collect::<Vec<_>>()[..] {
        ["*"] | ["ns", "*"] => true,
        ["ns", namespace, name @ "*"] | ["ns", namespace, "sa" | "gateway", name] => {
            namespace.parse::<Namespace>().is_ok() && name == name.to_ascii_lowercase()
        }
        _ => false,
    };
    (!is_possible).then(|| "no workload or Gateway has such a path".into())
}
