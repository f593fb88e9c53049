//! The client of the registration API, for `rialto register` and `rialto deregister`.

use std::path::PathBuf;

use http::Method;
use rialto_types::error::Problem;
use rialto_wire::web::{BaseUrl, Connector};
use serde_json::{Value, json};

use crate::http::{Credentials, RegistryClient, expect_success, read_secret};
use crate::registration::request::{InstancePath, Registration, RegistrationOptions};

#[derive(Debug)]
pub struct RegistrationClient {
    client: RegistryClient,
    token_file: PathBuf,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{}", .0.detail)]
    Refused(Box<Problem>),
    #[error("the token is unusable: {0:#}")]
    Token(anyhow::Error),
    #[error("the agent cannot be asked: {0:#}")]
    Unreachable(anyhow::Error),
}

impl RegistrationClient {
    pub fn new(agent: BaseUrl, token_file: PathBuf, ca_file: Option<PathBuf>) -> Self {
        let credentials = Credentials::Bearer(token_file.clone());
        let connector = Connector { ca_file, ..Connector::default() };
        Self { client: RegistryClient::new(vec![agent], connector, credentials), token_file }
    }

    /// Registers an instance, or renews its registration.
    pub async fn register(
        &self,
        path: &InstancePath,
        options: &RegistrationOptions,
    ) -> Result<Registration, Error> {
        let response = self.send(Method::PUT, path, Some(&json!(options))).await?;
        serde_json::from_value(response).map_err(|error| Error::Unreachable(error.into()))
    }

    /// Returns whether the instance was registered.
    pub async fn deregister(&self, path: &InstancePath) -> Result<bool, Error> {
        Ok(self.send(Method::DELETE, path, None).await?["removed"] == true)
    }

    async fn send(
        &self,
        method: Method,
        path: &InstancePath,
        body: Option<&Value>,
    ) -> Result<Value, Error> {
        read_secret(&self.token_file).await.map_err(Error::Token)?;
        let response = self.client.send(method, &path.to_path(), body).await;
        let response = response.map_err(Error::Unreachable)?;
        if let Ok(problem) = serde_json::from_slice(response.body()) {
            return Err(Error::Refused(problem));
        }
        let response = expect_success(response).map_err(Error::Unreachable)?;
        serde_json::from_slice(response.body()).map_err(|error| Error::Unreachable(error.into()))
    }
}
