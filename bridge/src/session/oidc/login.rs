//! Sign-ins of the command line that the user confirms in the web UI.
//!
//! The link and the poll hold the same session secret, sealed for different purposes. The browser
//! opens that session by an ordinary sign-in, and the poll finds it in the replicated state.

use rialto_rest::server::ApiResult;
use rialto_types::api::session::{
    DeviceAuthorization, DevicePoll, DeviceStatus, LoginConfirmation,
};
use rialto_types::error::{Code, Problem};
use rialto_wire::identity::now;

use super::{OidcService, SignInFlow, refusal};
use crate::authority::random_bytes;
use crate::limits;
use crate::session::claims::{Purpose, SessionClaims, random_secret, session_id};

/// Without vowels, so that a code spells no word (RFC 8628, 6.1).
const LETTERS: &[u8; 16] = b"BCDFGHJKLMNPRSTX";

impl OidcService {
    pub(super) fn start_login(&self) -> ApiResult<DeviceAuthorization> {
        let letter = |byte: u8| char::from(LETTERS[usize::from(byte) % LETTERS.len()]);
        let code = String::from_iter(random_bytes::<8>()?.map(letter));
        let csrf = random_secret()?;
        let request = self.seal_flow(&code, csrf.clone(), Purpose::LoginLink)?;
        let web_ui = &self.provider()?.config.external_url;
        Ok(DeviceAuthorization {
            verification_url: format!("{web_ui}/login?request={request}"),
            user_code: format!("{}-{}", &code[..4], &code[4..]),
            expires_in_seconds: limits::OIDC_FLOW_TTL.as_secs(),
            interval_seconds: limits::LOGIN_POLL_INTERVAL.as_secs(),
            poll: DevicePoll { device_code: self.seal_flow((), csrf, Purpose::LoginPoll)? },
        })
    }

    /// The secret of the session to open. The user must type the code, so that a click on somebody
    /// else's link gives nothing away.
    pub(super) async fn confirmed_secret(&self, login: LoginConfirmation) -> ApiResult<String> {
        let flow = self.resume_flow::<String>(Some(&login.request), Purpose::LoginLink).await?;
        let typed = login.user_code.bytes().filter(u8::is_ascii_alphanumeric);
        if !typed.map(|letter| letter.to_ascii_uppercase()).eq(flow.request.bytes()) {
            let problem = Problem::new(Code::Unauthenticated, "the code is not that of this link");
            return Err(problem.with_hint("type the code that `rialto login` shows under the link"));
        }
        Ok(flow.csrf)
    }

    pub(super) async fn advance_login(&self, flow: SignInFlow<()>) -> ApiResult<DeviceStatus> {
        if flow.expires <= now() {
            return Err(refusal("the sign-in has expired"));
        }
        self.node.read_barrier().await?;
        let id = session_id(&flow.csrf);
        let session = {
            let state = self.node.store.read();
            match state.oidc_session(&id) {
                Some(session) => session.clone(),
                None if state.is_session_id_used(&id) => {
                    return Err(refusal("the session has ended"));
                }
                None => return Ok(DeviceStatus::Pending),
            }
        };
        self.signed_in(&SessionClaims::new(&session.user, session.expires, flow.csrf))
    }
}
