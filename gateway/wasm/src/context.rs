//! The state that host functions read and change.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use rialto_gateway_http::authorizer::Denial;
use rialto_gateway_http::head::RequestHead;
use rialto_types::id::SpiffeId;
use wasmi::{Memory, TypedFunc};

use crate::limits;
use crate::message::Message;
use crate::plugin::Plugin;
use crate::worker_quota::InstanceLimiter;

/// The context of the plug-in itself. Requests have the following IDs.
pub(crate) const ROOT_CONTEXT: u32 = 1;

/// What the gateway has verified about a request's caller.
#[derive(Debug, Clone, Default)]
pub struct CallerProperties {
    pub identity: Option<SpiffeId>,
    pub address: Option<IpAddr>,
}

/// The numbers are those of the ABI's stream types.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    Request = 0,
    Response = 1,
}

/// The host's side of one instance.
pub(crate) struct VmState {
    pub(crate) plugin: Arc<Plugin>,
    pub(crate) limiter: InstanceLimiter,
    pub(crate) memory: Option<Memory>,
    /// Taken while it runs, so that an allocator cannot recurse through the host.
    pub(crate) allocator: Option<TypedFunc<u32, u32>>,
    /// The request whose callback runs. No callback can reach any other.
    pub(crate) stream: Option<Box<StreamState>>,
    /// The period of ticks, and when the last one was.
    pub(crate) ticks: Option<(Duration, Instant)>,
    pub(crate) last_token: u32,
}

/// The host's side of one request in one filter.
#[derive(Debug, Default)]
pub(crate) struct StreamState {
    pub(crate) id: u32,
    pub(crate) caller: CallerProperties,
    /// By direction.
    pub(crate) messages: [Option<Message>; 2],
    pub(crate) properties: Vec<(Bytes, Bytes)>,
    /// All calls so far.
    pub(crate) calls: Vec<Call>,
    /// Set during the callback for a call's response.
    pub(crate) call_response: Option<Message>,
    pub(crate) local_response: Option<Denial>,
    /// The direction that waits for the filter.
    pub(crate) paused: Option<Direction>,
    pub(crate) is_closed: bool,
    /// Set while a new instance repeats earlier callbacks, whose effects have happened already.
    pub(crate) is_replay: bool,
    pub(crate) inputs: Inputs,
    /// Set for the callbacks after the request's end, which nothing waits for.
    pub(crate) is_done: bool,
}

/// What a request's callbacks have learned of the world, so that a replay learns the same.
#[derive(Debug, Default)]
pub(crate) struct Inputs {
    pub(crate) times: Recording<[u8; 8]>,
    pub(crate) shared_values: Recording<Option<(Bytes, u32)>>,
    pub(crate) write_statuses: Recording<i32>,
}

#[derive(Debug, Default)]
pub(crate) struct Recording<T> {
    /// Each with its key, in the order of the callbacks' questions.
    values: Vec<(Bytes, T)>,
    /// What the current replay has not asked for yet.
    unused: Vec<(Bytes, T)>,
}

impl<T: Clone> Recording<T> {
    fn rewind(&mut self) {
        self.unused.clone_from(&self.values);
    }
}

impl Inputs {
    pub(crate) fn rewound(mut self) -> Self {
        self.times.rewind();
        self.shared_values.rewind();
        self.write_statuses.rewind();
        self
    }
}

#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) token: u32,
    /// An index into the filter's `upstreams`.
    pub(crate) upstream: usize,
    pub(crate) head: RequestHead,
    pub(crate) body: Bytes,
    pub(crate) timeout: Option<Duration>,
    pub(crate) is_open: bool,
}

/// Something that a filter gets a callback for.
#[derive(Debug, Clone)]
pub(crate) enum Event {
    Headers(Direction, Message),
    Body(Direction, Bytes),
    /// With the call's index. A call that failed has no response.
    CallResponse(usize, Option<Message>),
}

impl VmState {
    pub(crate) fn is_replay(&self) -> bool {
        self.stream.as_ref().is_some_and(|it| it.is_replay)
    }

    /// Records `current`, of `size` bytes, and returns it. In a replay, returns what was recorded
    /// for the key instead, if anything was.
    pub(crate) fn recorded<T: Clone>(
        &mut self,
        select: fn(&mut Inputs) -> &mut Recording<T>,
        key: Bytes,
        (current, size): (T, usize),
    ) -> T {
        let Some(stream) = &mut self.stream else { return current };
        let Recording { values, unused } = select(&mut stream.inputs);
        if stream.is_replay {
            let found = unused.iter().position(|(own, _)| *own == key);
            return found.map_or(current, |at| unused.remove(at).1);
        }
        if values.len() < limits::RECORDED_INPUTS_MAX
            && key.len() + size <= limits::RECORDED_INPUT_BYTES_MAX
        {
            values.push((key, current.clone()));
        }
        current
    }
}
