//! Connects to a collector, in plaintext or with ordinary TLS. Collectors have no Rialto identity.

use hyper_util::rt::TokioIo;
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tonic::transport::{Channel, Endpoint};
use tower::service_fn;

use super::collector::{CollectorAddress, OtlpCollector};
use crate::transport::{self, ALPN};
use crate::{limits, web};

trait CollectorIo: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> CollectorIo for T {}

/// Returns a channel that connects lazily and reconnects after a failure.
pub(super) fn channel(collector: &OtlpCollector) -> Result<Channel, web::Error> {
    let (host, port) = match &collector.endpoint {
        CollectorAddress::Unix(path) => return Ok(transport::connect_local(path.clone())),
        CollectorAddress::Tcp { host, port, .. } => (host, *port),
    };
    let is_secure = matches!(collector.endpoint, CollectorAddress::Tcp { is_secure: true, .. });
    let secure = is_secure.then(|| web::tls_connector(host, collector.ca_file.as_deref(), ALPN));
    let secure = secure.transpose()?;
    let address = format!("{host}:{port}");
    let origin = collector.endpoint.to_string().parse().expect("read from such an address");
    // Scheme `http`: to tonic `https` would mean its own TLS.
    let endpoint = Endpoint::from_shared(format!("http://{address}")).expect("the same");
    let endpoint = endpoint.origin(origin).connect_timeout(limits::CONNECT_TIMEOUT);
    Ok(endpoint.connect_with_connector_lazy(service_fn(move |_| {
        let address = address.clone();
        let secure = secure.clone();
        async move {
            let stream = TcpStream::connect(address).await?;
            // gRPC servers close connections that ping often, so let the kernel detect a dead peer.
            SockRef::from(&stream).set_tcp_user_timeout(Some(limits::OTLP_RETRY_TIME_MAX))?;
            let stream: Box<dyn CollectorIo> = match secure {
                None => Box::new(stream),
                Some((connector, name)) => Box::new(connector.connect(name, stream).await?),
            };
            Ok::<_, std::io::Error>(TokioIo::new(stream))
        }
    })))
}
