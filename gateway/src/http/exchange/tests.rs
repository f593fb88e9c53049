mod stalls;

use std::cell::Cell;
use std::collections::VecDeque;
use std::io;

use bytes::Bytes;
use rialto_gateway_tunnel::header::RefusalCode;

use super::*;

const GET: &str = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";
const POST: &str = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\n\r\n";
const CHUNKED: &str = "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n";
const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi";

#[tokio::test]
async fn a_response_is_relayed_and_its_connection_stays_reusable() {
    let mut case = Case::new(GET, [Step::Bytes(OK)]);
    let response = case.run().await.expect("a response");
    let clean = Response {
        is_denial: false,
        status: 200,
        grpc_status: None,
        body_bytes: 2,
        keep_alive: true,
        is_reusable: true,
    };
    assert_eq!(response, clean);
    assert_eq!(case.client.text(), "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi");
    assert_eq!(case.upstream_sink.text(), GET);
    assert!(!case.client.is_finished, "another request may follow");
}

#[tokio::test]
async fn extra_bytes_after_a_response_never_reach_the_client() {
    for response in [
        "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhiHTTP/1.1 200 OK\r\n\r\nevil",
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\nevil",
        "HTTP/1.1 204 No Content\r\n\r\nevil",
    ] {
        let mut case = Case::new(GET, [Step::Bytes(response)]);
        let found = case.run().await.expect("a response");
        assert!(!found.is_reusable, "{response:?}");
        assert!(!case.client.text().contains("evil"), "{response:?}");
    }
    let head = GET.replace("GET", "HEAD");
    let mut case = Case::new(&head, [Step::Bytes(OK)]);
    assert!(!case.run().await.expect("a response").is_reusable);
    assert!(!case.client.text().ends_with("hi"));
    let mut case = Case::new(&head, [Step::Bytes(OK.trim_end_matches("hi"))]);
    assert!(!case.run().await.expect("a response").is_reusable, "the body may come later");
}

#[tokio::test]
async fn a_close_delimited_body_closes_both_connections() {
    let steps = [Step::Bytes("HTTP/1.1 200 OK\r\n\r\nso"), Step::Bytes(" long"), Step::End];
    let mut case = Case::new(GET, steps);
    let response = case.run().await.expect("a response");
    assert!(!response.keep_alive && !response.is_reusable);
    assert_eq!(case.client.text(), "HTTP/1.1 200 OK\r\nconnection: close\r\n\r\nso long");
}

#[tokio::test]
async fn an_http10_client_gets_an_unchunked_body() {
    let steps =
        [Step::Bytes("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n")];
    let mut case = Case::new("GET / HTTP/1.0\r\n\r\n", steps);
    let response = case.run().await.expect("a response");
    assert!(!response.keep_alive && response.is_reusable);
    assert_eq!(case.client.text(), "HTTP/1.1 200 OK\r\nconnection: close\r\n\r\nhi");
}

#[tokio::test]
async fn interim_responses_are_forwarded_up_to_a_limit() {
    let hints = "HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\n";
    let steps = [Step::Bytes("HTTP/1.1 100 Continue\r\n\r\n"), Step::Bytes(hints), Step::Bytes(OK)];
    let mut case = Case::new(GET, steps);
    case.run().await.expect("a response");
    let expect = format!("HTTP/1.1 100 Continue\r\n\r\n{hints}{OK}");
    assert_eq!(case.client.text(), expect);

    let endless = hints.repeat(limits::HTTP_INTERIM_RESPONSES_MAX as usize + 1);
    let mut case = Case::new(GET, [Step::Bytes(&endless), Step::Bytes(OK)]);
    let failure = case.run().await.expect_err("too many");
    assert_eq!(failure, ExchangeError::BadResponse(CodecError::TooManyInterim));
}

#[tokio::test]
async fn an_ambiguous_response_reaches_no_client() {
    let both = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n";
    let mut case = Case::new(GET, [Step::Bytes(both)]);
    let failure = case.run().await.expect_err("ambiguous");
    assert_eq!(failure, ExchangeError::BadResponse(CodecError::LengthWithChunked));
    assert_eq!(case.client.text(), "");
}

#[tokio::test]
async fn upstream_failures_are_classified_by_response_progress() {
    let head = "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n";
    let half = &format!("{head}hi");
    let interrupted =
        |gap| ExchangeError::Interrupted { status: 200, truncation: gap, timed_out: false };
    let cases: [(&[Step<'_>], ExchangeError); 9] = [
        (&[Step::End], ExchangeError::NoResponse),
        (&[Step::Break], ExchangeError::NoResponse),
        (
            &[Step::Bytes("HTTP/1.1 2"), Step::End],
            ExchangeError::BadResponse(CodecError::Truncated),
        ),
        // The client can still get an error response while nothing has been sent to it.
        (&[Step::Bytes(head), Step::End], ExchangeError::BadResponse(CodecError::Truncated)),
        (&[Step::Bytes(half), Step::End], interrupted(Truncation::Detectable)),
        (&[Step::Bytes(half), Step::Break], interrupted(Truncation::Detectable)),
        (&[Step::Bytes(half), Step::Pause, Step::End], interrupted(Truncation::Detectable)),
        (
            &[Step::Bytes("HTTP/1.1 200 OK\r\n\r\nhi"), Step::Pause, Step::Break],
            interrupted(Truncation::NeedsReset),
        ),
        (
            &[
                Step::Bytes("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi"),
                Step::Pause,
                Step::Bytes("x"),
            ],
            interrupted(Truncation::Detectable),
        ),
    ];
    for (steps, expect) in cases {
        let mut case = Case::new(GET, steps.iter().copied());
        assert_eq!(case.run().await, Err(expect), "{steps:?}");
    }
}

#[tokio::test]
async fn data_sent_before_an_upstream_failure_reaches_the_client() {
    let head = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n1\n\r\n";
    for end in [Step::End, Step::Break] {
        let steps = [Step::Bytes(head), Step::Pause, Step::Bytes("2\r\n2\n\r\n"), end];
        let mut case = Case::new(GET, steps);
        let failure = case.run().await.expect_err("no last chunk");
        assert_eq!(
            failure,
            ExchangeError::Interrupted {
                status: 200,
                truncation: Truncation::Detectable,
                timed_out: false
            }
        );
        assert_eq!(case.client.text(), format!("{head}2\r\n2\n\r\n"), "{end:?}");
    }
}

#[tokio::test]
async fn a_refusal_is_returned_with_nothing_delivered_to_the_client() {
    let refusal = StreamRefusal::new(RefusalCode::NoEndpoint, "nobody");
    let mut case = Case::new(GET, []);
    case.upstream.accepts = Accepts::Refuses(refusal.clone());
    assert_eq!(case.run().await, Err(ExchangeError::Refused(refusal)));
    let mut case = Case::new(GET, []);
    case.upstream.accepts = Accepts::Breaks;
    assert_eq!(case.run().await, Err(ExchangeError::NotAccepted));
    let mut case = Case::new(GET, []);
    case.upstream.accepts = Accepts::Resets;
    assert_eq!(case.run().await, Err(ExchangeError::NoResponse));
    assert_eq!(case.client.text(), "");
}

#[tokio::test]
async fn an_accept_timeout_aborts_only_if_there_is_another_upstream() {
    let mut case = Case::new(GET, []);
    case.upstream.accepts = Accepts::Never;
    assert_eq!(case.run_with(Some(SILENT_PEER)).await, Err(ExchangeError::AcceptTimedOut));

    let count = Cell::new(0);
    let asked = || {
        count.set(count.get() + 1);
        count.get() == 3
    };
    let silence = AcceptTimeout { on_timeout: &asked, ..SILENT_PEER };
    assert_eq!(case.run_with(Some(silence)).await, Err(ExchangeError::AcceptTimedOut));
    assert_eq!(count.get(), 3);
}

#[tokio::test(start_paused = true)]
async fn an_accepted_request_leaves_a_stalled_tunnel_only_before_its_response() {
    let stalled = AcceptTimeout { wait_max: SILENCE, time_until_stalled: &|| None, ..SILENT_PEER };
    let steps = [Step::Silence, Step::Bytes(OK)];
    assert_eq!(
        Case::new(GET, steps).run_with(Some(stalled)).await,
        Err(ExchangeError::AcceptTimedOut)
    );
    let nowhere_else = AcceptTimeout { on_timeout: &|| false, ..stalled };
    Case::new(GET, steps).run_with(Some(nowhere_else)).await.expect("it waits");
    let begun = [Step::Bytes(OK.trim_end_matches('i')), Step::Silence, Step::Bytes("i")];
    Case::new(GET, begun).run_with(Some(stalled)).await.expect("it waits");
}

#[tokio::test(start_paused = true)]
async fn only_a_route_timeout_limits_response_time() {
    let begun = "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nhi";
    let steps = [Step::Silence, Step::Bytes(begun), Step::Silence, Step::Bytes("ho")];
    let mut case = Case::new(GET, steps);
    assert_eq!(case.run().await.expect("a response").body_bytes, 4);

    let mut case = Case::new(GET, steps);
    case.time_max = Some(SILENCE / 2);
    assert_eq!(case.run().await, Err(ExchangeError::TimedOut));
    let mut case = Case::new(GET, steps);
    case.time_max = Some(SILENCE * 3 / 2);
    let interrupted = ExchangeError::Interrupted {
        status: 200,
        truncation: Truncation::Detectable,
        timed_out: true,
    };
    assert_eq!(case.run().await, Err(interrupted));
}

#[tokio::test(start_paused = true)]
async fn a_deferred_acceptance_is_sent_with_the_response_or_after_a_delay() {
    for (steps, releases) in [(&[Step::Bytes(OK)][..], 0), (&[Step::Silence, Step::Bytes(OK)], 1)] {
        let mut case = Case::new(GET, steps.iter().copied());
        case.client.is_holding = true;
        case.run().await.expect("a response");
        assert_eq!(case.client.releases, releases);
    }
}

#[tokio::test(start_paused = true)]
async fn an_exchange_ends_when_the_client_disconnects() {
    let begun = "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nhi";
    for steps in [&[Step::Wait][..], &[Step::Bytes(begun), Step::Wait]] {
        let mut case = Case::new(GET, steps.iter().copied());
        case.client.is_abandoned = true;
        assert_eq!(case.run().await, Err(ExchangeError::ClientGone));
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_may_pause_reading_indefinitely() {
    let mut case = Case::new(GET, [Step::Bytes(OK)]);
    case.client.is_slow = true;
    assert_eq!(case.run().await.expect("a response").body_bytes, 2);
}

#[tokio::test]
async fn a_malformed_body_ends_the_request() {
    let mut case = Case::new(CHUNKED, [Step::Wait]);
    case.content = vec![Step::Bytes("2\r\nhi\r\n"), Step::Bytes("x")];
    assert_eq!(case.run().await, Err(ExchangeError::BadRequest(CodecError::ChunkSize)));
    let mut case = Case::new(POST, [Step::Wait]);
    case.content = vec![Step::Bytes("hi"), Step::End];
    assert_eq!(case.run().await, Err(ExchangeError::BadRequest(CodecError::Truncated)));
    let mut case = Case::new(POST, [Step::Wait]);
    case.content = vec![Step::Bytes("hi"), Step::Wait];
    case.limits.body_idle_timeout = Duration::from_millis(1);
    assert_eq!(case.run().await, Err(ExchangeError::SlowRequest));
    let mut case = Case::new(POST, [Step::Wait]);
    case.content = vec![Step::Break];
    assert_eq!(case.run().await, Err(ExchangeError::ClientGone));
}

#[tokio::test(start_paused = true)]
async fn an_early_refusal_closes_both_connections() {
    let refusal = OK.replace("200 OK", "413 Content Too Large");
    let mut case = Case::new(POST, [Step::Bytes(&refusal)]);
    case.content = vec![Step::Bytes("hi"), Step::Wait];
    let response = case.run().await.expect("a response");
    assert!(!response.keep_alive && !response.is_reusable);
    assert!(case.client.text().contains("connection: close\r\n"));
}

#[tokio::test]
async fn an_upstream_that_stops_reading_may_still_respond() {
    let mut case = Case::new(POST, [Step::Bytes(OK)]);
    case.upstream_sink.is_broken = true;
    case.content = vec![Step::Bytes("body")];
    let response = case.run().await.expect("a response");
    assert_eq!((response.status, response.is_reusable), (200, false));
}

#[tokio::test]
async fn available_data_is_sent_in_one_write() {
    let head = "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n";
    let mut case = Case::new(POST, [Step::Bytes(head), Step::Bytes("an"), Step::Bytes("sw")]);
    case.content = vec![Step::Bytes("bo"), Step::Bytes("dy")];
    case.run().await.expect("a response");
    assert_eq!((case.upstream_sink.writes, case.client.writes), (1, 1));

    let mut case = Case::new(POST, [Step::Bytes(head), Step::Pause, Step::Bytes("answ")]);
    case.content = vec![Step::Bytes("bo"), Step::Pause, Step::Bytes("dy")];
    case.run().await.expect("a response");
    assert_eq!((case.upstream_sink.writes, case.client.writes), (2, 2), "nobody is waited for");
}

#[tokio::test]
async fn a_retry_resends_the_whole_request() {
    let head = parse(POST);
    let mut client_source = Script::new([Step::Bytes("bo"), Step::Bytes("dyGET /next")]);
    let mut request = ProxyRequest::new(&mut client_source, head.framing());
    let options = RequestOptions::new(&head, RequestLimits::default());
    let options = options.for_attempt(None);
    let timer = pin!(LazyAlarm::timer());
    let mut alarm = LazyAlarm::new(timer);
    for steps in [vec![Step::End], vec![Step::Bytes(OK)]] {
        let mut upstream = Script::new(steps);
        let mut sink = Written::default();
        let mut client = Written::default();
        let upstream = (&mut upstream, &mut sink);
        let _ = run(Some(&head), &mut request, upstream, &mut client, &options, &mut alarm).await;
        assert_eq!(sink.text(), format!("{POST}body"));
    }
    assert!(request.is_consumed() && request.can_replay());
    assert_eq!(request.body_bytes(), 4);
    assert_eq!(client_source.steps.pop_front().map(|step| step.text()), Some("GET /next".into()));
}

#[tokio::test]
async fn reads_stop_at_the_replay_limit_until_the_upstream_accepts() {
    let chunk = "x".repeat(limits::HTTP_READ_BYTES_MAX);
    let head = format!("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: {}\r\n\r\n", 8 * chunk.len());
    let mut case = Case::new(&head, []);
    case.content = vec![Step::Bytes(&chunk); 8];
    case.upstream.accepts = Accepts::Never;
    assert_eq!(case.run_with(Some(SILENT_PEER)).await, Err(ExchangeError::AcceptTimedOut));
    let sent = case.upstream_sink.bytes.len() - head.len();
    assert!(sent > 0 && sent <= limits::REPLAY_BYTES_MAX, "{sent}");
}

const SILENT_PEER: AcceptTimeout<'static> = AcceptTimeout {
    time_max: BRIEF,
    replies: &|| 0,
    ping: &|| (),
    wait_max: limits::FLOW_OPEN_TIME_MAX,
    time_until_stalled: &|| Some(limits::PEER_SILENCE_MIN),
    on_timeout: &|| true,
};
const BRIEF: Duration = Duration::from_millis(1);
/// A duration on the paused clock that exceeds all of the gateway's own timeouts.
const SILENCE: Duration = Duration::from_secs(600);

/// A test case: one request, the upstream's behaviour, and the result.
struct Case<'a> {
    head: String,
    content: Vec<Step<'a>>,
    upstream: Script,
    upstream_sink: Written,
    client: Written,
    limits: RequestLimits,
    time_max: Option<Duration>,
}

impl<'a> Case<'a> {
    fn new(head: &str, steps: impl IntoIterator<Item = Step<'a>>) -> Self {
        Self {
            head: head.into(),
            content: Vec::new(),
            upstream: Script::new(steps),
            upstream_sink: Written::default(),
            client: Written::default(),
            limits: RequestLimits::default(),
            time_max: None,
        }
    }

    async fn run(&mut self) -> Result<Response, ExchangeError> {
        self.run_with(None).await
    }

    async fn run_with(
        &mut self,
        silence: Option<AcceptTimeout<'_>>,
    ) -> Result<Response, ExchangeError> {
        let head = parse(&self.head);
        let mut source = Script::new(self.content.iter().copied());
        let mut request = ProxyRequest::new(&mut source, head.framing());
        let deadline = self.time_max.map(|time| Instant::now() + time);
        let is_acceptance_held = self.client.is_holding;
        let options = RequestOptions::new(&head, self.limits);
        let options = ExchangeOptions {
            accept_timeout: silence,
            is_accept_deferred: is_acceptance_held,
            ..options.for_attempt(deadline)
        };
        let upstream = (&mut self.upstream, &mut self.upstream_sink);
        let timer = pin!(LazyAlarm::timer());
        let mut alarm = LazyAlarm::new(timer);
        run(Some(&head), &mut request, upstream, &mut self.client, &options, &mut alarm).await
    }
}

fn parse(head: &str) -> RequestHead {
    RequestHead::parse(Bytes::copy_from_slice(head.as_bytes())).expect("a valid head")
}

#[derive(Debug, Clone, Copy)]
enum Step<'a> {
    Bytes(&'a str),
    /// The next step runs after a short delay.
    Pause,
    /// The next step runs after `SILENCE`.
    Silence,
    End,
    Break,
    /// Blocks forever.
    Wait,
}

#[derive(Debug)]
enum Owned {
    SilenceUntil(Instant),
    Bytes(Bytes),
    Pause,
    Silence,
    End,
    Break,
    Wait,
}

impl Owned {
    fn text(&self) -> String {
        let Self::Bytes(bytes) = self else { return String::new() };
        String::from_utf8_lossy(bytes).into_owned()
    }
}

#[derive(Debug)]
enum Accepts {
    AtOnce,
    Never,
    Refuses(StreamRefusal),
    Breaks,
    Resets,
}

/// A source that follows a script.
#[derive(Debug)]
struct Script {
    steps: VecDeque<Owned>,
    accepts: Accepts,
}

impl Script {
    fn new<'a>(steps: impl IntoIterator<Item = Step<'a>>) -> Self {
        let own = |step| match step {
            Step::Bytes(text) => Owned::Bytes(Bytes::copy_from_slice(str::as_bytes(text))),
            Step::Pause => Owned::Pause,
            Step::Silence => Owned::Silence,
            Step::End => Owned::End,
            Step::Break => Owned::Break,
            Step::Wait => Owned::Wait,
        };
        Self { steps: steps.into_iter().map(own).collect(), accepts: Accepts::AtOnce }
    }
}

impl ChunkSource for Script {
    async fn read(&mut self, chunks: &mut Chunks) -> io::Result<bool> {
        loop {
            match self.steps.front() {
                Some(Owned::Pause) => {
                    self.steps.pop_front();
                    tokio::task::yield_now().await;
                }
                Some(Owned::Silence) => {
                    self.steps[0] = Owned::SilenceUntil(Instant::now() + SILENCE)
                }
                Some(Owned::SilenceUntil(end)) => {
                    tokio::time::sleep_until(*end).await;
                    self.steps.pop_front();
                }
                Some(Owned::Bytes(_) | Owned::End | Owned::Break | Owned::Wait) | None => break,
            }
        }
        match self.steps.pop_front() {
            Some(Owned::Bytes(bytes)) => {
                chunks.push(bytes);
                Ok(true)
            }
            Some(Owned::End) => Ok(false),
            Some(Owned::Break) => Err(io::ErrorKind::ConnectionReset.into()),
            Some(Owned::Wait | Owned::Pause | Owned::Silence | Owned::SilenceUntil(_)) | None => {
                std::future::pending().await
            }
        }
    }

    fn unread(&mut self, chunk: Bytes) {
        if !chunk.is_empty() {
            self.steps.push_front(Owned::Bytes(chunk));
        }
    }

    fn has_unread(&self) -> bool {
        matches!(self.steps.front(), Some(Owned::Bytes(_)))
    }

    async fn wait_accepted(&mut self) -> Result<(), AcceptError> {
        match &self.accepts {
            Accepts::AtOnce => Ok(()),
            Accepts::Never => std::future::pending().await,
            Accepts::Refuses(refusal) => Err(AcceptError::Refused(refusal.clone())),
            Accepts::Breaks => Err(AcceptError::Broken),
            Accepts::Resets => Err(AcceptError::Reset),
        }
    }
}

/// A sink that records what is written to it.
#[derive(Debug, Default)]
struct Written {
    bytes: Vec<u8>,
    writes: usize,
    is_finished: bool,
    is_broken: bool,
    is_slow: bool,
    is_abandoned: bool,
    is_holding: bool,
    releases: usize,
}

impl Written {
    fn text(&self) -> String {
        String::from_utf8_lossy(&self.bytes).into_owned()
    }
}

impl ChunkSink for Written {
    async fn write(&mut self, chunks: &mut Chunks) -> io::Result<()> {
        if self.is_slow {
            tokio::time::sleep(10 * SILENCE).await;
        }
        if self.is_broken {
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        self.writes += 1;
        while let Some(chunk) = chunks.pop() {
            self.bytes.extend_from_slice(&chunk);
        }
        Ok(())
    }

    fn finish(&mut self) {
        self.is_finished = true;
    }

    fn is_closed(&mut self) -> bool {
        self.is_abandoned
    }

    async fn flush_deferred(&mut self) -> io::Result<bool> {
        self.releases += usize::from(self.is_holding);
        Ok(std::mem::take(&mut self.is_holding))
    }
}

impl Default for RequestLimits {
    fn default() -> Self {
        Self::from(&config::HttpConfig::default())
    }
}
