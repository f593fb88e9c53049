//! Delays shutdown until the platform stops sending connections to this gateway.
//!
//! The agent reports when the gateway is no longer in any EndpointSlice. Each node applies that
//! change a little later, so the gateway also waits until new connections stop arriving.

use std::sync::atomic::{AtomicBool, Ordering};

use rialto_wire::grpc::Routing;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::limits;

/// A flag that every new connection or UDP flow from a local client sets.
#[derive(Debug, Default)]
pub(crate) struct ArrivalFlag(AtomicBool);

impl ArrivalFlag {
    pub(crate) fn set(&self) {
        // Reading first keeps workers from contending for the cache line.
        if !self.0.load(Ordering::Relaxed) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    pub(crate) fn take(&self) -> bool {
        self.0.swap(false, Ordering::Relaxed)
    }
}

/// Returns when the gateway may close its listeners.
pub(crate) async fn wait(mut routing: watch::Receiver<Routing>, arrivals: &ArrivalFlag) {
    loop {
        let current = *routing.borrow_and_update();
        let changed = routing.wait_for(|next| *next != current);
        let has_changed = match current {
            Routing::Alone => return,
            Routing::Moved => false,
            Routing::Moving => changed.await.is_ok(),
            Routing::Unknown => {
                timeout(limits::HANDOVER_UNKNOWN_MAX, changed).await.is_ok_and(|it| it.is_ok())
            }
        };
        if !has_changed {
            break;
        }
    }
    arrivals.take();
    loop {
        sleep(limits::HANDOVER_QUIET).await;
        if !arrivals.take() || *routing.borrow() == Routing::Alone {
            return;
        }
    }
}

#[cfg(test)]
mod tests;
