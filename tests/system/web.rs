//! What a control plane node serves to the web UI.

pub(crate) mod files;
pub(crate) mod session;
pub(crate) mod views;
