//! Deletion protection, and the checks that a revert must pass as a whole.
//!
//! Earlier releases treat the annotation as any other. These checks therefore begin when the
//! upgrade is finished, so that all nodes apply a command alike.

use rialto_types::format::Format;
use rialto_types::object::{Key, Kind, Metadata, Resource};
use rialto_types::resource::validate::FieldError;

use super::{ApplyError, Effect, Reference, State};

impl State {
    pub fn is_protected(&self, key: &Key) -> bool {
        let metadata = self.resource(key).map(|resource| &resource.metadata);
        self.agreed >= Format::EIGHTH && metadata.is_some_and(Metadata::is_protected)
    }

    pub fn check_unprotected(&self, key: &Key) -> Result<(), ApplyError> {
        if self.is_protected(key) {
            Err(ApplyError::Protected { key: key.clone() })
        } else {
            Ok(())
        }
    }

    pub(super) fn check_protection_value(&self, resource: &Resource) -> Result<(), ApplyError> {
        if self.agreed < Format::EIGHTH {
            return Ok(());
        }
        resource.metadata.check_protection().map_err(|FieldError { field, reason }| {
            ApplyError::Field { key: resource.key(), field, reason }
        })
    }

    /// Runs a revert on a copy, and keeps the result unless it deletes a protected object or leaves
    /// workspaces that overlap. They may overlap in between, while a namespace moves back.
    pub(super) fn checked_revert(
        &mut self,
        revert: impl FnOnce(&mut Self) -> Result<Effect, ApplyError>,
    ) -> Result<Effect, ApplyError> {
        if self.agreed < Format::EIGHTH {
            return revert(self);
        }
        let mut reverted = self.clone();
        let effect = revert(&mut reverted)?;
        for change in &effect.changes {
            match reverted.resource(&change.key) {
                Some(restored) => reverted.check_workspace(restored)?,
                None => {
                    self.check_unprotected(&change.key)?;
                    reverted.check_no_token_names(&change.key)?;
                }
            }
        }
        *self = reverted;
        Ok(effect)
    }

    /// A revert keeps API tokens, and one would inherit a later object of the name that it has.
    fn check_no_token_names(&self, key: &Key) -> Result<(), ApplyError> {
        let references = [
            (Kind::Role, Reference::Role(key.name.clone())),
            (Kind::Tenant, Reference::Tenant(key.name.clone())),
            (Kind::Workspace, Reference::Workspace(key.name.clone())),
        ];
        let own = references.iter().filter(|(kind, _)| *kind == key.kind);
        let referrers = own.flat_map(|(_, reference)| self.referrers(reference)).map(Resource::key);
        let tokens = referrers.filter(|referrer| referrer.kind == Kind::ApiToken);
        let by: Vec<String> = tokens.map(|token| token.to_string()).collect();
        if by.is_empty() {
            return Ok(());
        }
        Err(ApplyError::InUse { key: key.clone(), by, hint: "revoke these tokens first" })
    }
}
