//! The client of the identity provider: discovery, the three grants, and who a token names.

mod error;
mod keys;
mod transport;

use std::sync::{Arc, Mutex};

use oauth2::basic::{
    BasicErrorResponse, BasicRevocationErrorResponse, BasicTokenIntrospectionResponse,
    BasicTokenType,
};
use oauth2::url::Url;
use oauth2::{
    AuthType, AuthUrl, AuthorizationCode, ClientId, ClientSecret, CsrfToken,
    DeviceAuthorizationUrl, EndpointNotSet, EndpointSet, ExtraTokenFields, PkceCodeChallenge,
    PkceCodeVerifier, RedirectUrl, RefreshToken, RevocationUrl, Scope,
    StandardDeviceAuthorizationResponse, StandardRevocableToken, StandardTokenResponse,
    TokenResponse as _, TokenUrl,
};
use rialto_routing::oidc::{self, ClaimError, ClaimMapping, Claims, Expected};
use rialto_types::finding::Finding;
use rialto_types::id::Timestamp;
use rialto_types::rbac::UserInfo;
use rialto_wire::identity::now;
use rialto_wire::text_file;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};

use crate::config::{OidcConfig, is_confidential};
use crate::limits;
use crate::mutex::lock;
use keys::KeySet;
use transport::ProviderTransport;

pub(super) use error::ProviderError;

#[derive(Debug)]
pub(super) struct Provider {
    pub(super) config: OidcConfig,
    /// The last successful discovery.
    known: Mutex<Option<Arc<Discovery>>>,
    /// Held during a discovery, so that concurrent callers share one.
    last_attempt: tokio::sync::Mutex<DiscoveryAttempt>,
    /// Set by a failed exchange. Only a response to a grant clears it, because a discovery also
    /// succeeds with a wrong client secret.
    finding: watch::Sender<Option<Finding>>,
}

/// The provider's endpoints and signing keys.
#[derive(Debug)]
struct Discovery {
    metadata: ProviderMetadata,
    keys: KeySet,
    fetched: Instant,
}

#[derive(Debug, Default)]
struct DiscoveryAttempt {
    started: Option<Instant>,
    finished: Option<(Instant, Result<Arc<Discovery>, ProviderError>)>,
}

/// OpenID Connect Discovery 1.0, section 3.
#[derive(Debug, Deserialize)]
struct ProviderMetadata {
    issuer: String,
    authorization_endpoint: Url,
    token_endpoint: Url,
    jwks_uri: Url,
    userinfo_endpoint: Option<Url>,
    device_authorization_endpoint: Option<Url>,
    /// RFC 8414. Text, so that an unusable value does not prevent sign-ins.
    revocation_endpoint: Option<String>,
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
    scopes_supported: Option<Vec<String>>,
}

/// The secrets of one authorization request.
#[derive(Serialize, Deserialize)]
pub(super) struct AuthorizationSecrets {
    pub(super) state: String,
    pub(super) nonce: String,
    pub(super) pkce_verifier: String,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct IdTokenField {
    id_token: Option<String>,
}

impl ExtraTokenFields for IdTokenField {}

impl std::fmt::Debug for IdTokenField {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("IdTokenField").finish_non_exhaustive()
    }
}

pub(super) type Tokens = StandardTokenResponse<IdTokenField, BasicTokenType>;
pub(super) type DeviceGrant = StandardDeviceAuthorizationResponse;

pub(super) enum DeviceProgress {
    Pending,
    SlowDown,
    Granted(Box<Tokens>),
}

/// What a session keeps in order to ask the provider about its user again.
#[derive(Serialize, Deserialize)]
pub(super) struct RefreshGrant {
    pub(super) subject: String,
    pub(super) refresh_token: RefreshToken,
    /// When the provider last vouched for the user. Earlier releases ignore and drop it.
    confirmed_at: Option<Timestamp>,
    /// Set while refreshes fail.
    suspended_from: Option<Timestamp>,
}

impl RefreshGrant {
    fn new(subject: String, refresh_token: RefreshToken) -> Self {
        Self { subject, refresh_token, confirmed_at: Some(now()), suspended_from: None }
    }

    /// Records how a refresh ended. Only a success postpones a suspension.
    pub(super) fn record(&mut self, failure: Option<&ProviderError>, now: Timestamp) {
        // The node that confirmed it may have a clock that is ahead.
        let confirmed =
            self.confirmed_at.filter(|it| failure.is_some() && *it < now).unwrap_or(now);
        let from = failure.map(|error| confirmed.plus(error.grace()));
        self.confirmed_at = Some(confirmed);
        self.suspended_from = from.map(|from| from.min(self.suspended_from.unwrap_or(from)));
    }

    pub(super) fn is_suspended(&self, now: Timestamp) -> bool {
        self.suspended_from.is_some_and(|from| from <= now)
    }
}

type OAuthClient<HasAuthUrl = EndpointSet, HasTokenUrl = EndpointSet> = oauth2::Client<
    BasicErrorResponse,
    Tokens,
    BasicTokenIntrospectionResponse,
    StandardRevocableToken,
    BasicRevocationErrorResponse,
    HasAuthUrl,
    EndpointNotSet,
    EndpointNotSet,
    EndpointNotSet,
    HasTokenUrl,
>;

impl Provider {
    pub(super) fn new(config: OidcConfig, finding: watch::Sender<Option<Finding>>) -> Self {
        Self {
            config,
            known: Mutex::default(),
            last_attempt: tokio::sync::Mutex::default(),
            finding,
        }
    }

    pub(super) async fn check_reachable(&self) -> Result<(), ProviderError> {
        self.discover().await.map(drop)
    }

    /// Contacts the provider first, so that the user gets our explanation if it is down.
    pub(super) async fn authorization_url(
        &self,
        secrets: &AuthorizationSecrets,
    ) -> Result<Url, ProviderError> {
        let discovery = self.discover().await?;
        let client = self.client(&discovery).await?;
        let verifier = PkceCodeVerifier::new(secrets.pkce_verifier.clone());
        let mut request = client
            .authorize_url(|| CsrfToken::new(secrets.state.clone()))
            .add_scopes(self.scopes(&discovery.metadata))
            .set_pkce_challenge(PkceCodeChallenge::from_code_verifier_sha256(&verifier))
            .add_extra_param("nonce", secrets.nonce.as_str());
        for (name, value) in &self.config.authorization_parameters {
            request = request.add_extra_param(name.as_str(), value.as_str());
        }
        Ok(request.url().0)
    }

    pub(super) async fn exchange_code(
        &self,
        code: String,
        secrets: &AuthorizationSecrets,
    ) -> Result<Tokens, ProviderError> {
        let discovery = self.discovery().await?;
        let client = self.client(&discovery).await?;
        let transport = self.transport();
        let request = client
            .exchange_code(AuthorizationCode::new(code))
            .set_pkce_verifier(PkceCodeVerifier::new(secrets.pkce_verifier.clone()));
        self.record(request.request_async(&transport).await.map_err(ProviderError::from))
    }

    /// A failure is no finding, because many providers and clients have no device grant.
    pub(super) async fn authorize_device(&self) -> Result<DeviceGrant, ProviderError> {
        let discovery = self.discovery().await?;
        let endpoint = discovery.metadata.device_authorization_endpoint.clone();
        let endpoint = endpoint.ok_or_else(|| {
            ProviderError::Unavailable("it does not offer the device authorization grant".into())
        })?;
        let client = self.client(&discovery).await?;
        let client =
            client.set_device_authorization_url(DeviceAuthorizationUrl::from_url(endpoint));
        let transport = self.transport();
        let request = client.exchange_device_code().add_scopes(self.scopes(&discovery.metadata));
        request.request_async(&transport).await.map_err(ProviderError::from)
    }

    /// Polls once. The library would poll until the end, so its first pause ends the attempt.
    pub(super) async fn poll_device(
        &self,
        grant: &DeviceGrant,
    ) -> Result<DeviceProgress, ProviderError> {
        let discovery = self.discovery().await?;
        let client = self.client(&discovery).await?;
        let transport = self.transport();
        let (sender, mut pauses) = mpsc::channel(1);
        let pause = move |delay: std::time::Duration| {
            let _ = sender.try_send(delay);
            std::future::pending::<()>()
        };
        let request = client.exchange_device_access_token(grant);
        let progress = tokio::select! {
            tokens = request.request_async(&transport, pause, None) => {
                tokens.map(|it| DeviceProgress::Granted(Box::new(it))).map_err(ProviderError::from)
            }
            Some(delay) = pauses.recv() => match transport.take_failure() {
                Some(error) => Err(error),
                None if delay > grant.interval() => Ok(DeviceProgress::SlowDown),
                None => Ok(DeviceProgress::Pending),
            },
        };
        self.record(progress)
    }

    /// Uses the refresh token, and replaces it in `grant` if the provider rotates it.
    pub(super) async fn refresh(&self, grant: &mut RefreshGrant) -> Result<Tokens, ProviderError> {
        let discovery = self.discovery().await?;
        let client = self.client(&discovery).await?;
        let transport = self.transport().with_timeout(limits::OIDC_REFRESH_REQUEST_TIMEOUT);
        let request = client.exchange_refresh_token(&grant.refresh_token);
        let tokens = request.request_async(&transport).await.map_err(ProviderError::from);
        let tokens = self.record(tokens)?;
        if let Some(rotated) = tokens.refresh_token() {
            grant.refresh_token = rotated.clone();
        }
        Ok(tokens)
    }

    /// Revokes the refresh token (RFC 7009), if the provider has an endpoint for that.
    pub(super) async fn revoke(&self, grant: RefreshGrant) -> Result<(), ProviderError> {
        let discovery = self.discovery().await?;
        let Some(endpoint) = discovery.metadata.revocation_endpoint.clone() else { return Ok(()) };
        let unusable =
            || ProviderError::Unavailable("its `revocation_endpoint` is not an https URL".into());
        let endpoint = RevocationUrl::new(endpoint).map_err(|_| unusable())?;
        let client = self.client(&discovery).await?.set_revocation_url(endpoint);
        let transport = self.transport();
        let request = client.revoke_token(grant.refresh_token.into()).map_err(|_| unusable())?;
        request.request_async(&transport).await.map_err(ProviderError::from)
    }

    /// Verifies the tokens of a sign-in.
    pub(super) async fn identify(
        &self,
        tokens: &Tokens,
        nonce: Option<&str>,
    ) -> Result<(UserInfo, RefreshGrant), ProviderError> {
        let id_token = tokens.extra_fields().id_token.as_deref();
        let id_token = id_token.ok_or(ProviderError::IdToken("the provider sent none"))?;
        let claims = self.verify(id_token, nonce).await?;
        let subject = oidc::subject(&claims)?.to_owned();
        let user = self.mapping().user(&self.complete(claims, tokens).await?)?;
        let refresh_token = tokens.refresh_token().cloned().ok_or(ProviderError::NoRefreshToken)?;
        Ok((user, RefreshGrant::new(subject, refresh_token)))
    }

    /// Verifies the tokens of a refresh, which need not include an ID token.
    pub(super) async fn identify_again(
        &self,
        tokens: &Tokens,
        subject: &str,
        known: &UserInfo,
    ) -> Result<UserInfo, ProviderError> {
        let claims = match &tokens.extra_fields().id_token {
            Some(id_token) => self.verify(id_token, None).await?,
            None => Claims::from_iter([("sub".to_owned(), subject.into())]),
        };
        if oidc::subject(&claims)? != subject {
            return Err(ClaimError::Subject.into());
        }
        let claims = self.complete(claims, tokens).await?;
        // A refreshed ID token needs only the required claims (OpenID Connect Core 1.0, 12.2).
        if tokens.extra_fields().id_token.is_some() && self.mapping().is_absent(&claims) {
            self.finding.send_replace(Some(error::unconfirmed_groups()));
            return Ok(known.clone());
        }
        Ok(self.mapping().user(&claims)?)
    }

    fn mapping(&self) -> ClaimMapping<'_> {
        ClaimMapping { username: &self.config.username_claim, groups: &self.config.groups_claim }
    }

    async fn verify(&self, id_token: &str, nonce: Option<&str>) -> Result<Claims, ProviderError> {
        let discovery = self.discovery().await?;
        let claims = match discovery.keys.verify(id_token) {
            Err(ProviderError::UnknownKey) => self.discover().await?.keys.verify(id_token),
            other => other,
        }?;
        let OidcConfig { issuer, client_id, .. } = &self.config;
        oidc::check_id_token(&claims, Expected { issuer, client_id, nonce }, now())?;
        Ok(claims)
    }

    /// Asks the UserInfo endpoint for the claims that the ID token lacks.
    async fn complete(&self, mut claims: Claims, tokens: &Tokens) -> Result<Claims, ProviderError> {
        let discovery = self.discovery().await?;
        let endpoint = discovery.metadata.userinfo_endpoint.as_ref();
        if let Some(endpoint) = endpoint.filter(|_| !self.mapping().is_complete(&claims)) {
            let more = self.transport().user_info(endpoint, tokens.access_token()).await;
            let more = more.inspect_err(|error| self.report(error))?;
            if let Some(more) = more {
                claims = oidc::merge(claims, more)?;
            }
        }
        Ok(claims)
    }

    /// Returns a recent discovery, so that a key that the provider withdrew stops working.
    async fn discovery(&self) -> Result<Arc<Discovery>, ProviderError> {
        let known = lock(&self.known).clone();
        match known.filter(|known| known.fetched.elapsed() < limits::OIDC_DISCOVERY_TTL) {
            Some(known) => Ok(known),
            None => self.discover().await,
        }
    }

    /// Fetches endpoints and keys, at a limited rate.
    async fn discover(&self) -> Result<Arc<Discovery>, ProviderError> {
        let asked = Instant::now();
        let mut attempt = self.last_attempt.lock().await;
        if let Some((_, result)) = attempt.finished.as_ref().filter(|(at, _)| *at > asked) {
            return result.clone();
        }
        if let Some(started) = attempt.started {
            sleep_until(started + limits::OIDC_DISCOVERY_INTERVAL_MIN).await;
        }
        attempt.started = Some(Instant::now());
        let result = self.fetch_discovery().await.map(Arc::new).inspect_err(|it| self.report(it));
        if let Ok(discovery) = &result {
            *lock(&self.known) = Some(discovery.clone());
        }
        attempt.finished = Some((Instant::now(), result.clone()));
        result
    }

    async fn fetch_discovery(&self) -> Result<Discovery, ProviderError> {
        let transport = self.transport();
        let issuer = &self.config.issuer;
        let url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
        let metadata: ProviderMetadata = transport.get(&url).await?;
        if metadata.issuer != *issuer {
            let found = error::quote(&metadata.issuer);
            let detail = format!("it calls itself `{found}`, but `oidc.issuer` is `{issuer}`");
            return Err(ProviderError::Unavailable(detail));
        }
        if !metadata.is_confidential() {
            return Err(ProviderError::Unavailable("one of its endpoints has no TLS".into()));
        }
        let keys = transport.get(metadata.jwks_uri.as_str()).await?;
        Ok(Discovery { metadata, keys, fetched: Instant::now() })
    }

    async fn client(&self, discovery: &Discovery) -> Result<OAuthClient, ProviderError> {
        let metadata = &discovery.metadata;
        let redirect = RedirectUrl::new(self.config.redirect_url()).expect("checked at startup");
        let id = ClientId::new(self.config.client_id.clone());
        let client = OAuthClient::<EndpointNotSet, EndpointNotSet>::new(id)
            .set_auth_uri(AuthUrl::from_url(metadata.authorization_endpoint.clone()))
            .set_token_uri(TokenUrl::from_url(metadata.token_endpoint.clone()))
            .set_redirect_uri(redirect)
            .set_auth_type(metadata.auth_type());
        let Some(path) = &self.config.client_secret_file else { return Ok(client) };
        let secret = text_file::read_async(path).await.map_err(|error| {
            ProviderError::Unavailable(format!("`oidc.clientSecretFile` cannot be read: {error}"))
        });
        let secret = secret.inspect_err(|error| self.report(error))?;
        Ok(client.set_client_secret(ClientSecret::new(secret.trim().into())))
    }

    /// Sets or clears the finding by the result of a grant.
    pub(super) fn record<T>(&self, result: Result<T, ProviderError>) -> Result<T, ProviderError> {
        self.finding.send_replace(result.as_ref().err().and_then(ProviderError::finding));
        result
    }

    fn report(&self, error: &ProviderError) {
        self.finding.send_replace(error.finding());
    }

    /// Google and Cognito reject `offline_access`. Other scopes need not be listed to work.
    fn scopes(&self, metadata: &ProviderMetadata) -> Vec<Scope> {
        let is_listed =
            |scope| metadata.scopes_supported.as_ref().is_none_or(|it| it.contains(scope));
        let others = self.config.scopes.iter().filter(|scope| *scope != "openid");
        let others =
            others.filter(|scope| *scope != "offline_access" || is_listed(*scope)).cloned();
        std::iter::once("openid".to_owned()).chain(others).map(Scope::new).collect()
    }

    fn transport(&self) -> ProviderTransport {
        ProviderTransport::new(self.config.connector())
    }
}

impl ProviderMetadata {
    fn is_confidential(&self) -> bool {
        let required = [&self.authorization_endpoint, &self.token_endpoint, &self.jwks_uri];
        let optional = self.userinfo_endpoint.iter().chain(&self.device_authorization_endpoint);
        required.into_iter().chain(optional).all(is_confidential)
    }

    fn auth_type(&self) -> AuthType {
        let methods = self.token_endpoint_auth_methods_supported.as_ref();
        if methods.is_none_or(|methods| methods.iter().any(|it| it == "client_secret_basic")) {
            AuthType::BasicAuth
        } else {
            AuthType::RequestBody
        }
    }
}

#[cfg(test)]
mod tests;
