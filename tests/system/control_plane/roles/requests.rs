//! Builds a valid request for each operation of the OpenAPI document. Writes are dry runs.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader};

use rialto_types::object::Kind;
use serde_json::{Value, json};

use super::teams::{self, Teams};
use crate::control_plane::rest::{Answer, Bridge};

/// Every view, for the live stream.
const LIVE_VIEWS: &str = "view=overview&view=services&view=topology&view=map&view=clusters\
    &view=clusters/east&view=namespaces/apple-ns/services/apple-web&view=changes";

pub(super) struct Operation {
    pub(super) id: String,
    method: String,
    path: String,
    parameters: Vec<String>,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Request {
    pub(super) method: String,
    pub(super) path: String,
    /// `null` for none.
    pub(super) body: Value,
}

impl Operation {
    pub(super) fn all(document: &Value) -> BTreeMap<String, Self> {
        let mut operations = BTreeMap::new();
        for (path, methods) in document["paths"].as_object().expect("paths") {
            for (method, operation) in methods.as_object().expect("methods") {
                let Some(id) = operation["operationId"].as_str() else { continue };
                let parameters = operation["parameters"].as_array().into_iter().flatten();
                let parameters = parameters.filter_map(|it| it["name"].as_str().map(Into::into));
                let operation = Self {
                    id: id.to_owned(),
                    method: method.to_ascii_uppercase(),
                    path: path.clone(),
                    parameters: parameters.collect(),
                };
                operations.insert(id.to_owned(), operation);
            }
        }
        operations
    }

    /// The request that concerns the objects of `team`.
    pub(super) fn request(&self, teams: &Teams, team: &str, token: &str) -> Request {
        let path = self.path.replace("{namespace}", &format!("{team}-ns"));
        let mut path = path.replace("{name}", &self.name(teams, team));
        let dry_run = self.has("dryRun").then(|| "dryRun=server".to_owned());
        let query: Vec<String> = self.query(team).into_iter().chain(dry_run).collect();
        if !query.is_empty() {
            path = format!("{path}?{}", query.join("&"));
        }
        Request { method: self.method.clone(), path, body: self.body(team, token) }
    }

    /// The watch that corresponds to a list.
    pub(super) fn watch(&self, list: &Request) -> Option<Request> {
        let path = format!("{}?watch=true", list.path);
        self.has("watch").then(|| Request { path, ..list.clone() })
    }

    fn has(&self, parameter: &str) -> bool {
        self.parameters.iter().any(|name| name == parameter)
    }

    /// The kind that the operation gets, puts or deletes.
    fn kind(&self) -> Option<Kind> {
        let name = ["get", "put", "delete"].iter().find_map(|verb| self.id.strip_prefix(verb))?;
        Kind::ALL.into_iter().find(|kind| kind.as_str() == name)
    }

    fn name(&self, teams: &Teams, team: &str) -> String {
        match (self.id.as_str(), self.kind()) {
            (_, Some(Kind::JoinToken)) => teams.join_token.clone(),
            (_, Some(Kind::Host)) => teams.host.clone(),
            (_, Some(kind)) => teams::name(kind, team),
            ("viewCluster", _) => "east".into(),
            ("drainCluster", _) => "east:drain".into(),
            ("shiftService", _) => format!("{team}-web:shift"),
            ("steerRollout", _) => format!("{team}-api:pause"),
            ("revertRevision", _) => format!("{}:revert", teams.before_last_changes),
            ("removeMember", _) => "bridge-9".into(),
            _ => format!("{team}-web"),
        }
    }

    fn query(&self, team: &str) -> Option<String> {
        Some(match self.id.as_str() {
            "getPastTraffic" => "over=1h".into(),
            "getHistory" => "limit=1000".into(),
            "viewChanges" => "limit=200".into(),
            "canI" | "whoCan" => format!("verb=read&kind=HTTPRoute&in=namespace:{team}-ns"),
            "followViews" => LIVE_VIEWS.into(),
            _ => return None,
        })
    }

    fn body(&self, team: &str, token: &str) -> Value {
        if let Some(kind) = self.kind().filter(|_| self.method == "PUT") {
            return teams::object(kind, team);
        }
        let next = format!("{team}-next");
        match self.id.as_str() {
            "createApiToken" => json!({
                "name": "new", "role": "viewer", "scope": format!("workspace:{team}-workspace"),
                "ttl": "1h",
            }),
            "createJoinToken" => json!({ "role": "agent", "cluster": "east" }),
            "shiftService" => json!({ "weights": { next: 1 } }),
            "unshiftService" | "tapService" => json!({}),
            "beginRollout" => teams::rollout(team),
            "beginStagedChange" => json!({
                "objects": [teams::object(Kind::HttpRoute, team)],
                "plan": { "stages": ["east"], "every": "1m" },
            }),
            "startFault" => json!({ "for": "5m", "percent": 2, "abort": 503 }),
            "explainRequest" => {
                json!({ "fromCluster": "west", "service": format!("{team}-ns/{team}-web") })
            }
            "explainEdgeRequest" => json!({ "gateway": format!("{team}-ns/public"), "port": 80 }),
            "planChange" => json!({ "apply": [teams::object(Kind::HttpRoute, team)] }),
            "rehearseOutage" => json!({ "lose": ["east"] }),
            "finishOidcSignIn" => json!({}),
            "pollDeviceSignIn" => json!({ "deviceCode": "unknown" }),
            "confirmLogin" => json!({ "request": "unknown", "userCode": "unknown" }),
            "replaceToken" => json!({ "tokenHash": "0".repeat(64) }),
            "rotateCa" => json!({ "step": "show" }),
            "signIn" => json!({ "token": token }),
            _ => Value::Null,
        }
    }
}

impl Request {
    pub(super) fn new(method: &str, path: impl Into<String>, body: Value) -> Self {
        Self { method: method.into(), path: path.into(), body }
    }

    /// Reads a watch up to its first bookmark, and a live stream until it has sent each view.
    pub(super) fn send(&self, bridge: &Bridge, token: Option<&str>) -> Answer {
        let mut views = self.path.matches("view=").count();
        let mut text = String::new();
        let mut reader = self.open(bridge, token);
        loop {
            let start = text.len();
            let read = reader.read_line(&mut text).expect("a response");
            let line = &text[start..];
            let is_view = line.starts_with("data: {") && views > 0;
            views -= usize::from(is_view);
            if read == 0 || line.starts_with("event: bookmark") || (is_view && views == 0) {
                return Answer::of(&text);
            }
        }
    }

    pub(super) fn open(
        &self,
        bridge: &Bridge,
        token: Option<&str>,
    ) -> BufReader<std::net::TcpStream> {
        let authorization = token.map(|token| format!("Authorization: Bearer {token}\r\n"));
        let head =
            format!("{}Content-Type: application/json\r\n", authorization.unwrap_or_default());
        let body = if self.body.is_null() { String::new() } else { self.body.to_string() };
        BufReader::new(bridge.open(&self.method, &self.path, &head, body.as_bytes()))
    }
}
