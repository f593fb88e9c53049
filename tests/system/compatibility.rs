//! Data, interfaces and components of other releases.

pub(crate) mod first_release;
pub(crate) mod stored_data;
pub(crate) mod version_skew;
