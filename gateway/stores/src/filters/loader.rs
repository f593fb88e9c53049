//! Fetches, verifies, stores and compiles a filter's module, away from the workers.

use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use rialto_gateway_wasm::limits::MODULE_BYTES_MAX;
use rialto_gateway_wasm::{Filter, FilterError, Quota};
use rialto_types::error::Chain;
use rialto_types::id::Namespace;
use rialto_types::resource::policy::{WasmFilter, url_origin};
use rialto_wire::digest::{hex, sha256};
use rialto_wire::identity::file;
use rialto_wire::web;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::task::{JoinError, spawn_blocking};
use tokio::time::sleep;

use crate::limits;
use crate::origins::JwksConfig;

/// One filter, and how far loading it has come.
#[derive(Debug)]
pub(super) struct FilterSource {
    pub(super) owner: Namespace,
    pub(super) spec: Arc<WasmFilter>,
    pub(super) state: watch::Sender<LoadState>,
    /// Starts the loading.
    pub(super) wanted: Notify,
    pub(super) limits: Arc<NamespaceLimits>,
}

/// Shared by the filters of one namespace.
#[derive(Debug)]
pub(super) struct NamespaceLimits {
    loads: Semaphore,
    quota: Arc<Quota>,
}

impl Default for NamespaceLimits {
    fn default() -> Self {
        Self { loads: Semaphore::new(limits::NAMESPACE_LOADS_MAX), quota: Arc::default() }
    }
}

#[derive(Debug, Default)]
pub(super) enum LoadState {
    #[default]
    Pending,
    Ready(Arc<Filter>),
    Failed(String),
}

#[derive(Debug, Default)]
pub struct ModuleLoader {
    pub config: JwksConfig,
    /// Without it, modules are only kept in memory.
    pub directory: Option<PathBuf>,
}

/// No error quotes the response or its digest, which a team must not get to read.
#[derive(Debug, thiserror::Error)]
enum LoadError {
    #[error("the gateway's `wasmModules.allowedOrigins` does not allow {0}")]
    NotAllowed(String),
    #[error(transparent)]
    Url(#[from] http::Error),
    #[error("its module cannot be fetched")]
    Fetch(#[from] web::FetchError),
    #[error("the file at its `url` has another `sha256`")]
    Digest,
    #[error(transparent)]
    Filter(#[from] FilterError),
    #[error(transparent)]
    Task(#[from] JoinError),
}

impl FilterSource {
    pub(super) fn new(
        owner: Namespace,
        spec: Arc<WasmFilter>,
        limits: Arc<NamespaceLimits>,
    ) -> Self {
        Self { owner, spec, limits, state: watch::Sender::default(), wanted: Notify::new() }
    }

    fn matches(&self, module: &[u8]) -> bool {
        hex(&sha256(module)) == self.spec.sha256
    }
}

impl ModuleLoader {
    /// Tries until the filter is ready, or until another try could not help.
    pub(super) async fn run(self: Arc<Self>, source: Arc<FilterSource>) {
        source.wanted.notified().await;
        let mut pause = limits::FILTER_RETRY_INTERVAL_MIN;
        loop {
            let (namespace, filter) = (&source.owner, &source.spec.name);
            let error = match self.load(&source).await {
                Ok(loaded) => {
                    tracing::info!(%namespace, %filter, "a WebAssembly filter is loaded");
                    source.state.send_replace(LoadState::Ready(Arc::new(loaded)));
                    return;
                }
                Err(error) => error,
            };
            let problem = Chain(&error).to_string();
            if let LoadState::Pending =
                source.state.send_replace(LoadState::Failed(problem.clone()))
            {
                tracing::warn!(%namespace, %filter, %problem, "a WebAssembly filter is not loaded");
            }
            if !matches!(
                error,
                LoadError::Fetch(_)
                    | LoadError::Digest
                    | LoadError::Filter(FilterError::ModulesTooLarge)
            ) {
                return;
            }
            sleep(pause).await;
            pause = (pause * 2).min(limits::FILTER_RETRY_INTERVAL_MAX);
        }
    }

    async fn load(&self, source: &Arc<FilterSource>) -> Result<Filter, LoadError> {
        let url = &source.spec.url;
        if !self.config.allows(url) {
            return Err(LoadError::NotAllowed(url_origin(url).unwrap_or_default().into()));
        }
        let _turn = source.limits.loads.acquire().await;
        let (path, own) = (self.path(source), Arc::clone(source));
        let read = move || {
            let stored = file::read_private(&path?, MODULE_BYTES_MAX as u64).ok()?;
            own.matches(&stored).then(|| Bytes::from(stored))
        };
        let (module, path) = match spawn_blocking(read).await? {
            Some(stored) => (stored, None),
            None => (self.fetch(url).await?, self.path(source)),
        };
        let source = Arc::clone(source);
        spawn_blocking(move || install(&source, &module, path)).await?
    }

    /// Follows no redirect.
    async fn fetch(&self, url: &str) -> Result<Bytes, LoadError> {
        let request = http::Request::get(url).body(Bytes::new())?;
        let connector = web::Connector::new(&self.config.ca_file, &self.config.connection);
        let response = web::IdleConnections::default()
            .fetch(request, connector, limits::FILTER_FETCH_TIMEOUT, MODULE_BYTES_MAX)
            .await?;
        if !response.status().is_success() {
            return Err(web::FetchError::Status(response.status()).into());
        }
        Ok(response.into_body())
    }

    /// Named by the namespace too, so that knowing a digest gives no team another's module.
    pub(super) fn path(&self, FilterSource { owner, spec, .. }: &FilterSource) -> Option<PathBuf> {
        Some(self.directory.as_ref()?.join(format!("{owner}.{}.wasm", spec.sha256)))
    }
}

/// Verifies a module, stores it at `path`, and starts it.
fn install(
    source: &FilterSource,
    module: &[u8],
    path: Option<PathBuf>,
) -> Result<Filter, LoadError> {
    if !source.matches(module) {
        return Err(LoadError::Digest);
    }
    if let Some(path) = path {
        // If this fails, so does the write.
        let _ = path.parent().map(std::fs::create_dir_all);
        if let Err(error) = file::write_private(&path, module) {
            tracing::warn!(error = %Chain(&error), "a filter's module is not stored on disk");
        }
    }
    let quota = Arc::clone(&source.limits.quota);
    let compiled = quota.module(&source.spec.sha256, module)?;
    Ok(Filter::new(compiled, source.owner.clone(), Arc::clone(&source.spec), quota)?)
}
