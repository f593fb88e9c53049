//! Sends a body in any framing on an HTTP/2 stream.

use std::io;

use rialto_gateway_http::body::{BodyDecoder, BodyOutput};
use rialto_gateway_http::chunks::Chunks;
use rialto_gateway_http::error::CodecError;
use rialto_gateway_http::head::Framing;
use rialto_gateway_http::http2::encode;
use rialto_gateway_http::http2::error::ErrorCode;

use super::stream::Http2Stream;
use crate::http::transport::ChunkSink;

#[derive(Debug)]
pub(super) struct SendBody<'a> {
    stream: &'a Http2Stream,
    body: BodyDecoder,
    has_ended: bool,
}

impl<'a> SendBody<'a> {
    /// A message without a body has already ended with its head.
    pub(super) fn new(stream: &'a Http2Stream, framing: Framing) -> Self {
        let body = BodyDecoder::prevalidated(framing, BodyOutput::DataOnly);
        Self { stream, body, has_ended: framing == Framing::None }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// Hands the data in `chunks` to the stream. Returns whether that ends the stream.
    fn send_data(&mut self, chunks: &mut Chunks) -> io::Result<bool> {
        let mut data = Chunks::default();
        while let Some(mut chunk) = chunks.pop() {
            self.body.decode(&mut chunk, &mut data).map_err(invalid_data)?;
        }
        let ends_stream = self.body.is_complete()
            && self.body.reset_code().is_none()
            && self.body.trailers().next().is_none();
        self.stream.send_data(&mut data, ends_stream)?;
        Ok(ends_stream)
    }
}

impl ChunkSink for SendBody<'_> {
    async fn write(&mut self, chunks: &mut Chunks) -> io::Result<()> {
        if self.has_ended {
            chunks.clear();
            return Ok(());
        }
        let ends_with_data = self.send_data(chunks)?;
        self.stream.sent().await?;
        if let Some(code) = self.body.reset_code() {
            self.stream.reset(ErrorCode(code));
        } else if self.body.is_complete() && !ends_with_data {
            self.stream.send_headers(true, |out| encode::headers(self.body.trailers(), out))?;
        }
        self.has_ended = self.body.is_complete();
        Ok(())
    }

    /// Ends a close-delimited body.
    fn finish(&mut self) {
        if !std::mem::replace(&mut self.has_ended, true) {
            // This only fails if the stream was reset.
            let _ = self.stream.send_data(&mut Chunks::default(), true);
        }
    }

    fn is_closed(&mut self) -> bool {
        self.stream.has_failed()
    }

    fn accepts_neutral(&self) -> bool {
        true
    }
}

pub(super) fn invalid_data(defect: CodecError) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, defect)
}
