use std::io::IoSlice;
use std::task::Waker;

use proptest::prelude::*;

use super::super::frame::{DecodedFrame, TlsFrameDecoder};
use super::super::record::SLICES;
use super::*;

/// Two sides of one connection, without a socket between them.
struct Pair {
    flows: [Mux; 2],
    decoders: [TlsFrameDecoder; 2],
    budget: MemoryBudget,
    record_bytes: usize,
}

const OUTBOUND: usize = 0;
const INBOUND: usize = 1;

impl Pair {
    fn new() -> Self {
        Self::of(TunnelVersion::V2)
    }

    fn of(version: TunnelVersion) -> Self {
        let budget = MemoryBudget::default();
        let flows = [true, false].map(|has_dialled| Mux::new(has_dialled, version, &budget));
        Self { flows, decoders: Default::default(), budget, record_bytes: usize::MAX }
    }

    /// Writes until the peer's credit is used up; returns how much that was.
    fn write_until_blocked(&mut self, side: usize, id: u32) -> usize {
        let writes = std::iter::repeat_with(|| {
            self.settle();
            self.write(side, id, 256 * 1024)
        });
        writes.take_while(|written| *written > 0).sum()
    }

    fn open(&mut self, side: usize) -> u32 {
        let opened = self.flows[side].poll_open(&context());
        let Poll::Ready(Ok(id)) = opened else { panic!("{opened:?}") };
        id
    }

    /// Returns the number of bytes accepted.
    fn write(&mut self, side: usize, id: u32, length: usize) -> usize {
        let mut chunks = [Bytes::from(vec![7; length])];
        match self.flows[side].poll_write(id, &context(), &mut chunks) {
            Poll::Ready(written) => written.expect("open").bytes,
            Poll::Pending => 0,
        }
    }

    /// Reads the available data, up to `most` chunks, and returns the byte count. Returns `None` at
    /// the end of the stream.
    fn read(&mut self, side: usize, id: u32, most: usize) -> Option<usize> {
        let mut room = vec![Bytes::new(); most];
        match self.flows[side].poll_read(id, &context(), &mut room) {
            Poll::Ready(Ok(None) | Err(_)) => None,
            Poll::Ready(Ok(Some(_))) | Poll::Pending => Some(room.iter().map(Bytes::len).sum()),
        }
    }

    /// Reads until nothing is left; returns how much that was.
    fn read_all(&mut self, side: usize, id: u32) -> usize {
        std::iter::from_fn(|| self.read(side, id, 16).filter(|bytes| *bytes > 0)).sum()
    }

    /// Transfers one record from `side` to the other side. Returns `false` if there was nothing to
    /// send.
    fn carry(&mut self, side: usize) -> Result<bool, MuxError> {
        let mut record = RecordBuilder::default();
        record.set_target_length(self.record_bytes);
        if !self.flows[side].fill_record(&mut record) {
            return Ok(false);
        }
        let mut slices = [IoSlice::new(&[]); SLICES];
        let count = record.fill_slices(&mut slices);
        let mut bytes = Vec::with_capacity(record.length());
        slices[..count].iter().for_each(|slice| bytes.extend_from_slice(slice));
        assert_eq!(bytes.len(), record.length());
        assert!(bytes.len() <= 1 << 14, "{}", bytes.len());
        let mut rest = &bytes[..];
        while let Some(part) = self.decoders[1 - side].next(&mut rest)? {
            self.flows[1 - side].handle_frame(part)?;
        }
        Ok(true)
    }

    fn settle(&mut self) {
        while self.carry(OUTBOUND).expect("valid") | self.carry(INBOUND).expect("valid") {}
    }
}

fn context() -> Context<'static> {
    Context::from_waker(Waker::noop())
}

#[test]
fn a_small_flow_waits_for_at_most_two_records_of_bulk_data() {
    let mut pair = Pair::of(TunnelVersion::V1);
    let bulk: Vec<u32> = (0..2).map(|_| pair.open(OUTBOUND)).collect();
    for id in &bulk {
        assert_eq!(pair.write(OUTBOUND, *id, 10 << 20), limits::TLS_STREAM_QUEUE_BYTES_MAX);
    }
    let small = pair.open(OUTBOUND);
    pair.write(OUTBOUND, small, 100);
    for _ in 0..3 {
        pair.carry(OUTBOUND).expect("valid");
    }
    assert_eq!(pair.read(INBOUND, small, 9), Some(100));
}

#[test]
fn with_small_records_streams_take_short_turns() {
    let mut pair = Pair { record_bytes: 2_048, ..Pair::of(TunnelVersion::V1) };
    let [bulk, small] = [(); 2].map(|()| pair.open(OUTBOUND));
    pair.write(OUTBOUND, bulk, 100_000);
    pair.write(OUTBOUND, small, 100);
    for _ in 0..2 {
        pair.carry(OUTBOUND).expect("valid");
    }
    assert_eq!(pair.read(INBOUND, small, 9), Some(100));
    let early = pair.read_all(INBOUND, bulk);
    assert!(early < 4_096, "{early}");
    pair.settle();
    assert_eq!(early + pair.read_all(INBOUND, bulk), 100_000);
}

#[test]
fn framed_writes_stay_whole_in_small_records() {
    let mut pair = Pair { record_bytes: 2_048, ..Pair::new() };
    let id = pair.open(OUTBOUND);
    let mut written = pair.write(OUTBOUND, id, 1);
    pair.settle();
    for _ in 0..3 {
        written += pair.write(OUTBOUND, id, 1_000);
    }
    pair.carry(OUTBOUND).expect("valid");
    assert_eq!((written, pair.read_all(INBOUND, id)), (3_001, 3_001));
}

#[test]
fn a_stalled_reader_is_sent_one_window_and_does_not_block_others() {
    for (version, window) in [(TunnelVersion::V1, 1024 * 1024), (TunnelVersion::V2, 160 * 1024)] {
        let mut pair = Pair::of(version);
        let stalled = pair.open(OUTBOUND);
        let lively = pair.open(OUTBOUND);
        assert_eq!(pair.write_until_blocked(OUTBOUND, stalled), window);
        assert_eq!(pair.flows[OUTBOUND].queued_bytes, 0);
        for _ in 0..10 {
            let written = pair.write_until_blocked(OUTBOUND, lively);
            assert_eq!(pair.read_all(INBOUND, lively), written);
            assert!(written > 0);
        }
        assert_eq!(pair.read_all(INBOUND, stalled), window);
        assert!(pair.write_until_blocked(OUTBOUND, stalled) > 0);
    }
}

#[test]
fn version_1_renews_its_shared_window_while_most_of_it_is_stalled() {
    let mut window = TlsV1Window::new(&MemoryBudget::default());
    window.handle_received(limits::TLS_V1_CONNECTION_WINDOW_BYTES).expect("granted");
    assert_eq!(window.consume(1_000), Some(1_000));
}

#[test]
fn tiny_unread_chunks_are_coalesced() {
    let mut pair = Pair::new();
    let id = pair.open(OUTBOUND);
    for _ in 0..1_000 {
        pair.write(OUTBOUND, id, 1);
        pair.settle();
    }
    assert_eq!(pair.read(INBOUND, id, 1), Some(1_000));
}

#[test]
fn a_peer_that_exceeds_its_credit_or_misuses_stream_ids_is_disconnected() {
    let mut pair = Pair::new();
    let id = pair.open(OUTBOUND);
    pair.write(OUTBOUND, id, 1);
    // A sender that grants itself credit.
    pair.flows[OUTBOUND].streams.get_mut(&id).expect("open").credit.send.handle_grant(1 << 20);
    let ended = loop {
        pair.write(OUTBOUND, id, 1 << 20);
        if let Err(ended) = pair.carry(OUTBOUND) {
            break ended;
        }
    };
    assert_eq!(ended, MuxError::Credit);

    for stream in [2, id] {
        let mut pair = Pair::new();
        let data = DataHeader { stream, is_first: true, is_last: false };
        let inbound = &mut pair.flows[INBOUND];
        let ended = inbound
            .handle_frame(DecodedFrame::Data(data, b"x"))
            .and_then(|()| inbound.handle_frame(DecodedFrame::Data(data, b"x")));
        assert_eq!(ended, Err(MuxError::InvalidStream(stream)));
    }
}

#[test]
fn streams_over_the_limit_are_refused_and_leave_no_state() {
    let mut inbound = Mux::new(false, TunnelVersion::V2, &MemoryBudget::default());
    let most = 2 * limits::TUNNEL_STREAMS_MAX;
    for number in 0..most + 100 {
        let data = DataHeader { stream: 2 * number + 1, is_first: true, is_last: false };
        inbound.handle_frame(DecodedFrame::Data(data, b"x")).expect("not worth the connection");
    }
    assert_eq!(inbound.streams.len(), most as usize + 1);
    assert!(inbound.frames.len() > 100);
}

#[test]
fn opening_a_stream_waits_at_the_stream_limit() {
    let mut pair = Pair::new();
    let opened: Vec<u32> = (0..limits::TUNNEL_STREAMS_MAX).map(|_| pair.open(OUTBOUND)).collect();
    assert!(pair.flows[OUTBOUND].poll_open(&context()).is_pending());
    pair.flows[OUTBOUND].reset(opened[5], ResetCode::Cancelled);
    pair.flows[OUTBOUND].drop_sender(opened[5]);
    pair.flows[OUTBOUND].drop_receiver(opened[5]);
    assert!(pair.flows[OUTBOUND].poll_open(&context()).is_ready());
}

#[test]
fn drained_means_that_the_peer_has_received_everything() {
    let mut pair = Pair::new();
    let id = pair.open(OUTBOUND);
    let written = pair.write(OUTBOUND, id, 100_000);
    pair.flows[OUTBOUND].finish(id).expect("open");
    pair.flows[OUTBOUND].send_drain_ping();
    while !pair.flows[OUTBOUND].is_drained() {
        pair.carry(OUTBOUND).expect("valid");
        pair.carry(INBOUND).expect("valid");
    }
    assert_eq!(pair.read_all(INBOUND, id), written);
    assert_eq!(pair.read(INBOUND, id, 1), None);
}

/// An operation that either end can perform on its streams.
#[derive(Debug, Clone)]
enum Step {
    Open,
    Write(usize),
    Finish,
    Reset,
    Read(usize),
    Stop,
    Carry,
}

fn step() -> impl Strategy<Value = (usize, prop::sample::Index, Step)> {
    let step = prop_oneof![
        2 => Just(Step::Open),
        6 => prop_oneof![0usize..2_000, 0usize..100_000].prop_map(Step::Write),
        1 => Just(Step::Finish),
        1 => Just(Step::Reset),
        5 => (1usize..20).prop_map(Step::Read),
        1 => Just(Step::Stop),
        4 => Just(Step::Carry),
    ];
    (0usize..2, any::<prop::sample::Index>(), step)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    /// For any sequence of operations, no frame is rejected and no state leaks.
    #[test]
    fn every_stream_is_eventually_freed(
        version in prop_oneof![Just(TunnelVersion::V1), Just(TunnelVersion::V2)],
        steps in prop::collection::vec(step(), 1..200),
    ) {
        let mut pair = Pair::of(version);
        let mut held: [Vec<u32>; 2] = Default::default();
        for (side, which, step) in steps {
            if let Step::Open = step {
                let id = pair.open(side);
                held[side].push(id);
                continue;
            }
            if let Step::Carry = step {
                pair.carry(side).expect("valid");
                while let Poll::Ready(Ok(id)) = pair.flows[1 - side].poll_accept(&context()) {
                    held[1 - side].push(id);
                }
                continue;
            }
            let Some(id) = (!held[side].is_empty()).then(|| *which.get(&held[side])) else {
                continue;
            };
            let flows = &mut pair.flows[side];
            match step {
                Step::Write(length) => {
                    let mut chunks = [Bytes::from(vec![1; length])];
                    let _ = flows.poll_write(id, &context(), &mut chunks);
                }
                Step::Finish => drop(flows.finish(id)),
                Step::Reset => flows.reset(id, ResetCode::Reset),
                Step::Stop => flows.stop(id, ResetCode::Reset),
                Step::Read(most) => drop(pair.read(side, id, most)),
                Step::Open | Step::Carry => {}
            }
        }
        for side in [OUTBOUND, INBOUND] {
            for id in std::mem::take(&mut held[side]) {
                pair.flows[side].reset(id, ResetCode::Cancelled);
                pair.flows[side].drop_sender(id);
                pair.flows[side].drop_receiver(id);
            }
        }
        loop {
            pair.settle();
            let mut late = 0;
            for side in [OUTBOUND, INBOUND] {
                while let Poll::Ready(Ok(id)) = pair.flows[side].poll_accept(&context()) {
                    pair.flows[side].reset(id, ResetCode::Cancelled);
                    pair.flows[side].drop_sender(id);
                    pair.flows[side].drop_receiver(id);
                    late += 1;
                }
            }
            if late == 0 {
                break;
            }
        }
        for (outbound, inbound) in [(OUTBOUND, INBOUND), (INBOUND, OUTBOUND)] {
            let Mux { streams, local_streams: opened, queued_bytes: queued, shared_window, .. } = &pair.flows[outbound];
            prop_assert_eq!((streams.len(), *opened, *queued), (1, 0, 0), "{:?}", streams);
            // The credit for data that was sent but never read has been returned.
            if let (Some(ours), Some(theirs)) = (shared_window, &pair.flows[inbound].shared_window) {
                prop_assert_eq!(ours.credit, theirs.granted);
                let whole = theirs.granted + theirs.consumed;
                prop_assert_eq!(whole, limits::TLS_V1_CONNECTION_WINDOW_BYTES);
            }
        }
        pair.flows.iter_mut().for_each(|flows| flows.set_lost(ConnectionLost::ClosedLocally));
        prop_assert_eq!(pair.budget.usage().used, 0);
    }
}

#[test]
fn small_writes_do_not_overtake_queued_ones_or_the_end_of_their_stream() {
    let mut pair = Pair::new();
    let id = pair.open(OUTBOUND);
    let mut sent = Vec::new();
    for batch in [&[1, 2][..], &[3, 5_000, 4], &[2_000; 10], &[5]] {
        pair.settle();
        for length in batch {
            let chunk = Bytes::from(vec![sent.len().to_le_bytes()[0]; *length]);
            sent.extend_from_slice(&chunk);
            assert!(pair.flows[OUTBOUND].poll_write(id, &context(), &mut [chunk]).is_ready());
        }
    }
    pair.flows[OUTBOUND].finish(id).expect("open");
    pair.settle();
    let (mut received, mut room) = (Vec::new(), [Bytes::new()]);
    while let Poll::Ready(Ok(Some(_))) = pair.flows[INBOUND].poll_read(id, &context(), &mut room) {
        received.extend_from_slice(&room[0]);
    }
    assert_eq!(received, sent);
    assert_eq!(pair.read(INBOUND, id, 1), None);
}
