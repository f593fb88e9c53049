//! Authenticates gateway and DNS pods by their service account token (TokenReview) before they get
//! their first certificate.

use http::Method;
use rialto_types::error::{Code, Problem};
use rialto_types::id::{GatewayName, Role};
use rialto_wire::digest::{hex, sha256};
use rialto_wire::enroll::LocalComponent;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::api::{BodyKind, KubeClient};

/// The required token audience. A leaked token is therefore useless against the API server.
pub const AUDIENCE: &str = "rialto";

const PATH: &str = "/apis/authentication.k8s.io/v1/tokenreviews";
const POD_NAME: &str = "authentication.kubernetes.io/pod-name";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ServiceAccounts {
    pub gateway: String,
    pub dns: String,
}

impl Default for ServiceAccounts {
    fn default() -> Self {
        Self { gateway: "rialto-gateway".into(), dns: "rialto-dns".into() }
    }
}

/// Verifies tokens with the API server.
#[derive(Debug, Clone)]
pub struct TokenReviewer {
    pub api: KubeClient,
    /// The namespace of Rialto's components.
    pub namespace: String,
    pub accounts: ServiceAccounts,
}

#[derive(Debug, Deserialize)]
struct TokenReview {
    #[serde(default)]
    status: TokenStatus,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
struct TokenStatus {
    authenticated: bool,
    user: UserInfo,
    audiences: Vec<String>,
    error: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
struct UserInfo {
    username: String,
    extra: std::collections::BTreeMap<String, Vec<String>>,
}

impl TokenReviewer {
    /// Checks that `token` belongs to the component's pod, and that this pod may have its role.
    pub async fn review(&self, token: &str, component: &LocalComponent) -> Result<(), Problem> {
        let unavailable = |error: super::api::Error| {
            Problem::new(Code::AgentSilent, format!("the token could not be reviewed: {error}"))
        };
        let request = json!({
            "apiVersion": "authentication.k8s.io/v1",
            "kind": "TokenReview",
            "spec": {"token": token, "audiences": [AUDIENCE]},
        });
        let reviewed = self.api.send(Method::POST, PATH, BodyKind::Object, &request).await;
        let TokenReview { status } = reviewed.map_err(unavailable)?;
        self.accounts.authorize(&self.namespace, &status, component)
    }
}

/// The name of a Gateway's ServiceAccount, Deployment and Service. A Service's name must start with
/// a letter and have at most 63 bytes.
pub(crate) fn edge_object_name(gateway: &GatewayName) -> String {
    let name = gateway.name.as_str();
    let plain = format!("{name}-rialto");
    if plain.len() <= 63 && !name.starts_with(|it: char| it.is_ascii_digit()) {
        return plain;
    }
    // No plain name ends in hex digits.
    format!("rialto-{name:.47}-{}", hex(&sha256(name.as_bytes())[..4]))
}

impl ServiceAccounts {
    fn authorize(
        &self,
        namespace: &str,
        status: &TokenStatus,
        component: &LocalComponent,
    ) -> Result<(), Problem> {
        let LocalComponent { role, id, gateway } = component;
        let refuse = |why: String| Err(Problem::new(Code::IdentityRefused, why));
        if !status.authenticated {
            return refuse(format!("the token is not valid: {}", status.error));
        }
        if !status.audiences.iter().any(|audience| audience == AUDIENCE) {
            return refuse(format!("the token is not for the audience `{AUDIENCE}`"));
        }
        let (namespace, account) = match (role, gateway) {
            (Role::Gateway, _) => (namespace, self.gateway.clone()),
            (Role::Dns, _) => (namespace, self.dns.clone()),
            (Role::Edge, Some(gateway)) => (gateway.namespace.as_str(), edge_object_name(gateway)),
            (Role::Agent | Role::Member | Role::Edge | Role::Host, _) => {
                return refuse(format!("a pod does not become an {role}"));
            }
        };
        let expected = format!("system:serviceaccount:{namespace}:{account}");
        let UserInfo { username, extra } = &status.user;
        if *username != expected {
            let role = gateway.as_ref().map_or(role.to_string(), |it| format!("pod of `{it}`"));
            return refuse(format!("`{username}` may not become a {role}; expected `{expected}`"));
        }
        match extra.get(POD_NAME).map(Vec::as_slice) {
            Some([pod]) if pod == id.as_str() => Ok(()),
            Some(pods) => {
                refuse(format!("the token is of pod `{}`, not of `{id}`", pods.join(" ")))
            }
            None => refuse("the token is bound to no pod; project it into the pod".into()),
        }
    }
}

#[cfg(test)]
mod tests;
