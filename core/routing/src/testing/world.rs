//! A simulated federation as one gateway sees it, for transcripts. Some commands build it and the
//! others query it.

mod balance;
mod query;
mod words;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rialto_types::duration;
use rialto_types::id::{ClusterName, InstanceId, Revision, ServiceName};
use rialto_types::local::{EndpointHealth, LocalCaller, LocalEndpoint, LocalTable};
use rialto_types::report::{DeadPort, HealthSummary};
use rialto_types::resource::cluster::{EgressPrices, GatewayAddress, trust_domain};
use rialto_types::resource::policy::{AccessAction, AccessOperation, OutlierDetection};
use rialto_types::resource::route::{
    HeaderMatch, HttpMatch, PathMatch, PathMatchKind, Patterns, ValueMatchKind,
};
use rialto_types::resource::service::{ServicePort, Transport};
use rialto_types::snapshot::{
    Access, AccessEntry, Boundary, ClusterEntry, CompiledPolicy, CompiledRule, CompiledSource,
    FailoverEntry, FromPolicy, HeadlessEndpoint, NamesEntry, RouteEntry, RouteRule, ServiceEntry,
    Snapshot, SnapshotEntry, TrafficEntry, WeightedBackend,
};

use crate::health::check::ActiveHealthCheck;
use crate::health::{
    EndpointOutcome, EndpointRef, GatewayState, GatewayZones, Health, HealthEvent, HealthReport,
    PathStats, PeerRef,
};
use crate::limits;
use crate::runtime::{GatewayView, Runtime};
use words::Words;

pub struct World {
    pub snapshot: Snapshot,
    pub table: LocalTable,
    pub health: Health,
    pub runtime: Runtime,
    check: Option<ActiveHealthCheck>,
    balance: balance::BalanceState,
    /// When each peer gateway was last heard. The tunnel measures that in a real gateway.
    heard: BTreeMap<(ClusterName, InstanceId), (Instant, PathStats)>,
    start: Instant,
    pub now: Instant,
}

impl World {
    #[expect(clippy::disallowed_methods, reason = "an Instant cannot be made up otherwise")]
    #[expect(clippy::new_without_default, reason = "it reads the clock")]
    pub fn new() -> Self {
        let start = Instant::now();
        let table = LocalTable {
            tls: Default::default(),
            fleet: Default::default(),
            cluster: parse("east"),
            epoch: 1,
            revision: 1,
            services: BTreeMap::new(),
            callers: Arc::default(),
            usage: BTreeMap::new(),
            unidentified: Default::default(),
            zones: Default::default(),
        };
        let snapshot = Snapshot::from_entries(Revision::new(1, 7), []);
        let health = Health::default();
        let balance = balance::BalanceState::default();
        let runtime = Runtime::default();
        Self {
            snapshot,
            table,
            health,
            runtime,
            check: None,
            balance,
            heard: BTreeMap::new(),
            start,
            now: start,
        }
    }

    /// Builds a world by running `lines`.
    pub fn from_script(lines: &str) -> Self {
        let mut world = Self::new();
        for line in lines.lines().filter(|line| !line.trim().is_empty()) {
            assert_eq!(world.run(line.trim()), "", "{line}");
        }
        world
    }

    /// Runs one command and returns its output.
    pub fn run(&mut self, line: &str) -> String {
        let mut words = Words::new(line);
        let command = words.next();
        // `peer … heard` right after `at` means that the peer was heard all the time.
        if !matches!(command, "at" | "peer") {
            self.check_peers();
        }
        match command {
            "own" => self.local_cluster(&mut words),
            "cluster" => self.cluster(&mut words),
            "service" => self.service(&mut words),
            "headless" => self.headless(&mut words),
            "endpoint" => self.endpoint(&mut words),
            "caller" => self.caller(&mut words),
            "route" => self.route(&mut words),
            "access" => self.access(&mut words),
            "audit" => self.audit(&mut words),
            "ejects" => self.outlier_detection(&mut words),
            "balance" => self.balance(&mut words),
            "capacity" => self.capacity(&mut words),
            "treat" => self.set_traffic_entry(&mut words),
            "zone" => self.zone(&mut words),
            "boundary" => self.boundary(&mut words),
            "reports" => self.report_load(&mut words),
            "table" => self.apply_table(),
            "at" => self.now = self.start + duration(words.next()),
            "summary" => self.summary(&mut words),
            "dead" => self.dead_ports(&mut words),
            "peer" => self.peer(&mut words),
            "outcome" => self.outcome(&mut words),
            other => return self.query(other, &mut words),
        }
        words.assert_consumed();
        self.sync_runtime();
        String::new()
    }

    /// Adds an entry to the snapshot and updates the runtime state, as a gateway does.
    pub fn insert(&mut self, entry: SnapshotEntry) {
        self.snapshot.insert(entry);
        self.sync_runtime();
    }

    pub fn view(&self) -> GatewayView<'_> {
        GatewayView { snapshot: &self.snapshot, local: &self.table, runtime: &self.runtime }
    }

    fn sync_runtime(&mut self) {
        self.runtime = self.runtime.for_snapshot(&self.snapshot);
        self.health.handle_runtime(self.runtime.clone());
    }

    /// `own CLUSTER [namespaces=A,B]`
    fn local_cluster(&mut self, words: &mut Words<'_>) {
        self.table.cluster = parse(words.next());
        let namespaces = words.option("namespaces");
        let namespaces = namespaces.map(|list| list.split(',').map(parse).collect());
        let cluster = self.table.cluster.clone();
        self.snapshot.insert(SnapshotEntry::Names(NamesEntry::new(cluster, namespaces)));
    }

    /// `zone OWN [gateways=ZONE,...]`
    fn zone(&mut self, words: &mut Words<'_>) {
        let all: Vec<_> = words.list("gateways").map(parse).collect();
        self.health.zones = GatewayZones::new(Some(&parse(words.next())), all.iter());
        // Zones apply only after the upgrade.
        if let Some(names) = &mut self.snapshot.names {
            names.upgraded = true;
        }
    }

    /// `boundary NS/NAME [only=A,B] [sameRegion]`
    fn boundary(&mut self, words: &mut Words<'_>) {
        let service: ServiceName = parse(words.next());
        let only = words.option("only").map(|list| list.split(',').map(parse).collect());
        let boundary = Boundary {
            source: "Guardrail data".into(),
            only,
            same_region: words.flag("sameRegion"),
        };
        let entry = self.snapshot.services.get_mut(&service).expect("a service");
        entry.failover.boundaries = vec![boundary.clone()];
        let mut access = AccessEntry::new(service, Vec::new());
        access.guardrails.boundaries.push(boundary);
        self.snapshot.insert(SnapshotEntry::Access(access));
    }

    /// `cluster NAME [region=R] [gateways=ID@ADDRESS[/ZONE],...] [drained] [prices=REGION:N,...]`
    fn cluster(&mut self, words: &mut Words<'_>) {
        let name: ClusterName = parse(words.next());
        let gateways = words.list("gateways").map(|text| {
            let (id, address) = text.split_once('@').expect("ID@ADDRESS");
            let (address, zone) = address.split_once('/').unwrap_or((address, ""));
            GatewayAddress {
                id: parse(id),
                address: parse(address),
                tcp: None,
                tcp_host: None,
                zone: zone.parse().ok(),
            }
        });
        let prices = words.list("prices").map(|text| {
            let (region, price) = text.split_once(':').expect("REGION:PRICE");
            (region.into(), parse::<f64>(price).try_into().expect("a price"))
        });
        self.snapshot.insert(SnapshotEntry::Cluster(ClusterEntry {
            trust_domain: trust_domain(&name),
            anchors: Vec::new(),
            gateways: gateways.collect(),
            drained: words.flag("drained"),
            relay: false,
            region: words.option("region").map(Into::into),
            name,
            egress_prices: EgressPrices(prices.collect()),
        }));
        self.health.handle_snapshot(&self.snapshot, self.now);
        let is_known = |(cluster, gateway): &(ClusterName, InstanceId)| {
            self.health.gateway_state(PeerRef { cluster, gateway }) != GatewayState::Unknown
        };
        self.heard.retain(|peer, _| is_known(peer));
    }

    /// `service NS/NAME ports=[NAME:]PORT/PROTOCOL,... clusters=NAME[:PORT+PORT],... [vips=IP,...]
    /// [order=A,B] [policy=NAME] [factor=PERCENT] [headless] [udp=NAME:PORT@A+B,...] [sticky]
    /// [cheapest]`
    fn service(&mut self, words: &mut Words<'_>) {
        let name: ServiceName = parse(words.next());
        let ports: Vec<ServicePort> = words.list("ports").map(words::port).collect();
        let all: Vec<u16> = ports.iter().map(|port| port.port.get()).collect();
        let clusters = words.list("clusters").map(|text| match text.split_once(':') {
            Some((cluster, ports)) => (parse(cluster), ports.split('+').map(parse).collect()),
            None => (parse(text), all.clone()),
        });
        let factor = words.option("factor").map(parse);
        self.snapshot.insert(SnapshotEntry::Service(ServiceEntry {
            subset: None,
            name,
            clusters: clusters.collect(),
            ports,
            virtual_ips: words.list("vips").map(parse).collect(),
            gateway_ports: BTreeMap::new(),
            headless: words.flag("headless").then(Vec::new),
            udp_ports: words.list("udp").map(words::udp_port).collect(),
            client_affinity: words.flag("sticky"),
            failover: FailoverEntry {
                policy: words.option("policy").map(parse),
                order: words.list("order").map(parse).collect(),
                overprovisioning_percent: factor
                    .unwrap_or(limits::OVERPROVISIONING_PERCENT_DEFAULT),
                cheapest: words.flag("cheapest"),
                boundaries: Vec::new(),
            },
            stateful: Default::default(),
        }));
    }

    /// `headless NS/NAME CLUSTER ADDRESS [host=NAME] [ports=PORT=PORT,...] [udp=PORT=PORT,...]`
    fn headless(&mut self, words: &mut Words<'_>) {
        let service: ServiceName = parse(words.next());
        let cluster = parse(words.next());
        let address = parse(words.next());
        let hostname = words.option("host").map(parse);
        let ports = words.list("ports").map(words::target).collect();
        let udp_ports = words.list("udp").map(words::target).collect();
        let entry = self.snapshot.services.get_mut(&service).expect("a service");
        let endpoints = entry.headless.as_mut().expect("a headless service");
        endpoints.push(HeadlessEndpoint { cluster, hostname, address, ports, udp_ports });
    }

    /// `endpoint NS/NAME ADDRESS PORT=PORT,... [udp=PORT=PORT,...] [healthy | unhealthy]
    /// [host=NAME] [zone=ZONE] [weight=N]`
    fn endpoint(&mut self, words: &mut Words<'_>) {
        let service: ServiceName = parse(words.next());
        let address = parse(words.next());
        let ports = words.next().split(',').map(words::target).collect();
        let udp_ports = words.list("udp").map(words::target).collect();
        let health = match (words.flag("healthy"), words.flag("unhealthy")) {
            (true, _) => EndpointHealth::Healthy,
            (false, true) => EndpointHealth::Unhealthy,
            (false, false) => EndpointHealth::Unknown,
        };
        let hostname = words.option("host").map(parse);
        let stored = self.table.services.entry(service).or_default();
        let others = stored.iter().filter(|endpoint| endpoint.address != address).cloned();
        let own = LocalEndpoint {
            labels: Default::default(),
            address,
            ports,
            udp_ports,
            health,
            hostname,
            zone: words.option("zone").map(parse),
            weight: words.option("weight").map(parse),
        };
        let mut endpoints: Vec<LocalEndpoint> = others.chain([own]).collect();
        endpoints.sort();
        *stored = endpoints.into();
    }

    /// `caller ADDRESS NAMESPACE/ACCOUNT`
    fn caller(&mut self, words: &mut Words<'_>) {
        let address = parse(words.next());
        let (namespace, account) = words.next().split_once('/').expect("NAMESPACE/ACCOUNT");
        let caller = LocalCaller { namespace: parse(namespace), account: parse(account) };
        Arc::make_mut(&mut self.table.callers).insert(address, caller);
    }

    /// `route NS/NAME http|tcp|tls|udp [sni=NAME,...] [port=P] [path=/A | prefix=/A | regex=/A]
    /// [method=M] [header=N:V] [query=N:V]
    /// [timeout=T] [sessions] [to=NS/NAME[@CLUSTER][:PORT]*WEIGHT,...]`
    fn route(&mut self, words: &mut Words<'_>) {
        let service: ServiceName = parse(words.next());
        let kind = words.next();
        let path = |kind| move |value: &str| PathMatch { kind, value: value.into() };
        let exact = words.option("path").map(path(PathMatchKind::Exact));
        let prefix = words.option("prefix").map(path(PathMatchKind::PathPrefix));
        let regex = words.option("regex").map(path(PathMatchKind::RegularExpression));
        let condition = HttpMatch {
            path: exact.or(prefix).or(regex),
            headers: words.list("header").map(value_match).collect(),
            query_params: words.list("query").map(value_match).collect(),
            method: words.option("method").map(Into::into),
        };
        let backends = words.list("to").map(|text| {
            let (target, weight) = text.split_once('*').expect("SERVICE*WEIGHT");
            let (service, port) = target.split_once(':').unwrap_or((target, ""));
            let port = (!port.is_empty()).then(|| parse(port));
            let (service, cluster) = service.split_once('@').unwrap_or((service, ""));
            let cluster = (!cluster.is_empty()).then(|| parse(cluster));
            WeightedBackend { service: parse(service), port, cluster, weight: parse(weight) }
        });
        let routes = &mut self.snapshot.routes;
        if !routes.contains_key(&service) {
            let entry = RouteEntry { service: service.clone(), rules: Vec::new() };
            routes.insert(service.clone(), entry);
        }
        let entry = routes.get_mut(&service).expect("inserted above");
        entry.rules.push(RouteRule {
            patterns: Patterns::compile(&condition),
            source: format!(
                "{}Route {} rule {}",
                kind.to_uppercase(),
                entry.service,
                entry.rules.len()
            ),
            port: words.option("port").map(parse),
            http: kind == "http",
            udp: kind == "udp",
            server_names: words.list("sni").map(Into::into).collect(),
            condition: (condition != HttpMatch::default()).then_some(condition),
            backends: backends.collect(),
            timeout: words.option("timeout").map(duration),
            session: words.flag("sessions").then(Default::default),
            ..RouteRule::default()
        });
    }

    /// `access NS/NAME unreadable`, or `access NS/NAME allow|deny POLICY [norules]
    /// [from=SOURCE,...] [to=METHOD|METHOD:PATH|PATH,...]`, one rule each; a source is
    /// `identity:PATTERN`, `cluster:NAME` and `workspace:NS|NS` joined by `+`. With `jwt=ISSUER`, a
    /// new policy needs a token.
    fn access(&mut self, words: &mut Words<'_>) {
        let service: ServiceName = parse(words.next());
        let action = match words.next() {
            "allow" => AccessAction::Allow,
            "deny" => AccessAction::Deny,
            "unreadable" => {
                self.snapshot.access.insert(service, Access::Unreadable);
                return;
            }
            other => panic!("`{other}` is no action"),
        };
        let name = parse(words.next());
        let from = words.list("from").map(source).collect();
        let to = words.list("to").map(operation).collect();
        let jwt = words.option("jwt").map(|issuer| {
            let provider = serde_json::json!({ "issuer": issuer, "audiences": ["shop"] });
            serde_json::from_value(provider).expect("a provider")
        });
        if !self.snapshot.access.contains_key(&service) {
            let entry = AccessEntry::new(service.clone(), Vec::new());
            self.snapshot.access.insert(service.clone(), Access::Policies(entry));
        }
        let access = self.snapshot.access.get_mut(&service).expect("inserted above");
        let Access::Policies(entry) = access else { panic!("the policies are unreadable") };
        let known = entry.policies.iter().position(|policy| policy.name == name);
        let at = known.unwrap_or_else(|| {
            entry.policies.push(CompiledPolicy { name, action, rules: Vec::new(), jwt });
            entry.policies.len() - 1
        });
        if !words.flag("norules") {
            entry.policies[at].rules.push(CompiledRule { from, to, claims: Vec::new() });
        }
    }

    /// `audit NS/NAME ...`: like `access`, for a policy in audit mode, after the enforced ones.
    fn audit(&mut self, words: &mut Words<'_>) {
        let enforced = self.snapshot.access.clone();
        for entry in self.snapshot.access_audit.values() {
            self.snapshot.access.insert(entry.service.clone(), Access::Policies(entry.clone()));
        }
        self.access(words);
        let with_audited = std::mem::replace(&mut self.snapshot.access, enforced);
        for access in with_audited.values() {
            if let Access::Policies(entry) = access
                && self.snapshot.access.get(&entry.service) != Some(access)
            {
                self.snapshot.access_audit.insert(entry.service.clone(), entry.clone());
            }
        }
    }

    /// `ejects NS/NAME [errors=N] [breaks=N] [for=T] [percent=N] [success=N] [latency=T]
    /// [sample=N]`, after the service's endpoints
    fn outlier_detection(&mut self, words: &mut Words<'_>) {
        let usual = OutlierDetection::DEFAULT;
        let value = OutlierDetection {
            errors: words.option("errors").map_or(usual.errors, parse),
            breaks: words.option("breaks").map_or(usual.breaks, parse),
            success_percent: words.option("success").map(parse),
            latency: words.option("latency").map(duration),
            sample: words.option("sample").map(parse),
            duration: words.option("for").map_or(usual.duration, duration),
            max_percent: words.option("percent").map_or(usual.max_percent, parse),
        };
        let ejection = Some(FromPolicy { policy: parse("ejects"), value });
        let entry = TrafficEntry { ejection, ..TrafficEntry::new(parse(words.next())) };
        self.snapshot.insert(SnapshotEntry::Traffic(Box::new(entry)));
        self.health.handle_policies(&self.snapshot, &self.table);
    }

    /// `summary CLUSTER NS/NAME PORT HEALTHY/TOTAL [used=PERCENT] [from=GATEWAY]`
    fn summary(&mut self, words: &mut Words<'_>) {
        let cluster: ClusterName = parse(words.next());
        let service = parse(words.next());
        let port = parse(words.next());
        let (healthy, total) = words.next().split_once('/').expect("HEALTHY/TOTAL");
        let summary = HealthSummary {
            service,
            port,
            healthy: parse(healthy),
            total: parse(total),
            utilization_percent: words.option("used").map(parse),
        };
        let report = &Arc::new(HealthReport::new(vec![summary.clone()], Vec::new()));
        let summaries = &[summary];
        let gateway = words.option("from").map(parse);
        let event = match &gateway {
            Some(gateway) => {
                HealthEvent::PeerReport { peer: PeerRef { cluster: &cluster, gateway }, report }
            }
            None => HealthEvent::Summaries { cluster: &cluster, summaries },
        };
        self.health.observe(event, self.now);
    }

    /// `dead CLUSTER [NS/NAME PORT]`: sets the port that the cluster reports as dead, or none.
    fn dead_ports(&mut self, words: &mut Words<'_>) {
        let cluster: ClusterName = parse(words.next());
        let port = words
            .next_if_any()
            .map(|service| DeadPort { service: parse(service), port: parse(words.next()) });
        let ports: Vec<DeadPort> = port.into_iter().collect();
        self.health.observe(HealthEvent::DeadPorts { cluster: &cluster, ports: &ports }, self.now);
    }

    /// `peer CLUSTER GATEWAY connected|heard|lost|draining [rtt=T] [pto=T]`
    fn peer(&mut self, words: &mut Words<'_>) {
        let cluster = parse(words.next());
        let gateway = parse(words.next());
        let peer = PeerRef { cluster: &cluster, gateway: &gateway };
        let what = words.next();
        let rtt = words.option("rtt").map_or(Duration::from_millis(20), duration);
        let pto = words.option("pto").map_or(3 * rtt, duration);
        let path = PathStats { rtt, pto };
        let event = match what {
            "connected" => HealthEvent::PeerConnected { peer, path },
            "heard" => HealthEvent::PeerChecked { peer, path, idle_time: Duration::ZERO },
            "lost" => HealthEvent::PeerLost { peer },
            "draining" => HealthEvent::PeerDraining { peer },
            other => panic!("`{other}` is no event of a peer"),
        };
        self.health.observe(event, self.now);
        if what == "lost" {
            self.heard.remove(&(cluster, gateway));
        } else if what != "draining" {
            self.heard.insert((cluster, gateway), (self.now, path));
        }
    }

    /// Reports how long ago each peer gateway was heard.
    fn check_peers(&mut self) {
        for ((cluster, gateway), &(at, path)) in &self.heard {
            let peer = PeerRef { cluster, gateway };
            let idle_time = self.now - at;
            self.health.observe(HealthEvent::PeerChecked { peer, path, idle_time }, self.now);
        }
    }

    /// `outcome ADDRESS ok|5xx|refused|reset [times=N] [took=T] [udp] [of=SERVICE]`; by default
    /// for the first service that has the address.
    fn outcome(&mut self, words: &mut Words<'_>) {
        let transport = if words.flag("udp") { Transport::Udp } else { Transport::Tcp };
        let address = parse(words.next());
        let outcome = match words.next() {
            "ok" => EndpointOutcome::Success,
            "5xx" => EndpointOutcome::ServerError,
            "refused" => EndpointOutcome::ConnectFailure,
            "reset" => EndpointOutcome::Reset,
            other => panic!("`{other}` is no outcome"),
        };
        let took = words.option("took").map(duration);
        let listing = self.table.services.iter().find(|(_, endpoints)| {
            endpoints.iter().flat_map(|it| it.targets()).any(|target| target.1 == address)
        });
        let service = words.option("of").map(parse).or(listing.map(|it| it.0.clone()));
        let service = &service.unwrap_or_else(|| parse("b/unlisted"));
        let endpoint = EndpointRef { service, transport, address };
        for _ in 0..words.option("times").map_or(1, parse) {
            if let Some(took) = took {
                self.health.observe(HealthEvent::Latency { endpoint, took }, self.now);
            }
            self.health.observe(HealthEvent::Endpoint { endpoint, outcome }, self.now);
        }
    }
}

pub fn parse<T: std::str::FromStr<Err: std::fmt::Debug>>(text: &str) -> T {
    text.parse().unwrap_or_else(|error| panic!("`{text}`: {error:?}"))
}

fn duration(text: &str) -> Duration {
    duration::parse(text).expect("a duration")
}

/// `NAME:VALUE`, or `NAME:~EXPRESSION`.
fn value_match(text: &str) -> HeaderMatch {
    let (name, value) = text.split_once(':').expect("NAME:VALUE");
    let (kind, value) = match value.strip_prefix('~') {
        Some(value) => (ValueMatchKind::RegularExpression, value),
        None => (ValueMatchKind::Exact, value),
    };
    HeaderMatch { kind, name: name.into(), value: value.into() }
}

fn source(text: &str) -> CompiledSource {
    let mut source =
        CompiledSource { identities: Vec::new(), clusters: Vec::new(), namespaces: None };
    for part in text.split('+').filter(|part| *part != "any") {
        match part.split_once(':').expect("KIND:VALUE") {
            ("identity", value) => {
                let pattern = value.to_owned().try_into().expect("an identity pattern");
                source.identities.push(pattern);
            }
            ("cluster", value) => source.clusters.push(parse(value)),
            ("workspace", value) => {
                let namespaces = value.split('|').filter(|name| !name.is_empty());
                source.namespaces = Some(namespaces.map(parse).collect());
            }
            (other, _) => panic!("`{other}` is no kind of source"),
        }
    }
    source
}

fn operation(text: &str) -> AccessOperation {
    let (methods, paths) = text.split_once(':').expect("METHODS:PATHS");
    let list = |text: &str| {
        text.split('|').filter(|item| !item.is_empty()).map(Into::into).collect::<Vec<String>>()
    };
    AccessOperation { methods: list(methods), paths: list(paths) }
}
