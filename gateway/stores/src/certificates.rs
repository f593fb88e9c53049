//! The certificates of an edge's listeners: read from files, and read again when they change.
//!
//! Private keys stay in this store's memory. No error quotes a file, because a key may be in the
//! wrong one.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use aws_lc_rs::digest;
use parking_lot::RwLock;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use rialto_types::edge::{CertificateFiles, EdgeListener, EdgeTable};
use rialto_types::error::Chain;
use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::id::Timestamp;
use rialto_types::inventory::{CertificateKind, CertificateSummary};
use rialto_types::text::plain_pem;
use rialto_types::validity;
use rialto_wire::identity::{self, host_cert};
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::server::{ClientHello, ParsedCertificate, ResolvesServerCert};
use rustls::sign::CertifiedKey;

use crate::{ReasonLabel, limits};

#[derive(Default)]
pub struct CertificateStore {
    entries: RwLock<BTreeMap<CertificateFiles, StoredCertificate>>,
    /// By port and hostname.
    listeners: RwLock<BTreeMap<(u16, String), ListenerHistory>>,
    loads: Family<ReasonLabel, Counter>,
    expiry: Family<FileLabel, Gauge>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct FileLabel {
    file: String,
}

#[derive(Default)]
struct StoredCertificate {
    /// The last good certificate.
    current: Option<Arc<CertifiedKey>>,
    /// That of `current`.
    validity: Validity,
    /// The hash of both files when they were last parsed.
    hash: Vec<u8>,
    /// Why the files cannot be used as they are now.
    problem: Option<String>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Validity {
    from: Timestamp,
    until: Timestamp,
}

/// Keeps a listener serving when its `certificateRefs` change: in Kubernetes, only new pods mount
/// the new Secret.
struct ListenerHistory {
    files: Vec<CertificateFiles>,
    /// The listener's earlier certificates, which serve while none of `files` is usable.
    previous: Vec<Arc<CertifiedKey>>,
}

#[derive(Debug, thiserror::Error)]
enum CertificateError {
    #[error("cannot read `{}`", .0.display())]
    Read(PathBuf, #[source] io::Error),
    #[error("`{}` is not a chain of certificates in PEM", .0.display())]
    Chain(PathBuf),
    #[error("`{}` has no unencrypted RSA, ECDSA or Ed25519 private key in PEM", .0.display())]
    Key(PathBuf),
    #[error("the key in `{}` does not belong to the first certificate of its chain", .0.display())]
    Mismatch(PathBuf),
    #[error("the certificate in `{path}` expired at {1}", path = .0.display())]
    Expired(PathBuf, Timestamp),
    #[error("the certificate in `{path}` is not valid before {1}", path = .0.display())]
    NotYetValid(PathBuf, Timestamp),
}

impl Validity {
    fn includes(self, now: Timestamp) -> bool {
        (self.from..=self.until).contains(&now)
    }

    fn check(self, files: &CertificateFiles, now: Timestamp) -> Result<(), CertificateError> {
        if now > self.until {
            Err(CertificateError::Expired(files.chain.clone(), self.until))
        } else if now < self.from {
            Err(CertificateError::NotYetValid(files.chain.clone(), self.from))
        } else {
            Ok(())
        }
    }

    fn ends_soon(self, now: Timestamp) -> bool {
        let last_part = self.from.age(self.until) / limits::EDGE_CERTIFICATE_WARNING_DIVISOR;
        now.age(self.until) < last_part.min(limits::EDGE_CERTIFICATE_WARNING_TIME)
    }
}

impl StoredCertificate {
    fn finding(&self, files: &CertificateFiles, now: Timestamp) -> Option<Finding> {
        use FindingLevel::{Failed, Warning};
        let validity = self.current.as_ref().map(|_| self.validity.check(files, now));
        let (level, text) = match (validity, &self.problem) {
            (Some(Err(error)), _) => (Failed, format!("clients reject an edge: {error}")),
            (None, Some(problem)) => {
                (Failed, format!("an edge cannot load a listener's certificate: {problem}"))
            }
            (Some(Ok(())), Some(problem)) => {
                (Warning, format!("an edge keeps its last good certificate: {problem}"))
            }
            (Some(Ok(())), None) if self.validity.ends_soon(now) => {
                let (path, until) = (files.chain.display(), self.validity.until);
                (Warning, format!("an edge's certificate in `{path}` expires at {until}"))
            }
            (Some(Ok(())) | None, None) => return None,
        };
        let fix = "renew or correct the Secret or files that the listener's `certificateRefs` name";
        Some(Finding::new("certificates", level, text).with_fix(fix))
    }
}

impl CertificateStore {
    pub fn register(&self, registry: &mut Registry) {
        let help = "changes of certificate files, by outcome";
        registry.register("certificate_loads", help, self.loads.clone());
        let help = "when the certificate in use expires";
        registry.register("certificate_expiry_timestamp_seconds", help, self.expiry.clone());
    }

    /// Reads the certificates that are new in `table`. Blocks.
    pub fn add(&self, table: &EdgeTable) {
        for files in files_of(table) {
            if !self.entries.read().contains_key(files) {
                self.entries.write().insert(files.clone(), StoredCertificate::default());
                self.refresh(files);
            }
        }
        let mut listeners = BTreeMap::new();
        // A listener that names no file has lost its permission, and must lose its certificate too.
        for listener in table.listeners.iter().filter(|it| !it.certificates.is_empty()) {
            let files = listener.certificates.clone();
            let is_usable = !self.usable(&files).is_empty();
            let previous = if is_usable { Vec::new() } else { self.last_served(listener) };
            listeners.insert(key_of(listener), ListenerHistory { files, previous });
        }
        *self.listeners.write() = listeners;
    }

    /// Forgets the certificates that `table` does not use.
    pub fn retain(&self, table: &EdgeTable) {
        let used = files_of(table);
        self.entries.write().retain(|files, _| {
            if !used.contains(files) {
                self.expiry.remove(&FileLabel::of(files));
            }
            used.contains(files)
        });
    }

    /// Reads all files again. Blocks.
    pub fn reload(&self) {
        let all: Vec<CertificateFiles> = self.entries.read().keys().cloned().collect();
        all.iter().for_each(|files| self.refresh(files));
    }

    /// The configuration for one handshake. `None` if the listener has no usable certificate.
    pub fn server_config(
        &self,
        listener: &EdgeListener,
        template: &ServerConfig,
    ) -> Option<Arc<ServerConfig>> {
        let usable = self.certificates_of(listener);
        if usable.is_empty() {
            return None;
        }
        let mut config = template.clone();
        config.cert_resolver = Arc::new(ListenerCertificates(usable));
        if listener.protocol.is_http() {
            config.alpn_protocols = ["h2", "http/1.1", "http/1.0"].map(Vec::<u8>::from).into();
        }
        Some(Arc::new(config))
    }

    /// Whether the listener names certificate files and has no certificate to serve.
    pub fn is_waiting(&self, listener: &EdgeListener) -> bool {
        !listener.certificates.is_empty() && self.certificates_of(listener).is_empty()
    }

    /// Certificate files that an operator must fix.
    pub fn findings(&self, now: Timestamp) -> Vec<Finding> {
        let entries = self.entries.read();
        let mut findings: Vec<Finding> =
            entries.iter().filter_map(|(files, entry)| entry.finding(files, now)).collect();
        findings.sort_by_key(|finding| finding.level != FindingLevel::Failed);
        findings.truncate(limits::CERTIFICATE_FINDINGS_MAX);
        findings
    }

    /// Each certificate under the name of its Secret, which its directory has.
    pub fn summaries(&self) -> Vec<CertificateSummary> {
        let summary = |(files, entry): (&CertificateFiles, &StoredCertificate)| {
            let mut parts = files.chain.iter().rev().skip(1).map(|it| it.to_string_lossy());
            let name = parts.next().unwrap_or_default();
            let name = format!("{}/{name}", parts.next().unwrap_or_default());
            let Validity { from, until } = entry.validity;
            let dates = validity::Validity { not_before: from, not_after: until };
            let dates = entry.current.is_some().then_some(dates);
            CertificateSummary::new(CertificateKind::Listener, name, dates)
        };
        self.entries.read().iter().map(summary).collect()
    }

    fn certificates_of(&self, listener: &EdgeListener) -> Vec<Arc<CertifiedKey>> {
        let usable = self.usable(&listener.certificates);
        if usable.is_empty() { self.last_served(listener) } else { usable }
    }

    /// What the listener of this port and hostname serves under the table that was added last.
    fn last_served(&self, listener: &EdgeListener) -> Vec<Arc<CertifiedKey>> {
        let listeners = self.listeners.read();
        let Some(history) = listeners.get(&key_of(listener)) else { return Vec::new() };
        let usable = self.usable(&history.files);
        if usable.is_empty() { history.previous.clone() } else { usable }
    }

    /// Those that are valid now come first. The others still serve clients that check no date.
    fn usable(&self, files: &[CertificateFiles]) -> Vec<Arc<CertifiedKey>> {
        let entries = self.entries.read();
        let now = identity::now();
        let mut stored: Vec<_> = files.iter().filter_map(|it| entries.get(it)).collect();
        stored.sort_by_key(|entry| !entry.validity.includes(now));
        stored.into_iter().filter_map(|entry| entry.current.clone()).collect()
    }

    fn refresh(&self, files: &CertificateFiles) {
        let contents =
            read_file(&files.chain).and_then(|chain| Ok((chain, read_file(&files.key)?)));
        let hash = contents.as_ref().map(|(chain, key)| hash_of(chain, key)).unwrap_or_default();
        let is_known = |entry: &StoredCertificate| !hash.is_empty() && entry.hash == hash;
        if self.entries.read().get(files).is_none_or(is_known) {
            return;
        }
        let parsed = contents.and_then(|(chain, key)| parse(files, &chain, &key));
        let mut entries = self.entries.write();
        let Some(entry) = entries.get_mut(files) else { return };
        entry.hash = hash;
        let now = identity::now();
        let parsed = parsed.and_then(|(certificate, validity)| {
            if entry.validity.includes(now) {
                // Without the hash, the files are parsed again until they are valid.
                validity.check(files, now).inspect_err(|_| entry.hash.clear())?;
            }
            Ok((certificate, validity))
        });
        match parsed {
            Ok((certificate, validity)) => {
                let expires = validity.until;
                entry.validity = validity;
                entry.current = Some(Arc::new(certificate));
                entry.problem = None;
                drop(entries);
                let seconds = i64::try_from(expires.unix_ms / 1_000).unwrap_or(i64::MAX);
                self.expiry.get_or_create(&FileLabel::of(files)).set(seconds);
                self.loads.get_or_create(&ReasonLabel { reason: "loaded" }).inc();
                tracing::info!(file = %files.chain.display(), %expires, "certificate loaded");
            }
            Err(error) => {
                let error = Chain(&error).to_string();
                let is_new = entry.problem.replace(error.clone()).as_ref() != Some(&error);
                let keeps_previous = entry.current.is_some();
                drop(entries);
                if is_new {
                    self.loads.get_or_create(&ReasonLabel { reason: "failed" }).inc();
                    tracing::warn!(%error, keeps_previous, "cannot load a certificate");
                }
            }
        }
    }
}

impl fmt::Debug for CertificateStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.entries.read().keys()).finish()
    }
}

impl FileLabel {
    fn of(files: &CertificateFiles) -> Self {
        // The encoder does not escape label values.
        Self { file: files.chain.to_string_lossy().replace(['"', '\\', '\n'], "_") }
    }
}

fn key_of(listener: &EdgeListener) -> (u16, String) {
    // A ListenerSet that takes a hostname over must not get the previous owner's certificate.
    let (set, _) = listener.name.rsplit_once('/').unwrap_or_default();
    (listener.port, format!("{set}/{}", listener.hostname))
}

fn files_of(table: &EdgeTable) -> BTreeSet<&CertificateFiles> {
    table.listeners.iter().flat_map(|listener| &listener.certificates).collect()
}

fn read_file(path: &Path) -> Result<Vec<u8>, CertificateError> {
    let read = || -> io::Result<Vec<u8>> {
        let metadata = std::fs::metadata(path)?;
        // Opening a pipe would block.
        if !metadata.is_file() || metadata.len() > limits::EDGE_CERTIFICATE_FILE_BYTES_MAX {
            return Err(io::Error::other("it is not a regular file of at most 1 MiB"));
        }
        let mut bytes = Vec::new();
        File::open(path)?.take(limits::EDGE_CERTIFICATE_FILE_BYTES_MAX).read_to_end(&mut bytes)?;
        Ok(bytes)
    };
    read().map_err(|error| CertificateError::Read(path.to_owned(), error))
}

fn hash_of(chain: &[u8], key: &[u8]) -> Vec<u8> {
    let mut context = digest::Context::new(&digest::SHA256);
    context.update(&chain.len().to_be_bytes());
    context.update(chain);
    context.update(key);
    context.finish().as_ref().to_vec()
}

/// The errors of the PEM parser are dropped, because they quote lines.
fn parse(
    files: &CertificateFiles,
    chain: &[u8],
    key: &[u8],
) -> Result<(CertifiedKey, Validity), CertificateError> {
    let bad_chain = || CertificateError::Chain(files.chain.clone());
    let bad_key = || CertificateError::Key(files.key.clone());
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&plain_pem(chain)).collect();
    let chain = chain.map_err(|_| bad_chain())?;
    let (from, until) = chain.first().and_then(host_cert::validity).ok_or_else(bad_chain)?;
    let key = PrivateKeyDer::from_pem_slice(&plain_pem(key)).map_err(|_| bad_key())?;
    match host_cert::certified_key(chain, key) {
        Ok(certificate) => Ok((certificate, Validity { from, until })),
        Err(rustls::Error::InconsistentKeys(_)) => {
            Err(CertificateError::Mismatch(files.key.clone()))
        }
        Err(rustls::Error::InvalidCertificate(_)) => Err(bad_chain()),
        Err(_) => Err(bad_key()),
    }
}

/// The certificates of one listener, for example for several names, or with RSA and ECDSA keys.
struct ListenerCertificates(Vec<Arc<CertifiedKey>>);

impl ResolvesServerCert for ListenerCertificates {
    /// Among those whose signature the client can verify: the first that is valid for its server
    /// name, or else the first.
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        if let [only] = &self.0[..] {
            return Some(Arc::clone(only));
        }
        let schemes = hello.signature_schemes();
        let mut usable = self.0.iter().filter(|it| it.key.choose_scheme(schemes).is_some());
        let name = hello.server_name().and_then(|name| ServerName::try_from(name).ok());
        let named = name.and_then(|name| usable.clone().find(|it| is_valid_for(it, &name)));
        named.or_else(|| usable.next()).cloned()
    }
}

impl fmt::Debug for ListenerCertificates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ListenerCertificates")
    }
}

fn is_valid_for(certificate: &CertifiedKey, name: &ServerName<'_>) -> bool {
    let parsed = certificate.end_entity_cert().and_then(ParsedCertificate::try_from);
    parsed.is_ok_and(|parsed| rustls::client::verify_server_name(&parsed, name).is_ok())
}
