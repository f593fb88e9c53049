//! Flow control between two real endpoints.

use futures::FutureExt;
use rialto_gateway_io::memory::MemoryBudget;

use super::*;

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;

#[tokio::test]
async fn stalled_readers_stay_within_the_budget_and_do_not_block_others() {
    on_each_transport(async |transport| {
        let budget = MemoryBudget::new(16 * MIB);
        let (outbound, inbound) =
            connect_with_versions(transport, [TunnelVersion::V2; 2], &budget).await;
        let mut stalled = Vec::new();
        let mut unread = 0;
        for _ in 0..200 {
            let mut flow = Flow::open(&outbound, &inbound).await;
            flow.download(100 * KIB).await;
            unread += flow.write_until_blocked();
            stalled.push(flow);
        }
        Flow::open(&outbound, &inbound).await.download(MIB).await;
        unread += stalled.iter_mut().map(Flow::write_until_blocked).sum::<usize>();
        assert!(unread < 16 * MIB, "{transport}: {unread}");
        assert!(
            unread <= budget.usage().used + 201 * 16 * KIB,
            "{transport}: {unread}, {budget:?}"
        );
        drop(stalled);
        outbound.close("done");
        assert_eq!(budget.usage().used, 0, "{transport}");
    })
    .await;
}

#[tokio::test]
async fn flows_make_progress_when_the_budget_is_used_up() {
    on_each_transport(async |transport| {
        let budget = MemoryBudget::new(16 * MIB);
        let _all = budget.reserve(16 * MIB);
        let (outbound, inbound) =
            connect_with_versions(transport, [TunnelVersion::V2; 2], &budget).await;
        Flow::open(&outbound, &inbound).await.download(MIB).await;
    })
    .await;
}

#[tokio::test]
async fn a_writer_without_credit_learns_that_its_reader_left() {
    on_each_transport(async |transport| {
        let (outbound, inbound) = connected(transport).await;
        let Flow { outbound, inbound: (mut send, _recv) } = Flow::open(&outbound, &inbound).await;
        let write = send.write_chunk(vec![0; 64 * MIB].into());
        let (written, ()) = tokio::join!(biased; write, async { drop(outbound) });
        assert!(matches!(written, Err(StreamError::Stopped(_))), "{written:?}");
    })
    .await;
}

#[tokio::test]
async fn a_stalled_reader_learns_that_its_writer_reset() {
    on_each_transport(async |transport| {
        let (outbound, inbound) = connected(transport).await;
        let mut flow = Flow::open(&outbound, &inbound).await;
        flow.download(KIB).await;
        flow.write_until_blocked();
        let reset = async { flow.inbound.0.reset(ResetCode::Reset) };
        let (error, ()) = tokio::join!(biased; flow.outbound.1.reset_by_peer(), reset);
        assert!(matches!(error, StreamError::Reset(ResetCode::Reset)), "{transport}: {error:?}");
    })
    .await;
}

#[tokio::test]
async fn version_1_is_negotiated_with_an_older_peer_whichever_side_dials() {
    on_each_transport(async |transport| {
        for versions in
            [[TunnelVersion::V1, TunnelVersion::V2], [TunnelVersion::V2, TunnelVersion::V1]]
        {
            let (outbound, inbound) =
                connect_with_versions(transport, versions, &MemoryBudget::default()).await;
            let mut flow = Flow::open(&outbound, &inbound).await;
            // More than version 2 allows without a reader.
            flow.inbound.0.write_chunk(vec![0; MIB].into()).await.expect("fits the fixed window");
            Flow::open(&outbound, &inbound).await.download(6 * MIB).await;
        }
    })
    .await;
}

#[tokio::test]
async fn the_window_for_an_older_peer_grows_to_cover_its_stalled_readers() {
    let budget = MemoryBudget::default();
    let (outbound, inbound) =
        connect_with_versions(TransportKind::Quic, [TunnelVersion::V2, TunnelVersion::V1], &budget)
            .await;
    let mut stalled = Vec::new();
    // These writes complete only when the window has grown from 4 MiB to 12 MiB.
    for _ in 0..4 {
        let mut flow = Flow::open(&outbound, &inbound).await;
        flow.download(64 * KIB).await;
        flow.inbound.0.write_chunk(vec![0; 3 * MIB].into()).await.expect("writes");
        // As a relay does while its reader has stalled.
        let Flow { outbound: (send, mut recv), inbound } = flow;
        stalled.push((send, inbound, tokio::spawn(async move { recv.reset_by_peer().await })));
    }
    Flow::open(&outbound, &inbound).await.download(64 * KIB).await;
    assert!(budget.usage().used >= 8 * MIB, "{budget:?}");
}

#[tokio::test]
async fn writers_that_wait_for_the_send_window_take_turns() {
    const WRITERS: usize = 40;
    let (outbound, inbound) = connect_with_versions(
        TransportKind::Quic,
        [TunnelVersion::V1; 2],
        &MemoryBudget::default(),
    )
    .await;
    let (wrote, mut order) = tokio::sync::mpsc::channel(3 * WRITERS);
    let mut flows = Vec::new();
    for _ in 0..=WRITERS {
        flows.push(Flow::open(&outbound, &inbound).await);
    }
    let mut small = flows.pop().expect("one more");
    flows[0].write_until_blocked();
    let written = small.inbound.0.write_chunk("small".into()).now_or_never();
    assert!(matches!(written, Some(Ok(()))), "a small write does not wait: {written:?}");
    let mut tasks = tokio::task::JoinSet::new();
    for (number, mut flow) in flows.into_iter().enumerate() {
        let wrote = wrote.clone();
        tasks.spawn(async move {
            let reads = async { while let Ok(Some(_)) = flow.outbound.1.read_chunk().await {} };
            let writes = async {
                while flow.inbound.0.write_chunks(&mut [vec![0; MIB].into()]).await.is_ok() {
                    let _ = wrote.try_send(number);
                }
            };
            tokio::join!(reads, writes);
        });
    }
    let mut served = std::collections::BTreeSet::new();
    for _ in 0..3 * WRITERS {
        served.insert(order.recv().await.expect("they go on"));
        if served.len() == WRITERS {
            return;
        }
    }
    panic!("only {served:?} have written");
}

/// Both ends of a stream that the dialling side opened.
struct Flow {
    outbound: (SendStream, RecvStream),
    inbound: (SendStream, RecvStream),
}

impl Flow {
    async fn open(outbound: &TunnelConnection, inbound: &TunnelConnection) -> Self {
        let mut outbound = outbound.open().await.expect("opens");
        outbound.0.write_chunk("request".into()).await.expect("writes");
        Self { outbound, inbound: inbound.accept().await.expect("accepts") }
    }

    async fn download(&mut self, bytes: usize) {
        let read = async {
            let mut left = bytes;
            while left > 0 {
                left -= self.outbound.1.read_chunk().await.expect("reads").expect("is open").len();
            }
        };
        let (written, ()) = tokio::join!(self.inbound.0.write_chunk(vec![0; bytes].into()), read);
        written.expect("writes");
    }

    /// Writes as much as the stream accepts without blocking, and returns the byte count.
    fn write_until_blocked(&mut self) -> usize {
        let write = || self.inbound.0.write_chunks(&mut [vec![0; 64 * KIB].into()]).now_or_never();
        std::iter::from_fn(write).map(|written| written.expect("writes").bytes).sum()
    }
}

/// A connection whose dialling side has this budget.
async fn connect_with_versions(
    transport: TransportKind,
    [outbound, inbound]: [TunnelVersion; 2],
    budget: &MemoryBudget,
) -> (TunnelConnection, TunnelConnection) {
    let authority = Authority::new();
    let bind = |name, version_max, budget| {
        let any = (Ipv4Addr::LOCALHOST, 0).into();
        let quic = quic::QuicOptions { version_max, budget, ..quic::QuicOptions::new(any) };
        let settings = TunnelOptions {
            transports: transport.into(),
            quic: quic.clone(),
            ..TunnelOptions::new(quic.listen)
        };
        TunnelEndpoint::bind(&settings, &authority.tls(name)).expect("binds")
    };
    let outbound = bind("east.rialto", outbound, budget.clone());
    connect(&outbound, &bind("west.rialto", inbound, MemoryBudget::default())).await
}
