//! Converts a client's request to the neutral form.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;

use bytes::{Buf as _, Bytes};
use futures::FutureExt as _;
use h3::server::RequestStream;
use http::{HeaderMap, Method, Request, header};
use rialto_gateway_http::chunks::Chunks;
use rialto_gateway_http::frames::FrameEncoder;
use rialto_gateway_http::http2::decode::HeaderBlock;

use crate::frames::FrameScanner;
use crate::transport::Stream;
use crate::windows::Windows;

pub struct RequestBody {
    stream: RequestStream<Stream, Bytes>,
    frames: Rc<RefCell<FrameScanner>>,
    windows: Rc<Windows>,
    queue: FrameEncoder,
    next: Part,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    Data,
    Trailers,
    Nothing,
}

impl RequestBody {
    pub(crate) fn new(
        stream: RequestStream<Stream, Bytes>,
        frames: Rc<RefCell<FrameScanner>>,
        windows: Rc<Windows>,
    ) -> Self {
        Self { stream, frames, windows, queue: FrameEncoder::default(), next: Part::Data }
    }

    /// HTTP/3 headers do not say whether a body follows, and many servers refuse a chunked GET. So
    /// a request that rarely has one waits for its end.
    pub(crate) async fn head_of(&mut self, request: &Request<()>) -> io::Result<Bytes> {
        let (method, uri) = (request.method(), request.uri());
        match request.headers().get(header::CONTENT_LENGTH) {
            Some(length) if length != "0" => {}
            None if !method.is_safe() && method != Method::DELETE => {
                self.fill().now_or_never().unwrap_or(Ok(()))?
            }
            Some(_) | None => self.fill().await?,
        }
        let has_body = self.next != Part::Nothing;
        if has_body {
            let length = request.headers().get(header::CONTENT_LENGTH);
            self.windows.expect_body(length.and_then(|it| it.to_str().ok()?.parse().ok()));
        } else {
            self.queue = FrameEncoder::default();
        }
        let pseudo = [
            (":method", Some(method.as_str())),
            (":scheme", uri.scheme_str()),
            (":authority", uri.authority().map(|it| it.as_str())),
            (":path", uri.path_and_query().map(|it| it.as_str())),
        ];
        let pseudo = pseudo.into_iter().filter_map(|(name, value)| Some((name, value?.as_bytes())));
        let block = HeaderBlock::from_fields(pseudo.chain(fields(request.headers())));
        Ok(block.to_request(has_body).map_err(io::Error::other)?.freeze())
    }

    /// Returns `false` after the end. Cancel safe.
    pub async fn read(&mut self, chunks: &mut Chunks) -> io::Result<bool> {
        loop {
            if let Some(chunk) = self.queue.pop() {
                chunks.push(chunk);
                return Ok(true);
            }
            if self.next == Part::Nothing {
                return Ok(false);
            }
            self.fill().await?;
        }
    }

    pub fn unread(&mut self, chunk: Bytes) {
        self.queue.push_front(chunk);
    }

    /// Queues some data, or the end.
    async fn fill(&mut self) -> io::Result<()> {
        while self.next == Part::Data {
            if let Some(mut data) = self.stream.recv_data().await.map_err(io::Error::other)? {
                self.queue.push_data(&data.copy_to_bytes(data.remaining()));
                return Ok(());
            }
            match &mut self.frames.borrow_mut().empty_data_frames {
                0 => self.next = Part::Trailers,
                left => *left -= 1,
            }
        }
        let trailers = self.stream.recv_trailers().await.map_err(io::Error::other)?;
        let block = HeaderBlock::from_fields(trailers.iter().flat_map(fields));
        self.queue.push_end(block.as_trailers().map_err(io::Error::other)?);
        self.next = Part::Nothing;
        Ok(())
    }
}

fn fields(headers: &HeaderMap) -> impl Iterator<Item = (&str, &[u8])> {
    headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes()))
}
