//! The gateway's state on its way from the old process to the new one. Only gateways can read it.

use std::sync::{Mutex, OnceLock, PoisonError};

use futures::future::BoxFuture;

pub type StateProvider = Box<dyn Fn() -> BoxFuture<'static, Option<Vec<u8>>> + Send + Sync>;

static PROVIDER: OnceLock<StateProvider> = OnceLock::new();
static INHERITED: Mutex<Vec<u8>> = Mutex::new(Vec::new());

pub fn provide(provider: StateProvider) {
    PROVIDER.get_or_init(|| provider);
}

/// `None` in a process without a running gateway.
pub async fn current() -> Option<Vec<u8>> {
    PROVIDER.get()?().await
}

pub fn inherit(state: Vec<u8>) {
    *INHERITED.lock().unwrap_or_else(PoisonError::into_inner) = state;
}

pub fn take_inherited() -> Vec<u8> {
    std::mem::take(&mut INHERITED.lock().unwrap_or_else(PoisonError::into_inner))
}
