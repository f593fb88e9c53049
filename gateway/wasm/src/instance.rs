//! One running copy of a module, and the callbacks into it.

use std::sync::Arc;
use std::time::Instant;

use wasmi::{Store, TypedFunc, WasmParams, WasmResults};

use crate::context::{Direction, Event, ROOT_CONTEXT, StreamState, VmState};
use crate::error::FilterError;
use crate::limits;
use crate::module::Module;
use crate::plugin::Plugin;
use crate::worker_quota::{InstanceLimiter, WorkerQuota};

/// A module need not export the callbacks that it has no use for.
type Callback<P, R> = Option<TypedFunc<P, R>>;
/// Gets the context, a size and whether the message ends. Returns 0 to continue.
type MessageCallback = Callback<(u32, u32, u32), u32>;

pub(crate) struct Instance {
    store: Store<VmState>,
    callbacks: Callbacks,
    last_context: u32,
}

struct Callbacks {
    create: Callback<(u32, u32), ()>,
    /// These two are by direction.
    headers: [MessageCallback; 2],
    body: [MessageCallback; 2],
    call_response: Callback<(u32, u32, u32, u32, u32), ()>,
    tick: Callback<u32, ()>,
    done: Callback<u32, u32>,
    log: Callback<u32, ()>,
    delete: Callback<u32, ()>,
}

struct Exports<'a>(wasmi::Instance, &'a Store<VmState>);

impl Exports<'_> {
    /// A callback of another type is an error, because skipping it would skip the filter.
    fn get<P: WasmParams, R: WasmResults>(
        &self,
        name: &'static str,
    ) -> Result<Callback<P, R>, FilterError> {
        let Some(export) = self.0.get_export(self.1, name) else { return Ok(None) };
        let typed = export.into_func().and_then(|it| it.typed(self.1).ok());
        typed.map(Some).ok_or(FilterError::Export(name))
    }

    fn callbacks(&self) -> Result<Callbacks, FilterError> {
        Ok(Callbacks {
            create: self.get("proxy_on_context_create")?,
            headers: [
                self.get("proxy_on_request_headers")?,
                self.get("proxy_on_response_headers")?,
            ],
            body: [self.get("proxy_on_request_body")?, self.get("proxy_on_response_body")?],
            call_response: self.get("proxy_on_http_call_response")?,
            tick: self.get("proxy_on_tick")?,
            done: self.get("proxy_on_done")?,
            log: self.get("proxy_on_log")?,
            delete: self.get("proxy_on_delete")?,
        })
    }
}

impl Instance {
    pub(crate) fn start(
        module: &Module,
        plugin: &Arc<Plugin>,
        quota: Arc<WorkerQuota>,
    ) -> Result<Self, FilterError> {
        let mut store = new_store(module, plugin, quota)?;
        let instance = match module.linker.instantiate_and_start(&mut store, &module.code) {
            Err(_) if store.data().limiter.has_refused => return Err(FilterError::Memory),
            other => other?,
        };
        let exports = Exports(instance, &store);
        let callbacks = exports.callbacks()?;
        let memory = instance.get_memory(&store, "memory").ok_or(FilterError::Export("memory"))?;
        let allocator = match exports.get("proxy_on_memory_allocate")? {
            Some(allocator) => allocator,
            None => {
                exports.get("malloc")?.ok_or(FilterError::Export("proxy_on_memory_allocate"))?
            }
        };
        let initialize: Callback<(), ()> = exports.get("_initialize")?;
        let main: Callback<(u32, u32), u32> = initialize.and(exports.get("main").unwrap_or(None));
        let initialize = initialize.or(exports.get("_start")?);
        let vm_start: Callback<(u32, u32), u32> = exports.get("proxy_on_vm_start")?;
        let configure: Callback<(u32, u32), u32> = exports.get("proxy_on_configure")?;
        (store.data_mut().memory, store.data_mut().allocator) = (Some(memory), Some(allocator));

        let mut this = Self { store, callbacks, last_context: ROOT_CONTEXT };
        this.call(initialize, ())?;
        this.call(main, (0, 0))?;
        this.call(this.callbacks.create, (ROOT_CONTEXT, 0))?;
        let size = plugin.spec.configuration.len() as u32;
        if this.call(vm_start, (ROOT_CONTEXT, 0))? == Some(0)
            || this.call(configure, (ROOT_CONTEXT, size))? == Some(0)
        {
            return Err(FilterError::Configuration);
        }
        Ok(this)
    }

    fn call<P: WasmParams, R: WasmResults>(
        &mut self,
        callback: Callback<P, R>,
        parameters: P,
    ) -> Result<Option<R>, FilterError> {
        Ok(callback.map(|it| it.call(&mut self.store, parameters)).transpose()?)
    }

    /// Lends a request's state and fuel to the module while `work` runs.
    pub(crate) fn enter(
        &mut self,
        (stream, fuel): (&mut Option<Box<StreamState>>, &mut u64),
        work: impl FnOnce(&mut Self) -> Result<(), FilterError>,
    ) -> Result<(), FilterError> {
        self.store.set_fuel(*fuel)?;
        self.store.data_mut().stream = stream.take();
        let result = work(self);
        *stream = self.store.data_mut().stream.take();
        *fuel = self.store.get_fuel()?;
        result
    }

    fn stream(&mut self) -> &mut StreamState {
        self.store.data_mut().stream.as_mut().expect("a request has entered")
    }

    /// Runs the tick if it is due. Nothing wakes an idle instance, so ticks precede requests.
    pub(crate) fn tick(&mut self) -> Result<(), FilterError> {
        let ticks = self.store.data_mut().ticks.as_mut();
        let Some((_, last)) = ticks.filter(|(period, last)| last.elapsed() >= *period) else {
            return Ok(());
        };
        *last = Instant::now();
        self.store.set_fuel(limits::FUEL)?;
        self.call(self.callbacks.tick, ROOT_CONTEXT).map(drop)
    }

    pub(crate) fn create_context(&mut self) -> Result<(), FilterError> {
        let id = self.last_context.wrapping_add(1).max(ROOT_CONTEXT + 1);
        (self.last_context, self.stream().id) = (id, id);
        self.call(self.callbacks.create, (id, ROOT_CONTEXT)).map(drop)
    }

    pub(crate) fn deliver(&mut self, event: Event) -> Result<(), FilterError> {
        match event {
            Event::Headers(direction, message) => {
                let sizes = (message.headers.len(), !message.has_body);
                self.stream().messages[direction as usize] = Some(message);
                self.offer(self.callbacks.headers[direction as usize], direction, sizes)
            }
            Event::Body(direction, body) => {
                let sizes = (body.len(), true);
                let message = &mut self.stream().messages[direction as usize];
                message.get_or_insert_default().body = Some(body);
                self.offer(self.callbacks.body[direction as usize], direction, sizes)
            }
            Event::CallResponse(index, response) => {
                let call = self.stream().calls.get_mut(index).ok_or(FilterError::Diverged)?;
                call.is_open = false;
                let token = call.token;
                let headers = response.as_ref().map_or(0, |it| it.headers.len()) as u32;
                let body = response.as_ref().and_then(|it| it.body.as_ref());
                let body = body.map_or(0, |it| it.len()) as u32;
                self.stream().call_response = response;
                self.call(self.callbacks.call_response, (ROOT_CONTEXT, token, headers, body, 0))?;
                self.stream().call_response = None;
                Ok(())
            }
        }
    }

    fn offer(
        &mut self,
        callback: MessageCallback,
        direction: Direction,
        (size, is_end): (usize, bool),
    ) -> Result<(), FilterError> {
        let id = self.stream().id;
        self.stream().paused = Some(direction);
        if self.call(callback, (id, size as u32, is_end.into()))?.unwrap_or(0) == 0 {
            self.stream().paused = None;
        }
        Ok(())
    }

    /// Fails the open calls first, because an SDK remembers each until it has a result.
    pub(crate) fn delete_context(&mut self) -> Result<(), FilterError> {
        self.stream().is_done = true;
        while let Some(index) = self.stream().calls.iter().position(|it| it.is_open) {
            self.deliver(Event::CallResponse(index, None))?;
        }
        let id = self.stream().id;
        self.call(self.callbacks.done, id)?;
        self.call(self.callbacks.log, id)?;
        self.call(self.callbacks.delete, id).map(drop)
    }
}

fn new_store(
    module: &Module,
    plugin: &Arc<Plugin>,
    quota: Arc<WorkerQuota>,
) -> Result<Store<VmState>, FilterError> {
    let state = VmState {
        plugin: Arc::clone(plugin),
        limiter: InstanceLimiter::new(quota),
        memory: None,
        allocator: None,
        stream: None,
        ticks: None,
        last_token: 0,
    };
    let mut store = Store::new(module.code.engine(), state);
    store.limiter(|state| &mut state.limiter);
    store.set_fuel(limits::FUEL)?;
    Ok(store)
}
