//! The part of `describe` for tenants, workspaces, roles, role bindings and API tokens.

use rialto_rest::client::RestClient;
use rialto_types::api::access_review::RoleInfo;
use rialto_types::object::{Document, Key, Kind};
use serde::Serialize;

use crate::commands::auth::render_role;
use crate::print::{self, Style};

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct GrantDetails {
    /// The role of a binding or a token.
    #[serde(skip_serializing_if = "Option::is_none")]
    role: Option<RoleInfo>,
    /// The workspaces, bindings and tokens that name the object.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    used_by: Vec<Document>,
}

/// Leaves out what the user may not read, and what an older control plane does not have.
pub(super) async fn fetch(client: &RestClient, key: &Key, object: &Document) -> GrantDetails {
    let mut details = GrantDetails::default();
    if matches!(key.kind, Kind::RoleBinding | Kind::ApiToken) {
        let mut roles = client.roles().await.into_iter().flat_map(|catalog| catalog.roles);
        details.role = roles.find(|role| object.spec["role"] == role.name.as_str());
    }
    if !matches!(key.kind, Kind::Tenant | Kind::Workspace | Kind::Role) {
        return details;
    }
    let field = key.kind.as_str().to_ascii_lowercase();
    let scope = format!("{field}:{}", key.name);
    let names_it = |item: &Document| {
        item.spec[field.as_str()] == key.name.as_str() || item.spec["scope"] == scope.as_str()
    };
    for kind in [Kind::Workspace, Kind::RoleBinding, Kind::ApiToken] {
        let items = client.list(kind, None).await.into_iter().flat_map(|list| list.items);
        details.used_by.extend(items.filter(names_it));
    }
    details
}

impl GrantDetails {
    pub(super) fn render(&self, style: Style) -> String {
        let mut text = String::new();
        text.extend(self.role.iter().map(|role| format!("\n{}", render_role(role, style))));
        if !self.used_by.is_empty() {
            text.push_str(&format!("\n{}\n", style.heading("used by")));
        }
        for item in &self.used_by {
            let grant = item.spec["role"].as_str().zip(item.spec["scope"].as_str());
            let grant = grant.map(|(role, scope)| format!(": {role} in {scope}"));
            let line = format!("{}{}", item.subject(), grant.unwrap_or_default());
            text.push_str(&format!("  {}\n", print::one_line(&line)));
        }
        text
    }
}
