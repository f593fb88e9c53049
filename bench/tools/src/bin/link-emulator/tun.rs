//! Creates a TUN device in a network namespace. It disappears when its file is closed.

use std::fs::File;
use std::io::{Error, Result};
use std::net::Ipv4Addr;
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::process::Command;

const DEVICE: &str = "wan0";
const CLONE_NEWNET: i32 = 0x4000_0000;
const O_NONBLOCK: i32 = 0o4000;
const TUNSETIFF: u64 = 0x4004_54CA;
const IFF_TUN: u16 = 0x0001;
const IFF_NO_PI: u16 = 0x1000;

unsafe extern "C" {
    safe fn setns(fd: i32, kind: i32) -> i32;
    fn ioctl(fd: i32, request: u64, ...) -> i32;
}

pub fn create(namespace: &str, address: Ipv4Addr) -> Result<File> {
    let original = File::open("/proc/self/ns/net")?;
    let target = File::open(format!("/var/run/netns/{namespace}"))
        .map_err(|error| Error::other(format!("network namespace {namespace}: {error}")))?;
    check(setns(target.as_raw_fd(), CLONE_NEWNET))?;
    let device = open_device();
    check(setns(original.as_raw_fd(), CLONE_NEWNET))?;
    let device = device?;
    ip(namespace, &["addr", "add", &format!("{address}/30"), "dev", DEVICE])?;
    ip(namespace, &["link", "set", DEVICE, "mtu", "1500", "txqueuelen", "4000", "up"])?;
    Ok(device)
}

fn open_device() -> Result<File> {
    let file =
        File::options().read(true).write(true).custom_flags(O_NONBLOCK).open("/dev/net/tun")?;
    // The kernel's `struct ifreq`: 16 bytes of name, then the flags.
    let mut request = [0u8; 40];
    request[..DEVICE.len()].copy_from_slice(DEVICE.as_bytes());
    request[16..18].copy_from_slice(&(IFF_TUN | IFF_NO_PI).to_ne_bytes());
    // SAFETY: `request` outlives the call and is as long as `struct ifreq`.
    check(unsafe { ioctl(file.as_raw_fd(), TUNSETIFF, request.as_mut_ptr()) })?;
    Ok(file)
}

fn check(status: i32) -> Result<()> {
    if status < 0 { Err(Error::last_os_error()) } else { Ok(()) }
}

fn ip(namespace: &str, arguments: &[&str]) -> Result<()> {
    let status = Command::new("ip").args(["-n", namespace]).args(arguments).status()?;
    status.success().then_some(()).ok_or_else(|| Error::other(format!("ip {arguments:?} failed")))
}
