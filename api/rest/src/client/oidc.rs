//! Single sign-on for the command line.

use http::Method;
use rialto_types::api::Precondition;
use rialto_types::api::session::{DeviceAuthorization, DevicePoll, DeviceStatus, LoginOffer};

use super::{ClientResult, NO_BODY, RestClient, WriteOptions};

impl RestClient {
    pub async fn begin_login(&self) -> ClientResult<LoginOffer> {
        self.write(Method::POST, "/api/v1/session/login", NO_BODY, &WriteOptions::default()).await
    }

    pub async fn begin_device_sign_in(&self) -> ClientResult<DeviceAuthorization> {
        self.write(Method::POST, "/api/v1/session/device", NO_BODY, &WriteOptions::default()).await
    }

    pub async fn poll_device_sign_in(&self, poll: &DevicePoll) -> ClientResult<DeviceStatus> {
        let path = "/api/v1/session/device/token";
        self.write(Method::POST, path, Some(poll), &WriteOptions::default()).await
    }

    /// Ends the session that is this client's token, on every node.
    pub async fn sign_out(&self) -> ClientResult<()> {
        let request = self.request(Method::DELETE, "/api/v1/session", NO_BODY, Precondition::None);
        self.send(request).await.map(drop)
    }
}
