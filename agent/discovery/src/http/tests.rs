use std::convert::Infallible;

use flate2::read::GzEncoder;
use http_body_util::Full;
use hyper::server::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;

use super::*;

/// The URL of a server. `respond` gets the connection's number and the request's target.
pub(crate) async fn server(
    respond: impl Fn(usize, &str) -> http::Result<Response<Vec<u8>>> + Copy + Send + 'static,
) -> BaseUrl {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("bound"));
    tokio::spawn(async move {
        for number in 0.. {
            let Ok((stream, _)) = listener.accept().await else { return };
            let service = hyper::service::service_fn(move |request| {
                let response = respond(number, &request.uri().to_string()).expect("valid");
                std::future::ready(Ok::<_, Infallible>(response.map(Full::<Bytes>::from)))
            });
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
        }
    });
    url.try_into().expect("a URL")
}

fn client(urls: Vec<BaseUrl>) -> RegistryClient {
    RegistryClient::new(urls, Connector::default(), Credentials::None)
}

#[tokio::test]
async fn a_server_that_refuses_is_left_for_the_next() {
    let good = server(|_, _| Response::builder().body(Vec::new())).await;
    let reads = [302, 401, 403, 404, 429, 503].map(|status| (Method::GET, status, (200, 1)));
    let writes = [(Method::PUT, 403, (200, 1)), (Method::PUT, 404, (404, 0))];
    for (method, status, expected) in reads.into_iter().chain(writes) {
        let bad = server(move |_, _| Response::builder().status(status).body(Vec::new())).await;
        let client = client(vec![bad, good.clone()]);
        let response = client.send(method, "/", None).await.expect("a response");
        assert_eq!((response.status().as_u16(), client.preferred()), expected, "{status}");
    }
}

#[tokio::test]
async fn responses_are_decompressed_and_share_a_connection() {
    let url = server(|connection, _| {
        let (text, mut body) = (connection.to_string(), Vec::new());
        GzEncoder::new(text.as_bytes(), Default::default()).read_to_end(&mut body).expect("read");
        Response::builder().header(CONTENT_ENCODING, "gzip").body(body)
    });
    let client = client(vec![url.await]);
    for _ in 0..3 {
        assert_eq!(client.send(Method::GET, "/", None).await.expect("a response").body(), "0");
    }
}
