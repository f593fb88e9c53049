//! One request's context in one filter.
//!
//! The requests of a worker share an instance. If one of them traps it, the others replay their
//! callbacks in the next instance, so that a trap fails only the request that caused it.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::time::timeout;

use crate::context::{CallerProperties, Event, StreamState};
use crate::error::FilterError;
use crate::filter::{Filter, Slot};
use crate::instance::Instance;
use crate::limits;
use crate::worker_quota::WorkerQuota;

pub(crate) struct Stream {
    pub(crate) filter: Arc<Filter>,
    slot: Arc<Mutex<Slot>>,
    quota: Arc<WorkerQuota>,
    /// That of the instance which has the request's context.
    generation: Option<u64>,
    /// The instance has it during a callback.
    state: Option<Box<StreamState>>,
    history: Vec<Event>,
    fuel_granted: u64,
    fuel_left: u64,
}

impl Stream {
    pub(crate) fn new(filter: Arc<Filter>, caller: CallerProperties) -> Self {
        let slot = filter.slot();
        let quota = Arc::clone(&slot.lock().quota);
        Self {
            slot,
            quota,
            filter,
            generation: None,
            state: Some(Box::new(StreamState { caller, ..StreamState::default() })),
            history: Vec::new(),
            fuel_granted: limits::FUEL,
            fuel_left: limits::FUEL,
        }
    }

    pub(crate) fn state(&mut self) -> &mut StreamState {
        self.state.as_mut().expect("no callback runs")
    }

    /// Runs the event's callback when it is the turn of this request.
    pub(crate) async fn handle(&mut self, event: Event) -> Result<(), FilterError> {
        let quota = Arc::clone(&self.quota);
        // A request that has begun may have reached its endpoint, so only a new one is refused.
        if self.history.is_empty() {
            let turn = timeout(limits::TURN_WAIT_MAX, quota.wait_for_turn());
            turn.await.map_err(|_| FilterError::Busy)?;
        } else {
            quota.wait_for_turn().await;
        }
        quota.charge(|| self.run_callback(event))
    }

    fn run_callback(&mut self, event: Event) -> Result<(), FilterError> {
        let body = match &event {
            Event::Headers(..) | Event::CallResponse(_, None) => None,
            Event::Body(_, body) => Some(body),
            Event::CallResponse(_, Some(response)) => response.body.as_ref(),
        };
        let added = body.map_or(0, |it| it.len() as u64) * limits::BODY_BYTE_FUEL;
        self.fuel_granted += added;
        self.fuel_left += added;

        let slot = Arc::clone(&self.slot);
        let mut slot = slot.lock();
        let generation = slot.generation;
        let instance = slot.instance_or_start(&self.filter)?;
        let is_new = self.generation.replace(generation) != Some(generation);
        let result = if is_new { self.join(instance) } else { Ok(()) }.and_then(|()| {
            instance.enter((&mut self.state, &mut self.fuel_left), |it| it.deliver(event.clone()))
        });
        self.history.push(event);
        // A request that diverges has done nothing to the instance.
        if result.as_ref().is_err_and(|error| *error != FilterError::Diverged) {
            slot.discard();
        }
        result
    }

    /// Creates the request's context, and brings it to where it was in the last instance.
    fn join(&mut self, instance: &mut Instance) -> Result<(), FilterError> {
        instance.tick()?;
        let is_replay = !self.history.is_empty();
        let state = self.state();
        let StreamState { caller, inputs, messages, calls, paused, .. } = std::mem::take(state);
        (state.caller, state.inputs, state.is_replay) = (caller, inputs.rewound(), is_replay);
        self.fuel_left = self.fuel_granted;
        let result = instance.enter((&mut self.state, &mut self.fuel_left), |instance| {
            instance.create_context()?;
            self.history.iter().try_for_each(|event| instance.deliver(event.clone()))
        });
        let state = self.state();
        state.is_replay = false;
        result?;
        // The module's own variables and random numbers are new, and may lead to another result.
        let is_same = (&state.messages, state.calls.len(), state.paused)
            == (&messages, calls.len(), paused)
            && state.local_response.is_none();
        if is_replay && !is_same { Err(FilterError::Diverged) } else { Ok(()) }
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        let mut slot = self.slot.lock();
        let has_context = self.generation == Some(slot.generation) && self.state.is_some();
        let Some(instance) = slot.instance.as_mut().filter(|_| has_context) else { return };
        if self.quota.rest_due() > limits::CLEANUP_REST_DUE_MAX {
            self.filter.plugin.log(3, b"is restarted, because its namespace's filters are busy");
            return slot.discard();
        }
        let mut fuel = limits::FUEL;
        let end = || instance.enter((&mut self.state, &mut fuel), Instance::delete_context);
        if let Err(error) = self.quota.charge(end) {
            self.filter.plugin.log(4, format!("after a request, {error}").as_bytes());
            slot.discard();
        }
    }
}
