//! Replaces the admin token.

use rialto_core::state::command::Action;
use rialto_core::upgrade;
use rialto_types::api::{TokenReplaced, TokenReplacement};
use rialto_types::error::{Code, Problem};
use rialto_wire::rest::WriteContext;

use super::{ApiResult, NodeService};

/// The length of a SHA-256 digest in hex.
const HEX_DIGITS: usize = 64;

impl NodeService {
    pub(super) async fn replace_token(
        &self,
        replacement: TokenReplacement,
        context: WriteContext,
    ) -> ApiResult<TokenReplaced> {
        let TokenReplacement { token_hash: admin_token_hash } = replacement;
        let is_digit = |byte: u8| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte);
        if admin_token_hash.len() != HEX_DIGITS || !admin_token_hash.bytes().all(is_digit) {
            let text = "expected the SHA-256 of the new token, as 64 lower-case hexadecimal digits";
            return Err(Problem::new(Code::Invalid, text).with_field("tokenHash"));
        }
        let action = Action::ReplaceToken { admin_token_hash };
        let current = self.upgrade().await?;
        let repair = upgrade::repair(&action, current.stored, &current.members)?;
        if !context.dry_run {
            self.commit_repair(action, &repair, context).await?;
        }
        Ok(TokenReplaced { revision: self.store.read().revision(), warnings: repair.warnings })
    }
}
