//! The real traffic: a client that looks up and calls the real services, and their origin server.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use rialto_types::resource::service::dns_name;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, timeout};

use super::plan::{self, CALLER, Plan};
use super::real_clusters::{ORIGIN_PORT, PORT, address};
use super::say;

const CALL_INTERVAL: Duration = Duration::from_millis(20);
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct Caller {
    /// From the first lookup of each service until its first response.
    pub(crate) first_calls: Vec<Duration>,
    counts: Arc<CallCounts>,
    _tasks: JoinSet<()>,
}

#[derive(Default)]
struct CallCounts {
    calls: AtomicU64,
    failures: AtomicU64,
}

impl Caller {
    /// Calls each service once, which must succeed, and then all in turn until dropped.
    pub(crate) async fn start(plan: &Plan) -> anyhow::Result<Self> {
        let services = plan.real_services();
        let mut first_calls = Vec::new();
        for service in services.clone() {
            let began = Instant::now();
            call(service).await.with_context(|| format!("the first call of service {service}"))?;
            first_calls.push(began.elapsed());
        }
        let counts = Arc::new(CallCounts::default());
        let counted = Arc::clone(&counts);
        let mut tasks = JoinSet::new();
        tasks.spawn(async move {
            let mut tick = interval(CALL_INTERVAL);
            tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
            for service in services.cycle() {
                tick.tick().await;
                counted.calls.fetch_add(1, Ordering::Relaxed);
                if let Err(error) = call(service).await {
                    counted.failures.fetch_add(1, Ordering::Relaxed);
                    let _ = say(&format!("a call has failed: {error:#}"));
                }
            }
        });
        Ok(Self { first_calls, counts, _tasks: tasks })
    }

    /// The calls so far, and how many of them have failed.
    pub(crate) fn counts(&self) -> (u64, u64) {
        (self.counts.calls.load(Ordering::Relaxed), self.counts.failures.load(Ordering::Relaxed))
    }
}

/// Looks the service up, calls it on a new connection, and returns the response.
pub(crate) async fn call(service: usize) -> anyhow::Result<String> {
    let calling = async {
        let virtual_ip = resolve(&dns_name(&plan::service_name(service))).await?;
        let mut stream = TcpStream::connect(SocketAddr::from((virtual_ip, PORT))).await?;
        stream.write_all(b"GET / HTTP/1.1\r\nHost: service\r\nConnection: close\r\n\r\n").await?;
        let mut response = String::new();
        stream.read_to_string(&mut response).await?;
        ensure!(response.starts_with("HTTP/1.1 200"), "{response}");
        Ok(response)
    };
    timeout(CALL_TIMEOUT, calling).await.context("no response")?
}

/// The response to a query for one address ends with that address.
async fn resolve(name: &str) -> anyhow::Result<Ipv4Addr> {
    let mut query = vec![0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    for label in name.split_terminator('.') {
        query.push(u8::try_from(label.len())?);
        query.extend(label.bytes());
    }
    query.extend([0, 0, 1, 0, 1]);
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    socket.send_to(&query, address(CALLER, 5353)).await?;
    let mut response = [0; 512];
    let length = socket.recv(&mut response).await?;
    ensure!(response[7] == 1, "{name} has no address; response code {}", response[3] & 0xf);
    Ok(Ipv4Addr::from(*response[..length].last_chunk().context("a short response")?))
}

/// Starts the origin. It must listen before the agent checks its endpoints' health.
pub(crate) async fn start_origin() -> anyhow::Result<()> {
    tokio::spawn(serve_origin(TcpListener::bind((Ipv4Addr::UNSPECIFIED, ORIGIN_PORT)).await?));
    Ok(())
}

/// Responds once on each connection, so that the gateway keeps none to its many endpoints.
async fn serve_origin(listener: TcpListener) {
    while let Ok((mut stream, _)) = listener.accept().await {
        tokio::spawn(async move {
            let response = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok";
            if stream.read(&mut [0; 2_048]).await.is_ok_and(|length| length > 0) {
                // The client reports a failure.
                let _ = stream.write_all(response).await;
            }
        });
    }
}
