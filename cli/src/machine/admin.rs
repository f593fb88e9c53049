//! The admin pages of a part.

use std::io;
use std::net::SocketAddr;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::limits;

#[derive(Debug)]
pub(crate) struct Page {
    pub(crate) is_ok: bool,
    pub(crate) text: String,
}

/// By HTTP/1.0, whose answers end with the connection.
pub(crate) async fn get(part: SocketAddr, page: &str) -> io::Result<Page> {
    let mut stream = TcpStream::connect(part).await?;
    let request = format!("GET /{page} HTTP/1.0\r\nHost: {part}\r\nAccept: text/plain\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut answer = Vec::new();
    let max = u64::try_from(limits::SUPPORT_FILE_BYTES_MAX).unwrap_or(u64::MAX);
    stream.take(max).read_to_end(&mut answer).await?;
    let answer = String::from_utf8_lossy(&answer);
    let (head, text) = answer.split_once("\r\n\r\n").unwrap_or(("", &answer));
    Ok(Page { is_ok: head.split(' ').nth(1) == Some("200"), text: text.to_owned() })
}
