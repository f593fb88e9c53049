//! The protocols and transports between Rialto's processes.
//!
//! - [`grpc`]: generated stubs, and the only conversions between them and the types
//! - [`subscribe`]: the receiving side of the snapshot and local table streams
//! - [`heartbeat`]: stream heartbeats
//! - [`admin`]: `/livez`, `/readyz` and `/metrics` of every component
//! - [`digest`]: SHA-256 for hashes and fingerprints
//! - [`identity`]: certificates, trust bundles and peer verification
//! - [`jwt`]: key sets, and the signatures of JSON Web Tokens
//! - [`control_plane`]: the addresses of the control plane nodes
//! - [`enroll`]: obtaining, persisting and renewing an identity
//! - [`listener`]: listener shutdown
//! - [`transport`]: gRPC connections over mutual TLS and Unix sockets
//! - [`rest`]: the REST API over one trait per group of routes; `openapi`: its description
//! - `http_client`: the one HTTP client; [`web`]: requests to servers outside the federation
//! - [`crd`]: the Kubernetes CRDs of the policy kinds
//! - [`client`]: the typed client of the REST API
//! - [`audit`]: the signed lines of the audit log, and their verification
//! - [`diff`]: unified diffs of objects

pub mod admin;
pub mod audit;
pub mod client;
pub mod control_plane;
pub mod crd;
pub mod diff;
pub mod digest;
pub mod enroll;
pub mod grpc;
pub mod heartbeat;
mod http_client;
pub mod identity;
pub mod jwt;
mod limits;
pub mod listener;
pub mod log_file;
mod openapi;
pub mod otlp;
pub mod proxy;
mod requirement;
pub mod rest;
pub mod subscribe;
pub mod text_file;
pub mod transport;
pub mod web;
