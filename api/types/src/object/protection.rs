//! The annotation that protects an object from deletion.

use super::Metadata;
use crate::resource::validate::{FieldError, invalid};

/// While this annotation is `"true"`, no command deletes the object.
pub const DELETION_PROTECTION: &str = "rialto.dev/deletion-protection";

/// The next step after a refused deletion.
pub const UNPROTECT_HINT: &str =
    "apply the object without the annotation `rialto.dev/deletion-protection`, then try again";

impl Metadata {
    pub fn is_protected(&self) -> bool {
        self.annotations.get(DELETION_PROTECTION).is_some_and(|value| value == "true")
    }

    /// Rejects a value that looks like protection and is none. Parsing does not check this, because
    /// earlier releases stored any value.
    pub fn check_protection(&self) -> Result<(), FieldError> {
        if self.is_protected() || !self.annotations.contains_key(DELETION_PROTECTION) {
            return Ok(());
        }
        let reason = "must be \"true\"; to allow deletion, remove the annotation";
        invalid(format!("metadata.annotations.{DELETION_PROTECTION}"), reason)
    }
}
