//! A node's sealing keys: `seal.key`, and during a rotation also `seal.ID.key`.
//!
//! Every node stores the next key before the state is sealed with it. Once the state refers to that
//! key, it becomes `seal.key` and the others are deleted.

use std::path::{Path, PathBuf};
use std::sync::Mutex;

use rialto_wire::identity::file;

use super::seal::{Error, SealKey};
use crate::mutex::lock;

const CURRENT_KEY_FILE: &str = "seal.key";

#[derive(Debug)]
pub struct KeyRing {
    /// `None` if the keys are in memory only.
    directory: Option<PathBuf>,
    /// The current key first.
    keys: Mutex<Vec<SealKey>>,
}

impl From<SealKey> for KeyRing {
    fn from(key: SealKey) -> Self {
        Self { directory: None, keys: Mutex::new(vec![key]) }
    }
}

impl KeyRing {
    /// Loads the keys from a data directory. Returns `None` before the first start.
    pub(crate) fn load(directory: &Path) -> Result<Option<Self>, Error> {
        let Some(current) = SealKey::load(&directory.join(CURRENT_KEY_FILE))? else {
            return Ok(None);
        };
        let mut keys = vec![current];
        for path in pending_key_files(directory) {
            keys.extend(SealKey::load(&path)?);
        }
        Ok(Some(Self { directory: Some(directory.to_owned()), keys: Mutex::new(keys) }))
    }

    /// Stores the first key of a data directory.
    pub(crate) fn create(directory: &Path, key: SealKey) -> Result<Self, Error> {
        key.store(&directory.join(CURRENT_KEY_FILE))?;
        Ok(Self { directory: Some(directory.to_owned()), ..key.into() })
    }

    /// Returns the key with this ID, or the current key if `id` is `None`.
    pub fn get(&self, id: Option<&str>) -> Result<SealKey, Error> {
        let found = lock(&self.keys).iter().find(|key| id.is_none_or(|id| key.id() == id)).cloned();
        found.ok_or_else(|| Error::Missing { id: id.unwrap_or_default().into() })
    }

    pub fn current(&self) -> SealKey {
        lock(&self.keys)[0].clone()
    }

    pub(crate) fn add_pending(&self, key: SealKey) -> Result<(), Error> {
        let mut keys = lock(&self.keys);
        if let Some(directory) = &self.directory {
            key.store(&directory.join(format!("seal.{}.key", key.id())))?;
        }
        keys.push(key);
        Ok(())
    }

    /// If `id` is a pending key, makes it current and deletes all others.
    pub(crate) fn promote(&self, id: Option<&str>) -> Result<(), Error> {
        let mut keys = lock(&self.keys);
        let Some(next) = keys[1..].iter().find(|key| Some(&*key.id()) == id).cloned() else {
            return Ok(());
        };
        if let Some(directory) = &self.directory {
            file::write_private(&directory.join(CURRENT_KEY_FILE), next.as_bytes())
                .map_err(Error::File)?;
            // A file that cannot be deleted is loaded again, and the next rotation deletes it.
            pending_key_files(directory).iter().for_each(|path| drop(std::fs::remove_file(path)));
        }
        *keys = vec![next];
        Ok(())
    }
}

fn pending_key_files(directory: &Path) -> Vec<PathBuf> {
    let is_next = |name: &str| {
        name != CURRENT_KEY_FILE && name.starts_with("seal.") && name.ends_with(".key")
    };
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let next = entries.filter(|entry| entry.file_name().to_str().is_some_and(is_next));
    next.map(|entry| entry.path()).collect()
}
