//! The transcript commands that change and query the replicated state.

use std::collections::BTreeMap;
use std::time::Duration;

use rialto_types::duration;
use rialto_types::error::Problem;
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, Namespace, ResourceName, ServiceName, Timestamp};
use rialto_types::object::{Category, DELETION_PROTECTION, Document, Key, Kind};
use rialto_types::report::{ReportChange, ReportedExport, ReportedService};
use rialto_types::resource::cluster::{GatewayAddress, JoinTokenSpec};
use rialto_types::resource::import::{ImportPort, ImportProperties};
use rialto_types::resource::rollout::{RolloutControl, RolloutPlan};
use rialto_types::resource::route::{BackendRef, HeaderMatch, ValueMatchKind};
use rialto_types::resource::service::{AppProtocol, ServicePort, ServiceStatus};
use rialto_types::resource::stateful::ExportOptions;
use rialto_types::snapshot::HeadlessEndpoint;
use serde_json::Value;

use crate::limits;
use crate::state::command::{Bootstrap, Put, RedeemToken, Restore};
use crate::state::display::DisplayProblem;
use crate::state::traffic::shift::ShiftProposal;
use crate::state::trust::{Member, SealedCa};
use crate::state::{Action, ApplyResult, Command, Precondition, State, codec};

mod stateful;
mod statements;
mod tenancy;

/// A state machine and a client that writes to it. The clock starts at 1970-01-01 and advances only
/// with `wait`.
pub struct StateFixture {
    pub state: State,
    pub now: Timestamp,
    index: u64,
    actor: String,
    reason: Option<String>,
}

impl Default for StateFixture {
    fn default() -> Self {
        Self {
            state: State::default(),
            now: Timestamp::default(),
            index: 0,
            actor: "token:admin".into(),
            reason: None,
        }
    }
}

impl StateFixture {
    pub fn apply(&mut self, action: Action) -> ApplyResult {
        self.index += 1;
        let mut actor = self.actor.clone();
        if let Action::ApplyReport(report) = &action {
            actor = format!("agent:{}", report.cluster);
        } else if let Action::ApplyStatements { cluster, .. } = &action {
            actor = format!("agent:{cluster}");
        }
        let command = Command { now: self.now, actor, reason: self.reason.take(), action };
        let command = Command::decode(&command.encode()).expect("a command survives the log");
        self.state.apply(self.index, command)
    }

    pub fn run(&mut self, line: &str) -> String {
        let (command_name, rest) = line.split_once(' ').unwrap_or((line, ""));
        let words: Vec<&str> = rest.split_whitespace().collect();
        match command_name {
            "wait" => {
                self.now = self.now.plus(time(words[0]));
                format!("it is {}", self.now)
            }
            "clock-back" => {
                self.now.unix_ms -= u64::try_from(time(words[0]).as_millis()).expect("short");
                format!("the proposer's clock is {}", self.now)
            }
            "as" => {
                self.actor = rest.into();
                String::new()
            }
            "because" => {
                self.reason = Some(rest.into());
                String::new()
            }
            "restart" => {
                let decoded = codec::decode(&codec::encode(&self.state)).expect("own bytes");
                assert_eq!(decoded, self.state, "a state survives its bytes");
                self.state = decoded;
                "the state is as it was".into()
            }
            "show" => self.show(&key(&words)),
            "list" => self.list(&words),
            "routes" => self.routes(words[0]),
            "history" => self.history(words[0].parse().expect("a count")),
            "changed-since" => self.changed_since(words[0]),
            "drain-effect" => {
                let (moved, kept) = self.state.drain_effect(&words[0].parse().expect("a cluster"));
                format!("moved: {moved:?}\nkept: {kept:?}")
            }
            "compile" => self.compile(words[0]),
            "imports" => self.imports(words[0]),
            "call" => self.call(&words),
            "owner" => self.owners(&words),
            "stateful" => self.run_on_stateful(&words),
            "problems" => self.problems(words[0]),
            "told" => {
                let resource = self.state.resource(&key(&words)).expect("it exists");
                format_problems(&crate::compile::problems::find(&self.state, resource))
            }
            "raft-ids" => self.raft_ids(&words),
            "check-shift" => {
                let parent = words[0].parse().expect("a service");
                match self.state.check_shift(&parent, &weights(&words[1..])) {
                    Ok(()) => "may be shifted".into(),
                    Err(refused) => DisplayProblem(&Problem::from(refused)).to_string(),
                }
            }
            "shift-by-header" => {
                let (name, value) = words[1].split_once('=').expect("NAME=VALUE");
                let kind = ValueMatchKind::Exact;
                let header = HeaderMatch { kind, name: name.into(), value: value.into() };
                let parent = words[0].parse().expect("a service");
                match self.state.propose_shift_by_header(&parent, &weights(&words[2..]), header) {
                    Ok(proposal) => self.propose(proposal),
                    Err(refused) => DisplayProblem(&Problem::from(refused)).to_string(),
                }
            }
            "shift" | "rollout" => self.move_traffic(command_name, &words),
            "steer" => {
                let steer = RolloutControl::ALL.into_iter().find(|it| it.as_str() == words[1]);
                let service = words[0].parse().expect("a service");
                match self.state.control_action(&service, steer.expect("a word for rollouts")) {
                    Ok(action) => self.apply(action).to_string(),
                    Err(refused) => DisplayProblem(&Problem::from(refused)).to_string(),
                }
            }
            "fault" => self.fault(rest),
            "undo" => match self.state.plan_undo(words[0].parse().expect("a revision")) {
                Ok(action) => self.apply(action).to_string(),
                Err(problem) => DisplayProblem(&problem).to_string(),
            },
            _ => self.run_on_statements(command_name, rest).unwrap_or_else(|| {
                self.apply(action(command_name, rest, &words, self.now)).to_string()
            }),
        }
    }

    /// `shift SERVICE NAME=WEIGHT...`, or `rollout SERVICE TO STEPS EVERY [within=TIME] GUARD...`.
    fn move_traffic(&mut self, command_name: &str, words: &[&str]) -> String {
        let parent = words[0].parse().expect("a service");
        let stored = self.state.stored_format();
        if command_name == "shift" {
            return self.propose(self.state.propose_shift(&parent, &weights(&words[1..]), stored));
        }
        let deadline = words.get(4).and_then(|word| word.strip_prefix("within=")).map(time);
        let guards = &words[4 + usize::from(deadline.is_some())..];
        let plan = RolloutPlan {
            steps: words[2].split(',').map(|step| step.parse().expect("a percent")).collect(),
            every: time(words[3]),
            guards: guards.iter().map(|text| text.parse().expect("a guard")).collect(),
            requests: limits::ROLLOUT_REQUESTS_DEFAULT,
        };
        self.propose(self.state.propose_rollout(&parent, backend(words[1]), plan, deadline, stored))
    }

    fn propose(&mut self, ShiftProposal { action, warnings }: ShiftProposal) -> String {
        let mut applied = self.apply(action);
        if applied.outcome.is_ok() {
            applied.warnings.extend(warnings);
        }
        applied.to_string()
    }

    /// One line for each rule of the service's routes, with its backends.
    fn routes(&self, service: &str) -> String {
        let service: ServiceName = service.parse().expect("a service");
        let mut text = String::new();
        let routes = Kind::in_category(Category::Route).flat_map(|kind| self.state.resources(kind));
        for route in routes.filter(|it| it.parents().iter().any(|it| it.name == service.name)) {
            let ports = route.parents().iter().filter_map(|parent| parent.port);
            let ports: String = ports.map(|port| format!(" :{port}")).collect();
            for (index, backends) in route.spec.backends().into_iter().enumerate() {
                let share = |it: &BackendRef| format!(" {}={}", it.shift_name(), it.weight);
                let shares: String = backends.iter().map(share).collect();
                text += &format!("{}{ports} rule {index}:{shares}\n", route.key());
            }
        }
        if text.is_empty() { "no routes".into() } else { text }
    }

    /// `SERVICE stop`, or `SERVICE` and a request in JSON.
    fn fault(&mut self, rest: &str) -> String {
        let (service, argument) = rest.split_once(' ').expect("a service and a wish");
        let service = service.parse().expect("a service");
        let request = || serde_json::from_str(argument).expect("a request");
        let actions = match argument {
            "stop" => self.state.plan_fault_stop(&service),
            _ => self.state.plan_fault_start(&service, &request(), self.now),
        };
        let applied = |action| self.apply(action).to_string().trim_end().to_owned() + "\n";
        match actions {
            Ok(actions) => actions.into_iter().map(applied).collect(),
            Err(problem) => DisplayProblem(&problem).to_string(),
        }
    }

    fn show(&self, key: &Key) -> String {
        let Some(document) = self.state.get(key) else { return format!("no {key}") };
        let Document { metadata, spec, status, .. } = document;
        if let (Kind::Service, Some(status)) = (key.kind, status) {
            return format_service(&serde_json::from_value(status).expect("a ServiceStatus"));
        }
        let generation = metadata.generation.unwrap_or_default();
        let version = metadata.resource_version.unwrap_or_default();
        let created = metadata.created_at.unwrap_or_default();
        format!(
            "generation {generation}, version {version}, created {created}\n{}",
            flow_yaml(&spec)
        )
    }

    fn list(&self, words: &[&str]) -> String {
        let kind: Kind = words[0].parse().expect("a kind");
        let namespace: Option<Namespace> = words.get(1).map(|n| n.parse().expect("a namespace"));
        let keys = self.state.keys(kind, namespace.as_ref());
        keys.map(|key| format!("{key}\n")).collect()
    }

    fn history(&self, count: usize) -> String {
        let history = self.state.history(count);
        let mut text = String::new();
        for entry in history.items {
            let because = entry.reason.map(|r| format!(" because {r}")).unwrap_or_default();
            text += &format!("{} {}: {}{because}\n", entry.revision, entry.actor, entry.summary);
            if let Some(refused) = entry.refused {
                text += &format!("  refused: {refused}\n");
            }
            for change in entry.changes {
                let show = |document: Option<&Document>| {
                    document.map_or_else(|| "nothing".into(), |document| flow_yaml(&document.spec))
                };
                text += &format!(
                    "  - {}\n  + {}\n",
                    show(change.before.as_deref()),
                    show(change.after.as_deref())
                );
            }
        }
        text + &format!("revert reaches back to {}", history.oldest)
    }

    fn changed_since(&self, revision: &str) -> String {
        match self.state.changed_since(revision.parse().expect("a revision")) {
            Some(keys) => keys.iter().map(|key| format!("{key}\n")).collect(),
            None => "no longer known: list again".into(),
        }
    }

    fn compile(&self, cluster: &str) -> String {
        let (entries, _) = crate::compile::compile(&self.state, &cluster.parse().expect("a name"));
        let mut text = String::new();
        for entry in entries {
            text += &format!("{}\n", entry.name());
            let value = serde_json::to_value(&entry).expect("text keys");
            let fields = value.as_object().and_then(|entry| entry.values().next());
            let fields: BTreeMap<_, _> =
                fields.and_then(Value::as_object).into_iter().flatten().collect();
            for (name, value) in fields {
                if let Value::Array(items) = value
                    && items.iter().any(Value::is_object)
                {
                    text += &format!("  {name}:\n");
                    let items = items.iter().map(|item| format!("    - {}\n", flow_yaml(item)));
                    text += &items.collect::<String>();
                } else if !value.is_null() {
                    text += &format!("  {name}: {}\n", flow_yaml(value));
                }
            }
        }
        text
    }

    /// The services in a cluster's snapshot, each with its first virtual IP.
    fn imports(&self, cluster: &str) -> String {
        let (entries, _) = crate::compile::compile(&self.state, &cluster.parse().expect("a name"));
        let snapshot =
            rialto_types::snapshot::Snapshot::from_entries(self.state.revision(), entries);
        let services = snapshot.services.values().map(|it| match it.virtual_ips.first() {
            Some(address) => format!("{} at {address}\n", it.name),
            None => format!("{} without an address\n", it.name),
        });
        services.collect()
    }

    fn raft_ids(&self, ids: &[&str]) -> String {
        let describe = |id: &&str| match id.parse().expect("a Raft id") {
            held if self.state.member(held).is_some() => format!("{held} is a member's"),
            gone if self.state.is_retired(gone) => format!("{gone} is gone"),
            free => format!("{free} is free"),
        };
        ids.iter().map(describe).collect::<Vec<_>>().join(", ")
    }

    fn problems(&self, cluster: &str) -> String {
        format_problems(&crate::compile::compile(&self.state, &cluster.parse().expect("name")).1)
    }
}

fn action(command_name: &str, rest: &str, words: &[&str], now: Timestamp) -> Action {
    match command_name {
        "bootstrap" => Action::Bootstrap(Bootstrap {
            epoch: words[0].parse().expect("an epoch"),
            federation: words[1].into(),
            issuer: issuer("rialto"),
            admin_token_hash: "hash".into(),
            format: words.get(2).map_or(Format::CURRENT, |number| {
                Format::from(number.parse::<u32>().expect("a format"))
            }),
        }),
        "finish-upgrade" => Action::FinishUpgrade { format: Format::CURRENT },
        "put" => put(rest),
        "delete" => Action::Delete { key: key(words), precondition: precondition(&words[2..]) },
        "token" => Action::CreateToken {
            name: words[0].parse().expect("a name"),
            spec: JoinTokenSpec {
                hosts: None,
                revoked: Vec::new(),
                role: serde_json::from_value(words[1].into()).expect("a role"),
                cluster: words.get(3).map(|cluster| cluster.parse().expect("a cluster")),
                secret_hash: format!("hash-of-{}", words[0]),
                expires_at: now.plus(time(words[2])),
                used_at: None,
            },
        },
        "redeem" => Action::RedeemToken(RedeemToken {
            name: words[0].parse().expect("a name"),
            secret_hash: words[1].into(),
            instance: words[2].parse().expect("an instance"),
        }),
        "report" => Action::ApplyReport(Box::new(report_of(words))),
        "member" => Action::PutMember(member(words)),
        "replace-token" => Action::ReplaceToken { admin_token_hash: words[0].into() },
        "remove-member" => Action::RemoveMember { name: words[0].parse().expect("a name") },
        "begin-anew" => Action::Refound(Restore {
            epoch: words[0].parse().expect("an epoch"),
            member: member(&words[1..]),
        }),
        "revert" => Action::Revert { to: words[0].parse().expect("a revision") },
        "shift-clusters" => Action::ShiftClusters {
            parent: words[0].parse().expect("a service"),
            weights: weights(&words[1..]),
        },
        "request" => Action::RequestImports {
            cluster: words[0].parse().expect("a cluster"),
            services: words[1..].iter().map(|it| it.parse().expect("a service")).collect(),
        },
        "expire" => Action::ExpireImports { cluster: words[0].parse().expect("a cluster") },
        "drain" | "undrain" => Action::SetDrained {
            cluster: words[0].parse().expect("a cluster"),
            drained: command_name == "drain",
        },
        other => panic!("`{other}` is not a command of these transcripts"),
    }
}

fn format_problems(problems: &[Problem]) -> String {
    if problems.is_empty() {
        return "none".into();
    }
    problems.iter().map(|found| DisplayProblem(found).to_string()).collect()
}

/// `SERVICE` or `SERVICE@CLUSTER`
fn backend(word: &str) -> BackendRef {
    let (name, cluster) = word.split_once('@').map_or((word, None), |(n, c)| (n, Some(c)));
    let cluster = cluster.map(|cluster| cluster.parse().expect("a cluster"));
    BackendRef { cluster, ..BackendRef::new(name.parse().expect("a name"), 1) }
}

/// `NAME=WEIGHT...`
fn weights(words: &[&str]) -> BTreeMap<ResourceName, u32> {
    let pairs = words.iter().map(|word| word.split_once('=').expect("NAME=WEIGHT"));
    pairs.map(|(n, w)| (n.parse().expect("a name"), w.parse().expect("a weight"))).collect()
}

/// `RAFT-ID NAME ADDRESS`
fn member(words: &[&str]) -> Member {
    Member {
        raft_id: words[0].parse().expect("a Raft id"),
        name: words[1].parse().expect("a name"),
        address: words[2].into(),
    }
}

/// `put KIND NAME {SPEC} [if-match REVISION | if-none-match | without-issuer | protection=VALUE]`
fn put(rest: &str) -> Action {
    let start = rest.find('{').expect("a spec");
    let end = rest.rfind('}').expect("a spec");
    let words: Vec<&str> = rest[..start].split_whitespace().collect();
    let flags: Vec<&str> = rest[end + 1..].split_whitespace().collect();
    let Key { kind, namespace, name } = key(&words);
    let namespace = namespace.map(|n| format!(r#", "namespace": "{n}""#)).unwrap_or_default();
    let text = format!(
        r#"{{"apiVersion": "{}", "kind": "{kind}", "metadata": {{"name": "{name}"{namespace}}},
            "spec": {}}}"#,
        kind.api_version(),
        expand(&rest[start..=end]),
    );
    let document = Document::from_json(text.as_bytes()).unwrap_or_else(|e| panic!("{e}: {text}"));
    let mut resource = document.into_resource().unwrap_or_else(|error| panic!("{error}"));
    let protection = flags.iter().filter_map(|flag| flag.strip_prefix("protection="));
    resource
        .metadata
        .annotations
        .extend(protection.map(|it| (DELETION_PROTECTION.into(), it.into())));
    let wants_issuer = kind == Kind::Cluster && !flags.contains(&"without-issuer");
    let fresh_issuer = wants_issuer.then(|| issuer(name.as_str()));
    Action::Put(Box::new(Put { resource, precondition: precondition(&flags), fresh_issuer }))
}

/// Expands `@NAME`, `@NAME:PORT` and `@NAME*WEIGHT` into references to a ServiceImport.
fn expand(text: &str) -> String {
    let mut parts = text.split('@');
    let mut out: String = parts.next().unwrap_or_default().into();
    for part in parts {
        let is_of_name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | ':' | '*');
        let end = part.find(|c| !is_of_name(c)).unwrap_or(part.len());
        let (reference, weight) = match part[..end].split_once('*') {
            Some((reference, weight)) => (reference, format!(r#", "weight": {weight}"#)),
            None => (&part[..end], String::new()),
        };
        let (name, port) = match reference.split_once(':') {
            Some((name, port)) => (name, format!(r#", "port": {port}"#)),
            None => (reference, String::new()),
        };
        out += &format!(
            r#"{{"group": "multicluster.x-k8s.io", "kind": "ServiceImport",
                "name": "{name}"{port}{weight}}}"#
        );
        out += &part[end..];
    }
    out
}

/// `report CLUSTER EPOCH.REVISION [on BASE] [service NAME [PORT...] [exported] [headless
/// [HOST=]ADDRESS...]] [gateway ID ADDRESS [TCP-ADDRESS]] [namespaces NAME...] [remove NAME]
/// [vip [SERVICE ADDRESS]...]`
fn report_of(words: &[&str]) -> ReportChange {
    let cluster: ClusterName = words[0].parse().expect("a cluster");
    let (epoch, revision) = words[1].split_once('.').expect("EPOCH.REVISION");
    let mut report = ReportChange {
        cluster: cluster.clone(),
        epoch: epoch.parse().expect("an epoch"),
        base: None,
        revision: revision.parse().expect("a revision"),
        namespaces: None,
        gateways: Vec::new(),
        services: BTreeMap::new(),
        removed: Vec::new(),
        virtual_ips: None,
    };
    let keywords = ["on", "service", "gateway", "namespaces", "remove", "vip"];
    let starts: Vec<usize> = (2..words.len()).filter(|at| keywords.contains(&words[*at])).collect();
    for (at, start) in starts.iter().enumerate() {
        let end = starts.get(at + 1).copied().unwrap_or(words.len());
        let arguments = &words[start + 1..end];
        match words[*start] {
            "on" => report.base = Some(arguments[0].parse().expect("a base")),
            "service" => {
                let name: ServiceName = arguments[0].parse().expect("a service");
                report.services.insert(name, reported(&cluster, &arguments[1..]));
            }
            "gateway" => report.gateways.push(GatewayAddress {
                id: arguments[0].parse().expect("an id"),
                address: arguments[1].parse().expect("an address"),
                tcp: arguments.get(2).map(|it| it.parse().expect("an address")),
                tcp_host: None,
                zone: None,
            }),
            "vip" => {
                let mut vips = report.virtual_ips.take().unwrap_or_default();
                let mut words = arguments.iter();
                while let Some(name) = words.next() {
                    let name = name.parse().expect("a service or an endpoint");
                    let addresses = words.next().map(|it| it.parse().expect("an address"));
                    vips.insert(name, addresses.into_iter().collect());
                }
                report.virtual_ips = Some(vips);
            }
            "namespaces" => {
                let names = arguments.iter().map(|name| name.parse().expect("a namespace"));
                report.namespaces = Some(names.collect());
            }
            _ => report.removed.push(arguments[0].parse().expect("a service")),
        }
    }
    report
}

/// `[NAME:]PROTOCOL:NUMBER... [exported] [sticky] [endpoint-ips] [no-failover]
/// [headless [HOST=]ADDRESS...] [object TRAIT...]`
fn reported(cluster: &ClusterName, words: &[&str]) -> ReportedService {
    let (words, object) = match words.iter().position(|word| *word == "object") {
        Some(at) => (&words[..at], Some(&words[at + 1..])),
        None => (words, None),
    };
    let (ports, endpoints) = match words.iter().position(|word| *word == "headless") {
        Some(at) => (&words[..at], Some(&words[at + 1..])),
        None => (words, None),
    };
    let endpoint = |word: &&str| {
        let (hostname, address) = match word.split_once('=') {
            Some((host, address)) => (Some(host.parse().expect("a host")), address),
            None => (None, *word),
        };
        let address = address.parse().expect("an address");
        let ports = BTreeMap::new();
        let udp_ports = BTreeMap::new();
        HeadlessEndpoint { cluster: cluster.clone(), hostname, address, ports, udp_ports }
    };
    let exported = ports.contains(&"exported");
    let sticky = ports.contains(&"sticky");
    let endpoint_ips = ports.contains(&"endpoint-ips");
    let disable_failover = ports.contains(&"no-failover");
    let flags = ["exported", "sticky", "endpoint-ips", "no-failover"];
    let ports = ports.iter().filter(|word| !flags.contains(word));
    let ports: Vec<ServicePort> = ports.map(|word| port(word)).collect();
    ReportedService {
        origin: None,
        export: object.map(|traits| object_of(&ports, traits)),
        ports,
        labels: BTreeMap::new(),
        exported,
        headless: endpoints.map(|endpoints| endpoints.iter().map(endpoint).collect()),
        client_affinity_s: sticky.then_some(limits::KUBERNETES_AFFINITY_S_DEFAULT),
        options: ExportOptions { endpoint_ips, disable_failover, ..ExportOptions::default() },
    }
}

/// Parses the export's object: `since=SECONDS`, `port=[NAME:]PROTOCOL:NUMBER[:APP]` for ports that
/// gateways do not proxy, `affinity=SECONDS`, `family=IPv4`, `label=KEY:VALUE`,
/// `annotation=KEY:VALUE`, `policy=TEXT`, `distribution=TEXT`.
fn object_of(ports: &[ServicePort], words: &[&str]) -> ReportedExport {
    let mut since = Timestamp::default();
    let mut traits = ImportProperties {
        ports: ports.iter().map(ImportPort::from).collect(),
        ..ImportProperties::default()
    };
    for word in words {
        let (name, value) = word.split_once('=').expect("NAME=VALUE");
        let pair = || value.split_once(':').map(|(key, value)| (key.into(), value.into()));
        let pair = || -> (String, String) { pair().expect("KEY:VALUE") };
        match name {
            "since" => since = Timestamp::from_unix_ms(1_000 * number(value)),
            "port" => traits.ports.push(import_port(value)),
            "affinity" => traits.client_affinity_s = value.parse().ok(),
            "family" => traits.ip_families.push(parse_enum(value)),
            "label" => traits.labels.extend([pair()]),
            "annotation" => traits.annotations.extend([pair()]),
            "policy" => traits.internal_traffic_policy = Some(value.into()),
            "distribution" => traits.traffic_distribution = Some(value.into()),
            other => panic!("`{other}` is no trait"),
        }
    }
    ReportedExport { since, traits }
}

fn import_port(text: &str) -> ImportPort {
    let parts: Vec<&str> = text.split(':').collect();
    let (name, protocol, number, app) = match parts[..] {
        [name, protocol, number] => (name, protocol, number, None),
        [name, protocol, number, app] => (name, protocol, number, Some(app.to_owned())),
        _ => panic!("`{text}` is not NAME:PROTOCOL:NUMBER[:APP]"),
    };
    ImportPort {
        name: Some(name.parse().expect("a port name")),
        protocol: parse_enum(protocol),
        port: number.parse().expect("a port"),
        app_protocol: app,
    }
}

/// Parses an enum value, such as `UDP`.
fn parse_enum<T: serde::de::DeserializeOwned>(text: &str) -> T {
    serde_json::from_value(text.into()).expect("a word of the vocabulary")
}

fn number(text: &str) -> u64 {
    text.parse().expect("a number")
}

/// `[NAME:]PROTOCOL:NUMBER`
pub fn port(text: &str) -> ServicePort {
    let parts: Vec<&str> = text.split(':').collect();
    let (name, protocol, number) = match parts[..] {
        [name, protocol, number] => (Some(name.parse().expect("a port name")), protocol, number),
        [protocol, number] => (None, protocol, number),
        _ => panic!("`{text}` is not [NAME:]PROTOCOL:NUMBER"),
    };
    let app_protocol = match protocol {
        "http" => AppProtocol::Http,
        "grpc" => AppProtocol::Http2,
        "auto" => AppProtocol::Auto,
        "detect" => AppProtocol::Detect,
        "udp" => AppProtocol::Udp,
        "dubbo" => AppProtocol::Dubbo,
        "thrift" => AppProtocol::Thrift,
        _ => AppProtocol::Tcp,
    };
    ServicePort { name, port: number.parse().expect("a port"), app_protocol }
}

fn key(words: &[&str]) -> Key {
    let kind: Kind = words[0].parse().expect("a kind");
    let name = |text: &str| -> ResourceName { text.parse().expect("a name") };
    match words[1].split_once('/') {
        Some((namespace, of)) => {
            Key { kind, namespace: Some(namespace.parse().expect("one")), name: name(of) }
        }
        None => Key { kind, namespace: None, name: name(words[1]) },
    }
}

fn precondition(flags: &[&str]) -> Precondition {
    match flags {
        ["if-match", revision] => Precondition::IfMatch(revision.parse().expect("a revision")),
        ["if-none-match"] => Precondition::IfNoneMatch,
        _ => Precondition::None,
    }
}

pub(crate) fn issuer(domain: &str) -> SealedCa {
    SealedCa {
        sealed_key: format!("sealed-{domain}"),
        certificate: format!("anchor-of-{domain}"),
        seal: None,
    }
}

fn time(text: &str) -> Duration {
    duration::parse(text).expect("a duration")
}

fn format_service(status: &ServiceStatus) -> String {
    let port = |port: &ServicePort| {
        let name = port.name.as_ref().map(|name| format!("{name}:")).unwrap_or_default();
        format!("{name}{}:{}", port.app_protocol.as_str(), port.port)
    };
    let ports: Vec<String> = status.ports.iter().map(port).collect();
    let headless = if status.headless { ", headless" } else { "" };
    let sticky = if status.client_affinity { ", sticky" } else { "" };
    let mut text = format!("{} on {}{headless}{sticky}\n", status.dns_name, ports.join(", "));
    status.not_carried.iter().for_each(|port| text += &format!("  {port}\n"));
    for (cluster, held) in &status.clusters {
        match &held.exported_by {
            Some(owner) => text += &format!("  {cluster} exports it, says {owner}\n"),
            None => text += &format!("  {cluster} has it\n"),
        }
    }
    for (cluster, addresses) in &status.virtual_ips {
        let addresses: Vec<String> = addresses.iter().map(ToString::to_string).collect();
        text += &format!("  in {cluster} it is {}\n", addresses.join(" and "));
    }
    text += &stateful::format_status(&status.stateful);
    status.refusals().for_each(|refusal| text += &format!("  {refusal}\n"));
    status.guardrails.iter().for_each(|name| text += &format!("  under Guardrail {name}\n"));
    for conflict in &status.conflicts {
        text += &format!("  conflict: {conflict}\n");
    }
    text
}

/// Formats a value in YAML flow style, with sorted keys and without nulls.
fn flow_yaml(value: &Value) -> String {
    match value {
        Value::Object(map) => {
            let sorted: BTreeMap<_, _> = map.iter().filter(|(_, value)| !value.is_null()).collect();
            let items: Vec<String> = sorted
                .into_iter()
                .map(|(key, value)| format!("{key}: {}", flow_yaml(value)))
                .collect();
            format!("{{{}}}", items.join(", "))
        }
        Value::Array(items) => {
            format!("[{}]", items.iter().map(flow_yaml).collect::<Vec<_>>().join(", "))
        }
        Value::String(text) => text.clone(),
        Value::Null | Value::Bool(_) | Value::Number(_) => value.to_string(),
    }
}
