//! Says why a service is not in a cluster's snapshot.

use rialto_types::id::ServiceName;
use rialto_types::resource::cluster::ImportMode;
use rialto_types::snapshot::{NamesEntry, Snapshot};

pub(crate) fn service_message(snapshot: &Snapshot, service: &ServiceName) -> String {
    let unexported =
        format!("no cluster exports `{service}`; create a ServiceExport for it, or check the name");
    let Some(NamesEntry { cluster, namespaces, imports, .. }) = &snapshot.names else {
        return unexported;
    };
    let namespace = &service.namespace;
    if namespaces.as_ref().is_some_and(|all| !all.contains(namespace)) {
        return format!(
            "`{cluster}` has no namespace `{namespace}`, and reaches none of its services; create \
             the namespace there, or add it to `namespaces` in the cluster's registry file"
        );
    }
    match imports.mode {
        ImportMode::All => unexported,
        ImportMode::Allowed => format!(
            "`{cluster}` imports only what its workloads may call, and `{service}` is not \
             exported or allows none of them; see `rialto who-can-call {service}`"
        ),
        ImportMode::Requested => format!(
            "`{cluster}` imports services on request, and `{service}` is not exported or has not \
             been looked up there; resolve its name, or list it in `spec.imports.always`"
        ),
    }
}
