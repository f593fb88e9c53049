//! Drives one stream's session.
//!
//! The next response is built only when the connection can take it. A slow client therefore has no
//! queue: it skips the snapshots in between.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use futures::StreamExt;
use futures::stream::BoxStream;
use prost::Message as _;
use tokio::sync::{OwnedSemaphorePermit, watch};
use tonic::{Code, Status, Streaming};

use super::variant::{AdsRequest, AdsVariant};
use super::{AdsClient, XdsServer};
use crate::catalog::Catalog;
use crate::counts::CountGuard;
use crate::imports::StreamImports;
use crate::limits;
use crate::memory::{StreamMemory, StreamPart};
use crate::resources::ResourceType;
use crate::session::Session;

pub(super) struct AdsStream {
    server: Arc<XdsServer>,
    catalogs: watch::Receiver<Option<Arc<Catalog>>>,
    session: Session,
    imports: StreamImports,
    memory: Arc<StreamMemory>,
    /// The client's name for itself, for the log.
    node: String,
    nonce: u64,
    _permits: (OwnedSemaphorePermit, CountGuard<IpAddr>),
}

impl AdsStream {
    pub(super) fn open(AdsClient { server, source, memory }: AdsClient) -> Result<Self, Status> {
        let mut catalogs = server.catalog.subscribe();
        // On an open stream, a client would conclude after 15 s that its resources do not exist.
        let Some(catalog) = catalogs.borrow_and_update().clone() else {
            let status = Status::unavailable("this DNS proxy has no snapshot yet; try again");
            return Err(server.refuse("no-snapshot", status));
        };
        let of_source = server.streams_by_source.hold(source);
        let permit = server.streams.clone().try_acquire_owned().ok();
        let Some(permit) = permit.filter(|_| of_source.rank <= limits::STREAMS_PER_SOURCE_MAX)
        else {
            let status = Status::resource_exhausted(format!(
                "a DNS proxy serves {} xDS streams, and {} of one address; close some, or add \
                 proxies",
                limits::STREAMS_MAX,
                limits::STREAMS_PER_SOURCE_MAX
            ));
            return Err(server.refuse("crowded", status));
        };
        let base = memory.hold(StreamPart::Base, limits::STREAM_BYTES);
        base.map_err(|error| server.refuse_memory(error))?;
        server.metrics.streams.inc();
        Ok(Self {
            imports: StreamImports::new(server.imports.clone()),
            server,
            memory,
            catalogs,
            session: Session::new(catalog),
            node: String::new(),
            nonce: 0,
            _permits: (permit, of_source),
        })
    }

    pub(super) fn responses<V: AdsVariant>(
        self,
        requests: Streaming<V>,
    ) -> BoxStream<'static, Result<V::Response, Status>> {
        futures::stream::try_unfold((self, requests), |(mut stream, mut requests)| async move {
            let response = stream.next_response(&mut requests).await?;
            Ok::<_, Status>(response.map(|response| (response, (stream, requests))))
        })
        .boxed()
    }

    async fn next_response<V: AdsVariant>(
        &mut self,
        requests: &mut Streaming<V>,
    ) -> Result<Option<V::Response>, Status> {
        loop {
            // After every event: an import that has ended is only in the newest catalog.
            let catalog = self.catalogs.borrow_and_update().clone().unwrap_or_default();
            self.session.handle_catalog(catalog.clone());
            let update = self.session.poll_update(|name| self.imports.availability(&catalog, name));
            if let Some(update) = update {
                self.server.metrics.count_response(update.kind);
                self.nonce += 1;
                let revision = catalog.snapshot.revision.to_string();
                let response = V::response(update, revision, self.nonce);
                self.hold(StreamPart::Response, response.encoded_len())?;
                return Ok(Some(response));
            }
            let request = tokio::select! {
                request = requests.message() => request,
                _ = self.catalogs.changed() => continue,
                () = self.imports.progress(&self.session) => continue,
            };
            match request {
                Ok(Some(request)) => self.handle_request(request.into_request())?,
                Ok(None) => return Ok(None),
                Err(status) if status.code() == Code::OutOfRange => {
                    return Err(self.server.refuse("too-large", status));
                }
                Err(status) => return Err(status),
            }
        }
    }

    fn hold(&self, part: StreamPart, bytes: usize) -> Result<(), Status> {
        self.memory.hold(part, bytes).map_err(|error| self.server.refuse_memory(error))
    }

    fn handle_request(&mut self, request: AdsRequest) -> Result<(), Status> {
        self.memory.finish_request();
        if let Some(node) = request.node {
            self.session.handle_user_agent(&node.user_agent_name);
            self.node = shortened(&node.id);
        }
        // The stream stays open for the types that are served.
        let Some(kind) = ResourceType::from_url(&request.type_url) else {
            self.server.metrics.count_refused("type");
            return Ok(());
        };
        if let Some(rejection) = request.rejection {
            self.report_rejection(kind, &rejection.message);
        }
        if let Err(error) = self.session.handle_request(kind, request.interest) {
            return Err(self.server.refuse("names", Status::invalid_argument(error.to_string())));
        }
        // A name is kept once as subscribed, and may be kept again as due.
        let names = self.session.names().map(|it| 2 * (it.len() + limits::NAME_OVERHEAD_BYTES));
        self.hold(StreamPart::Subscriptions, names.sum())?;
        self.imports.follow(&self.session);
        Ok(())
    }

    fn report_rejection(&self, kind: ResourceType, reason: &str) {
        self.server.metrics.count_rejection(kind);
        let Ok(mut logged_at) = self.server.rejection_logged_at.try_lock() else { return };
        if logged_at.is_none_or(|at| at.elapsed() >= limits::REJECTION_LOG_INTERVAL) {
            *logged_at = Some(Instant::now());
            tracing::warn!(
                node = ?self.node,
                kind = kind.label(),
                reason = ?shortened(reason),
                "an xDS client rejected a response"
            );
        }
    }
}

impl Drop for AdsStream {
    fn drop(&mut self) {
        self.server.metrics.streams.dec();
    }
}

fn shortened(text: &str) -> String {
    text.chars().take(limits::LOGGED_CHARACTERS_MAX).collect()
}
