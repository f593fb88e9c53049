//! Fetches a component's admin pages.

use std::io;
use std::net::SocketAddr;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::limits;

#[derive(Debug)]
pub(crate) struct AdminPage {
    pub(crate) is_ok: bool,
    pub(crate) text: String,
}

/// Uses HTTP/1.0, so the response ends when the connection closes.
pub(crate) async fn get(address: SocketAddr, page: &str) -> io::Result<AdminPage> {
    let mut stream = TcpStream::connect(address).await?;
    let request = format!("GET /{page} HTTP/1.0\r\nHost: {address}\r\nAccept: text/plain\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut response = Vec::new();
    let max = u64::try_from(limits::SUPPORT_FILE_BYTES_MAX).unwrap_or(u64::MAX);
    stream.take(max).read_to_end(&mut response).await?;
    let response = String::from_utf8_lossy(&response);
    let (head, text) = response.split_once("\r\n\r\n").unwrap_or(("", &response));
    Ok(AdminPage { is_ok: head.split(' ').nth(1) == Some("200"), text: text.to_owned() })
}
