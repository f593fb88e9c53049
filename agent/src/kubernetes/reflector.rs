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
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_json::value::RawValue;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::api::{Error, KubeClient, ObjectEvent};
use super::object::{ObjectKey, ObjectList, PartialObject};

/// The objects of one kind, and where to find them.
#[derive(Debug)]
pub(crate) struct Collection<T> {
    /// The kind's name in messages.
    pub(crate) name: &'static str,
    /// The paths in order of preference. The next is tried if one is not served.
    pub(crate) paths: Vec<String>,
    /// A query prefix that selects objects. It is empty or ends in `&`.
    pub(crate) filter: &'static str,
    /// Whether a cluster may lack the kind.
    pub(crate) may_be_missing: bool,
    /// Whether the agent may lack the permission to read it, which then counts as missing.
    pub(crate) may_be_forbidden: bool,
    /// An object's key and resource version.
    pub(crate) identify: fn(&T) -> (ObjectKey, String),
}

/// A change to the objects of one kind.
#[derive(Debug)]
pub(crate) enum Delta<T> {
    /// The full list, which replaces the previous one.
    All(HashMap<ObjectKey, T>),
    Put(ObjectKey, T),
    Deleted(ObjectKey),
}

#[derive(Debug)]
pub(crate) enum WatchUpdate<T> {
    Changed(Delta<T>),
    /// The cluster does not have the kind. `Watching` follows.
    Missing,
    /// The watch is established, which clears an earlier failure.
    Watching,
    /// All objects that cannot be parsed.
    Unreadable(Vec<String>),
    Failed(String),
}

/// Watches one kind until the cache is dropped.
pub(crate) async fn run<T, U, W>(
    api: KubeClient,
    collection: Collection<T>,
    updates: mpsc::Sender<U>,
    wrap: W,
) where
    T: DeserializeOwned,
    W: Fn(WatchUpdate<T>) -> U,
{
    let kind = collection.name;
    let may_be_forbidden = collection.may_be_forbidden;
    let mut backoff = Backoff::default();
    let mut reflector = Reflector {
        api,
        collection,
        updates,
        wrap,
        resource_version: None,
        path_index: 0,
        watching_since: None,
        unreadable: BTreeMap::new(),
    };
    while !reflector.updates.is_closed() {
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
            WatchEnd::KindMissing => reflector.report_missing().await,
            WatchEnd::Failed(error) if may_be_forbidden && error.is_not_permitted() => {
                reflector.report_missing().await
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
                let text = error_with_hint(kind, &error);
                tracing::warn!(kind, error = text, ?wait, "cannot list or watch objects");
                if reflector.send(WatchUpdate::Failed(text)).await.is_err() {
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

struct Reflector<T, U, W> {
    api: KubeClient,
    collection: Collection<T>,
    updates: mpsc::Sender<U>,
    wrap: W,
    /// The resource version up to which the cache is current; `None` forces a list.
    resource_version: Option<String>,
    /// The index of the collection's path that the server serves.
    path_index: usize,
    /// When the present watch was opened.
    watching_since: Option<Instant>,
    /// Objects that are left out, each with the reason.
    unreadable: BTreeMap<ObjectKey, UnreadableField>,
}

impl<T: DeserializeOwned, U, W: Fn(WatchUpdate<T>) -> U> Reflector<T, U, W> {
    /// Returns the time until the next look.
    async fn report_missing(&mut self) -> Duration {
        (self.resource_version, self.path_index) = (None, 0);
        for update in [WatchUpdate::Missing, WatchUpdate::Watching] {
            if self.send(update).await.is_err() {
                return Duration::ZERO;
            }
        }
        limits::KUBERNETES_MISSING_KIND_POLL
    }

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
        let path = &self.collection.paths[self.path_index];
        let filter = self.collection.filter;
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
        self.send(WatchUpdate::Watching).await?;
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
        let (key, version, read) = decode_object(self.collection.identify, &object.to_string());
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
        self.send(WatchUpdate::Changed(delta)).await
    }

    async fn send_unreadable(&self) -> Result<(), WatchEnd> {
        let named = self.unreadable.iter().map(|((namespace, name), reason)| {
            let separator = if namespace.is_empty() { "" } else { "/" };
            format!("{} {namespace}{separator}{name}: {reason}", self.collection.name)
        });
        let objects = named.collect();
        self.send(WatchUpdate::Unreadable(objects)).await
    }

    async fn send(&self, update: WatchUpdate<T>) -> Result<(), WatchEnd> {
        let update = (self.wrap)(update);
        self.updates.send(update).await.map_err(|_| WatchEnd::CacheDropped)
    }

    /// Lists all objects page by page, and returns the resource version to watch from.
    async fn list(&mut self) -> Result<(HashMap<ObjectKey, T>, String), WatchEnd> {
        let mut objects = HashMap::new();
        let mut unreadable = BTreeMap::new();
        let mut next = String::new();
        let mut limit = limits::KUBERNETES_PAGE_OBJECTS;
        loop {
            let path = self.collection.paths[self.path_index].clone();
            let query = format!("{path}?{}", self.collection.filter);
            let has_next_path = self.path_index + 1 < self.collection.paths.len();
            let page: ObjectList<Box<RawValue>> =
                match self.api.list_page(&query, &mut limit, &next).await {
                    Ok(page) => page,
                    Err(error) if error.is_not_found() && has_next_path => {
                        self.path_index += 1;
                        continue;
                    }
                    Err(error) if error.is_not_found() && self.collection.may_be_missing => {
                        return Err(WatchEnd::KindMissing);
                    }
                    Err(error) => return Err(error.into()),
                };
            for object in page.items.unwrap_or_default() {
                match decode_object(self.collection.identify, object.get()) {
                    (key, _, Ok(object)) => drop(objects.insert(key, object)),
                    (key, _, Err(reason)) => drop(unreadable.insert(key, reason)),
                }
            }
            if objects.len() + unreadable.len() > limits::KUBERNETES_OBJECTS_MAX {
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
fn decode_object<T: DeserializeOwned>(
    identify: fn(&T) -> (ObjectKey, String),
    json: &str,
) -> (ObjectKey, String, Result<T, UnreadableField>) {
    if let Ok(object) = serde_json::from_slice(json.as_bytes()) {
        let (key, version) = identify(&object);
        return (key, version, Ok(object));
    }
    let PartialObject { metadata } = serde_json::from_slice(json.as_bytes()).unwrap_or_default();
    // Tracking the path makes reading slower, so it is done only for an object that fails.
    let mut json = serde_json::Deserializer::from_slice(json.as_bytes());
    let read = serde_path_to_error::deserialize(&mut json).map_err(|error| {
        let message = error.inner().to_string();
        let message = message.split(" at line ").next().unwrap_or_default();
        UnreadableField { path: error.path().to_string(), message: humanize_error(message) }
    });
    ((metadata.namespace, metadata.name), metadata.resource_version.into(), read)
}
