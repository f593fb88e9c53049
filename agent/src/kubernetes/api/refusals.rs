//! The writes that the API server keeps refusing. The client records them, so that no controller
//! can leave one out of `rialto check`. Pure.

use std::collections::BTreeMap;
use std::time::Instant;

use http::Method;
use rialto_types::finding::{Finding, FindingLevel, FindingOwner};
use rialto_types::id::VipKey;
use serde_json::Value;

use super::Error;
use crate::limits;

const ABOUT: &str = "writes to Kubernetes";

/// By the object's path.
#[derive(Debug, Default)]
pub(super) struct RefusedWrites(BTreeMap<String, RefusedWrite>);

#[derive(Debug)]
struct RefusedWrite {
    first: Instant,
    last: Instant,
    owner: Option<FindingOwner>,
    /// Whether calls work without this write.
    is_harmless: bool,
    text: String,
}

impl RefusedWrites {
    /// Records the outcome of a write; `error` is `None` if it succeeded.
    pub(super) fn record(
        &mut self,
        (method, path, object): (&Method, &str, &Value),
        error: Option<&Error>,
        now: Instant,
    ) {
        let mut path = path.split('?').next().unwrap_or_default().to_owned();
        let is_event = object["kind"] == "Event";
        if let Some(name) = object["metadata"]["name"].as_str()
            && method == Method::POST
            && !is_event
        {
            path = format!("{path}/{name}");
        }
        let (status, message) = match error {
            // A watch delivers the object that has changed or gone, and with it another plan.
            None | Some(Error::Refused { status: 404 | 409, .. }) => {
                self.0.remove(&path);
                return;
            }
            Some(Error::Refused { message, .. }) if message.contains("being terminated") => return,
            Some(Error::Refused { status, message, .. }) => (status, message),
            // The watches report an API server that does not respond.
            Some(_) => return,
        };
        let earlier = self.0.remove(&path).filter(|it| it.is_current(now));
        if self.0.len() >= limits::REFUSED_WRITES_MAX {
            return;
        }
        let write = RefusedWrite {
            first: earlier.map_or(now, |it| it.first),
            last: now,
            owner: owner_of(&path, object),
            is_harmless: is_event || method == Method::DELETE || path.ends_with("/status"),
            text: format!("the API server refuses {method} {path}: {status} {message}"),
        };
        self.0.insert(path, write);
    }

    /// One finding for each owner and level.
    pub(super) fn findings(&mut self, now: Instant) -> Vec<Finding> {
        self.0.retain(|_, write| write.is_current(now));
        let mut groups = BTreeMap::new();
        for write in self.0.values().filter(|it| it.last - it.first >= limits::REFUSED_WRITE_DELAY)
        {
            groups.entry((write.is_harmless, &write.owner)).or_insert((write, 0)).1 += 1;
        }
        let mut groups = groups.into_values();
        let shown = groups.by_ref().take(limits::FAILING_SERVICES_SHOWN_MAX);
        let mut findings: Vec<Finding> = shown.map(|(it, count)| it.to_finding(count)).collect();
        if let more @ 1.. = groups.map(|(_, count)| count).sum::<usize>() {
            let text = format!("{more} more are refused, which are shown when these are fixed");
            findings.push(Finding::new(ABOUT, FindingLevel::Warning, text));
        }
        findings
    }
}

impl RefusedWrite {
    fn is_current(&self, now: Instant) -> bool {
        now - self.last < limits::REFUSED_WRITE_TTL
    }

    fn to_finding(&self, count: usize) -> Finding {
        let level = if self.is_harmless { FindingLevel::Warning } else { FindingLevel::Failed };
        let mut text = self.text.clone();
        if let Some(FindingOwner::Service(service)) = &self.owner {
            text = format!("this cluster cannot import {service}: {text}");
        }
        if count > 1 {
            text += &format!(" (and {} more)", count - 1);
        }
        let fix = "change the quota, admission policy or role that refuses it; the agent retries";
        let finding = Finding::new(ABOUT, level, text).with_fix(fix).truncated();
        Finding { owner: self.owner.clone(), ..finding }
    }
}

/// The Service of an import is in Rialto's namespace, and names the service that it stands for.
fn owner_of(path: &str, object: &Value) -> Option<FindingOwner> {
    let imported = object["metadata"]["annotations"]["rialto.dev/service"].as_str();
    if let Some(key) = imported.and_then(|text| text.parse::<VipKey>().ok()) {
        return Some(FindingOwner::Service(key.service));
    }
    let (namespace, _) = path.split_once("/namespaces/")?.1.split_once('/')?;
    namespace.parse().ok().map(FindingOwner::Namespace)
}

#[cfg(test)]
mod tests;
