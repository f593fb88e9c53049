use rialto_types::id::Revision;
use rialto_types::object::{Document, Metadata, Spec};
use rialto_types::resource::cluster::{JoinRole, JoinTokenSpec};
use serde_json::{Value, json};

use super::*;
use crate::state::access::auth::AuthState;
use crate::state::command::{Action, Precondition, Put};
use crate::testing::session::StateFixture;

fn resource(kind: &str, name: &str, spec: Value) -> Resource {
    let document = json!({
        "apiVersion": "rialto.dev/v1alpha1", "kind": kind, "metadata": { "name": name },
        "spec": spec,
    });
    let document: Document = serde_json::from_value(document).expect("a document");
    document.into_resource().expect("valid")
}

fn binding(name: &str, role: &str, scope: &str, subject: &str) -> Resource {
    resource("RoleBinding", name, json!({ "role": role, "scope": scope, "subjects": [subject] }))
}

fn put(fixture: &mut StateFixture, resource: Resource) {
    let put = Put { resource, precondition: Precondition::None, fresh_issuer: None };
    fixture.apply(Action::Put(Box::new(put))).outcome.expect("accepted");
}

/// The tenant `retail` has the workspace `shop`; the workspace `bank` has no tenant.
fn federation() -> StateFixture {
    let mut fixture = StateFixture::default();
    fixture.run("bootstrap 1 demo");
    for object in [
        resource("Tenant", "retail", json!({})),
        resource("Workspace", "shop", json!({ "namespaces": ["books"], "tenant": "retail" })),
        resource("Workspace", "bank", json!({ "namespaces": ["ledger"] })),
        binding("shop", "service-owner", "workspace:shop", "group:shop"),
        binding("retail", "administrator", "tenant:retail", "user:lead"),
        binding("bank", "administrator", "workspace:bank", "user:banker"),
        binding("east", "operator", "cluster:east", "group:east"),
        binding("audit", "auditor", "federation", "group:audit"),
    ] {
        put(&mut fixture, object);
    }
    fixture
}

fn permissions(state: &State, subject: &str) -> Permissions {
    let user = match subject.strip_prefix("group:") {
        Some(group) => {
            UserInfo { actor: "user:any".into(), groups: vec![group.into()], token_revision: None }
        }
        None => UserInfo { actor: subject.into(), ..UserInfo::default() },
    };
    Permissions::of(state, &user)
}

#[test]
fn a_grant_covers_its_scope_and_what_is_below() {
    let state = federation().state;
    let cases = "\
        group:shop write HTTPRoute namespace:books yes
        group:shop operate Service namespace:books yes
        group:shop read HTTPRoute namespace:ledger no
        group:shop read HTTPRoute namespace:unowned no
        group:shop read Cluster cluster:east yes
        group:shop operate Cluster cluster:east no
        group:shop read Workspace workspace:shop yes
        group:shop read Workspace workspace:bank no
        group:shop read Tenant tenant:retail yes
        group:shop read Federation federation no
        group:shop read RoleBinding workspace:shop no
        user:lead write AccessPolicy namespace:books yes
        user:lead write AccessPolicy namespace:ledger no
        user:lead operate Federation federation no
        user:lead read RoleBinding federation no
        user:banker read Tenant tenant:retail no
        group:east operate Cluster cluster:east yes
        group:east read Cluster cluster:west no
        group:east read Service namespace:books no
        group:audit read AuditLog federation yes
        group:audit write HTTPRoute namespace:books no
        user:shop read Service namespace:books no
        token:shop read Service namespace:books no
        token:admin operate Federation federation yes";
    for case in cases.lines() {
        let words: Vec<&str> = case.split_whitespace().collect();
        let [subject, verb, kind, location, expected] = words[..] else { panic!("{case}") };
        let kind: RoleKind = kind.parse().expect("a kind");
        let permission = Permission::new(verb.parse().expect("a verb"), kind);
        let location = location.parse().expect("a location");
        let allowed = permissions(&state, subject).allows(&state, permission, &location);
        assert_eq!(allowed, expected == "yes", "{case}");
    }
}

#[test]
fn nobody_grants_more_than_they_hold() {
    let mut fixture = federation();
    let rules = json!({ "rules": [{ "kinds": ["RoleBinding", "Role"], "verbs": ["write"] }] });
    put(&mut fixture, resource("Role", "granter", rules.clone()));
    put(&mut fixture, binding("granter", "granter", "federation", "user:granter"));
    let drains = json!({ "rules": [{ "kinds": ["Cluster"], "verbs": ["operate"] }] });
    let cases = [
        ("user:lead", binding("new", "viewer", "workspace:shop", "user:x"), true),
        ("user:lead", binding("new", "administrator", "tenant:retail", "user:x"), true),
        ("user:lead", binding("new", "viewer", "workspace:bank", "user:x"), false),
        ("user:lead", binding("new", "viewer", "federation", "user:x"), false),
        ("user:lead", binding("bank", "viewer", "workspace:shop", "user:x"), false),
        ("user:lead", binding("new", "exporter", "workspace:shop", "agent:east"), false),
        ("user:lead", resource("Workspace", "shop", json!({ "namespaces": ["more"] })), false),
        ("user:lead", resource("Role", "new", rules.clone()), false),
        ("user:granter", binding("new", "granter", "federation", "user:x"), true),
        ("user:granter", binding("new", "viewer", "federation", "user:granter"), false),
        ("user:granter", binding("new", "later", "federation", "user:granter"), false),
        ("user:granter", resource("Role", "new", rules), true),
        ("user:granter", resource("Role", "granter", drains), false),
        ("group:shop", binding("new", "viewer", "workspace:shop", "user:x"), false),
    ];
    let state = &fixture.state;
    for (subject, object, expected) in cases {
        let checked = permissions(state, subject).check_change(state, &object.key(), Some(&object));
        assert_eq!(checked.is_ok(), expected, "{subject}: {object:?}: {checked:?}");
    }
}

#[test]
fn a_guardrail_is_written_from_its_scope_or_above_and_read_from_below() {
    let mut fixture = federation();
    let guardrail =
        |name, scope| resource("Guardrail", name, json!({ "scope": scope, "denyByDefault": true }));
    for (name, scope) in
        [("all", "federation"), ("retail", "tenant:retail"), ("bank", "workspace:bank")]
    {
        put(&mut fixture, guardrail(name, scope));
    }
    let state = &fixture.state;
    for (subject, name, scope, expected) in [
        ("user:lead", "new", "tenant:retail", true),
        ("user:lead", "new", "workspace:shop", true),
        ("user:lead", "new", "federation", false),
        ("user:lead", "all", "tenant:retail", false),
        ("user:banker", "retail", "workspace:bank", false),
        ("group:shop", "new", "workspace:shop", false),
    ] {
        let object = guardrail(name, scope);
        let checked = permissions(state, subject).check_change(state, &object.key(), Some(&object));
        assert_eq!(checked.is_ok(), expected, "{subject}: {name} in {scope}");
    }
    let owner = permissions(state, "group:shop");
    let reads = |name| owner.may_read(state, &guardrail(name, "federation").key());
    assert_eq!(["all", "retail", "bank"].map(reads), [true, true, false]);
}

#[test]
fn a_refused_delete_does_not_tell_whether_the_object_exists() {
    let state = federation().state;
    let refusal = |name: &str| {
        let key = binding(name, "viewer", "federation", "user:x").key();
        let refused = permissions(&state, "user:lead").check_change(&state, &key, None);
        refused.expect_err("outside the tenant").detail.replace(name, "NAME")
    };
    assert_eq!(refusal("bank"), refusal("missing"));
}

#[test]
fn a_revoked_token_stays_revoked_when_its_name_is_used_again() {
    let mut fixture = federation();
    let expires_at = Timestamp::from_unix_ms(1_000);
    let create = |fixture: &mut StateFixture| -> Revision {
        let spec = ApiTokenSpec {
            role: BuiltInRole::Viewer.name(),
            scope: Scope::Federation,
            expires_at,
            secret_hash: String::new(),
            created_by: "token:admin".into(),
        };
        fixture.apply(Action::CreateApiToken { name: "ci".parse().expect("a name"), spec }).revision
    };
    let token_revision = Some(create(&mut fixture));
    let user = UserInfo { actor: "token:ci".into(), groups: Vec::new(), token_revision };
    assert_eq!(Permissions::of(&fixture.state, &user).grants.len(), 1);
    assert!(!has_stale_token(&fixture.state, &user, Timestamp::default()));
    assert!(has_stale_token(&fixture.state, &user, expires_at));

    let key = api_token(&fixture.state, "ci").expect("created").0.key();
    fixture.apply(Action::Delete { key, precondition: Precondition::None });
    create(&mut fixture);
    assert!(has_stale_token(&fixture.state, &user, Timestamp::default()));
    assert_eq!(Permissions::of(&fixture.state, &user).grants, []);
}

#[test]
fn nobody_extends_a_workspace_beyond_what_they_hold() {
    let mut fixture = federation();
    let rules = json!({ "rules": [{ "kinds": ["Workspace"], "verbs": ["write"] }] });
    put(&mut fixture, resource("Role", "planner", rules));
    put(&mut fixture, binding("planner", "planner", "federation", "user:banker"));
    let state = &fixture.state;
    let may_write = |name: &str, spec: Value| {
        let workspace = resource("Workspace", name, spec);
        let banker = permissions(state, "user:banker");
        banker.check_change(state, &workspace.key(), Some(&workspace)).is_ok()
    };
    assert!(!may_write("bank", json!({ "namespaces": ["ledger", "unowned"] })));
    assert!(!may_write("new", json!({ "namespaces": ["unowned"], "tenant": "retail" })));
    assert!(may_write("new", json!({ "namespaces": ["unowned"] })), "nobody has a grant in it");
}

#[test]
fn a_revert_does_not_delete_the_workspace_of_a_token() {
    let mut fixture = federation();
    let to = fixture.state.revision();
    put(&mut fixture, resource("Workspace", "new", json!({ "namespaces": [] })));
    let spec = ApiTokenSpec {
        role: BuiltInRole::Viewer.name(),
        scope: "workspace:new".parse().expect("a scope"),
        expires_at: Timestamp::default(),
        secret_hash: String::new(),
        created_by: "token:admin".into(),
    };
    fixture.apply(Action::CreateApiToken { name: "ci".parse().expect("a name"), spec });
    let refused = fixture.apply(Action::Revert { to }).outcome.expect_err("in use");
    assert_eq!(refused.to_string(), "Workspace new is needed by ApiToken ci");
}

#[test]
fn by_default_a_token_expires_no_later_than_its_creator() {
    let day = |count: u64| Timestamp::from_unix_ms(count * 86_400_000);
    for (own, expected) in [(None, 31), (Some(90), 31), (Some(2), 2)] {
        let creator =
            Permissions { actor: "token:ci".into(), grants: Vec::new(), expires_at: own.map(day) };
        assert_eq!(creator.default_token_expiry(day(1)), day(expected));
    }
}

#[test]
fn a_join_token_does_not_outlive_the_api_token_that_creates_it() {
    let state = federation().state;
    let expires_at = Some(Timestamp::from_unix_ms(1_000));
    let creator = Permissions { expires_at, ..permissions(&state, "token:admin") };
    let create = |unix_ms| {
        let spec = Spec::JoinToken(JoinTokenSpec {
            hosts: None,
            revoked: Vec::new(),
            role: JoinRole::Agent,
            cluster: "east".parse().ok(),
            secret_hash: String::new(),
            expires_at: Timestamp::from_unix_ms(unix_ms),
            used_at: None,
        });
        let token =
            Resource { metadata: Metadata::new(None, "join".parse().expect("a name")), spec };
        creator.check_change(&state, &token.key(), Some(&token)).map_err(|problem| problem.field)
    };
    assert_eq!(create(1_000), Ok(()));
    assert_eq!(create(1_001), Err(Some("ttl".into())));
}

#[test]
fn a_refused_revert_does_not_name_the_workspace_of_another_team() {
    let mut fixture = federation();
    let to = fixture.state.revision();
    put(
        &mut fixture,
        resource("Workspace", "shop", json!({ "namespaces": [], "tenant": "retail" })),
    );
    put(&mut fixture, resource("Workspace", "bank", json!({ "namespaces": ["ledger", "books"] })));
    let state = &fixture.state;
    let planned = permissions(state, "user:lead").plan_revert(state, to, Timestamp::default());
    let refusal = format!("{:?}", planned.expect_err("`books` has another owner"));
    assert!(refusal.contains("Workspace shop") && !refusal.contains("bank"), "{refusal}");
}

#[test]
fn the_auth_state_changes_with_grants_and_credentials_only() {
    let mut fixture = federation();
    let write = |resource| {
        Action::Put(Box::new(Put {
            resource,
            precondition: Precondition::None,
            fresh_issuer: None,
        }))
    };
    let rules = json!({ "rules": [{ "verbs": ["read"], "kinds": ["Service"] }] });
    let expires = Timestamp::from_unix_ms(1 << 42);
    let token = ApiTokenSpec {
        role: BuiltInRole::Viewer.name(),
        scope: Scope::Federation,
        expires_at: expires,
        secret_hash: "hash".into(),
        created_by: "user:lead".into(),
    };
    for (action, changes) in [
        (write(resource("Workspace", "bank", json!({ "namespaces": ["vault"] }))), false),
        (write(resource("Role", "reader", rules)), true),
        (write(binding("shop", "reader", "workspace:shop", "group:shop")), true),
        (Action::CreateApiToken { name: "ci".parse().expect("a name"), spec: token }, true),
        (Action::EndSession { id: "one".into(), expires }, true),
        (Action::ReplaceToken { admin_token_hash: "other".into() }, true),
    ] {
        let before = AuthState::of(&fixture.state);
        fixture.apply(action.clone()).outcome.expect("accepted");
        assert_eq!(AuthState::of(&fixture.state) != before, changes, "{action:?}");
    }
}
