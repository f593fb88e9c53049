//! The transcript commands that query the world: each runs one decision and prints the result.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use rialto_types::api::ExplainRequest;
use rialto_types::duration;
use rialto_types::id::{ClusterName, InstanceId, ServiceName, Timestamp};

use super::words::Words;
use super::{World, parse};
use crate::answer::{
    self, DnsAnswer, DnsQueryType, DnsQuestion, DnsRecord, RecordData, ReverseIndex,
    RoutedFamilies, ZoneData,
};
use crate::authorize::{self, Operation};
use crate::choose::affinity::AffinityKey;
use crate::choose::{
    self, CallError, Choice, EndpointRequest, Excluded, FlowKind, HttpRequest, LoadGuard,
    RouteRequest,
};
use crate::explain::{LocalView, explain};
use crate::health::check::{ActiveHealthCheck, Config, HealthCheckEvent};
use crate::health::{HealthNotice, PeerRef};

/// A request parsed from a command line.
struct ParsedRequest<'a> {
    service: ServiceName,
    port: u16,
    request_line: Option<(&'a str, &'a str)>,
    headers: Vec<(&'a str, &'a str)>,
    excluded: Vec<OwnedExcluded>,
    caller: Option<IpAddr>,
    udp: bool,
    server_name: Option<&'a str>,
    draw: u64,
}

enum OwnedExcluded {
    Endpoint(std::net::SocketAddr),
    Gateway(ClusterName, InstanceId),
    Cluster(ClusterName),
}

impl World {
    pub fn query(&mut self, command: &str, words: &mut Words<'_>) -> String {
        match command {
            "choose" => self.choose(words),
            "spread" => self.spread(words),
            "arrive" => self.choose_inbound(words),
            "explain" => self.explain(words),
            "authorize" => self.authorize(words),
            "believe" => self.identify(words),
            "ask" => self.resolve(words),
            "timeout" => self.timeout(),
            "serve" => self.start_calls(words),
            "sent" => self.update_calls(words, LoadGuard::record_sent),
            "begins" => self.update_calls(words, LoadGuard::record_response),
            "answered" => self.end_calls(words),
            "offer" => self.offer(words),
            "stream" => self.stream(words),
            "gateways" => self.gateways(),
            "summaries" => self.summaries(),
            "check" => self.check(words),
            other => panic!("`{other}` is no command"),
        }
    }

    /// `choose NS/NAME PORT [METHOD PATH] [header=N:V,...] [from=IP] [draw=N] [not=TRIED,...] [udp]
    /// [sni=NAME]`
    fn choose(&self, words: &mut Words<'_>) -> String {
        let parsed = ParsedRequest::read(words);
        parsed.with(|request| {
            let table = &self.table;
            let health = &self.health;
            let choice =
                choose::choose(&self.snapshot, table, health, request, self.now, parsed.draw);
            show_choice(choice)
        })
    }

    /// Like `choose`, over `draws=N` draws or `callers=N` callers; prints how often each result
    /// occurred.
    fn spread(&self, words: &mut Words<'_>) -> String {
        let callers: Option<u32> = words.option("callers").map(parse);
        let draws: u64 = words.option("draws").map_or(1_000, parse);
        let parsed = ParsedRequest::read(words);
        let mut counts: BTreeMap<String, u64> = BTreeMap::new();
        parsed.with(|request| {
            for draw in 0..callers.map_or(draws, u64::from) {
                let table = &self.table;
                let health = &self.health;
                let nth = u32::try_from(draw).unwrap_or(u32::MAX);
                let caller = callers.map(|_| Ipv4Addr::from_bits(0x0a01_0000 + nth).into());
                let request = RouteRequest { caller: caller.or(request.caller), ..*request };
                let choice =
                    choose::choose(&self.snapshot, table, health, &request, self.now, draw);
                *counts.entry(show_choice(choice)).or_default() += 1;
            }
        });
        counts.iter().map(|(result, count)| format!("{count:5} {result}\n")).collect()
    }

    /// `arrive NS/NAME PORT [from=IP] [draw=N] [not=TRIED,...]`
    fn choose_inbound(&self, words: &mut Words<'_>) -> String {
        let parsed = ParsedRequest::read(words);
        parsed.with(|request| {
            let RouteRequest { service, port, caller, excluded, flow } = *request;
            let transport = flow.transport();
            let affinity = caller.map(|caller| AffinityKey::of(caller, service));
            let dialled = service;
            let request = EndpointRequest { dialled, service, transport, port, affinity, excluded };
            let table = &self.table;
            let health = &self.health;
            match choose::choose_endpoint(
                &self.snapshot,
                table,
                health,
                &request,
                self.now,
                parsed.draw,
            ) {
                Ok(address) => address.to_string(),
                Err(refusal) => show_refusal(&refusal),
            }
        })
    }

    /// `explain NS/NAME [PORT] [METHOD PATH] [header=N:V] [caller=ID] [draw=N] [blind] [udp]
    /// [sni=NAME]`
    fn explain(&self, words: &mut Words<'_>) -> String {
        let is_blind = words.flag("blind");
        let udp = words.flag("udp");
        let server_name = words.option("sni").map(Into::into);
        let endpoint = words.option("endpoint").map(parse);
        let caller = words.option("caller").map(parse);
        let headers = words.list("header").filter_map(|text| text.split_once(':'));
        let headers = headers.map(|(name, value)| (name.into(), value.into())).collect();
        let draw = words.option("draw").map_or(0, parse);
        let service = parse(words.next());
        let port = words.next_if_any().map(parse);
        let request = ExplainRequest {
            from_cluster: self.table.cluster.clone(),
            caller,
            service,
            endpoint,
            port,
            method: words.next_if_any().map(Into::into),
            path: words.next_if_any().map(Into::into),
            headers,
            udp,
            server_name,
            gateway: None,
        };
        words.assert_consumed();
        let view = LocalView { table: &self.table, health: &self.health };
        let view = (!is_blind).then_some(view);
        let time = Timestamp::default();
        let explanation = explain(&self.snapshot, view, &request, (self.now, time), draw);
        let mut text = String::new();
        for step in &explanation.steps {
            writeln!(text, "{:8} {}", step.stage, step.text).expect("a String takes all");
        }
        let may = if explanation.allowed { "allowed" } else { "not allowed" };
        write!(text, "{may}, {}", explanation.outcome).expect("a String takes all");
        text
    }

    /// `authorize NS/NAME [METHOD PATH] caller=ID|none [from=CLUSTER] [backend=NS/NAME]`
    fn authorize(&self, words: &mut Words<'_>) -> String {
        let service: ServiceName = parse(words.next());
        let backend = words.option("backend").map_or_else(|| service.clone(), parse);
        let request_line = words.next_if_any().map(|method| (method, words.next()));
        let http = request_line.map(|(method, path)| HttpRequest::new(method, path, None, &[]));
        let caller = authorize::CallerInfo {
            identity: words.option("caller").filter(|id| *id != "none").map(parse),
            cluster: words.option("from").map_or_else(|| parse("east"), parse),
            address: None,
            has_certificate: false,
        };
        words.assert_consumed();
        let operation = Operation { service: &service, backend: &backend, http };
        let verdict = authorize::authorize(&self.snapshot, &caller, &operation);
        assert_eq!(verdict.allowed, verdict.code().is_none());
        let audit = authorize::audit(&self.snapshot, &caller, &operation);
        let audit = audit.map(|it| format!("\nwould deny [{}] {it}", it.reason.label()));
        let audit = audit.unwrap_or_default();
        match verdict.code() {
            None => format!("yes [{}] {verdict}{audit}", verdict.reason.label()),
            Some(code) => format!("no {code} [{}] {verdict}{audit}", verdict.reason.label()),
        }
    }

    /// `believe CLUSTER ID` validates an identity that a peer asserts; `believe ADDRESS` identifies
    /// a local source.
    fn identify(&self, words: &mut Words<'_>) -> String {
        let first = words.next();
        let caller = match words.next_if_any() {
            Some("none") => authorize::verify_peer_caller(&self.snapshot, &parse(first), None),
            Some(id) => {
                authorize::verify_peer_caller(&self.snapshot, &parse(first), Some(parse(id)))
            }
            None => Ok(authorize::local_caller(&self.snapshot, &self.table, parse(first))),
        };
        match caller {
            Ok(caller) => {
                let identity = caller.identity.map_or("unknown".into(), |id| id.to_string());
                format!("{identity} in {}", caller.cluster)
            }
            Err(refusal) => show_refusal(&refusal),
        }
    }

    /// `ask NAME TYPE [draw=N]`
    fn resolve(&self, words: &mut Words<'_>) -> String {
        let name = words.next();
        let kind = match words.next() {
            "A" => DnsQueryType::A,
            "AAAA" => DnsQueryType::Aaaa,
            "SRV" => DnsQueryType::Srv,
            "TXT" => DnsQueryType::Txt,
            "SOA" => DnsQueryType::Soa,
            "PTR" => DnsQueryType::Ptr,
            "MX" => DnsQueryType::Other,
            other => panic!("`{other}` is no type"),
        };
        let draw = words.option("draw").map_or(0, parse);
        let routed =
            if words.flag("ipv4-only") { RoutedFamilies::Ipv4Only } else { RoutedFamilies::Both };
        words.assert_consumed();
        let question = DnsQuestion { name, kind };
        let reverse_index = ReverseIndex::default();
        let snapshot = &self.snapshot;
        let table = Some(&self.table);
        let zone = ZoneData { snapshot, table, routed, reverse_index: &reverse_index };
        match answer::resolve(&zone, &question) {
            DnsAnswer::OutOfZone => "NOT OURS".into(),
            DnsAnswer::NoData { soa } => format!("NODATA\n  {}", show_record(&soa)),
            DnsAnswer::NxDomain { soa } => format!("NXDOMAIN\n  {}", show_record(&soa)),
            DnsAnswer::Records(groups) => {
                let rotated = || answer::rotate(&groups, draw, |group| group.answers.len());
                let mut text = String::from("NOERROR");
                for record in rotated().flat_map(|group| &group.answers) {
                    write!(text, "\n  {}", show_record(record)).expect("a String takes all");
                }
                for record in rotated().flat_map(|group| &group.additional) {
                    write!(text, "\n  + {}", show_record(record)).expect("a String takes all");
                }
                text
            }
        }
    }

    /// `timeout`: runs due timers, then prints the health notices and the next deadline.
    fn timeout(&mut self) -> String {
        self.health.handle_timeout(self.now);
        let mut text = String::new();
        while let Some(notice) = self.health.poll_notice() {
            let line = match notice {
                HealthNotice::EndpointEjected { address, duration: time, .. } => {
                    format!("{address} ejected for {}", duration::format(time))
                }
                HealthNotice::EndpointReturned { address, .. } => format!("{address} returned"),
                HealthNotice::PeerUp { cluster, gateway } => format!("{cluster} {gateway} up"),
                HealthNotice::PeerDown { cluster, gateway } => format!("{cluster} {gateway} down"),
                HealthNotice::PeerDraining { cluster, gateway } => {
                    format!("{cluster} {gateway} draining")
                }
            };
            writeln!(text, "{line}").expect("a String takes all");
        }
        match self.health.poll_timeout() {
            Some(next) => text.push_str(&format!("next at {}", self.show_time(next))),
            None => text.push_str("nothing is due"),
        }
        text
    }

    fn gateways(&self) -> String {
        let mut text = String::new();
        for (cluster, entry) in &self.snapshot.clusters {
            for gateway in &entry.gateways {
                let peer = PeerRef { cluster, gateway: &gateway.id };
                let state = self.health.gateway_state(peer);
                writeln!(text, "{cluster} {}: {state:?}", gateway.id).expect("a String takes all");
            }
        }
        text
    }

    fn summaries(&self) -> String {
        let summaries = self.health.local_summaries(&self.snapshot, &self.table, self.now);
        let lines = summaries.iter().map(|summary| {
            let healthy = summary.healthy;
            let total = summary.total;
            format!("{} {} {healthy}/{total}\n", summary.service, summary.port)
        });
        lines.collect()
    }

    /// `check start [interval=T] [rise=N] [fall=N]`, `check pass|fail|tick`
    fn check(&mut self, words: &mut Words<'_>) -> String {
        let now = self.now;
        let command = words.next();
        if command == "start" {
            let time = |text| duration::parse(text).expect("a duration");
            let config = Config {
                interval: words.option("interval").map_or(Duration::from_secs(2), time),
                rise: words.option("rise").map_or(1, parse),
                fall: words.option("fall").map_or(2, parse),
            };
            self.check = Some(ActiveHealthCheck::new(config, now));
        }
        words.assert_consumed();
        let check = self.check.as_mut().expect("a check was started");
        match command {
            "start" | "tick" => check.handle_timeout(now),
            "pass" => check.handle_passed(now),
            "fail" => check.handle_failed(now),
            other => panic!("`{other}` is no result"),
        }
        let mut text = String::new();
        while let Some(event) = check.poll_event() {
            let word = match event {
                HealthCheckEvent::Probe => "probe".into(),
                HealthCheckEvent::Changed(health) => format!("{health:?}"),
            };
            text.push_str(&format!("{word}, "));
        }
        let health = check.health();
        let next = check.poll_timeout().map_or("the result".into(), |at| self.show_time(at));
        format!("{text}{health:?} until {next}")
    }

    fn show_time(&self, at: std::time::Instant) -> String {
        duration::format(at.duration_since(self.start))
    }
}

impl<'a> ParsedRequest<'a> {
    fn read(words: &mut Words<'a>) -> Self {
        let udp = words.flag("udp");
        let server_name = words.option("sni");
        let service = parse(words.next());
        let port = parse(words.next());
        let request_line = words.next_if_any().map(|method| (method, words.next()));
        let headers = words.list("header").map(|text| text.split_once(':').expect("NAME:VALUE"));
        let excluded = words.list("not").map(|text| match text.split_once('/') {
            Some((cluster, gateway)) => OwnedExcluded::Gateway(parse(cluster), parse(gateway)),
            None if text.contains(':') => OwnedExcluded::Endpoint(parse(text)),
            None => OwnedExcluded::Cluster(parse(text)),
        });
        let parsed = Self {
            service,
            port,
            request_line,
            headers: headers.collect(),
            excluded: excluded.collect(),
            caller: words.option("from").map(parse),
            udp,
            server_name,
            draw: words.option("draw").map_or(0, parse),
        };
        words.assert_consumed();
        parsed
    }

    fn with<R>(&self, run: impl FnOnce(&RouteRequest<'_>) -> R) -> R {
        let headers = self.headers.iter().map(|(name, value)| (*name, value.as_bytes()));
        let headers: Vec<(&str, &[u8])> = headers.collect();
        let http = self.request_line.map(|(method, target)| {
            let (path, query) = match target.split_once('?') {
                Some((path, query)) => (path, Some(query)),
                None => (target, None),
            };
            HttpRequest::new(method, path, query, &headers)
        });
        let excluded = self.excluded.iter().map(|excluded| match excluded {
            OwnedExcluded::Endpoint(address) => Excluded::Endpoint(*address),
            OwnedExcluded::Gateway(cluster, gateway) => Excluded::Gateway { cluster, gateway },
            OwnedExcluded::Cluster(cluster) => Excluded::Cluster(cluster),
        });
        let excluded: Vec<Excluded<'_>> = excluded.collect();
        let service = &self.service;
        let port = self.port;
        let caller = self.caller;
        let flow = match (http, self.udp) {
            (Some(http), _) => FlowKind::Http(http),
            (None, true) => FlowKind::Udp,
            (None, false) => FlowKind::Tcp { server_name: self.server_name },
        };
        run(&RouteRequest { service, port, flow, caller, excluded: &excluded })
    }
}

fn show_choice(choice: Result<Choice<'_>, CallError>) -> String {
    match choice {
        Ok(Choice { backend, port, target, route, timeout, affinity: _ }) => {
            let route = route.map(|route| format!(", by {route}")).unwrap_or_default();
            let timeout = timeout.map(|t| format!(", within {}", duration::format(t)));
            format!("{backend}:{port} at {target}{route}{}", timeout.unwrap_or_default())
        }
        Err(refusal) => show_refusal(&refusal),
    }
}

fn show_refusal(refusal: &CallError) -> String {
    format!("{} {refusal}", refusal.code)
}

fn show_record(record: &DnsRecord) -> String {
    let data = match &record.data {
        RecordData::A(ip) => format!("A {ip}"),
        RecordData::Aaaa(ip) => format!("AAAA {ip}"),
        RecordData::Srv { priority, weight, port, target } => {
            format!("SRV {priority} {weight} {port} {target}")
        }
        RecordData::Txt(text) => format!("TXT \"{text}\""),
        RecordData::Ptr(name) => format!("PTR {name}"),
        RecordData::Soa(soa) => {
            format!("SOA {} {} {} .. {}", soa.primary, soa.responsible, soa.serial, soa.minimum_s)
        }
    };
    format!("{} {} {data}", record.name, record.ttl_s)
}
