//! Keeps the external services across restarts, so that they work while the control plane is down.

use std::path::PathBuf;

use rialto_wire::identity::file;
use rialto_wire::subscribe::Backoff;

use super::registry::StoredServer;
use crate::kubernetes::identity::IdentitySecret;
use crate::limits;

const FILE_NAME: &str = "external-services.json";

pub(crate) enum SpecStore {
    Directory(PathBuf),
    /// A pod's directory ends with the pod.
    Secret(IdentitySecret),
}

impl SpecStore {
    /// Empty if nothing usable is stored; the control plane sends the list again.
    pub(super) async fn load(&self) -> Vec<StoredServer> {
        let mut backoff = Backoff::default();
        let bytes = match self {
            Self::Directory(dir) => {
                file::read_private(&dir.join(FILE_NAME), limits::GRPC_MESSAGE_BYTES_MAX as u64).ok()
            }
            Self::Secret(secret) => loop {
                match secret.load_item(FILE_NAME).await {
                    Ok(bytes) => break bytes,
                    Err(error) => {
                        tracing::warn!(%error, "cannot read the stored external services");
                        tokio::time::sleep(error.retry_delay(&mut backoff)).await;
                    }
                }
            },
        };
        bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default()
    }

    /// Returns whether they are stored.
    pub(super) async fn save(&self, servers: &[StoredServer]) -> bool {
        let bytes = serde_json::to_vec(servers).expect("text keys only");
        let Err(error) = self.write(bytes).await else { return true };
        let error = format!("{error:#}");
        tracing::warn!(error, "cannot store the external services for the next start");
        false
    }

    async fn write(&self, bytes: Vec<u8>) -> anyhow::Result<()> {
        match self {
            Self::Directory(dir) => {
                let path = dir.join(FILE_NAME);
                tokio::task::spawn_blocking(move || file::write_private(&path, &bytes)).await??;
            }
            Self::Secret(secret) => secret.store_item(FILE_NAME, &bytes).await?,
        }
        Ok(())
    }
}
