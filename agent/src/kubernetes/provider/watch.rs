//! Connects the reflector of one kind to the provider's cache.

use std::collections::HashMap;

use tokio::sync::mpsc;

use super::store::CacheUpdate;
use crate::kubernetes::api::KubeClient;
use crate::kubernetes::object::Watched;
use crate::kubernetes::reflector::{self, Collection, Delta, WatchUpdate};

/// Watches one kind until the cache is dropped.
pub(super) async fn run<T: Watched>(
    api: KubeClient,
    updates: mpsc::Sender<CacheUpdate>,
    wrap: fn(Delta<T>) -> CacheUpdate,
) {
    let kind = T::NAME;
    let collection = Collection::<T> {
        name: kind,
        paths: T::PATHS.iter().map(ToString::to_string).collect(),
        filter: T::FILTER,
        may_be_missing: T::OPTIONAL,
        may_be_forbidden: false,
        identify: |object| (object.key(), object.version().to_owned()),
    };
    let to_update = move |update: WatchUpdate<T>| match update {
        WatchUpdate::Changed(delta) => wrap(delta),
        WatchUpdate::Missing => wrap(Delta::All(HashMap::new())),
        WatchUpdate::Watching => CacheUpdate::Watching(kind),
        WatchUpdate::Unreadable(objects) => CacheUpdate::Unreadable { kind, objects },
        WatchUpdate::Failed(what) => CacheUpdate::Failed { kind, what },
    };
    reflector::run(api, collection, updates, to_update).await;
}

#[cfg(test)]
mod tests;
