//! Tells the nodes that a recovery left out to stop, should they come back.
//!
//! They may be a quorum of the old control plane, and they know no node that joined after the
//! recovery. So every node of the new one calls them.

use futures::future::join_all;
use rialto_wire::identity::now;

use crate::limits;
use crate::service::NodeService;

/// Runs until dropped.
pub(crate) async fn run(service: &NodeService) {
    loop {
        let (lost, epoch): (Vec<_>, u64) = {
            let state = service.store.read();
            (state.dismissed(now()).cloned().collect(), state.revision().epoch)
        };
        let calls = join_all(lost.iter().map(|member| service.members.dismiss(member, epoch)));
        tokio::join!(calls, tokio::time::sleep(limits::DISMISSAL_INTERVAL));
    }
}
