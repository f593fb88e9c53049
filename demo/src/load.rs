//! The load generator. It produces the demo's background traffic and independently verifies the
//! scenario.
//!
//! It resolves a name, sends requests, and reports the results and which backends responded. It
//! stops at a request count or time limit, or early on SIGTERM or SIGINT, and always prints its
//! report.
//!
//! ```text
//! worker --+
//! worker --+--> observations (bounded) --> LoadReport --> JSON on stdout
//! worker --+
//! ```

use std::io::Write as _;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use http_body_util::BodyExt as _;
use hyper::Response;
use hyper::body::Incoming;
use tokio::sync::{Barrier, mpsc};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep, timeout};

use self::report::{LoadReport, Observation, RequestOutcome, Responder};
use super::bookstore::content::CHECKSUM_HEADER;
use super::http::{ClientOptions, DemoConnection, RequestFailure, Url};
use super::link::control::parse_duration;
use super::messages::MessageClient;
use super::{grpc, limits, signals};

pub(crate) mod report;

/// Send requests and count the responses
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Arguments {
    url: Url,
    /// The total number of requests
    #[arg(long)]
    count: Option<u64>,
    /// How long, for example `10s`
    #[arg(long = "for", value_parser = parse_duration)]
    duration: Option<Duration>,
    /// Concurrent connections
    #[arg(long, default_value_t = 1)]
    parallel: usize,
    /// Requests per second over all connections; unlimited by default
    #[arg(long)]
    rate: Option<f64>,
    #[arg(long, value_enum, default_value_t = ConnectionMode::Keep)]
    connections: ConnectionMode,
    /// Send gRPC calls over HTTP/2 instead of HTTP requests
    #[arg(long)]
    grpc: bool,
    /// Send WebSocket messages instead of HTTP requests
    #[arg(long, conflicts_with = "grpc")]
    websocket: bool,
    /// Send UDP datagrams instead of HTTP requests
    #[arg(long, conflicts_with_all = ["grpc", "websocket"])]
    udp: bool,
    /// Print an empty line for each request that has ended
    #[arg(long, hide = true)]
    progress: bool,
    #[command(flatten)]
    client: ClientOptions,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum ConnectionMode {
    /// Reuse each connection for sequential requests
    Keep,
    /// Open a new connection for each request
    Fresh,
    /// Like `keep`, but close no connection until all have had a response
    Hold,
}

pub(crate) async fn run(arguments: Arguments) -> Result<()> {
    let report = generate_load(arguments, signals::shutdown_signal()?).await?;
    let text = serde_json::to_string(&report).context("could not write the report")?;
    writeln!(std::io::stdout(), "{text}").context("could not print the report")
}

pub(crate) async fn generate_load(
    arguments: Arguments,
    interrupted: impl Future<Output = ()>,
) -> Result<LoadReport> {
    let workers = arguments.parallel;
    ensure!(
        (1..=limits::LOAD_PARALLEL_MAX).contains(&workers),
        "`--parallel` must be from 1 to {}",
        limits::LOAD_PARALLEL_MAX
    );
    let rate_good = arguments.rate.is_none_or(|rate| rate > 0.0 && rate.is_finite());
    ensure!(rate_good, "`--rate` must be above 0");
    let count = arguments.count.unwrap_or(limits::LOAD_REQUESTS_MAX);
    let duration = arguments.duration.unwrap_or(limits::DURATION_MAX);
    let start = Instant::now();
    let (observations, mut observed) = mpsc::channel(limits::LOAD_OBSERVATIONS_MAX);
    let tickets = Arc::new(AtomicU64::new(count.min(limits::LOAD_REQUESTS_MAX)));
    let finished = Arc::new(Barrier::new(workers));
    let mut tasks = JoinSet::new();
    for number in 0..workers {
        let worker = LoadWorker {
            number,
            arguments: arguments.clone(),
            start,
            requests_left: Arc::clone(&tickets),
            finished: Arc::clone(&finished),
            observations: observations.clone(),
            connection: None,
            message_client: None,
        };
        tasks.spawn(worker.run());
    }
    drop(observations);
    let mut report = LoadReport::default();
    let mut interrupted = pin!(interrupted);
    let mut deadline = pin!(sleep(duration));
    loop {
        tokio::select! {
            observation = observed.recv() => match observation {
                Some(observation) => report.observe(observation),
                None => break,
            },
            () = &mut interrupted => break,
            () = &mut deadline => break,
        }
    }
    // A request still in flight counts as neither a failure nor a success.
    tasks.shutdown().await;
    while let Some(observation) = observed.recv().await {
        report.observe(observation);
    }
    report.finish(start.elapsed());
    Ok(report)
}

struct LoadWorker {
    number: usize,
    arguments: Arguments,
    start: Instant,
    requests_left: Arc<AtomicU64>,
    finished: Arc<Barrier>,
    observations: mpsc::Sender<Observation>,
    connection: Option<DemoConnection>,
    message_client: Option<MessageClient>,
}

impl LoadWorker {
    async fn run(mut self) {
        let mut ticker = self.arguments.rate.map(|rate| {
            // Stagger the workers, so that they do not start with a burst.
            let first = self.start + Duration::from_secs_f64(self.number as f64 / rate);
            let period = Duration::from_secs_f64(self.arguments.parallel as f64 / rate);
            let mut ticker = interval_at(first, period);
            ticker.set_missed_tick_behavior(MissedTickBehavior::Delay);
            ticker
        });
        while claim_request(&self.requests_left) {
            if let Some(ticker) = &mut ticker {
                ticker.tick().await;
            }
            let sent = Instant::now();
            let outcome = self.request().await.unwrap_or_else(RequestOutcome::Failed);
            let has_failed = matches!(outcome, RequestOutcome::Failed(_));
            let observation =
                Observation { at: self.start.elapsed(), latency: sent.elapsed(), outcome };
            if self.observations.send(observation).await.is_err() {
                return;
            }
            if self.arguments.progress {
                _ = writeln!(std::io::stdout());
            }
            if has_failed && self.arguments.rate.is_none() {
                sleep(limits::LOAD_FAILURE_DELAY).await;
            }
        }
        if self.arguments.connections == ConnectionMode::Hold {
            self.finished.wait().await;
        }
    }

    /// Sends one message and reads the response.
    async fn send_message(&mut self) -> Result<RequestOutcome, RequestFailure> {
        let Arguments { url, client, udp, connections, .. } = &self.arguments;
        let mut sender = match self.message_client.take() {
            Some(sender) => sender,
            None if *udp => MessageClient::udp(url, *client).await?,
            None => MessageClient::websocket(url, *client).await?,
        };
        let response = sender.request().await?;
        self.message_client = Some(sender).filter(|_| *connections != ConnectionMode::Fresh);
        Ok(RequestOutcome::Good(Responder::from_body(&response, response.len() as u64)))
    }

    /// Sends one request. After a failure the connection is closed.
    async fn request(&mut self) -> Result<RequestOutcome, RequestFailure> {
        if self.arguments.udp || self.arguments.websocket {
            return self.send_message().await;
        }
        let Arguments { url, client, grpc, connections, .. } = &self.arguments;
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None if *grpc => DemoConnection::open_http2(url, *client).await?,
            None => DemoConnection::open(url, *client).await?,
        };
        let response = timeout(limits::REQUEST_TIMEOUT, connection.get(url, &[])).await;
        let outcome = read_outcome(response.unwrap_or(Err(RequestFailure::Timeout))?).await?;
        self.connection = Some(connection).filter(|_| *connections != ConnectionMode::Fresh);
        Ok(outcome)
    }
}

fn claim_request(tickets: &AtomicU64) -> bool {
    tickets.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1)).is_ok()
}

/// Returns the first line of an error response's body.
fn reason(body: &[u8]) -> String {
    String::from_utf8_lossy(body).lines().next().unwrap_or_default().to_owned()
}

async fn read_outcome(response: Response<Incoming>) -> Result<RequestOutcome, RequestFailure> {
    let status = response.status().as_u16();
    let header = |name: &str| response.headers().get(name).and_then(|value| value.to_str().ok());
    let expected = header(CHECKSUM_HEADER).map(str::to_owned);
    let is_grpc = header("content-type") == Some(grpc::CONTENT_TYPE);
    let is_json = header("content-type") == Some("application/json");
    let mut grpc_status = header("grpc-status").map(str::to_owned);
    let mut body = response.into_body();
    let mut checksum = crc32fast::Hasher::new();
    let mut size = 0;
    let mut prefix = Vec::new();
    let prefix_max = match status {
        400.. => limits::LOAD_REASON_BYTES_MAX,
        _ if is_json || is_grpc => limits::BODY_BYTES_MAX,
        _ => 0,
    };
    loop {
        let frame = match timeout(limits::REQUEST_TIMEOUT, body.frame()).await {
            Ok(Some(Ok(frame))) => frame,
            Ok(None) => break,
            Ok(Some(Err(_))) => return Err(RequestFailure::CutShort),
            Err(_) => return Err(RequestFailure::Timeout),
        };
        if let Some(trailers) = frame.trailers_ref() {
            let status = trailers.get("grpc-status").and_then(|value| value.to_str().ok());
            grpc_status = status.map(str::to_owned);
        }
        let Some(data) = frame.data_ref() else { continue };
        size += data.len() as u64;
        if expected.is_some() {
            checksum.update(data);
        }
        prefix.extend_from_slice(&data[..data.len().min(prefix_max.saturating_sub(prefix.len()))]);
    }
    if status >= 400 {
        return Ok(RequestOutcome::Refused { status, reason: reason(&prefix) });
    }
    if expected.is_some_and(|expected| expected != format!("{:016x}", checksum.finalize())) {
        return Err(RequestFailure::WrongBytes);
    }
    if is_grpc && grpc_status.as_deref() != Some("0") {
        let reason = format!("gRPC status {}", grpc_status.unwrap_or_default());
        return Ok(RequestOutcome::Refused { status, reason });
    }
    let payload = if is_grpc { grpc::decode(&prefix).unwrap_or_default() } else { prefix };
    Ok(RequestOutcome::Good(Responder::from_body(&payload, size)))
}

#[cfg(test)]
mod tests;
