//! An in-memory disk that simulates crashes, failed flushes and corruption.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::Disk;

/// Clones share the files, as restarts of one member do.
#[derive(Debug, Clone, Default)]
pub(in crate::raft) struct MemoryDisk {
    content: Arc<Mutex<MemoryFiles>>,
}

#[derive(Debug, Default)]
struct MemoryFiles {
    /// The contents that the process reads.
    visible: BTreeMap<String, Vec<u8>>,
    /// The contents that survive a power loss.
    durable: BTreeMap<String, Vec<u8>>,
    /// What was written since the last flush.
    dirty: Vec<(String, std::ops::Range<usize>)>,
    syncs: u64,
    fails_next_sync: bool,
    /// How many more changes succeed. All later ones fail without effect.
    operations_left: Option<usize>,
    /// While recording: a copy of the disk after each change.
    images: Option<Vec<MemoryDisk>>,
}

impl MemoryFiles {
    fn fork(&self) -> MemoryDisk {
        let (visible, durable) = (self.visible.clone(), self.durable.clone());
        let files = MemoryFiles { visible, durable, ..MemoryFiles::default() };
        MemoryDisk { content: Arc::new(Mutex::new(files)) }
    }
}

const SECTOR: usize = 512;

impl MemoryDisk {
    /// A copy that shares nothing.
    pub(in crate::raft) fn fork(&self) -> MemoryDisk {
        self.lock().fork()
    }

    /// Starts to keep a copy of the disk after each change. Returns those kept since the last call.
    pub(in crate::raft) fn take_images(&self) -> Vec<MemoryDisk> {
        self.lock().images.replace(Vec::new()).unwrap_or_default()
    }

    /// Lets that many changes succeed, as if the process then died.
    pub(in crate::raft) fn fail_after(&self, operations: usize) {
        self.lock().operations_left = Some(operations);
    }

    /// Cancels the planned failures. What was not flushed stays readable, as after SIGKILL.
    pub(in crate::raft) fn repair(&self) {
        let mut content = self.lock();
        (content.fails_next_sync, content.operations_left) = (false, None);
    }

    /// Simulates a power loss. `keep` decides which unflushed sectors survive.
    pub(in crate::raft) fn crash(&self, mut keep: impl FnMut(usize) -> bool) {
        self.repair();
        let mut content = self.lock();
        let MemoryFiles { visible: seen, durable, .. } = &mut *content;
        let mut unflushed = 0;
        for (name, durable) in durable.iter_mut() {
            let Some(seen) = seen.get(name) else { continue };
            for (seen, durable) in seen.chunks(SECTOR).zip(durable.chunks_mut(SECTOR)) {
                if seen != durable {
                    if keep(unflushed) {
                        durable.copy_from_slice(seen);
                    }
                    unflushed += 1;
                }
            }
        }
        content.visible = content.durable.clone();
        content.dirty.clear();
    }

    /// Fails the next flush as Linux does: the data stays readable but is never written again.
    pub(in crate::raft) fn fail_next_sync(&self) {
        self.lock().fails_next_sync = true;
    }

    pub(in crate::raft) fn sync_count(&self) -> u64 {
        self.lock().syncs
    }

    pub(in crate::raft) fn names(&self) -> Vec<String> {
        self.lock().visible.keys().cloned().collect()
    }

    pub(in crate::raft) fn content(&self, name: &str) -> Vec<u8> {
        self.lock().visible[name].clone()
    }

    /// Overwrites a file, as corruption or an operator would.
    pub(in crate::raft) fn replace(&self, name: &str, bytes: Vec<u8>) {
        let mut content = self.lock();
        content.visible.insert(name.to_owned(), bytes.clone());
        content.durable.insert(name.to_owned(), bytes);
    }

    fn change(&self, change: impl FnOnce(&mut MemoryFiles) -> io::Result<()>) -> io::Result<()> {
        let mut content = self.lock();
        if let Some(left) = &mut content.operations_left {
            *left = left.checked_sub(1).ok_or_else(|| io::Error::other("the process died"))?;
        }
        change(&mut content)?;
        if let Some(mut images) = content.images.take() {
            images.push(content.fork());
            content.images = Some(images);
        }
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, MemoryFiles> {
        self.content.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Disk for MemoryDisk {
    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.names())
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        self.lock().visible.get(name).cloned().ok_or(io::ErrorKind::NotFound.into())
    }

    fn create(&mut self, name: &str, content: &[u8], size: u64) -> io::Result<()> {
        let mut bytes = content.to_vec();
        bytes.resize(size as usize, 0);
        self.change(|files| {
            files.visible.insert(name.to_owned(), bytes.clone());
            files.durable.insert(name.to_owned(), bytes);
            Ok(())
        })
    }

    fn write(&mut self, name: &str, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.change(|files| {
            let file = files.visible.get_mut(name).ok_or(io::ErrorKind::NotFound)?;
            let range = offset as usize..offset as usize + bytes.len();
            file[range.clone()].copy_from_slice(bytes);
            files.dirty.push((name.to_owned(), range));
            Ok(())
        })
    }

    fn sync(&mut self, name: &str) -> io::Result<()> {
        self.change(|files| {
            if std::mem::take(&mut files.fails_next_sync) {
                files.dirty.retain(|(written, _)| written != name);
                return Err(io::Error::other("the disk is gone"));
            }
            let MemoryFiles { visible: seen, durable, dirty, syncs, .. } = files;
            for (_, range) in dirty.extract_if(.., |(written, _)| written == name) {
                if let (Some(seen), Some(durable)) = (seen.get(name), durable.get_mut(name)) {
                    durable[range.clone()].copy_from_slice(&seen[range]);
                }
            }
            *syncs += 1;
            Ok(())
        })
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        self.change(|files| {
            files.durable.remove(name);
            files.visible.remove(name).map(|_| ()).ok_or(io::ErrorKind::NotFound.into())
        })
    }

    fn path(&self, name: &str) -> PathBuf {
        PathBuf::from(name)
    }
}
