//! Builds the shell command that joins a component with a new token.

use rialto_rest::server::ApiResult;
use rialto_types::error::{Code, Problem};
use rialto_types::id::ClusterName;
use rialto_types::resource::cluster::{JoinRole, JoinTokenRequest, Platform, trust_domain};
use rialto_wire::identity::Fingerprint;

use crate::node::Node;
use crate::problem::unknown_cluster;

/// A join command, complete except for the token.
#[derive(Debug)]
pub(super) enum JoinCommand {
    /// Another control plane node, which has its own configuration file.
    Member,
    /// All components of a machine in one process, configured by the token alone.
    Machine,
    /// The Helm chart. Its gateways and DNS proxies verify the agent with the cluster's trust
    /// anchor.
    Kubernetes { cluster: ClusterName, anchor: Fingerprint },
}

impl JoinCommand {
    /// Fails if the request has no valid command. Call it before creating the token.
    pub(super) fn new(node: &Node, request: &JoinTokenRequest) -> ApiResult<Self> {
        match (request.platform, request.role, &request.cluster) {
            (Platform::Machine, JoinRole::Member, _) => Ok(Self::Member),
            (Platform::Machine, _, _) => Ok(Self::Machine),
            (Platform::Kubernetes, JoinRole::Agent, Some(cluster)) => {
                let domain = trust_domain(cluster);
                let state = node.store.read();
                let unknown =
                    || unknown_cluster(cluster).with_hint("apply a Cluster of this name first");
                let issuer = state.cluster(cluster).ok_or_else(unknown)?.issuer;
                let opened = node.authority.unseal_issuer(&domain, issuer);
                let opened =
                    opened.map_err(|error| Problem::new(error.code(), error.to_string()))?;
                let anchor = Fingerprint::of(opened.certificate());
                Ok(Self::Kubernetes { cluster: cluster.clone(), anchor })
            }
            (Platform::Kubernetes, role, _) => {
                let detail = format!("`platform` is `kubernetes`, where no {role} joins by token");
                let problem = Problem::new(Code::Invalid, detail).with_field("platform");
                Err(problem.with_hint("ask for `role: agent` with a cluster, or another platform"))
            }
        }
    }

    pub(super) fn with_token(&self, token: &str) -> String {
        match self {
            Self::Member => format!(
                "(umask 077; echo '{token}' > join.token) && \\\n  \
                 rialto bridge --config bridge.yaml --token-file join.token"
            ),
            Self::Machine => format!(
                "(umask 077; echo '{token}' > join.token) && \\\n  \
                 rialto join machine --token-file join.token"
            ),
            Self::Kubernetes { cluster, anchor } => format!(
                "helm install rialto deploy/helm/rialto \\\n  \
                 --namespace rialto --create-namespace \\\n  \
                 --skip-crds --set crds.ifMissing=true \\\n  \
                 --set-string cluster={cluster} \\\n  \
                 --set-string anchor={anchor} \\\n  \
                 --set-string joinToken={token}"
            ),
        }
    }
}

#[cfg(test)]
mod tests;
