//! Requests to the kernel by netlink(7): about interfaces (rtnetlink(7)), and about TCP sockets (sock_diag(7)).
//!
//! A netlink socket belongs to the network namespace in which it was opened. No request is sent before the previous one
//! is answered.
//!
//! [`SockDiag`] needs no privileges. An exact lookup finds the inode of the far end of a connection; a dump lists all
//! established connections. Both are faster than `/proc/net/tcp`, which takes milliseconds. A lookup finds a socket only
//! while it is open, so it must follow right after the accept. Sockets without a process (closed, or waiting in a
//! backlog) have inode 0.

use std::collections::BTreeSet;
use std::io;
use std::mem::MaybeUninit;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::fd::{AsRawFd, OwnedFd};

use internal::cluster::HostAddress;
use libc::{
    IFA_ADDRESS, IFA_LOCAL, IFLA_ADDRESS, IFLA_IFNAME, IFLA_INFO_DATA, IFLA_INFO_KIND, IFLA_LINKINFO,
    IFLA_NET_NS_FD, NLM_F_ACK, NLM_F_CREATE, NLM_F_DUMP, NLM_F_EXCL, NLM_F_REQUEST,
};
use parking_lot::Mutex;
use rustix::net::{
    AddressFamily, Protocol, RecvFlags, SendFlags, SocketFlags, SocketType, netdevice, netlink, recv, send,
    socket_with,
};

const NLMSG_ERROR: u16 = libc::NLMSG_ERROR as u16;
const NLMSG_DONE: u16 = libc::NLMSG_DONE as u16;
const NLA_F_NESTED: u16 = libc::NLA_F_NESTED as u16;
const CREATE: libc::c_int = NLM_F_CREATE | NLM_F_EXCL;
const VETH_INFO_PEER: u16 = 1;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const TCP_ESTABLISHED: u32 = 1;
const TCP_LISTEN: u32 = 10;
const ALL_STATES: u32 = u32::MAX;
/// `nlmsghdr`: length, type, flags, sequence number, port.
const HEADER_BYTES: usize = 16;
/// `ifinfomsg`.
const LINK_BYTES: usize = 16;
/// `rtmsg`.
const ROUTE_BYTES: usize = 12;
/// `inet_diag_msg`.
const SOCKET_BYTES: usize = 72;
/// The kernel fills at most 32 KiB per datagram of a dump.
const DATAGRAM_BYTES: usize = 64 << 10;
/// The far end of a socket that listens, and a wildcard in a dump.
const NO_PEER: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);

/// A hardware address.
pub(crate) type Mac = [u8; 6];

/// The hardware address of the host whose first IP address this is. It is locally administered.
pub(crate) fn mac_of(address: Ipv4Addr) -> Mac {
    let [first, second, third, fourth] = address.octets();
    [0x02, 0x42, first, second, third, fourth]
}

/// A socket for requests about interfaces: the parts of `ip link` and `ip address` that a virtual cable needs.
pub(crate) struct Interfaces(OwnedFd);

impl Interfaces {
    /// Opens the socket in the current network namespace.
    pub(crate) fn open() -> io::Result<Self> {
        // NETLINK_ROUTE is protocol 0.
        open(None).map(Self)
    }

    /// The number of an interface.
    pub(crate) fn index(&self, name: &str) -> io::Result<u32> {
        Ok(netdevice::name_to_index(&self.0, name)?)
    }

    /// Creates a cable (veth(4)): an interface here, and its other end under another name in the network namespace `hub`.
    pub(crate) fn lay_cable(&self, name: &str, mac: Mac, far_name: &str, hub: &OwnedFd) -> io::Result<()> {
        let named = |name: &str| [vec![0; LINK_BYTES], attribute(IFLA_IFNAME, name.as_bytes())].concat();
        let far_end = [named(far_name), attribute(IFLA_NET_NS_FD, &hub.as_raw_fd().to_ne_bytes())];
        let data = nested(IFLA_INFO_DATA, &[nested(VETH_INFO_PEER, &far_end)]);
        let info = nested(IFLA_LINKINFO, &[attribute(IFLA_INFO_KIND, b"veth"), data]);
        self.ask(libc::RTM_NEWLINK, CREATE, &[&named(name), &attribute(IFLA_ADDRESS, &mac), &info])
    }

    /// Sets flags (`IFF_UP` and the like) that are not set.
    pub(crate) fn set_flags(&self, index: u32, flags: libc::c_int) -> io::Result<()> {
        // The flags are also the mask: which flags to change.
        let flags = flags.to_ne_bytes();
        self.ask(libc::RTM_NEWLINK, 0, &[&[0; 4], &index.to_ne_bytes(), &flags, &flags])
    }

    /// Gives an interface an address in a network of `prefix` bits.
    pub(crate) fn add_address(&self, index: u32, address: Ipv4Addr, prefix: u8) -> io::Result<()> {
        let network = [libc::AF_INET as u8, prefix, 0, libc::RT_SCOPE_UNIVERSE];
        let addresses = [IFA_LOCAL, IFA_ADDRESS].map(|kind| attribute(kind, &address.octets())).concat();
        self.ask(libc::RTM_NEWADDR, CREATE, &[&network, &index.to_ne_bytes(), &addresses])
    }

    /// `ip route add local ADDRESS dev lo`. Servers that look for their own address among the interfaces do not find this one.
    pub(crate) fn add_local_route(&self, address: Ipv4Addr) -> io::Result<()> {
        // `rtmsg`: the family, the prefixes of destination and source and the type of service; then the kind of route, and no flags.
        let network = [libc::AF_INET as u8, 32, 0, 0];
        let kind = [libc::RT_TABLE_LOCAL, libc::RTPROT_STATIC, libc::RT_SCOPE_HOST, libc::RTN_LOCAL];

        let destination = attribute(libc::RTA_DST, &address.octets());
        let interface = attribute(libc::RTA_OIF, &self.index("lo")?.to_ne_bytes());
        self.ask(libc::RTM_NEWROUTE, CREATE, &[&network, &kind, &[0; 4], &destination, &interface])
    }

    /// The IPv4 networks to which the routes of all tables deliver packets. The machine's own addresses are among them.
    pub(crate) fn destinations(&self) -> io::Result<Vec<HostAddress>> {
        let question =
            request(libc::RTM_GETROUTE, NLM_F_DUMP, &[&[libc::AF_INET as u8], &[0; ROUTE_BYTES - 1]]);
        dump(&self.0, &question, destination)
    }

    fn ask(&self, kind: u16, flags: libc::c_int, parts: &[&[u8]]) -> io::Result<()> {
        let answer = ask(&self.0, &request(kind, NLM_F_ACK | flags, parts))?;
        match messages(&answer).next() {
            Some((NLMSG_ERROR, body)) => result(body),
            _ => Err(io::ErrorKind::InvalidData.into()),
        }
    }
}

/// One end of a connection, or a socket that listens.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Connection {
    pub(crate) local: SocketAddr,
    pub(crate) remote: SocketAddr,
    /// The inode of this end's socket; 0 when no process holds it.
    pub(crate) inode: u64,
}

/// A socket for questions about TCP sockets. It is locked from a question to its answer.
#[derive(Debug)]
pub struct SockDiag(Mutex<OwnedFd>);

/// A socket that was opened in another network namespace, and lists the sockets there.
impl From<OwnedFd> for SockDiag {
    fn from(socket: OwnedFd) -> Self {
        Self(Mutex::new(socket))
    }
}

impl SockDiag {
    /// Opens the socket in the current network namespace.
    pub fn open() -> io::Result<Self> {
        open(Some(netlink::SOCK_DIAG)).map(Self::from)
    }

    /// The inode of the socket with the address `local` and the peer `remote`; `None` when there is none, or no process
    /// holds it.
    pub fn inode(&self, local: SocketAddr, remote: SocketAddr) -> io::Result<Option<u64>> {
        Ok(self.find(local, remote)?.map(|found| found.inode).filter(|&inode| inode != 0))
    }

    /// Whether a socket listens at an address, or at all addresses.
    pub(crate) fn listens(&self, address: SocketAddr) -> io::Result<bool> {
        Ok(self.find(address, NO_PEER)?.is_some())
    }

    fn find(&self, local: SocketAddr, remote: SocketAddr) -> io::Result<Option<Connection>> {
        let (local, remote) = (unmapped(local), unmapped(remote));
        let family = if local.is_ipv4() { libc::AF_INET } else { libc::AF_INET6 };
        let answer = ask(&self.0.lock(), &question(family, 0, ALL_STATES, [local, remote]))?;
        match messages(&answer).next() {
            Some((SOCK_DIAG_BY_FAMILY, body)) => Ok(connection(body)),
            Some((NLMSG_ERROR, body)) => match result(body) {
                Err(error) if error.raw_os_error() == Some(libc::ENOENT) => Ok(None),
                refused => refused.and(Err(io::ErrorKind::InvalidData.into())),
            },
            _ => Err(io::ErrorKind::InvalidData.into()),
        }
    }

    /// All established TCP connections of this network namespace, with both ends.
    pub(crate) fn established(&self) -> io::Result<Vec<Connection>> {
        self.in_state(TCP_ESTABLISHED)
    }

    /// The inodes of the sockets that accept connections to an address.
    pub(crate) fn listening_at(&self, address: SocketAddr) -> io::Result<BTreeSet<u64>> {
        let accepts = |Connection { local, .. }: &Connection| {
            local.port() == address.port() && (local.ip() == address.ip() || local.ip().is_unspecified())
        };
        Ok(self.in_state(TCP_LISTEN)?.into_iter().filter(accepts).map(|socket| socket.inode).collect())
    }

    fn in_state(&self, state: u32) -> io::Result<Vec<Connection>> {
        let socket = self.0.lock();
        let mut found = Vec::new();
        for family in [libc::AF_INET, libc::AF_INET6] {
            found.extend(dump(&socket, &question(family, NLM_F_DUMP, 1 << state, [NO_PEER; 2]), connection)?);
        }
        Ok(found)
    }
}

/// Sends a request for a dump, and reads each message of its answer.
fn dump<T>(socket: &OwnedFd, request: &[u8], read: fn(&[u8]) -> Option<T>) -> io::Result<Vec<T>> {
    let mut found = Vec::new();
    let mut part = ask(socket, request)?;
    while !part.is_empty() {
        for (kind, body) in messages(&part) {
            match kind {
                NLMSG_DONE => return Ok(found),
                // No acknowledgement was requested, so this is an error.
                NLMSG_ERROR => return result(body).and(Err(io::ErrorKind::InvalidData.into())),
                _ => found.extend(read(body)),
            }
        }
        part = receive(socket)?;
    }
    Ok(found)
}

/// The network of a route; `None` for a default route, and for one that discards its packets.
fn destination(body: &[u8]) -> Option<HostAddress> {
    let (&[family, prefix, _, _, _, _, _, kind, ..], mut attributes) =
        body.split_first_chunk::<ROUTE_BYTES>()?;
    if i32::from(family) != libc::AF_INET || ![libc::RTN_UNICAST, libc::RTN_LOCAL].contains(&kind) {
        return None;
    }

    loop {
        let (length, rest) = attributes.split_first_chunk()?;
        let (name, value) = rest.split_first_chunk()?;
        if u16::from_ne_bytes(*name) == libc::RTA_DST {
            return Some(HostAddress { ip: Ipv4Addr::from(*value.first_chunk::<4>()?), prefix });
        }
        attributes = attributes.get(usize::from(u16::from_ne_bytes(*length)).max(1).next_multiple_of(4)..)?;
    }
}

/// Converts an IPv4 address inside IPv6, which dual-stack runtimes use, to IPv4.
pub(crate) fn unmapped(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

/// `inet_diag_req_v2`.
fn question(family: libc::c_int, flags: libc::c_int, states: u32, ends: [SocketAddr; 2]) -> Vec<u8> {
    let protocol = [family as u8, libc::IPPROTO_TCP as u8, 0, 0];
    let ports = ends.map(|end| end.port().to_be_bytes()).concat();
    let [local, remote] = ends.map(|end| match end.ip() {
        // It takes the first four bytes.
        IpAddr::V4(ip) => (u128::from(ip.to_bits()) << 96).to_be_bytes(),
        IpAddr::V6(ip) => ip.octets(),
    });
    // Any interface, and INET_DIAG_NOCOOKIE: any cookie.
    let parts = [&protocol[..], &states.to_ne_bytes(), &ports, &local, &remote, &[0; 4], &[0xff; 8]];
    request(SOCK_DIAG_BY_FAMILY, flags, &parts)
}

fn connection(body: &[u8]) -> Option<Connection> {
    let answer = body.get(..SOCKET_BYTES)?;
    let end = |port_at: usize, ip_at: usize| {
        let ip = match i32::from(answer[0]) {
            libc::AF_INET => IpAddr::from(*answer[ip_at..].first_chunk::<4>()?),
            _ => IpAddr::from(*answer[ip_at..].first_chunk::<16>()?).to_canonical(),
        };
        Some(SocketAddr::new(ip, u16::from_be_bytes(*answer[port_at..].first_chunk()?)))
    };
    let inode = u32::from_ne_bytes(*answer.last_chunk()?).into();
    Some(Connection { local: end(4, 8)?, remote: end(6, 24)?, inode })
}

fn open(protocol: Option<Protocol>) -> io::Result<OwnedFd> {
    Ok(socket_with(AddressFamily::NETLINK, SocketType::RAW, SocketFlags::CLOEXEC, protocol)?)
}

/// Sends a request, and receives the first datagram of its answer.
fn ask(socket: &OwnedFd, request: &[u8]) -> io::Result<Vec<u8>> {
    send(socket, request, SendFlags::empty())?;
    receive(socket)
}

fn receive(socket: &OwnedFd) -> io::Result<Vec<u8>> {
    let mut buffer = [MaybeUninit::<u8>::uninit(); DATAGRAM_BYTES];
    let ((datagram, _unused), _length) = recv(socket, &mut buffer, RecvFlags::empty())?;
    Ok(datagram.to_vec())
}

/// The messages of a datagram: type and body.
fn messages(mut datagram: &[u8]) -> impl Iterator<Item = (u16, &[u8])> {
    std::iter::from_fn(move || {
        let length = u32::from_ne_bytes(datagram.get(0..4)?.try_into().ok()?) as usize;
        let kind = u16::from_ne_bytes(datagram.get(4..6)?.try_into().ok()?);
        let body = datagram.get(HEADER_BYTES..length)?;
        datagram = datagram.get(length.next_multiple_of(4)..).unwrap_or_default();
        Some((kind, body))
    })
}

/// The result in an acknowledgement: 0, or a negative error number.
fn result(body: &[u8]) -> io::Result<()> {
    match body.first_chunk().copied().map(i32::from_ne_bytes) {
        Some(0) => Ok(()),
        Some(negative) => Err(io::Error::from_raw_os_error(-negative)),
        None => Err(io::ErrorKind::InvalidData.into()),
    }
}

/// A message: its header, fixed parts, then attributes.
fn request(kind: u16, flags: libc::c_int, parts: &[&[u8]]) -> Vec<u8> {
    let (body, flags) = (parts.concat(), (NLM_F_REQUEST | flags) as u16);
    let length = u32::try_from(HEADER_BYTES + body.len()).expect("invariant: requests are small");
    [&length.to_ne_bytes()[..], &kind.to_ne_bytes(), &flags.to_ne_bytes(), &[0; 8], &body].concat()
}

/// A value behind its length and type, aligned to four bytes.
fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let length = u16::try_from(4 + value.len()).expect("invariant: requests are small");
    let mut bytes = [&length.to_ne_bytes()[..], &kind.to_ne_bytes(), value].concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

fn nested(kind: u16, parts: &[Vec<u8>]) -> Vec<u8> {
    attribute(kind | NLA_F_NESTED, &parts.concat())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::procfs;
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn both_ends_of_a_connection_are_found_until_it_closes() {
        let (diag, own_pid) = (SockDiag::open().unwrap(), std::process::id().cast_signed());
        for ip in ["127.0.0.1", "[::ffff:127.0.0.1]"] {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let address = listener.local_addr().unwrap();
            let client = TcpStream::connect(format!("{ip}:{}", address.port())).unwrap();
            let (_accepted, peer) = listener.accept().unwrap();
            let (ends, own) = (diag.established().unwrap(), procfs::sockets(own_pid));
            for (local, remote) in [(peer, address), (address, peer)] {
                let end = ends.iter().find(|end| (end.local, end.remote) == (local, remote)).unwrap();
                assert!(own.contains(&end.inode), "{ip}");
                assert_eq!(diag.inode(local, remote).unwrap(), Some(end.inode), "{ip}");
            }
            drop(client);
            assert_eq!(diag.inode(peer, address).unwrap(), None, "{ip}");
        }
    }

    #[test]
    fn listener_is_found_and_a_connection_is_none() {
        let diag = SockDiag::open().unwrap();
        for bound in ["127.0.0.1:0", "0.0.0.0:0", "[::ffff:127.0.0.1]:0", "[::]:0"] {
            let listener = TcpListener::bind(bound).unwrap();
            let at = |ip: [u8; 4]| SocketAddr::from((ip, listener.local_addr().unwrap().port()));
            assert!(diag.listens(at([127, 0, 0, 1])).unwrap(), "{bound}");
            assert_eq!(diag.listens(at([127, 0, 0, 9])).unwrap(), !bound.contains("127"), "{bound}");
            let client = TcpStream::connect(at([127, 0, 0, 1])).unwrap();
            assert!(!diag.listens(client.local_addr().unwrap()).unwrap());
        }
        assert!(!diag.listens("127.0.0.1:1".parse().unwrap()).unwrap());
    }

    #[test]
    fn attributes_carry_their_length_and_are_aligned() {
        let bytes = request(libc::RTM_NEWLINK, 0, &[&nested(18, &[attribute(1, b"veth0")])]);
        assert_eq!(bytes[0..4], 32_u32.to_ne_bytes());
        assert_eq!(bytes[16..20], [[16, 0], (18 | NLA_F_NESTED).to_ne_bytes()].concat());
        assert_eq!(bytes[20..32], [&[9, 0, 1, 0], &b"veth0"[..], &[0, 0, 0]].concat());
    }

    #[test]
    fn refusal_of_the_kernel_is_an_error_with_its_number() {
        // No interface has this number.
        let error = Interfaces::open().unwrap().set_flags(u32::MAX >> 1, libc::IFF_UP).unwrap_err();
        assert!(matches!(error.raw_os_error(), Some(libc::ENODEV | libc::EPERM)), "{error}");
    }

    #[test]
    fn routes_of_the_local_table_are_listed() {
        let loopback = HostAddress { ip: Ipv4Addr::new(127, 0, 0, 0), prefix: 8 };
        assert!(Interfaces::open().unwrap().destinations().unwrap().contains(&loopback));
    }
}
