//! Level-triggered epoll with timeouts finer than a millisecond.

use std::io::{Error, ErrorKind};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::time::Duration;

const EPOLLIN: u32 = 1;
const EPOLLOUT: u32 = 4;
const EPOLLERR: u32 = 8;
const EPOLLHUP: u32 = 16;
const EPOLL_CTL_ADD: i32 = 1;
const EPOLL_CTL_MOD: i32 = 3;
const PR_SET_TIMERSLACK: i32 = 29;
const BATCH: usize = 1024;

/// The kernel's `struct epoll_event`.
#[repr(C)]
#[cfg_attr(target_arch = "x86_64", repr(packed))]
#[derive(Clone, Copy, Default)]
pub struct Event {
    flags: u32,
    token: u64,
}

#[repr(C)]
struct Timespec {
    seconds: i64,
    nanoseconds: i64,
}

unsafe extern "C" {
    safe fn epoll_create1(flags: i32) -> i32;
    fn epoll_ctl(epoll: i32, operation: i32, fd: i32, event: *mut Event) -> i32;
    fn epoll_pwait2(
        epoll: i32,
        events: *mut Event,
        capacity: i32,
        timeout: *const Timespec,
        signals: *const u8,
    ) -> i32;
    fn prctl(option: i32, ...) -> i32;
}

impl Event {
    pub fn token(self) -> usize {
        self.token as usize
    }

    /// Whether a read returns data, the end of the stream or an error.
    pub fn is_readable(self) -> bool {
        self.flags & EPOLLIN != 0 || self.is_failed()
    }

    pub fn is_writable(self) -> bool {
        self.flags & EPOLLOUT != 0
    }

    pub fn is_failed(self) -> bool {
        self.flags & (EPOLLERR | EPOLLHUP) != 0
    }
}

#[derive(Clone, Copy, PartialEq)]
pub enum Interest {
    Read,
    ReadWrite,
}

pub struct Poll(OwnedFd);

/// The buffer that [`Poll::wait`] fills.
pub struct Events(Vec<Event>);

impl Default for Events {
    fn default() -> Self {
        Self(vec![Event::default(); BATCH])
    }
}

impl Default for Poll {
    fn default() -> Self {
        let fd = epoll_create1(0);
        assert!(fd >= 0, "epoll_create1: {}", Error::last_os_error());
        // SAFETY: the descriptor is new and has no other owner.
        Self(unsafe { OwnedFd::from_raw_fd(fd) })
    }
}

impl Poll {
    pub fn add(&self, source: &impl AsRawFd, token: usize, interest: Interest) {
        self.control(EPOLL_CTL_ADD, source.as_raw_fd(), token, interest);
    }

    pub fn modify(&self, source: &impl AsRawFd, token: usize, interest: Interest) {
        self.control(EPOLL_CTL_MOD, source.as_raw_fd(), token, interest);
    }

    fn control(&self, operation: i32, fd: i32, token: usize, interest: Interest) {
        let flags = if interest == Interest::Read { EPOLLIN } else { EPOLLIN | EPOLLOUT };
        let mut event = Event { flags, token: token as u64 };
        // SAFETY: `event` outlives the call.
        let status = unsafe { epoll_ctl(self.0.as_raw_fd(), operation, fd, &mut event) };
        assert!(status == 0, "epoll_ctl: {}", Error::last_os_error());
    }

    /// The sources that are ready; none after the timeout or a signal.
    pub fn wait<'a>(&self, events: &'a mut Events, timeout: Duration) -> &'a [Event] {
        let timeout = Timespec {
            seconds: timeout.as_secs() as i64,
            nanoseconds: timeout.subsec_nanos().into(),
        };
        let (epoll, buffer) = (self.0.as_raw_fd(), events.0.as_mut_ptr());
        // SAFETY: the buffer holds `BATCH` events, and the signal mask may be null.
        let ready =
            unsafe { epoll_pwait2(epoll, buffer, BATCH as i32, &timeout, std::ptr::null()) };
        if ready < 0 {
            let error = Error::last_os_error();
            assert!(error.kind() == ErrorKind::Interrupted, "epoll_pwait2: {error}");
            return &[];
        }
        &events.0[..ready as usize]
    }
}

/// Makes this thread's timeouts punctual; by default the kernel may add 50 microseconds.
pub fn minimize_timer_slack() {
    // SAFETY: this option takes only numbers.
    unsafe { prctl(PR_SET_TIMERSLACK, 1u64, 0u64, 0u64, 0u64) };
}
