//! The link between the sites: a user-space switch on the hub ends of the sites' veth pairs.
//!
//! ```text
//!  east: wan0 === east |  hub namespace  | west === wan0 :west
//!                      |  packet sockets |
//!  vms:  wan0 === vms  |  + 12 shapers   | control === wan0 :control
//! ```
//!
//! It forwards Ethernet frames, so all traffic between two sites (UDP, TCP, ping) crosses it. It
//! uses packet sockets, because TUN devices need privileges and many kernels lack the netem qdisc.

use std::io::Write as _;
use std::os::fd::{AsFd as _, AsRawFd as _, OwnedFd};
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::time::Instant;

use anyhow::{Context as _, Result};
use nix::errno::Errno;
use nix::ifaddrs::getifaddrs;
use nix::poll::{PollFd, PollFlags, ppoll};
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, bind, recv, send, setsockopt,
    socket, sockopt,
};
use nix::sys::time::TimeSpec;
use nix::{setsockopt_impl, sockopt_impl};

pub(crate) use self::control::{LinkArgs, command_socket};
use self::control::{LinkDirection, LinkReply, LinkRequest};
use self::shape::{Shape, Shaper, Udp};
use super::limits;
use super::plan::DemoSite;

pub(crate) mod control;
pub(crate) mod shape;

sockopt_impl!(
    /// Preserves checksum offload across the socket, because local frames have no checksum yet.
    PacketVnetHeader,
    SetOnly,
    nix::libc::SOL_PACKET,
    nix::libc::PACKET_VNET_HDR,
    bool
);

/// `struct virtio_net_hdr`, in front of every frame.
const VNET_HEADER_BYTES: usize = 10;
/// A frame of 1,500 bytes with its Ethernet header and one VLAN tag.
const FRAME_BYTES_MAX: usize = VNET_HEADER_BYTES + 1_518;

/// The MAC address of a site's `wan0`. The switch forwards frames by its last byte.
pub(crate) fn mac(site: DemoSite) -> String {
    format!("02:00:00:00:58:{:02x}", site.number())
}

/// Runs the switch in this process's network namespace until it is killed.
pub(crate) fn run(command_socket: &Path, seed: u64) -> Result<()> {
    let mut switch = LinkSwitch::open(command_socket, seed)?;
    writeln!(std::io::stdout(), "{READY_LINE}").context("could not report readiness")?;
    loop {
        let readable = switch.wait()?;
        for from in (0..switch.ports.len()).filter(|from| readable[*from]) {
            switch.receive(from);
        }
        switch.deliver_due(Instant::now());
        if readable[switch.ports.len()] {
            switch.serve_commands();
        }
    }
}

pub(crate) const READY_LINE: &str = "link ready";

type EthernetFrame = Vec<u8>;

struct LinkSwitch {
    ports: Vec<OwnedFd>,
    commands: UnixDatagram,
    /// By sender, then by receiver, in the order of `DemoSite::ALL`.
    shapers: Vec<Vec<Shaper<EthernetFrame>>>,
}

impl LinkSwitch {
    fn open(command_socket: &Path, seed: u64) -> Result<Self> {
        let ports = DemoSite::ALL.into_iter().map(open_port).collect::<Result<Vec<_>>>()?;
        let commands = UnixDatagram::bind(command_socket)
            .with_context(|| format!("could not bind `{}`", command_socket.display()))?;
        commands.set_nonblocking(true).context("could not make the command socket non-blocking")?;
        let now = Instant::now();
        let sites = DemoSite::ALL.len();
        let line = |number: usize| Shaper::new(Shape::default(), seed + number as u64, now);
        let lines = (0..sites).map(|from| (0..sites).map(|to| line(from * sites + to)).collect());
        let lines = lines.collect();
        Ok(Self { ports, commands, shapers: lines })
    }

    /// Delivers one batch in each direction, so that none starves.
    fn deliver_due(&mut self, now: Instant) {
        for row in &mut self.shapers {
            for (line, port) in row.iter_mut().zip(&self.ports) {
                let mut count = 0;
                while count < limits::LINK_BATCH_FRAMES
                    && let Some(frame) = line.poll_packet(now)
                {
                    if send(port.as_raw_fd(), &frame, MsgFlags::empty()).is_err() {
                        line.count_overflow();
                    }
                    count += 1;
                }
            }
        }
    }

    /// Receives one batch.
    fn receive(&mut self, from: usize) {
        let mut buffer = [0; FRAME_BYTES_MAX];
        for _ in 0..limits::LINK_BATCH_FRAMES {
            let received = recv(self.ports[from].as_raw_fd(), &mut buffer, MsgFlags::MSG_TRUNC);
            let Ok(size) = received else { return };
            let frame = &buffer[..size.min(FRAME_BYTES_MAX)];
            match destination_port(frame).and_then(|to| self.shapers[from].get_mut(to)) {
                Some(line) if size > FRAME_BYTES_MAX => line.count_overflow(),
                Some(line) if line.shape().udp == Udp::Dropped && is_udp(frame) => {
                    line.count_dropped();
                }
                // The shaper counts what it drops.
                Some(line) => drop(line.handle_packet(frame.to_vec(), Instant::now())),
                None => {}
            }
        }
    }

    fn serve_commands(&mut self) {
        let mut buffer = vec![0; limits::COMMAND_BYTES_MAX];
        while let Ok((size, sender)) = self.commands.recv_from(&mut buffer) {
            let reply = match serde_json::from_slice(&buffer[..size]) {
                Ok(request) => self.execute(&request),
                Err(error) => LinkReply::Refused(error.to_string()),
            };
            let bytes = serde_json::to_vec(&reply).expect("a reply has no map with odd keys");
            if let Some(path) = sender.as_pathname() {
                // The client may be gone.
                let _ = self.commands.send_to(&bytes, path);
            }
        }
    }

    fn execute(&mut self, request: &LinkRequest) -> LinkReply {
        if let LinkRequest::Change { between: (one, other), change } = request {
            let one = usize::from(one.number());
            let other = usize::from(other.number());
            for (from, to) in [(one, other), (other, one)] {
                let line = &mut self.shapers[from][to];
                line.reshape(change.applied_to(line.shape()));
            }
        }
        LinkReply::Links(self.directions().collect())
    }

    fn directions(&self) -> impl Iterator<Item = LinkDirection> {
        let pairs = DemoSite::ALL.into_iter().flat_map(|from| DemoSite::ALL.map(|to| (from, to)));
        pairs.filter(|(from, to)| from != to).map(|(from, to)| {
            let line = &self.shapers[usize::from(from.number())][usize::from(to.number())];
            LinkDirection { from, to, shape: line.shape(), counters: line.counters() }
        })
    }

    /// Sleeps until a frame is due or a socket is readable. Returns which sockets are readable: the
    /// ports, then that of the commands.
    fn wait(&self) -> Result<Vec<bool>> {
        let next = self.shapers.iter().flatten().filter_map(Shaper::poll_timeout).min();
        let timeout = next.map(|due| due.saturating_duration_since(Instant::now()));
        let mut waited_on: Vec<_> =
            self.ports.iter().map(|port| PollFd::new(port.as_fd(), PollFlags::POLLIN)).collect();
        waited_on.push(PollFd::new(self.commands.as_fd(), PollFlags::POLLIN));
        match ppoll(&mut waited_on, timeout.map(TimeSpec::from_duration), None) {
            Ok(_) | Err(Errno::EINTR) => {
                Ok(waited_on.iter().map(|socket| socket.any().unwrap_or(true)).collect())
            }
            Err(errno) => Err(errno).context("could not wait for packets"),
        }
    }
}

fn destination_port(frame: &[u8]) -> Option<usize> {
    frame.get(VNET_HEADER_BYTES + 5).map(|number| usize::from(*number))
}

/// Checks the protocol field of the IPv4 or IPv6 header (RFC 791, RFC 8200).
fn is_udp(frame: &[u8]) -> bool {
    const UDP: u8 = 17;
    let Some((header, packet)) =
        frame.get(VNET_HEADER_BYTES..).and_then(|frame| frame.split_at_checked(14))
    else {
        return false;
    };
    let protocol = match header[12..] {
        [0x08, 0x00] => packet.get(9),
        [0x86, 0xdd] => packet.get(6),
        _ => None,
    };
    protocol == Some(&UDP)
}

fn open_port(site: DemoSite) -> Result<OwnedFd> {
    let name = site.name();
    let flags = SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC;
    let port = socket(AddressFamily::Packet, SockType::Raw, flags, SockProtocol::EthAll)
        .with_context(|| format!("could not open a packet socket for `{name}`"))?;
    setsockopt(&port, PacketVnetHeader, &true)
        .with_context(|| format!("could not ask for offload headers on `{name}`"))?;
    let buffer = limits::LINK_SOCKET_BYTES;
    if setsockopt(&port, sockopt::RcvBufForce, &buffer).is_err() {
        // Kernels before 5.16 refuse the forced form in a user namespace; less is better than none.
        setsockopt(&port, sockopt::RcvBuf, &buffer)
            .with_context(|| format!("could not size the receive buffer of `{name}`"))?;
    }
    let interfaces = getifaddrs().context("could not list the interfaces of the hub")?;
    let address = interfaces
        .filter(|interface| interface.interface_name == name)
        .find_map(|interface| interface.address?.as_link_addr().copied());
    let address = address.with_context(|| format!("the hub has no interface `{name}`"))?;
    bind(port.as_raw_fd(), &address)
        .with_context(|| format!("could not bind a packet socket to `{name}`"))?;
    Ok(port)
}

#[cfg(test)]
mod tests;
