//! Reads and publishes in Netflix Eureka, through its REST API.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use async_trait::async_trait;
use http::{Method, StatusCode};
use rialto_types::duration;
use rialto_wire::web::{BaseUrl, ConnectionConfig, Connector};
use serde::{Deserialize, Serialize};

use crate::adapter::{
    Adapter, Listing, PublishedService, Record, RegistryPublisher, RegistryReader, RenderError,
    SettingError,
};
use crate::http::{Credentials, RegistryClient, escape, expect_success};
use crate::limits;
use document::{Applications, Registration};

mod document;
#[cfg(test)]
mod tests;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct EurekaConfig {
    /// Servers that replicate to each other, as in a client's `defaultZone`.
    pub urls: Vec<BaseUrl>,
    pub ca_file: Option<PathBuf>,
    #[serde(default)]
    pub connection: ConnectionConfig,
    /// A file with `USER:PASSWORD`.
    pub basic_auth_file: Option<PathBuf>,
    #[serde(default = "poll_interval_default", with = "duration")]
    pub poll_interval: Duration,
    /// How long published instances outlive the agent.
    #[serde(default = "lease_duration_default", with = "duration")]
    pub lease_duration: Duration,
    /// Dials instances at their `hostName` instead of their `ipAddr`.
    #[serde(default)]
    pub use_host_name: bool,
}

fn poll_interval_default() -> Duration {
    limits::EUREKA_POLL_DEFAULT
}

fn lease_duration_default() -> Duration {
    limits::EUREKA_LEASE_DEFAULT
}

impl EurekaConfig {
    pub fn adapter(&self, owner: &str) -> Result<Adapter, SettingError> {
        if self.urls.is_empty() {
            let fix = "write `[http://HOST:8761/eureka]`";
            return Err(SettingError::Empty { field: "eureka.urls", fix });
        }
        for (field, value, range) in [
            ("eureka.pollInterval", self.poll_interval, limits::EUREKA_POLL_RANGE),
            ("eureka.leaseDuration", self.lease_duration, limits::EUREKA_LEASE_RANGE),
        ] {
            SettingError::check_range(field, value, range)?;
        }
        let credentials = self.basic_auth_file.clone().map(Credentials::Basic).unwrap_or_default();
        let connector = Connector::new(&self.ca_file, &self.connection);
        let client = RegistryClient::new(self.urls.clone(), connector, credentials);
        let reader = EurekaReader {
            client: client.clone(),
            poll_interval: self.poll_interval,
            use_host_name: self.use_host_name,
            must_wait: false,
            registrations: BTreeSet::new(),
        };
        let publisher = EurekaPublisher { client, owner: owner.into(), lease: self.lease_duration };
        Ok(Adapter { reader: Box::new(reader), publisher: Box::new(publisher) })
    }
}

/// Reads the whole registry. The server caches that response, so deltas would save it little.
async fn fetch(client: &RegistryClient) -> anyhow::Result<Applications> {
    let response = client.send(Method::GET, "/apps", None).await?;
    let hint = match response.status() {
        StatusCode::UNAUTHORIZED => "`GET /apps` failed; check `basicAuthFile`",
        StatusCode::NOT_FOUND => "`GET /apps` failed; check that the URL ends in `/eureka`",
        _ => "`GET /apps` failed",
    };
    let body = expect_success(response).context(hint)?.into_body();
    let parsed = tokio::task::spawn_blocking(move || Applications::parse(&body)).await?;
    parsed
        .inspect_err(|_| client.prefer_next())
        .context("the response to `GET /apps` is not Eureka's list of applications")
}

struct EurekaReader {
    client: RegistryClient,
    poll_interval: Duration,
    use_host_name: bool,
    must_wait: bool,
    /// Those of the previous listing.
    registrations: BTreeSet<Registration>,
}

#[async_trait]
impl RegistryReader for EurekaReader {
    async fn next(&mut self) -> anyhow::Result<Listing> {
        if std::mem::take(&mut self.must_wait) {
            tokio::time::sleep(self.poll_interval).await;
        }
        let mut applications = fetch(&self.client).await?;
        if self.use_host_name {
            applications.use_host_names();
        }
        self.must_wait = true;
        Ok(applications.into_listing(&mut self.registrations))
    }
}

struct EurekaPublisher {
    client: RegistryClient,
    owner: String,
    lease: Duration,
}

impl EurekaPublisher {
    /// Returns whether the server knows the instance.
    async fn send_to_instance(&self, method: Method, record: &Record) -> anyhow::Result<bool> {
        let id = record.content["instanceId"].as_str().unwrap_or_default();
        let target = format!("{}/{}", application_path(record), escape(id));
        let response = self.client.send(method, &target, None).await?;
        if response.status() == StatusCode::NOT_FOUND {
            return Ok(false);
        }
        expect_success(response).map(|_| true)
    }
}

fn application_path(record: &Record) -> String {
    format!("/apps/{}", escape(record.content["app"].as_str().unwrap_or_default()))
}

#[async_trait]
impl RegistryPublisher for EurekaPublisher {
    fn render(&self, service: &PublishedService) -> Result<Vec<Record>, RenderError> {
        document::render(&self.owner, self.lease, service)
    }

    async fn list(&self) -> anyhow::Result<Vec<Record>> {
        Ok(fetch(&self.client).await?.records_of(&self.owner))
    }

    async fn put(&self, record: &Record) -> anyhow::Result<()> {
        let body = serde_json::json!({ "instance": record.content });
        let target = application_path(record);
        expect_success(self.client.send(Method::POST, &target, Some(&body)).await?).map(drop)
    }

    async fn delete(&self, record: &Record) -> anyhow::Result<()> {
        self.send_to_instance(Method::DELETE, record).await.map(drop)
    }

    async fn renew(&self, record: &Record) -> anyhow::Result<()> {
        if self.send_to_instance(Method::PUT, record).await? {
            return Ok(());
        }
        self.put(record).await
    }

    fn sync_interval(&self) -> Duration {
        limits::EUREKA_RENEW_INTERVAL
    }
}
