//! BackendTLSPolicies outside Kubernetes: a directory of YAML files, read like that of Gateways.

use std::path::PathBuf;
use std::sync::Arc;

use rialto_files::edge::FileObject;
use rialto_routing::edge::TlsPolicies;
use rialto_types::finding::{Finding, FindingLevel};
use rialto_wire::ticks::tick;
use tokio::sync::watch;

use super::Directory;
use crate::edge::backend_tls::TlsUpdate;
use crate::events::send_if_changed;
use crate::limits;

/// Runs until dropped. After a start, the policies are unknown until every file is valid.
pub(crate) async fn run(path: PathBuf, sender: watch::Sender<TlsUpdate>) {
    let mut directory = Directory::default();
    loop {
        let is_known = sender.borrow().policies.is_some();
        if directory.refresh(path.clone()).await || !is_known {
            let fix = if is_known {
                "correct the file; its last valid policies stay in use"
            } else {
                "correct the file; until then, gateways and edges keep their last endpoints"
            };
            let finding = |error: &String| {
                Finding::new("BackendTLSPolicies", FindingLevel::Failed, error.clone())
                    .with_fix(fix)
            };
            let findings: Vec<Finding> = directory.errors().map(finding).collect();
            let policies = directory.objects().filter_map(|object| {
                if let FileObject::TlsPolicy(policy) = object { Some(&**policy) } else { None }
            });
            let compile =
                || Arc::new(TlsPolicies::compile(policies.collect(), &directory.bundles()));
            let policies = (is_known || findings.is_empty()).then(compile);
            send_if_changed(&sender, TlsUpdate { policies, findings });
        }
        tick(limits::STATIC_FILE_POLL).await;
    }
}
