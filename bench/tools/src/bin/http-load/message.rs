//! As much HTTP/1.1 syntax as the client and the origin need.

use std::rc::Rc;

const POST_BYTES: usize = 1024;
/// The most objects of one kind that a control plane stores.
const WORKSPACES: u64 = 10_000;

/// Returns the next request to send.
pub type Requests = Box<dyn FnMut() -> Rc<[u8]>>;

#[derive(Clone, Copy, PartialEq)]
pub enum Reuse {
    KeepAlive,
    /// One request per connection.
    Close,
}

pub fn repeated(method: &str, path: &str, reuse: Reuse) -> Requests {
    let request: Rc<[u8]> = request(method, path, reuse).into();
    Box::new(move || Rc::clone(&request))
}

/// Writes the Workspaces in turn. Each write has a new number, so that each is a change.
pub fn workspace_writes(token: String, mut next_number: u64) -> Requests {
    Box::new(move || {
        let (number, name) = (next_number, next_number % WORKSPACES);
        next_number += 1;
        let kind = r#""apiVersion":"rialto.dev/v1alpha1","kind":"Workspace""#;
        let spec = format!(r#"{{"namespaces":["n{number}"]}}"#);
        let body = format!(r#"{{{kind},"metadata":{{"name":"w{name}"}},"spec":{spec}}}"#);
        let request = format!(
            "PUT /api/v1/workspaces/w{name} HTTP/1.1\r\nhost: localhost\r\n\
             authorization: Bearer {token}\r\ncontent-type: application/json\r\n\
             content-length: {}\r\n\r\n{body}",
            body.len()
        );
        request.into_bytes().into()
    })
}

fn request(method: &str, path: &str, reuse: Reuse) -> Vec<u8> {
    let host = std::env::var("FB_HOST").unwrap_or_else(|_| "echo.test".to_owned());
    let connection = connection_header(reuse == Reuse::Close);
    if method != "POST" {
        return format!("GET {path} HTTP/1.1\r\nhost: {host}\r\n{connection}\r\n").into_bytes();
    }
    let body = "e".repeat(POST_BYTES);
    format!(
        "POST {path} HTTP/1.1\r\nhost: {host}\r\n{connection}\
         content-type: application/octet-stream\r\ncontent-length: {POST_BYTES}\r\n\r\n{body}"
    )
    .into_bytes()
}

pub fn response_headers(length: usize, close: bool) -> String {
    let connection = connection_header(close);
    format!(
        "HTTP/1.1 200 OK\r\ncontent-type: application/octet-stream\r\n\
         content-length: {length}\r\n{connection}\r\n"
    )
}

fn connection_header(close: bool) -> &'static str {
    if close { "connection: close\r\n" } else { "" }
}

/// Where the body begins, once all headers have arrived.
pub fn body_offset(message: &[u8]) -> Option<usize> {
    message.windows(4).position(|window| window == b"\r\n\r\n").map(|at| at + 4)
}

pub fn header<'a>(headers: &'a [u8], name: &str) -> Option<&'a str> {
    let lines = str::from_utf8(headers).ok()?.split("\r\n").skip(1);
    let mut pairs = lines.filter_map(|line| line.split_once(':'));
    pairs.find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
}

pub fn content_length(headers: &[u8]) -> Option<usize> {
    header(headers, "content-length")?.parse().ok()
}

pub fn is_chunked(headers: &[u8]) -> bool {
    header(headers, "transfer-encoding").is_some_and(|value| value.contains("chunked"))
}

/// A chunked body and its length on the wire, once all of it has arrived.
pub fn decode_chunks(input: &[u8]) -> Option<(Vec<u8>, usize)> {
    let mut body = Vec::new();
    let mut rest = input;
    loop {
        let line_end = rest.windows(2).position(|window| window == b"\r\n")?;
        let digits = str::from_utf8(&rest[..line_end]).ok()?.split(';').next()?;
        let size = usize::from_str_radix(digits.trim(), 16).ok()?;
        let (chunk, after) = rest[line_end + 2..].split_at_checked(size)?;
        rest = after.get(2..)?;
        body.extend_from_slice(chunk);
        if size == 0 {
            return Some((body, input.len() - rest.len()));
        }
    }
}
