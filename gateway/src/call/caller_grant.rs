//! Ends a connection or UDP flow that was admitted under the identity of its address's previous
//! owner, or may have been, because no agent was connected.

use std::time::Instant;

use rialto_routing::admission;
use rialto_routing::authorize::{Call, CallerInfo, Operation};
use rialto_types::error::Code;
use rialto_types::id::ServiceName;

use super::permit::{Grant, Revocation};
use crate::observe::FlowInfo;
use crate::shared::{CallerValidity, TableStore, Tables};

pub(super) struct CallerGrant<'a> {
    store: &'a TableStore,
    caller: CallerInfo,
    service: &'a ServiceName,
    opened: Instant,
}

impl<'a> CallerGrant<'a> {
    /// `None` if the caller has no identity that it could lose.
    pub(super) fn of(
        store: &'a TableStore,
        flow: &FlowInfo,
        service: &'a ServiceName,
    ) -> Option<Self> {
        let may_expire =
            store.caller_validity() != CallerValidity::Unlimited && !flow.caller.has_certificate;
        let opened = flow.started.into_std();
        (may_expire && flow.caller.identity.is_some()).then(|| Self {
            store,
            caller: flow.caller.clone(),
            service,
            opened,
        })
    }
}

impl Grant for CallerGrant<'_> {
    fn on_start(&self, _: &mut FlowInfo) {}

    fn recheck(&self, tables: &Tables) -> Result<(), Revocation> {
        let Self { store, service, opened, .. } = *self;
        // A terminating pod may leave the table before its last connections end.
        let owner = self.caller.address.map(|address| tables.caller(address));
        let owner = owner.filter(|it| it.identity.is_some()).unwrap_or_else(|| self.caller.clone());
        let caller = &store.unless_expired(owner, opened);
        if *caller == self.caller {
            return Ok(());
        }
        let rules = tables.snapshot.routes.get(service).into_iter().flat_map(|it| &it.rules);
        let backends = rules.flat_map(|rule| &rule.backends).map(|backend| &backend.service);
        let denial = backends.chain([service]).find_map(|backend| {
            let operation = Operation { service, backend, http: None };
            let call = Call { caller, operation, headers: None };
            let rejection = admission::check_access(&tables.snapshot, &call).err();
            rejection.filter(|it| it.code == Code::AccessDenied)
        });
        denial.map_or(Ok(()), |rejection| Err(rejection.into()))
    }
}
