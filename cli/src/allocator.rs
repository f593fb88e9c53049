//! The global allocator: mimalloc in a control plane node, and the C library's in all other
//! processes. See docs/decisions/0114-mimalloc-for-the-control-plane.md.
//!
//! A block must be freed by the allocator that it came from, so the choice is made at the first
//! allocation and never changes. That is before `main`, and must neither allocate nor panic.

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::atomic::{AtomicU8, Ordering};

use anyhow::Context as _;
use mimalloc::MiMalloc;
use nix::fcntl::{OFlag, open};
use nix::sys::stat::Mode;

use crate::limits;

#[global_allocator]
static ALLOCATOR: AllocatorByRole = AllocatorByRole { choice: AtomicU8::new(UNDECIDED) };

const UNDECIDED: u8 = 0;
const SYSTEM: u8 = 1;
const MIMALLOC: u8 = 2;

struct AllocatorByRole {
    choice: AtomicU8,
}

impl AllocatorByRole {
    /// Relaxed loads suffice: the value changes once, and `choose` corrects a stale one.
    fn uses_mimalloc(&self) -> bool {
        match self.choice.load(Ordering::Relaxed) {
            SYSTEM => false,
            MIMALLOC => true,
            _ => self.choose() == MIMALLOC,
        }
    }

    #[cold]
    #[inline(never)]
    fn choose(&self) -> u8 {
        let mut buffer = [0; limits::COMMAND_LINE_PREFIX_BYTES];
        let is_node = read_command_line(&mut buffer).is_some_and(starts_control_plane_node);
        let choice = if is_node { MIMALLOC } else { SYSTEM };
        match self.choice.compare_exchange(UNDECIDED, choice, Ordering::SeqCst, Ordering::SeqCst) {
            Ok(_) => choice,
            Err(earlier) => earlier,
        }
    }
}

/// Starts a thread that returns free memory to the operating system. By itself, mimalloc does that
/// only during later allocations, so an idle node would keep the memory of its last burst.
pub(crate) fn release_periodically() -> anyhow::Result<()> {
    if ALLOCATOR.uses_mimalloc() {
        std::thread::Builder::new()
            .name("release-memory".into())
            .spawn(|| {
                loop {
                    std::thread::sleep(limits::MEMORY_RELEASE_INTERVAL);
                    mimalloc::collect(true);
                }
            })
            .context("cannot start the thread that releases memory")?;
    }
    Ok(())
}

/// Reads the start of this process's arguments. `std::env::args_os` would allocate.
fn read_command_line(buffer: &mut [u8]) -> Option<&[u8]> {
    let flags = OFlag::O_RDONLY | OFlag::O_CLOEXEC;
    let file = open(c"/proc/self/cmdline", flags, Mode::empty()).ok()?;
    let length = nix::unistd::read(&file, buffer).ok()?;
    buffer.get(..length)
}

/// Each argument in `command_line` ends with a zero byte.
fn starts_control_plane_node(command_line: &[u8]) -> bool {
    command_line.split_inclusive(|byte| *byte == 0).nth(1) == Some(b"bridge\0")
}

// Inlined, these functions would put both allocators' code at every allocation in the program.
//
// SAFETY: every call goes to the same allocator with unchanged arguments, so the caller's promises
// and that allocator's guarantees carry over.
#[expect(unsafe_code, reason = "a global allocator has no safe interface; see decision 0114")]
unsafe impl GlobalAlloc for AllocatorByRole {
    #[inline(never)]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        match self.uses_mimalloc() {
            true => unsafe { MiMalloc.alloc(layout) },
            false => unsafe { System.alloc(layout) },
        }
    }

    #[inline(never)]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        match self.uses_mimalloc() {
            true => unsafe { MiMalloc.alloc_zeroed(layout) },
            false => unsafe { System.alloc_zeroed(layout) },
        }
    }

    #[inline(never)]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        match self.uses_mimalloc() {
            true => unsafe { MiMalloc.realloc(block, layout, new_size) },
            false => unsafe { System.realloc(block, layout, new_size) },
        }
    }

    #[inline(never)]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        match self.uses_mimalloc() {
            true => unsafe { MiMalloc.dealloc(block, layout) },
            false => unsafe { System.dealloc(block, layout) },
        }
    }
}

#[cfg(test)]
mod tests;
