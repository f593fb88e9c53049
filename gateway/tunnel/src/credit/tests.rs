use super::*;

const KIB: usize = 1024;

/// One stream between two gateways.
struct Pair {
    sender: (FlowControl, StreamCredit),
    receiver: (FlowControl, StreamCredit),
    budget: MemoryBudget,
}

impl Pair {
    fn open() -> Self {
        let budget = MemoryBudget::default();
        let side = |budget| (FlowControl::new(TunnelVersion::V2, budget), StreamCredit::default());
        let other = MemoryBudget::default();
        let mut pair =
            Self { sender: side(&other), receiver: side(&budget), budget: budget.clone() };
        pair.receiver.0.handle_opened();
        assert_eq!(pair.exchange(), [CreditKind::GrantSpare]);
        pair
    }

    /// Delivers the updates of both sides and returns their kinds.
    fn exchange(&mut self) -> Vec<CreditKind> {
        let deliver = |from: &mut FlowControl, to: &mut (FlowControl, StreamCredit)| {
            let delivered = from.take_updates().map(|update| {
                to.0.apply_update(update, Some(&mut to.1)).expect("within its credit");
                update.kind
            });
            delivered.collect::<Vec<_>>()
        };
        let forth = deliver(&mut self.sender.0, &mut self.receiver);
        [forth, deliver(&mut self.receiver.0, &mut self.sender)].concat()
    }

    fn transfer(&mut self, bytes: usize) -> Vec<CreditKind> {
        self.sender.0.borrow_spare(1, &mut self.sender.1, bytes);
        self.sender.1.send.spend(bytes);
        let borrowed = self.exchange();
        self.receiver.1.record_read(bytes);
        self.receiver.0.grant_consumed(1, &mut self.receiver.1);
        [borrowed, self.exchange()].concat()
    }
}

#[test]
fn a_small_flow_causes_no_update() {
    let mut pair = Pair::open();
    pair.receiver.0.handle_opened();
    assert_eq!(pair.transfer(10 * KIB), []);
}

#[test]
fn a_larger_flow_starts_without_waiting_for_the_receiver() {
    assert_eq!(Pair::open().transfer(100 * KIB), [CreditKind::Borrow, CreditKind::Grant]);
}

#[test]
fn an_idle_stream_and_an_idle_connection_free_the_budget() {
    let mut pair = Pair::open();
    let spare = pair.budget.usage().used;
    pair.transfer(150 * KIB);
    assert!(pair.budget.usage().used > pair.receiver.0.spare_granted);
    let mut now = Instant::now();
    let mut sweep = |has_flows| {
        now += limits::CREDIT_SWEEP_INTERVAL;
        pair.sender.0.sweep([(1, &mut pair.sender.1)].into_iter(), has_flows, now);
        pair.exchange();
        (pair.budget.usage().used, pair.receiver.0.spare_granted)
    };
    sweep(true);
    let (used, spare_granted) = sweep(true);
    assert_eq!(used, spare_granted);
    assert!((1..=spare).contains(&used));
    let last = (0..=limits::CREDIT_IDLE_SWEEPS).map(|_| sweep(false)).fold((1, 1), |_, last| last);
    assert_eq!(last, (0, 0));
}

#[test]
fn a_peer_cannot_use_credit_that_it_was_not_granted() {
    let mut pair = Pair::open();
    let update = CreditUpdate { kind: CreditKind::Borrow, stream: 1, bytes: u32::MAX };
    assert_eq!(
        pair.receiver.0.apply_update(update, Some(&mut pair.receiver.1)),
        Err(CreditExceeded)
    );
}
