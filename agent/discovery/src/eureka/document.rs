//! Translates Eureka's JSON documents, in both directions.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use crate::adapter::{Continuity, Instance, Listing, PublishedService, Record, RenderError};
use crate::dubbo;
use crate::spring_cloud::{self, read_port, scalar};

/// An instance's ID and the time at which the server registered it.
pub(super) type Registration = (String, u64);

/// The response to `GET /apps`.
#[derive(Debug, Default)]
pub(super) struct Applications {
    entries: Vec<Entry>,
    skipped: Vec<String>,
}

#[derive(Debug)]
struct Entry {
    /// In upper case, as the server keeps it.
    application: String,
    id: String,
    /// The name that Spring Cloud's clients look up.
    vip_address: String,
    host_name: Option<String>,
    is_secure: bool,
    lease_seconds: u64,
    registered_at: u64,
    instance: Instance,
}

#[derive(Deserialize)]
struct Response<'a> {
    #[serde(borrow)]
    applications: ApplicationList<'a>,
}

#[derive(Deserialize)]
struct ApplicationList<'a> {
    #[serde(borrow)]
    application: Option<&'a RawValue>,
}

#[derive(Deserialize)]
struct Application<'a> {
    name: String,
    #[serde(borrow)]
    instance: Option<&'a RawValue>,
}

/// The elements of a list. Eureka's older codec writes a list of one as the element itself.
fn elements(list: Option<&RawValue>) -> Vec<&RawValue> {
    list.map(|raw| serde_json::from_str(raw.get()).unwrap_or_else(|_| vec![raw]))
        .unwrap_or_default()
}

impl Applications {
    pub(super) fn parse(body: &[u8]) -> serde_json::Result<Self> {
        let response: Response<'_> = serde_json::from_slice(spring_cloud::without_bom(body))?;
        let mut parsed = Self::default();
        for application in elements(response.applications.application) {
            match serde_json::from_str(application.get()) {
                Ok(application) => parsed.add(&application),
                Err(error) => parsed.skipped.push(format!("an application is invalid: {error}")),
            }
        }
        Ok(parsed)
    }

    fn add(&mut self, application: &Application<'_>) {
        let name = &application.name;
        let mut entries = Vec::new();
        for raw in elements(application.instance) {
            let fields: Value = serde_json::from_str(raw.get()).unwrap_or_default();
            let id = text(&fields["instanceId"]).or_else(|| text(&fields["hostName"]));
            let id = id.unwrap_or_default();
            match Entry::read(name, id, &fields) {
                Ok(entry) => entries.push(entry),
                Err(reason) => self.skipped.push(format!("instance {id:?} of {name:?} {reason}")),
            }
        }
        // The server changes names to upper case. Other registries compare them exactly, so their
        // clients need the spelling of `spring.application.name`, which `vipAddress` keeps.
        let local = entries.iter().filter(|entry| entry.instance.owner().is_none());
        let spellings = local.map(|entry| &entry.vip_address);
        let spelling = spellings.filter(|it| it.eq_ignore_ascii_case(name)).min().unwrap_or(name);
        let spelling = spelling.clone();
        for entry in &mut entries {
            entry.instance.service.clone_from(&spelling);
        }
        self.entries.append(&mut entries);
    }

    pub(super) fn use_host_names(&mut self) {
        for entry in &mut self.entries {
            if let Some(name) = entry.host_name.take() {
                entry.instance.host = name;
            }
        }
    }

    /// Replaces `registrations`, which are those of the previous listing. If none of them is left,
    /// the server has restarted, even if most instances have already registered again.
    pub(super) fn into_listing(mut self, registrations: &mut BTreeSet<Registration>) -> Listing {
        let current = self.entries.iter().map(|entry| (entry.id.clone(), entry.registered_at));
        let previous = std::mem::replace(registrations, current.collect());
        let has_restarted = !previous.is_empty() && previous.is_disjoint(registrations);
        // The server shuffles them.
        self.entries.sort_by(|a, b| (&a.application, &a.id).cmp(&(&b.application, &b.id)));
        self.skipped.sort();
        Listing {
            instances: self.entries.into_iter().map(|entry| entry.instance).collect(),
            skipped: self.skipped,
            is_filtered: false,
            continuity: if has_restarted { Continuity::Broken } else { Continuity::Unknown },
        }
    }

    /// A record needs both of the owner's marks, since anyone can copy metadata.
    pub(super) fn records_of(&self, owner: &str) -> Vec<Record> {
        let prefix = spring_cloud::id_prefix(owner);
        let is_own = |it: &&Entry| it.instance.owner() == Some(owner) && it.id.starts_with(&prefix);
        self.entries.iter().filter(is_own).map(Entry::to_record).collect()
    }
}

fn text(value: &Value) -> Option<&str> {
    value.as_str().filter(|text| !text.is_empty())
}

impl Entry {
    fn read(application: &str, id: &str, fields: &Value) -> Result<Self, &'static str> {
        // `hostName` is often a container's name, which only the container resolves.
        let host = text(&fields["ipAddr"]).or_else(|| text(&fields["hostName"]));
        let host = host.ok_or("has neither `ipAddr` nor `hostName`")?;
        let is_enabled =
            |port: &str| scalar(&fields[port]["@enabled"]).is_some_and(|it| it == "true");
        // With both ports enabled, Spring Cloud's clients choose the secure one too.
        let is_secure = is_enabled("securePort");
        if !is_secure && !is_enabled("port") {
            return Err("has no enabled port");
        }
        let port = read_port(&fields[if is_secure { "securePort" } else { "port" }]["$"]);
        // Spring Cloud's load balancer reads these two keys, and takes a weight of 0 for 1.
        let zone = text(&fields["metadata"]["zone"]);
        let weight = scalar(&fields["metadata"]["weight"]).and_then(|it| it.parse().ok());
        let cloud_zone = text(&fields["dataCenterInfo"]["metadata"]["availability-zone"]);
        let mut instance = Instance {
            zone: zone.or(cloud_zone).map(str::to_owned),
            weight: weight.filter(|weight| *weight > 1),
            host: host.into(),
            port: port.ok_or("has no port between 1 and 65535")?,
            is_down: fields["status"] != "UP",
            metadata: spring_cloud::read_metadata(&fields["metadata"]),
            ..Instance::default()
        };
        if is_secure {
            spring_cloud::mark_secure(&mut instance);
        }
        let lease = |field: &str| fields["leaseInfo"][field].as_u64().unwrap_or_default();
        Ok(Self {
            application: application.into(),
            id: id.into(),
            vip_address: text(&fields["vipAddress"]).unwrap_or_default().into(),
            host_name: text(&fields["hostName"]).map(str::to_owned),
            is_secure,
            lease_seconds: lease("durationInSecs"),
            registered_at: lease("registrationTimestamp"),
            instance,
        })
    }

    /// The status is always `UP`, so an operator's `OUT_OF_SERVICE` is no difference to repair.
    fn to_record(&self) -> Record {
        let Instance { host, port, metadata, .. } = &self.instance;
        let port = |is_enabled: bool| json!({ "$": port, "@enabled": is_enabled.to_string() });
        let content = json!({
            "app": self.application,
            "instanceId": self.id,
            "hostName": host.parse().map_or_else(|_| host.clone(), spring_cloud::url_host),
            "ipAddr": host,
            "vipAddress": self.vip_address,
            "secureVipAddress": self.vip_address,
            "status": "UP",
            "port": port(!self.is_secure),
            "securePort": port(self.is_secure),
            "dataCenterInfo": {
                "@class": "com.netflix.appinfo.InstanceInfo$DefaultDataCenterInfo",
                "name": "MyOwn",
            },
            "leaseInfo": { "durationInSecs": self.lease_seconds },
            "metadata": metadata,
        });
        Record { id: format!("{}/{}", self.application, self.id), content }
    }
}

/// One instance at the virtual IP. Dubbo's consumers do not look in Eureka, so their services get
/// none.
pub(super) fn render(
    owner: &str,
    lease: Duration,
    service: &PublishedService,
) -> Result<Vec<Record>, RenderError> {
    if dubbo::is_dubbo(service) {
        return Ok(Vec::new());
    }
    let name = spring_cloud::checked_name(service)?;
    let entry = Entry {
        application: name.to_ascii_uppercase(),
        id: spring_cloud::instance_id(owner, service),
        vip_address: name.into(),
        is_secure: spring_cloud::is_secure(service),
        lease_seconds: lease.as_secs(),
        registered_at: 0,
        host_name: None,
        instance: Instance {
            host: service.address.to_string(),
            port: service.port,
            metadata: spring_cloud::metadata(owner, service),
            ..Instance::default()
        },
    };
    Ok(vec![entry.to_record()])
}
