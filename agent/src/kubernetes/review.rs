//! Authenticates gateway and DNS pods by their service account token (TokenReview) before they get
//! their first certificate.

use http::Method;
use rialto_types::error::{Code, Problem};
use rialto_types::id::{InstanceId, Role};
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
    /// Checks that `token` belongs to Rialto's pod `id` and that this pod may have `role`.
    pub async fn review(&self, token: &str, role: Role, id: &InstanceId) -> Result<(), Problem> {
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
        self.accounts.authorize(&self.namespace, &status, role, id)
    }
}

impl ServiceAccounts {
    fn authorize(
        &self,
        namespace: &str,
        status: &TokenStatus,
        role: Role,
        id: &InstanceId,
    ) -> Result<(), Problem> {
        let refuse = |why: String| Err(Problem::new(Code::IdentityRefused, why));
        if !status.authenticated {
            return refuse(format!("the token is not valid: {}", status.error));
        }
        if !status.audiences.iter().any(|audience| audience == AUDIENCE) {
            return refuse(format!("the token is not for the audience `{AUDIENCE}`"));
        }
        let account = match role {
            Role::Gateway => &self.gateway,
            Role::Dns => &self.dns,
            Role::Agent | Role::Member => {
                return refuse(format!("a pod does not become an {role}"));
            }
        };
        let expected = format!("system:serviceaccount:{namespace}:{account}");
        let UserInfo { username, extra } = &status.user;
        if *username != expected {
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
