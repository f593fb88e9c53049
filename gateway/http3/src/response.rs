//! Sends a response, which is in the neutral form or in HTTP/1.1.

use std::io;
use std::rc::Rc;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::{LocalBoxFuture, Shared};
use h3::server::RequestStream;
use http::{HeaderMap, HeaderName, HeaderValue, Response};
use rialto_gateway_http::body::{BodyDecoder, BodyOutput};
use rialto_gateway_http::chunks::Chunks;
use rialto_gateway_http::head::{HeaderLimits, ResponseHead};
use rialto_gateway_http::head_reader::HeadReader;
use rialto_gateway_http::http2::{decode, encode};

use crate::limits;
use crate::transport::Stream;
use crate::windows::Windows;

/// Dropping it resets a response that is incomplete.
pub struct Responder {
    stream: RequestStream<Stream, Bytes>,
    is_head_request: bool,
    ended: Shared<LocalBoxFuture<'static, ()>>,
    windows: Rc<Windows>,
    head: Option<HeadReader>,
    /// Set once the final head is sent.
    body: Option<BodyDecoder>,
    is_finished: bool,
}

impl Responder {
    pub(crate) fn new(
        stream: RequestStream<Stream, Bytes>,
        is_head_request: bool,
        ended: Shared<LocalBoxFuture<'static, ()>>,
        windows: Rc<Windows>,
    ) -> Self {
        Self { stream, is_head_request, ended, windows, head: None, body: None, is_finished: false }
    }

    /// Takes all of `chunks`.
    pub async fn write(&mut self, chunks: &mut Chunks) -> io::Result<()> {
        while let Some(mut chunk) = chunks.pop() {
            self.windows.on_sending(chunk.len());
            let Some(body) = &mut self.body else {
                self.write_head(&mut chunk).await?;
                chunks.push_front(chunk);
                continue;
            };
            let mut data = Chunks::default();
            body.decode(&mut chunk, &mut data).map_err(io::Error::other)?;
            while let Some(piece) = data.pop() {
                self.stream.send_data(piece).await.map_err(io::Error::other)?;
            }
        }
        if let Some(body) = &self.body
            && body.is_complete()
            && body.reset_code().is_none()
            && !self.is_finished
        {
            let trailers = header_map(body.trailers())?;
            if !trailers.is_empty() {
                self.stream.send_trailers(trailers).await.map_err(io::Error::other)?;
            }
            self.finish();
        }
        Ok(())
    }

    async fn write_head(&mut self, chunk: &mut Bytes) -> io::Result<()> {
        let new = || HeadReader::for_response().with_limits(HeaderLimits::NONE).allow_neutral();
        let found = self.head.get_or_insert_with(new).push(chunk).map_err(io::Error::other)?;
        let Some(head) = found else { return Ok(()) };
        self.head = None;
        let head = ResponseHead::parse(head).map_err(io::Error::other)?;
        let mut response =
            Response::builder().status(head.status()).body(()).map_err(io::Error::other)?;
        *response.headers_mut() = header_map(encode::response_headers(&head))?;
        self.stream.send_response(response).await.map_err(io::Error::other)?;
        let framing = head.framing(self.is_head_request);
        self.body =
            (!head.is_interim()).then(|| BodyDecoder::prevalidated(framing, BodyOutput::DataOnly));
        Ok(())
    }

    /// Ends the response, unless its sender has reset it.
    pub fn finish(&mut self) {
        if self.body.as_ref().is_some_and(|body| body.reset_code().is_none()) {
            self.is_finished = matches!(self.stream.finish().now_or_never(), Some(Ok(())));
        }
    }

    pub async fn cancelled(&self) {
        self.ended.clone().await;
        if self.is_finished {
            std::future::pending().await
        }
    }

    /// Waits until the client has a complete response, which closing the connection would discard.
    pub async fn flush(self) {
        if self.is_finished {
            let _ = tokio::time::timeout(limits::FLUSH_TIME_MAX, self.ended).await;
        }
    }
}

fn header_map<'a>(fields: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> io::Result<HeaderMap> {
    let mut map = HeaderMap::new();
    for (name, value) in fields.filter(|(name, value)| !decode::is_connection_specific(name, value))
    {
        let name = HeaderName::from_bytes(name).map_err(io::Error::other)?;
        let value = HeaderValue::from_bytes(value).map_err(io::Error::other)?;
        map.try_append(name, value).map_err(io::Error::other)?;
    }
    Ok(map)
}
