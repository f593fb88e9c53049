//! A fleet's sources of services besides the registry file, and publishing into them.
//!
//! - [`adapter`]: what a registry's adapter implements; [`http`]: their HTTP client
//! - [`config`]: the configuration

pub mod adapter;
pub mod config;
pub mod http;
