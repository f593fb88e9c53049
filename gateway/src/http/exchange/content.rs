//! The answer's content, from whoever serves it to the client.

use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::task::Poll;

use super::{Failure, Gap, Progress, read_arrived};
use crate::http::body::Body;
use crate::http::chunks::Chunks;
use crate::http::defect::Defect;
use crate::http::side::{Sink, Source};
use crate::observe::Observer;

/// The content of a response on its way to the client.
pub(super) struct Content<'a> {
    pub(super) body: Body,
    /// What the client sees with its first bytes.
    pub(super) begins: (u16, Gap),
    pub(super) inbox: Chunks,
    /// The head at first.
    pub(super) out: Chunks,
    /// Whether nothing came behind it.
    pub(super) is_exact: bool,
    pub(super) observer: Option<&'a Observer<'a>>,
    /// A body of a declared length is owed; a stream may be silent for as long as it likes.
    pub(super) has_length: bool,
}

impl Content<'_> {
    pub(super) async fn relay(
        &mut self,
        source: &mut impl Source,
        client: &mut impl Sink,
        progress: &Progress,
    ) -> Result<(), Failure> {
        loop {
            self.take(progress)?;
            let mut arrived = None;
            if !self.body.is_complete() && !self.out.is_empty() {
                arrived = read_arrived(source, &mut self.inbox, &self.out);
            }
            // What a service said before it broke off is the client's; a head alone is no answer.
            let is_due = match arrived {
                None => true,
                Some(Ok(true)) => false,
                Some(Ok(false) | Err(_)) => self.body.content_bytes() > 0,
            };
            if is_due && !self.out.is_empty() {
                progress.begun.set(Some(self.begins));
                client.write(&mut self.out).await.map_err(|_| Failure::ClientGone)?;
                self.observer.inspect(|observer| observer.relayed(self.body.content_bytes()));
                progress.move_on();
            }
            let broken = || progress.or_interrupted(Failure::BadResponse(Defect::Truncated));
            if self.body.is_complete() {
                return if self.body.reset_code().is_none() { Ok(()) } else { Err(broken()) };
            }
            let arrived = match arrived {
                Some(arrived) => arrived,
                None => {
                    let observer = self.observer.filter(|_| self.has_length);
                    observer.inspect(|observer| observer.awaits_body());
                    let arrived = read_served(source, &mut self.inbox, client, progress).await?;
                    observer.inspect(|observer| observer.body_arrived());
                    arrived
                }
            };
            match arrived {
                Ok(true) => progress.move_on(),
                Ok(false) => self.body.end().map_err(|_| broken())?,
                Err(_) => return Err(broken()),
            }
        }
    }

    fn take(&mut self, progress: &Progress) -> Result<(), Failure> {
        while let Some(mut chunk) = self.inbox.pop() {
            self.body.take(&mut chunk, &mut self.out).map_err(|defect| {
                if progress.begun.get().is_some() {
                    // The client cannot be told why any more.
                    tracing::info!(%defect, "broke off a response that is not valid");
                }
                progress.or_interrupted(Failure::BadResponse(defect))
            })?;
            self.is_exact &= chunk.is_empty();
        }
        Ok(())
    }
}

/// Reads from the service, for as long as somebody waits for it.
pub(super) async fn read_served(
    source: &mut impl Source,
    inbox: &mut Chunks,
    client: &mut impl Sink,
    progress: &Progress,
) -> Result<io::Result<bool>, Failure> {
    loop {
        {
            let mut read = pin!(source.read(inbox));
            let first = poll_fn(|context| Poll::Ready(read.as_mut().poll(context))).await;
            if let Poll::Ready(arrived) = first {
                return Ok(arrived);
            }
            let mut closed = pin!(client.closed());
            let arrived = poll_fn(|context| {
                // After a switch, the end of the client's side is passed on to the service.
                if !progress.switched.get() && closed.as_mut().poll(context).is_ready() {
                    return Poll::Ready(Some(Err(Failure::ClientGone)));
                }
                match read.as_mut().poll(context) {
                    Poll::Ready(arrived) => Poll::Ready(Some(Ok(arrived))),
                    Poll::Pending if progress.is_client_due.take() => Poll::Ready(None),
                    Poll::Pending => Poll::Pending,
                }
            });
            if let Some(arrived) = arrived.await {
                return arrived;
            }
        }
        if progress.is_at_standstill.take() && !progress.answered.get() && source.is_unreachable() {
            return Ok(Err(io::ErrorKind::TimedOut.into()));
        }
        match client.release().await {
            Ok(true) => {}
            Ok(false) if !client.is_abandoned() => {}
            Ok(false) | Err(_) => return Err(Failure::ClientGone),
        }
    }
}
