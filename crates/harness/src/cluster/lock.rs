//! One run at a time on the addresses of an existing cluster: the faults of two runs would add up.
//!
//! The lock of an address is a Unix socket with an abstract name (unix(7)). It needs no file, holds for all
//! users, and ends with its process. It does not reach other machines or network namespaces.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{self, UnixDatagram};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use targets::{Node, Target};
use tokio::sync::watch;

use crate::exit;
use crate::progress::Progress;

const WAIT_LIMIT: Duration = Duration::from_secs(3600);
/// The interval of the lines that say that a run still waits.
const NOTICE_PERIOD: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The addresses of an existing cluster; none for a cluster that the run starts.
#[derive(Debug, Default)]
pub(crate) struct ClusterAddresses(BTreeSet<SocketAddr>);

#[derive(Debug)]
pub(crate) struct ClusterLock {
    _sockets: Vec<UnixDatagram>,
}

/// Waits until no other run uses the cluster of a target. An interrupt is an error.
pub(crate) fn acquire(
    target: &dyn Target,
    progress: &Progress,
    interrupted: &watch::Receiver<bool>,
) -> anyhow::Result<ClusterLock> {
    let lock = ClusterAddresses::of(target).lock(progress, &|| *interrupted.borrow())?;
    lock.ok_or_else(|| exit::with(exit::INTERRUPTED, "interrupted while another run used the cluster"))
}

impl ClusterAddresses {
    pub(crate) fn of(target: &dyn Target) -> Self {
        let nodes = target.nodes(None).unwrap_or_default();
        let listed: Vec<String> = nodes.iter().filter_map(Node::fixed_address).map(str::to_owned).collect();
        Self::resolve(&listed)
    }

    /// A name that cannot be looked up is left out. The run reports it when it connects.
    fn resolve(listed: &[String]) -> Self {
        let addresses = listed.iter().flat_map(ToSocketAddrs::to_socket_addrs).flatten();
        Self(addresses.map(|address| SocketAddr::new(destination(address.ip()), address.port())).collect())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        !self.0.is_disjoint(&other.0)
    }

    /// Waits for the locks of all addresses; `None` if that is cancelled.
    pub(crate) fn lock(
        &self,
        progress: &Progress,
        is_cancelled: &dyn Fn() -> bool,
    ) -> anyhow::Result<Option<ClusterLock>> {
        self.lock_within(WAIT_LIMIT, progress, is_cancelled)
    }

    fn lock_within(
        &self,
        limit: Duration,
        progress: &Progress,
        is_cancelled: &dyn Fn() -> bool,
    ) -> anyhow::Result<Option<ClusterLock>> {
        let began = Instant::now();
        let minutes = limit.as_secs() / 60;
        let mut next_notice = Duration::ZERO;
        let mut sockets = Vec::new();

        // All runs lock in ascending order, so overlapping lists cannot deadlock.
        let mut addresses = self.0.iter().peekable();
        while let Some(address) = addresses.peek() {
            if let Some(socket) = try_lock(address).with_context(|| format!("cannot lock {address}"))? {
                sockets.push(socket);
                addresses.next();
                continue;
            }
            if is_cancelled() {
                return Ok(None);
            }

            let waited = began.elapsed();
            ensure!(
                waited < limit,
                "another run still uses {address} after {minutes} min; \
                 `ss -xap | grep @shakedown` shows its process"
            );
            if waited >= next_notice {
                let left = minutes - waited.as_secs() / 60;
                progress.line("Waiting", &format!("for another run that uses {address}, at most {left} min"));
                next_notice += NOTICE_PERIOD;
            }
            std::thread::sleep(RETRY_PAUSE);
        }
        Ok(Some(ClusterLock { _sockets: sockets }))
    }
}

fn try_lock(address: &SocketAddr) -> std::io::Result<Option<UnixDatagram>> {
    let name = net::SocketAddr::from_abstract_name(format!("shakedown/cluster/{address}"))?;
    match UnixDatagram::bind_addr(&name) {
        Err(error) if error.kind() == ErrorKind::AddrInUse => Ok(None),
        bound => bound.map(Some),
    }
}

/// Where a connection to an address arrives.
fn destination(ip: IpAddr) -> IpAddr {
    match ip.to_canonical() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn one_common_address_in_any_spelling_excludes_a_run() {
        let servers = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let [first, common, last] = servers.each_ref().map(|server| server.local_addr().unwrap().port());
        let lock = |host: &str, ports: &[u16]| {
            let listed = Vec::from_iter(ports.iter().map(|port| format!("{host}:{port}")));
            ClusterAddresses::resolve(&listed).lock_within(Duration::ZERO, &Progress::silent(), &|| false)
        };

        let _held = lock("127.0.0.1", &[first, common]).unwrap();
        assert!(lock("127.0.0.1", &[last]).unwrap().is_some());
        for host in ["127.0.0.1", "localhost", "[::ffff:127.0.0.1]", "0.0.0.0"] {
            let error = lock(host, &[last, common]).unwrap_err().to_string();
            assert!(error.starts_with("another run still uses 127.0.0.1:"), "{host}: {error}");
        }
    }
}
