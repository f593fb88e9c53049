//! The protocols and transports between Rialto's processes.
//!
//! - [`grpc`]: generated stubs, and the only conversions between them and the types
//! - [`subscribe`]: the receiving side of the snapshot and local table streams
//! - [`heartbeat`]: stream heartbeats; [`ticks`]: one schedule for all periodic work
//! - [`starvation`]: how long this process waits for a CPU, and timeouts that allow for it
//! - [`admin`]: `/livez`, `/readyz` and `/metrics` of every component
//! - [`digest`]: SHA-256 for hashes and fingerprints
//! - [`identity`]: certificates, trust bundles and peer verification
//! - [`jwt`]: key sets, and the signatures of JSON Web Tokens
//! - [`control_plane`]: the addresses of the control plane nodes
//! - [`enroll`]: obtaining, persisting and renewing an identity
//! - [`listener`]: failed accepts and shutdown; [`reload`]: listeners that pass to a new process
//! - [`handover`]: how long a stopping pod keeps listening
//! - [`transport`]: gRPC connections over mutual TLS and Unix sockets
//! - `http_client`: the one HTTP client; [`web`]: requests to servers outside the federation

pub mod admin;
pub mod caller_tls;
pub mod control_plane;
pub mod digest;
pub mod endpoint_tls;
pub mod enroll;
pub mod grpc;
pub mod handover;
pub mod heartbeat;
pub mod http_client;
pub mod identity;
pub mod jwt;
pub mod limits;
pub mod listener;
pub mod log_file;
pub mod log_limit;
pub mod otlp;
pub mod probe;
pub mod proxy;
pub mod reload;
pub mod starvation;
pub mod subscribe;
pub mod text_file;
pub mod ticks;
pub mod transport;
pub mod web;
