//! A simulated Raft cluster: one thread, an in-memory network, and ticks in place of time.
//! Each member runs the product's [`EventLoop`].

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use bytes::Bytes;
use tokio::sync::oneshot;

use super::super::disk::Disk;
use super::super::disk::memory::MemoryDisk;
use super::super::event_loop::EventLoop;
use super::super::log::Sizes;
use super::super::member::{FatalError, RaftStartError, Replica};
use super::super::snapshot::RaftSnapshot;
use super::super::snapshot_job::{EncodedSnapshot, SnapshotJob};
use super::super::snapshot_worker::SnapshotWorker;
use super::super::transport::{Peers, Unreachable};
use super::super::{
    AppliedEntry, CommandResult, Error, MemberId, MembershipChange, MembershipError, RaftEvent,
    RaftOptions, RaftRole, RaftStatus, RaftTiming, ReceivedSnapshot, StartMode, StateEncoder,
    StateMachine,
};

pub(super) type Answer<T> = oneshot::Receiver<T>;

pub(super) struct Cluster {
    pub(super) members: BTreeMap<u64, Member>,
    pub(super) disks: BTreeMap<u64, MemoryDisk>,
    pub(super) words: BTreeMap<u64, Words>,
    pub(super) failures: BTreeMap<u64, FatalError>,
    pub(super) snapshot_interval: u64,
    /// How many ticks a member takes to encode a snapshot.
    pub(super) snapshot_ticks: usize,
    /// Whether a leader's pause lasts until it is settled again, instead of ending at once.
    pub(super) holds_pauses: bool,
    /// The receiver and the size of each message that arrived.
    pub(super) arrivals: Vec<(u64, usize)>,
    /// Whether members wake late at random, so that messages share a turn with others or a tick.
    pub(super) is_busy: bool,
    pub(super) log_sizes: Sizes,
    /// The members that a message does not wake.
    asleep: BTreeSet<u64>,
    network: Network,
    isolated: BTreeSet<u64>,
    /// One in this many messages is lost; zero disables loss.
    loss: u64,
    random: Random,
}

pub(super) struct Member {
    running: EventLoop<SlowWorker>,
    inbox: Vec<RaftEvent>,
    now: Instant,
}

/// Takes ticks in place of a thread, so that runs are reproducible.
#[derive(Default)]
struct SlowWorker {
    ticks_per_job: usize,
    /// With the ticks that it still takes.
    job: Option<(SnapshotJob, usize)>,
}

/// A linear congruential generator, so that a seed reproduces a run.
#[derive(Debug, Clone, Default)]
pub(super) struct Random(u64);

/// Remembers every command, with its index.
#[derive(Debug, Clone, Default)]
pub(in crate::raft) struct Words {
    words: Arc<Mutex<Vec<String>>>,
}

#[derive(Clone, Default)]
struct Network {
    sent: Arc<Mutex<VecDeque<Sent>>>,
}

struct Sent {
    from: u64,
    to: u64,
    message: Bytes,
    file: Option<Vec<u8>>,
}

struct Outlet {
    member: u64,
    network: Network,
    disk: MemoryDisk,
}

impl Cluster {
    pub(super) fn new() -> Cluster {
        Cluster {
            members: BTreeMap::new(),
            disks: BTreeMap::new(),
            words: BTreeMap::new(),
            failures: BTreeMap::new(),
            snapshot_interval: 1_000,
            snapshot_ticks: 0,
            holds_pauses: false,
            arrivals: Vec::new(),
            is_busy: false,
            log_sizes: Sizes { segment_bytes: 64 * 1024, frame_bytes: 16 * 1024 },
            asleep: BTreeSet::new(),
            network: Network::default(),
            isolated: BTreeSet::new(),
            loss: 0,
            random: Random::default(),
        }
    }

    /// Voters 1, 2 and 3; member 1 leads.
    pub(super) fn of_three() -> Cluster {
        Cluster::new().with_three()
    }

    pub(super) fn with_three(self) -> Cluster {
        let mut cluster = self;
        cluster.start(1, StartMode::Bootstrap).expect("an empty disk");
        for learner in [2, 3] {
            cluster.start(learner, StartMode::Join).expect("an empty disk");
            let mut added = cluster.add_learner(1, learner);
            cluster.tick(5);
            added.try_recv().expect("an answer").expect("a new learner");
        }
        let mut promoted = cluster.promote(1, &[2, 3]);
        cluster.tick(5);
        promoted.try_recv().expect("an answer").expect("learners that caught up");
        assert_eq!(cluster.voters(1), [1, 2, 3]);
        assert_eq!(cluster.leader(), 1);
        cluster
    }

    pub(super) fn start(&mut self, member: u64, start: StartMode) -> Result<(), RaftStartError> {
        let disk = self.disks.entry(member).or_default().clone();
        let (mut opened, words) = self.open(member, start, &disk)?;
        let outlet = Outlet { member, network: self.network.clone(), disk };
        opened.running.replica.set_peers(Box::new(outlet));
        self.words.insert(member, words);
        self.members.insert(member, opened);
        self.settle(member);
        Ok(())
    }

    /// What the member would apply if it started from that disk, before it hears from another.
    pub(super) fn recover(&self, member: u64, disk: &MemoryDisk) -> anyhow::Result<Vec<String>> {
        let (mut opened, words) = self.open(member, StartMode::Resume, disk)?;
        opened.turn()?;
        Ok(words.get())
    }

    fn open(
        &self,
        member: u64,
        start: StartMode,
        disk: &MemoryDisk,
    ) -> Result<(Member, Words), RaftStartError> {
        let words = Words::default();
        let mut options = RaftOptions::new(id(member), start);
        // Each member has its own fixed timeout, so elections have one winner and runs are
        // reproducible.
        let election = 10 + 3 * member as usize;
        options.timing =
            RaftTiming { election_ticks: election..election + 1, ..RaftTiming::default() };
        options.snapshot_interval_entries = self.snapshot_interval;
        options.log_sizes = self.log_sizes;
        let replica = Replica::open(&options, Box::new(disk.clone()), Box::new(words.clone()))?;
        let now = Instant::now();
        let running = EventLoop::new(replica, SlowWorker::default(), options.timing.tick, now);
        Ok((Member { running, inbox: Vec::new(), now }, words))
    }

    /// Kills a member as SIGKILL does.
    pub(super) fn kill(&mut self, member: u64) {
        self.members.remove(&member).expect("a running member");
    }

    pub(super) fn isolate(&mut self, member: u64) {
        self.isolated.insert(member);
    }

    pub(super) fn heal(&mut self) {
        self.isolated.clear();
        self.asleep.clear();
        self.loss = 0;
    }

    pub(super) fn lose_one_in(&mut self, loss: u64, seed: u64) {
        self.loss = loss;
        self.random = Random::new(seed);
    }

    /// Until `heal`, ticks and messages do not wake the member; they wait for `settle`.
    pub(super) fn put_to_sleep(&mut self, member: u64) {
        self.asleep.insert(member);
    }

    pub(super) fn tick(&mut self, ticks: usize) {
        for _ in 0..ticks {
            for member in self.running() {
                self.members.entry(member).and_modify(Member::pass_tick);
                self.wake(member);
            }
            self.deliver();
        }
    }

    /// Queues the event for the member's next turn.
    pub(super) fn event(&mut self, member: u64, event: RaftEvent) {
        self.members.entry(member).and_modify(|member| member.inbox.push(event));
    }

    /// Whether an event for the member's next turn has that word in it.
    pub(super) fn is_queued(&self, member: u64, word: &str) -> bool {
        self.members[&member].inbox.iter().any(|event| {
            let RaftEvent::Message { message, .. } = event else { return false };
            String::from_utf8_lossy(message).contains(word)
        })
    }

    /// Runs a turn, and those that follow without a new event.
    pub(super) fn settle(&mut self, member: u64) {
        let Some(awake) = self.members.get_mut(&member) else { return };
        awake.running.snapshots.ticks_per_job = self.snapshot_ticks;
        let mut turned = awake.turn();
        while turned.is_ok() && awake.has_work(self.holds_pauses) {
            turned = awake.turn();
        }
        if let Err(failure) = turned {
            self.members.remove(&member);
            self.failures.insert(member, failure);
        }
    }

    fn wake(&mut self, member: u64) {
        if !self.asleep.contains(&member) {
            self.settle(member);
        }
    }

    fn receive(&mut self, member: u64, event: RaftEvent) {
        self.event(member, event);
        match self.is_busy.then(|| self.random.below(6)) {
            Some(0) => return,
            Some(1) => drop(self.members.entry(member).and_modify(Member::pass_tick)),
            _ => {}
        }
        self.wake(member);
    }

    /// Saves the snapshot that the member is encoding. Returns whether there was one.
    pub(super) fn finish_snapshot(&mut self, member: u64) -> bool {
        let worker = &mut self.members.get_mut(&member).expect("a member").running.snapshots;
        let Some((_, ticks)) = &mut worker.job else { return false };
        *ticks = 0;
        self.settle(member);
        true
    }

    /// Delivers messages until none is pending.
    pub(super) fn deliver(&mut self) {
        loop {
            let Some(sent) = self.network.lock().pop_front() else { return };
            let lost = self.loss != 0 && self.random.below(self.loss) == 0;
            let cut = lost
                || self.isolated.contains(&sent.from)
                || self.isolated.contains(&sent.to)
                || !self.members.contains_key(&sent.to);
            let is_intact = sent.file.as_ref().is_none_or(|it| RaftSnapshot::decode(it).is_ok());
            let delivered = !cut && is_intact;
            let from = sent.from;
            let to = sent.to;
            let is_snapshot = sent.file.is_some();
            if delivered {
                self.arrivals.push((to, sent.message.len()));
                self.receive(to, arrival(sent));
            }
            if is_snapshot {
                self.receive(from, RaftEvent::SnapshotSent { member: id(to), delivered });
            }
        }
    }

    pub(super) fn messages_to(&self, member: u64) -> usize {
        self.network.lock().iter().filter(|sent| sent.to == member).count()
    }

    /// Queues a proposal, and processes nothing.
    pub(super) fn submit(
        &mut self,
        member: u64,
        word: &str,
    ) -> Answer<Result<AppliedEntry, Error>> {
        let (reply, answer) = oneshot::channel();
        let command = Bytes::copy_from_slice(word.as_bytes());
        self.event(member, RaftEvent::Propose { command, reply });
        answer
    }

    pub(super) fn propose(
        &mut self,
        member: u64,
        word: &str,
    ) -> Answer<Result<AppliedEntry, Error>> {
        let answer = self.submit(member, word);
        self.settle(member);
        self.deliver();
        answer
    }

    pub(super) fn read(&mut self, member: u64) -> Answer<Result<u64, Error>> {
        let (reply, answer) = oneshot::channel();
        self.event(member, RaftEvent::Read { reply });
        self.settle(member);
        self.deliver();
        answer
    }

    pub(super) fn add_learner(
        &mut self,
        member: u64,
        learner: u64,
    ) -> Answer<Result<u64, MembershipError>> {
        self.change(member, MembershipChange::AddLearner(id(learner)))
    }

    pub(super) fn promote(
        &mut self,
        member: u64,
        learners: &[u64],
    ) -> Answer<Result<u64, MembershipError>> {
        self.change(
            member,
            MembershipChange::Promote(learners.iter().map(|learner| id(*learner)).collect()),
        )
    }

    pub(super) fn change(
        &mut self,
        member: u64,
        change: MembershipChange,
    ) -> Answer<Result<u64, MembershipError>> {
        let (reply, answer) = oneshot::channel();
        self.event(member, RaftEvent::ChangeMembership { change, reply });
        self.settle(member);
        self.deliver();
        answer
    }

    pub(super) fn status(&self, member: u64) -> RaftStatus {
        self.members[&member].status()
    }

    /// The only leader of the highest term.
    /// Whether the member would skip its next tick.
    pub(super) fn is_resting(&self, member: u64) -> bool {
        let running = &self.members[&member].running;
        running.poll_timeout(&self.status(member)) > running.next_tick
    }

    pub(super) fn leader(&self) -> u64 {
        let leaders = self.members.values().map(Member::status);
        leaders
            .filter(|status| status.role == RaftRole::Leader)
            .max_by_key(|status| status.term)
            .expect("a leader")
            .member
            .get()
    }

    pub(super) fn voters(&self, member: u64) -> Vec<u64> {
        let members = self.status(member).members.into_iter();
        members.filter(|status| status.voter).map(|status| status.member.get()).collect()
    }

    pub(super) fn words(&self, member: u64) -> Vec<String> {
        self.words[&member].get()
    }

    fn running(&self) -> Vec<u64> {
        self.members.keys().copied().collect()
    }
}

impl Member {
    pub(super) fn status(&self) -> RaftStatus {
        self.running.replica.status()
    }

    fn turn(&mut self) -> Result<(), FatalError> {
        self.running.turn(std::mem::take(&mut self.inbox), self.now).map(drop)
    }

    fn pass_tick(&mut self) {
        self.now = self.running.next_tick;
        if let Some((_, ticks)) = &mut self.running.snapshots.job {
            *ticks = ticks.saturating_sub(1);
        }
    }

    fn has_work(&self, holds_pauses: bool) -> bool {
        match self.running.replica.awaited_writers() {
            Some(_) => !holds_pauses,
            None => matches!(self.running.snapshots.job, Some((_, 0))),
        }
    }
}

impl SnapshotWorker for SlowWorker {
    fn start(&mut self, job: SnapshotJob) -> io::Result<()> {
        self.job = Some((job, self.ticks_per_job));
        Ok(())
    }

    fn is_busy(&self) -> bool {
        self.job.is_some()
    }

    fn take_finished(&mut self) -> Option<EncodedSnapshot> {
        self.job.take_if(|(_, ticks)| *ticks == 0).map(|(job, _)| job.run())
    }
}

impl Random {
    pub(super) fn new(seed: u64) -> Random {
        Random(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15))
    }

    pub(super) fn below(&mut self, limit: u64) -> u64 {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % limit
    }
}

impl Words {
    pub(in crate::raft) fn get(&self) -> Vec<String> {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<String>> {
        self.words.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl StateMachine for Words {
    fn apply(
        &mut self,
        index: u64,
        command: &[u8],
    ) -> Result<Box<dyn CommandResult>, Box<dyn std::error::Error + Send + Sync>> {
        let word = String::from_utf8_lossy(command).into_owned();
        let answer = format!("{word} at {index}");
        self.lock().push(word);
        Ok(Box::new(Bytes::from(answer)))
    }

    fn snapshot(&self) -> StateEncoder {
        let words = self.get();
        Box::new(move || words.join(" ").into_bytes())
    }

    fn restore(
        &mut self,
        _index: u64,
        state: &[u8],
    ) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        let text = std::str::from_utf8(state)?;
        *self.lock() = text.split_whitespace().map(str::to_owned).collect();
        Ok(())
    }
}

impl Network {
    fn lock(&self) -> MutexGuard<'_, VecDeque<Sent>> {
        self.sent.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Peers for Outlet {
    fn send(&self, to: MemberId, message: Bytes) -> Result<(), Unreachable> {
        let sent = Sent { from: self.member, to: to.get(), message, file: None };
        self.network.lock().push_back(sent);
        Ok(())
    }

    fn send_snapshot(&self, to: MemberId, message: Bytes, file: PathBuf) {
        let name = file.to_str().expect("a name made of digits");
        let file = Some(self.disk.read(name).unwrap_or_default());
        self.network.lock().push_back(Sent { from: self.member, to: to.get(), message, file });
    }
}

pub(in crate::raft) fn id(member: u64) -> MemberId {
    MemberId::new(member).expect("members count from one")
}

fn arrival(sent: Sent) -> RaftEvent {
    let Sent { from, message, file, .. } = sent;
    match file {
        None => RaftEvent::Message { from: id(from), message },
        Some(file) => {
            let (reply, _) = oneshot::channel();
            let file = file.into();
            RaftEvent::Snapshot(ReceivedSnapshot { from: id(from), message, file, reply })
        }
    }
}
