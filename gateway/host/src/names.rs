//! The federated names: from one agent at a time, and from disk after a restart.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use prost::Message as _;
use rialto_types::id::Revision;
use rialto_types::snapshot::Snapshot;
use rialto_wire::grpc::{Delta, Json};
use rialto_wire::subscribe::{Assembler, DiskCache, EncodedSnapshot};
use rialto_wire::ticks::{next_tick, tick};
use tokio::sync::Mutex;
use tokio::time::timeout_at;

use crate::admin::AgentClient;
use crate::limits;
use crate::listeners::Listeners;
use crate::state::HostState;

pub(crate) struct Names {
    host: Rc<HostState>,
    disk: DiskCache,
    current: RefCell<Arc<Snapshot>>,
    unsaved: Cell<Option<EncodedSnapshot>>,
    listeners: RefCell<Listeners>,
    /// The highest revision that an agent has offered lately.
    pub(crate) offered: Cell<Revision>,
    /// Held by the session that streams the names.
    turn: Mutex<()>,
}

impl Names {
    pub(crate) fn restore(host: Rc<HostState>) -> Self {
        let disk = DiskCache::new(&host.config.data_folder, "names");
        let (current, unsaved, listeners, offered, turn) = Default::default();
        let names = Self { host, disk, current, unsaved, listeners, offered, turn };
        let decode =
            |bytes: Vec<u8>| Assembler::new(false).receive(Delta::decode(&bytes[..]).ok()?).ok()?;
        if let Some(stored) = names.disk.load().into_iter().find_map(decode) {
            names.apply(stored.snapshot);
        }
        names
    }

    /// Gives the turn to another agent while this one lags behind. Returns only an error.
    pub(crate) async fn follow(&self, mut agent: AgentClient) -> anyhow::Result<()> {
        loop {
            let _turn = self.turn.lock().await;
            let mut deltas = agent.names(Json::default()).await?.into_inner();
            let mut assembler = Assembler::new(false);
            loop {
                let offered = self.offered.take();
                // At least a second, so that an offered delta has had the time to arrive.
                let due = next_tick(limits::REPORT_INTERVAL) + limits::REPORT_INTERVAL;
                let Ok(delta) = timeout_at(due, deltas.message()).await else {
                    if offered > assembler.revision() {
                        break;
                    }
                    continue;
                };
                let delta = delta?.ok_or_else(|| anyhow::anyhow!("the agent ended the names"))?;
                let Some(assembled) = assembler.receive(delta)? else { continue };
                if Some(assembler.revision()) >= *self.host.admin.names.borrow() {
                    self.apply(assembled.snapshot);
                    self.unsaved.set(Some(assembler.encoded()));
                }
            }
        }
    }

    fn apply(&self, names: Snapshot) {
        let names = Arc::new(names);
        self.listeners.borrow_mut().reconcile(&self.host, &names);
        self.host.dns.set_names(names.clone());
        self.host.admin.names.send_replace(Some(names.revision));
        self.current.replace(names);
    }

    /// Saves the names, and opens the listeners that have failed. Runs until dropped.
    pub(crate) async fn maintain(&self) {
        loop {
            tick(limits::REPORT_INTERVAL).await;
            if self.host.listener_finding.borrow().is_some() {
                self.listeners.borrow_mut().reconcile(&self.host, &self.current.borrow());
            }
            let Some(names) = self.unsaved.take() else { continue };
            let (disk, bytes) = (self.disk.clone(), Delta::from(names.clone()).encode_to_vec());
            let Ok(stored) = tokio::task::spawn_blocking(move || disk.store(&bytes)).await else {
                return;
            };
            self.host.tls.identity.disk_errors().record("names", &stored);
            if stored.is_err() {
                self.unsaved.set(self.unsaved.take().or(Some(names)));
            }
        }
    }
}
