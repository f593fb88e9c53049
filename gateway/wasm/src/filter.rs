//! A filter that is ready for requests, with one instance for each thread that uses it.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::thread::{self, ThreadId};

use parking_lot::{Mutex, RwLock};
use rialto_types::id::Namespace;
use rialto_types::resource::policy::WasmFilter;

use crate::error::FilterError;
use crate::instance::Instance;
use crate::module::Module;
use crate::plugin::Plugin;
use crate::quota::Quota;
use crate::worker_quota::WorkerQuota;

/// Dropping it frees the instances of all workers.
pub struct Filter {
    pub plugin: Arc<Plugin>,
    module: Arc<Module>,
    quota: Arc<Quota>,
    /// Only its own thread locks a slot.
    slots: RwLock<HashMap<ThreadId, Arc<Mutex<Slot>>>>,
}

/// One thread's instance, which is replaced after a failure.
pub(crate) struct Slot {
    pub(crate) instance: Option<Instance>,
    pub(crate) quota: Arc<WorkerQuota>,
    /// Counts the instances that have failed.
    pub(crate) generation: u64,
}

impl Filter {
    /// Starts the module once, so that a bad configuration is found before the first request.
    pub fn new(
        module: Arc<Module>,
        owner: Namespace,
        spec: Arc<WasmFilter>,
        quota: Arc<Quota>,
    ) -> Result<Self, FilterError> {
        let plugin = Arc::new(Plugin::new(owner, spec));
        Instance::start(&module, &plugin, Arc::default())?;
        Ok(Self { plugin, module, quota, slots: RwLock::default() })
    }

    pub(crate) fn slot(&self) -> Arc<Mutex<Slot>> {
        let thread = thread::current().id();
        let known = self.slots.read().get(&thread).cloned();
        known.unwrap_or_else(|| {
            let slot = Slot { instance: None, quota: self.quota.of_this_worker(), generation: 0 };
            Arc::clone(self.slots.write().entry(thread).or_insert(Arc::new(Mutex::new(slot))))
        })
    }
}

impl Slot {
    pub(crate) fn instance_or_start(&mut self, of: &Filter) -> Result<&mut Instance, FilterError> {
        if self.instance.is_none() {
            self.instance = Some(Instance::start(&of.module, &of.plugin, Arc::clone(&self.quota))?);
        }
        Ok(self.instance.as_mut().expect("just started"))
    }

    /// A module's memory may be in any state after a trap, so the instance is never used again.
    pub(crate) fn discard(&mut self) {
        self.instance = None;
        self.generation += 1;
    }
}

impl fmt::Debug for Filter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.plugin.name)
    }
}
