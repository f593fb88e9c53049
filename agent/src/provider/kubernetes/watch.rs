//! Lists and then watches one kind forever, like a client-go reflector, and sends changes to the
//! cache.
//!
//! ```text
//! list (pages) ──▶ All ──▶ watch ──▶ Put, Deleted …
//!    ▲                       │ server ends it: resume from the last resource version
//!    ├── 410: version gone ──┤ error: back off with jitter, then resume
//!    └── 404: kind gone ─────┘
//! ```

use std::collections::{BTreeMap, HashMap};
use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use crate::limits;
use futures::StreamExt;
use rialto_types::error::Chain;
use rialto_types::text::humanize_error;
use rialto_wire::subscribe::Backoff;
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use serde_json::value::RawValue;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::store::{CacheUpdate, Delta};
use crate::kubernetes::api::{Error, KubeClient, ObjectEvent};
use crate::kubernetes::object::{ObjectKey, ObjectList, PartialObject, Watched};

/// Watches one kind until the cache is dropped.
pub(super) async fn run<T: Watched>(
    api: KubeClient,
    updates: mpsc::Sender<CacheUpdate>,
    wrap: fn(Delta<T>) -> CacheUpdate,
) {
    let mut backoff = Backoff::default();
    let mut reflector = Reflector {
        api,
        updates,
        wrap,
        resource_version: None,
        path_index: 0,
        watching_since: None,
        unreadable: BTreeMap::new(),
    };
    loop {
        let began = Instant::now();
        let Err(ended) = reflector.list_and_watch().await;
        let watched = reflector.watching_since.take().map(|since| since.elapsed());
        let has_worked = watched.is_some_and(|time| time > limits::KUBERNETES_WATCH_MIN);
        let wait = match ended {
            WatchEnd::CacheDropped => return,
            WatchEnd::Closed => {
                backoff.reset();
                // Limits the request rate if the server ends each watch at once.
                limits::KUBERNETES_WATCH_MIN.saturating_sub(began.elapsed())
            }
            WatchEnd::KindMissing => {
                let nothing = (reflector.wrap)(Delta::All(HashMap::new()));
                for update in [nothing, CacheUpdate::Watching(T::NAME)] {
                    if reflector.updates.send(update).await.is_err() {
                        return;
                    }
                }
                limits::KUBERNETES_MISSING_KIND_POLL
            }
            // The server keeps only recent changes: listing again is routine.
            WatchEnd::Failed(error) if error.is_gone() && reflector.resource_version.is_some() => {
                (reflector.resource_version, reflector.path_index) = (None, 0);
                limits::KUBERNETES_WATCH_MIN.saturating_sub(began.elapsed())
            }
            WatchEnd::Failed(error) => {
                if has_worked {
                    backoff.reset();
                }
                if error.is_gone() || error.is_not_found() {
                    // The kind may be served in another version now, or not at all.
                    (reflector.resource_version, reflector.path_index) = (None, 0);
                }
                let wait = error.retry_delay(&mut backoff);
                let text = error_with_hint(T::NAME, &error);
                tracing::warn!(kind = T::NAME, error = text, ?wait, "cannot list or watch objects");
                let failed = CacheUpdate::Failed { kind: T::NAME, what: text };
                if reflector.updates.send(failed).await.is_err() {
                    return;
                }
                wait
            }
        };
        sleep(wait).await;
    }
}

fn error_with_hint(kind: &str, error: &Error) -> String {
    if error.is_forbidden() {
        return format!("{error}; let the agent's ClusterRole get, list and watch {kind}s");
    }
    Chain(error).to_string()
}

enum WatchEnd {
    CacheDropped,
    /// The server ended the watch, as it does every few minutes.
    Closed,
    /// The cluster does not have the kind.
    KindMissing,
    Failed(Error),
}

impl From<Error> for WatchEnd {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

struct Reflector<T> {
    api: KubeClient,
    updates: mpsc::Sender<CacheUpdate>,
    wrap: fn(Delta<T>) -> CacheUpdate,
    /// The resource version up to which the cache is current; `None` forces a list.
    resource_version: Option<String>,
    /// The index of the path in `T::PATHS` that the server serves.
    path_index: usize,
    /// When the present watch was opened.
    watching_since: Option<Instant>,
    /// Objects that are left out, each with the reason.
    unreadable: BTreeMap<ObjectKey, UnreadableField>,
}

impl<T: Watched> Reflector<T> {
    async fn list_and_watch(&mut self) -> Result<Infallible, WatchEnd> {
        let position = match self.resource_version.clone() {
            Some(position) => position,
            None => {
                let (objects, position) = self.list().await?;
                self.send_delta(Delta::All(objects)).await?;
                self.resource_version = Some(position.clone());
                position
            }
        };
        // Add jitter, so that the watches of all clusters do not restart together.
        let jitter = Duration::from_secs(rand::random_range(0..60));
        let time_max = limits::KUBERNETES_WATCH_MAX - jitter;
        let path = T::PATHS[self.path_index];
        let filter = T::FILTER;
        let seconds = time_max.as_secs();
        let path = format!(
            "{path}?{filter}watch=1&allowWatchBookmarks=true&timeoutSeconds={seconds}\
             &resourceVersion={position}"
        );
        let changes = self.api.watch::<Value>(&path).await?;
        // A proxy on the way may keep a watch open that the server has forgotten.
        let mut changes =
            pin!(changes.take_until(sleep(time_max + limits::KUBERNETES_WATCH_GRACE)));
        self.watching_since = Some(Instant::now());
        // The watch is established, so clear any earlier error.
        self.send(CacheUpdate::Watching(T::NAME)).await?;
        while let Some(change) = changes.next().await {
            let (object, is_deleted) = match change? {
                ObjectEvent::Put(object) => (object, false),
                ObjectEvent::Deleted(object) => (object, true),
                ObjectEvent::Bookmark(position) => {
                    self.resource_version = Some(position);
                    continue;
                }
            };
            self.handle_event(&object, is_deleted).await?;
        }
        Err(WatchEnd::Closed)
    }

    /// An object that cannot be read counts as deleted.
    async fn handle_event(&mut self, object: &Value, is_deleted: bool) -> Result<(), WatchEnd> {
        let (key, version, read) = decode_object::<T, _>(|| object);
        self.resource_version = Some(version);
        let was_unreadable = self.unreadable.remove(&key).is_some();
        let delta = match read {
            Ok(object) if !is_deleted => Delta::Put(key, object),
            Err(reason) if !is_deleted => {
                self.unreadable.insert(key.clone(), reason);
                self.send_unreadable().await?;
                return self.send_delta(Delta::Deleted(key)).await;
            }
            Ok(_) | Err(_) => Delta::Deleted(key),
        };
        if was_unreadable {
            self.send_unreadable().await?;
        }
        self.send_delta(delta).await
    }

    async fn send_delta(&self, delta: Delta<T>) -> Result<(), WatchEnd> {
        self.send((self.wrap)(delta)).await
    }

    async fn send_unreadable(&self) -> Result<(), WatchEnd> {
        let named = self.unreadable.iter().map(|((namespace, name), reason)| {
            let separator = if namespace.is_empty() { "" } else { "/" };
            format!("{} {namespace}{separator}{name}: {reason}", T::NAME)
        });
        self.send(CacheUpdate::Unreadable { kind: T::NAME, objects: named.collect() }).await
    }

    async fn send(&self, update: CacheUpdate) -> Result<(), WatchEnd> {
        self.updates.send(update).await.map_err(|_| WatchEnd::CacheDropped)
    }

    /// Lists all objects page by page, and returns the resource version to watch from.
    async fn list(&mut self) -> Result<(HashMap<ObjectKey, T>, String), WatchEnd> {
        let mut objects = HashMap::new();
        let mut unreadable = BTreeMap::new();
        let mut next = String::new();
        let mut limit = limits::KUBERNETES_PAGE_OBJECTS;
        loop {
            let query = format!("{}?{}", T::PATHS[self.path_index], T::FILTER);
            let page: ObjectList<Box<RawValue>> =
                match self.api.list_page(&query, &mut limit, &next).await {
                    Ok(page) => page,
                    Err(error) if error.is_not_found() && self.path_index + 1 < T::PATHS.len() => {
                        self.path_index += 1;
                        continue;
                    }
                    Err(error) if error.is_not_found() && T::OPTIONAL => {
                        self.path_index = 0;
                        return Err(WatchEnd::KindMissing);
                    }
                    Err(error) => return Err(error.into()),
                };
            for object in page.items.unwrap_or_default() {
                match decode_object::<T, _>(|| &*object) {
                    (key, _, Ok(object)) => drop(objects.insert(key, object)),
                    (key, _, Err(reason)) => drop(unreadable.insert(key, reason)),
                }
            }
            if objects.len() + unreadable.len() > limits::KUBERNETES_OBJECTS_MAX {
                let path = T::PATHS[self.path_index].to_owned();
                return Err(Error::TooMany { path, max: limits::KUBERNETES_OBJECTS_MAX }.into());
            }
            next = page.metadata.continue_token;
            if next.is_empty() {
                if std::mem::replace(&mut self.unreadable, unreadable) != self.unreadable {
                    self.send_unreadable().await?;
                }
                return Ok((objects, page.metadata.resource_version));
            }
        }
    }
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{path}`: {message}")]
struct UnreadableField {
    path: String,
    message: String,
}

/// The object's key and version, and the object or the field that cannot be read.
fn decode_object<'a, T: Watched, D: Deserializer<'a>>(
    json: impl Fn() -> D,
) -> (ObjectKey, String, Result<T, UnreadableField>) {
    if let Ok(object) = T::deserialize(json()) {
        return (object.key(), object.version().to_owned(), Ok(object));
    }
    let PartialObject { metadata } = PartialObject::deserialize(json()).unwrap_or_default();
    // Tracking the path makes reading slower, so it is done only for an object that fails.
    let read = serde_path_to_error::deserialize(json()).map_err(|error| {
        let message = error.inner().to_string();
        let message = message.split(" at line ").next().unwrap_or_default();
        UnreadableField { path: error.path().to_string(), message: humanize_error(message) }
    });
    ((metadata.namespace, metadata.name), metadata.resource_version.into(), read)
}

#[cfg(test)]
mod tests;
