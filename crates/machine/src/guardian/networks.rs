//! Network namespaces, one for each host, with only loopback and one virtual cable, whose other end is held by the
//! orchestrator.
//!
//! The far ends of the cables are in a separate namespace. They have no addresses, so the holder of the packet sockets
//! there controls all traffic between hosts. The guardian stays in the network of the machine, because an ordinary user
//! could not return to it; short-lived children work in the other namespaces. Hosts use neither ARP nor checksum
//! offload: the switch fills in hardware addresses, and they send complete frames, so that the receiver detects a changed bit.

#![allow(unsafe_code, reason = "packet sockets and ethtool have no safe wrapper")]

use std::fs::File;
use std::io;
use std::mem;
use std::net::Ipv4Addr;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};

use history::NodeId;
use internal::cluster::HostAddress;
use rustix::net::{AddressFamily, Protocol, SocketFlags, SocketType, netlink, socket_with, sockopt};
use rustix::thread::{LinkNameSpaceType, UnshareFlags, move_into_link_name_space};

use super::{Context, sys};
use crate::links::netlink::{Interfaces, mac_of};

const INTERFACE: &str = "eth0";
/// The receive buffer for frames of a host, in bytes; an ordinary user gets less (`net.core.rmem_max`).
const BACKLOG_BYTES: usize = 8 << 20;

#[derive(Default)]
pub(super) struct Networks {
    /// The namespace of the far ends of the cables, once it exists.
    hub: Option<OwnedFd>,
    hosts: Vec<(NodeId, OwnedFd)>,
}

impl Networks {
    /// Creates the namespace of a host; returns the sockets that [`super::Guardian::attach`] describes.
    pub(super) fn attach(
        &mut self,
        host: NodeId,
        addresses: &[HostAddress],
        guest: Option<Ipv4Addr>,
    ) -> Result<Vec<OwnedFd>, String> {
        if self.of(&host).is_some() {
            return Err(format!("{host} is attached already"));
        }
        let hub = match &mut self.hub {
            Some(hub) => hub,
            none => none.insert(new_namespace()?),
        };
        let far_name = format!("host{}", self.hosts.len() + 1);
        let namespace = new_namespace()?;
        let sockets = sys::open_in_child(3, &|| {
            enter(&namespace)?;
            furnish(addresses, guest, &far_name, hub)?;
            let udp = open_socket(AddressFamily::INET, SocketType::DGRAM, None)?;
            let diag = open_socket(AddressFamily::NETLINK, SocketType::RAW, Some(netlink::SOCK_DIAG))?;
            enter(hub)?;
            Ok(vec![far_end(&far_name).context("cannot open a packet socket")?, udp, diag])
        })?;
        self.hosts.push((host, namespace));
        Ok(sockets)
    }

    pub(super) fn of(&self, host: &NodeId) -> Option<&OwnedFd> {
        self.hosts.iter().find(|(name, _)| name == host).map(|(_, namespace)| namespace)
    }

    pub(super) fn sockets(&self, host: &NodeId, count: usize) -> Result<Vec<OwnedFd>, String> {
        let namespace = self.of(host).ok_or_else(|| format!("{host} was never attached to a switch"))?;
        sys::open_in_child(count, &|| {
            enter(namespace)?;
            (0..count).map(|_| open_socket(AddressFamily::INET, SocketType::STREAM, None)).collect()
        })
    }
}

fn open_socket(
    family: AddressFamily,
    kind: SocketType,
    protocol: Option<Protocol>,
) -> Result<OwnedFd, String> {
    socket_with(family, kind, SocketFlags::CLOEXEC | SocketFlags::NONBLOCK, protocol)
        .context("cannot open a socket")
}

fn new_namespace() -> Result<OwnedFd, String> {
    const STEP: &str = "cannot create a network namespace";
    sys::gain_privilege().context(STEP)?;
    let mut opened = sys::open_in_child(1, &|| {
        sys::leave(UnshareFlags::NEWNET).context(STEP)?;
        Ok(vec![File::open("/proc/self/ns/net").context(STEP)?.into()])
    })?;
    Ok(opened.remove(0))
}

fn enter(namespace: &OwnedFd) -> Result<(), String> {
    move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))
        .context("cannot enter a network namespace")
}

/// Configures the current namespace.
fn furnish(
    addresses: &[HostAddress],
    guest: Option<Ipv4Addr>,
    far_name: &str,
    hub: &OwnedFd,
) -> Result<(), String> {
    let interfaces = Interfaces::open().context("cannot open NETLINK_ROUTE")?;
    let up = |name: &str, flags| interfaces.set_flags(interfaces.index(name)?, libc::IFF_UP | flags);
    up("lo", 0).context("cannot bring up lo")?;
    guest.map(|guest| interfaces.add_local_route(guest)).transpose().context("cannot add a route")?;

    // As in Docker, a server needs no privilege for port 80. Where /proc/sys is read-only, such a server says what it lacks.
    let _ = std::fs::write("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0");

    let first = addresses.first().ok_or("a host needs an address")?;
    interfaces
        .lay_cable(INTERFACE, mac_of(first.ip), far_name, hub)
        .context("cannot create a pair of interfaces (kernel module veth)")?;
    leave_no_checksums_to_hardware().context("cannot turn off checksum offload")?;
    let index = interfaces.index(INTERFACE).context("cannot find the new interface")?;
    for address in addresses {
        interfaces.add_address(index, address.ip, address.prefix).context("cannot set an address")?;
    }
    up(INTERFACE, libc::IFF_NOARP).context("cannot bring up the new interface")
}

/// `ethtool -K eth0 tx off`, which also makes the kernel send frames of the usual size.
fn leave_no_checksums_to_hardware() -> io::Result<()> {
    const ETHTOOL_STXCSUM: u32 = 0x17;
    let socket = socket_with(AddressFamily::INET, SocketType::DGRAM, SocketFlags::CLOEXEC, None)?;
    // `ethtool_value`: the command and its value.
    let mut setting = [ETHTOOL_STXCSUM, 0];
    // SAFETY: all zeroes is an `ifreq`.
    let mut request: libc::ifreq = unsafe { mem::zeroed() };
    for (place, byte) in request.ifr_name.iter_mut().zip(INTERFACE.bytes()) {
        *place = libc::c_char::from_ne_bytes([byte]);
    }
    request.ifr_ifru.ifru_data = (&raw mut setting).cast();
    // SAFETY: the request and the setting that it points to outlive the call.
    let done = unsafe { libc::ioctl(socket.as_raw_fd(), libc::SIOCETHTOOL, &raw mut request) };
    if done == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Brings up the far end of a cable in the current namespace, and opens it for frames.
fn far_end(name: &str) -> io::Result<OwnedFd> {
    let interfaces = Interfaces::open()?;
    let index = interfaces.index(name)?;
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    // Without a protocol the socket receives no frames of other interfaces before it is bound.
    let socket = socket_with(AddressFamily::PACKET, SocketType::RAW, flags, None)?;
    // Only root may set this size; for others the system's limit applies.
    sockopt::set_socket_recv_buffer_size_force(&socket, BACKLOG_BYTES)
        .or_else(|_| sockopt::set_socket_recv_buffer_size(&socket, BACKLOG_BYTES))?;
    bind(&socket, index)?;
    interfaces.set_flags(index, libc::IFF_UP)?;
    Ok(socket)
}

/// Binds a packet socket to the IPv4 frames that arrive at an interface.
fn bind(socket: &OwnedFd, index: u32) -> io::Result<()> {
    // SAFETY: all zeroes is a `sockaddr_ll`.
    let mut address: libc::sockaddr_ll = unsafe { mem::zeroed() };
    address.sll_family = libc::AF_PACKET as u16;
    address.sll_protocol = (libc::ETH_P_IP as u16).to_be();
    address.sll_ifindex = index.cast_signed();
    let length = size_of::<libc::sockaddr_ll>() as libc::socklen_t;
    // SAFETY: the address outlives the call and has the given length.
    let done = unsafe { libc::bind(socket.as_raw_fd(), (&raw const address).cast(), length) };
    if done == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}
