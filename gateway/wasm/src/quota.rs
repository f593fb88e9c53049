//! What the filters of one namespace may use together, so that no team can take a whole gateway.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::thread::{self, ThreadId};

use parking_lot::Mutex;

use crate::error::FilterError;
use crate::limits;
use crate::module::Module;
use crate::worker_quota::WorkerQuota;

/// Shared by the filters of one namespace in one gateway.
#[derive(Debug, Default)]
pub struct Quota {
    /// By digest.
    modules: Mutex<HashMap<String, Weak<Module>>>,
    workers: Mutex<HashMap<ThreadId, Arc<WorkerQuota>>>,
}

impl Quota {
    /// Compiles a module, unless another filter uses it. `bytes` must have the digest.
    pub fn module(&self, digest: &str, bytes: &[u8]) -> Result<Arc<Module>, FilterError> {
        let mut modules = self.modules.lock();
        modules.retain(|_, it| it.strong_count() > 0);
        if let Some(known) = modules.get(digest).and_then(Weak::upgrade) {
            return Ok(known);
        }
        let used: usize = modules.values().filter_map(Weak::upgrade).map(|it| it.size).sum();
        if used + bytes.len() > limits::NAMESPACE_MODULE_BYTES_MAX {
            return Err(FilterError::ModulesTooLarge);
        }
        let module = Arc::new(Module::compile(bytes)?);
        modules.insert(digest.into(), Arc::downgrade(&module));
        Ok(module)
    }

    pub(crate) fn of_this_worker(&self) -> Arc<WorkerQuota> {
        Arc::clone(self.workers.lock().entry(thread::current().id()).or_default())
    }
}
