//! What the components of a process know about a reload, in which a new process takes over their
//! listening sockets. The servers' command line runs the exchange between the two processes.
//!
//! ```text
//!   old:  Serving ──> Reloading ─────────────────────────┬──> Replaced
//!                         │ sockets              ready ▲ │ commit
//!   new:                  └──────> Starting ───────────┘ └──> Serving
//! ```
//!
//! Only one process at a time, the owner, accepts on the sockets and writes the data directory.
//! The state is global because it describes the process, as its signals and descriptors do.

use std::sync::{LazyLock, OnceLock};

use tokio::sync::{Semaphore, watch};

pub mod sockets;
pub mod state;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Phase {
    /// It has the sockets of a process that still serves them.
    Starting,
    #[default]
    Serving,
    /// It serves, while a new process starts with copies of its sockets.
    Reloading,
    /// It only finishes the calls that it has.
    Replaced,
    /// It was replaced, and no process serves any more. A restart needs the ports that it holds.
    Orphaned,
}

impl Phase {
    pub fn is_owner(self) -> bool {
        matches!(self, Self::Serving | Self::Reloading)
    }

    pub fn is_replaced(self) -> bool {
        matches!(self, Self::Replaced | Self::Orphaned)
    }
}

/// A process's place in a series of reloads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Generation {
    /// Random, and the same for all processes since the last start that was no reload.
    pub start_id: u64,
    /// Counts from 1.
    pub number: u32,
}

static PHASE: LazyLock<watch::Sender<Phase>> = LazyLock::new(watch::Sender::default);
static GENERATION: OnceLock<Generation> = OnceLock::new();
static READY_COMPONENTS: Semaphore = Semaphore::const_new(0);

/// Marks this process as one that can be reloaded.
pub fn enable(generation: Generation) {
    GENERATION.get_or_init(|| generation);
}

pub fn generation() -> Option<Generation> {
    GENERATION.get().copied()
}

pub fn phase() -> Phase {
    *PHASE.borrow()
}

pub fn set_phase(phase: Phase) {
    PHASE.send_replace(phase);
}

pub async fn wait_for(is_reached: impl Fn(Phase) -> bool) {
    // Cannot fail, because the sender is never dropped.
    let _ = PHASE.subscribe().wait_for(|phase| is_reached(*phase)).await;
}

/// Resolves while this process is the owner, so never after it was replaced.
pub async fn owned() {
    wait_for(Phase::is_owner).await;
}

pub async fn replaced() {
    wait_for(Phase::is_replaced).await;
}

/// Each component calls this once, when it could take over.
pub fn report_ready() {
    READY_COMPONENTS.add_permits(1);
}

pub async fn components_ready(count: u32) {
    // Cannot fail, because the semaphore is never closed.
    let _ = READY_COMPONENTS.acquire_many(count).await;
}
