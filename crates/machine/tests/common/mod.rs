//! Shared functions of the integration tests of `machine` and `nemesis`, which wait for conditions with a time limit.

#![allow(dead_code, reason = "every test binary uses its own part")]

pub(crate) mod cluster;

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use history::NodeId;
use machine::links::{FaultId, Link};

/// Longer than any step takes on an overloaded machine; a test that waits this long has failed.
pub(crate) const LIMIT: Duration = Duration::from_secs(120);
const INTERVAL: Duration = Duration::from_millis(2);
/// The owner of the rules that a test imposes on links.
pub(crate) const FAULT: FaultId = FaultId(0);

/// Waits until a condition holds, and fails the test when it does not.
pub(crate) async fn eventually(what: &str, condition: impl Fn() -> bool) {
    assert!(holds(condition).await, "never happened: {what}");
}

/// Waits until a condition holds; `false` when it does not.
pub(crate) async fn holds(condition: impl Fn() -> bool) -> bool {
    let waited = tokio::time::timeout(LIMIT, async {
        while !condition() {
            tokio::time::sleep(INTERVAL).await;
        }
    });
    waited.await.is_ok()
}

/// Waits for a future that must complete.
pub(crate) async fn within<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(LIMIT, future).await.expect("took too long")
}

/// An address that nothing else in any test uses. Sockets without an explicit address use 127.0.0.1 and never get it.
pub(crate) fn own_address() -> SocketAddr {
    static PORTS: AtomicU16 = AtomicU16::new(20_000);

    let [_, _, high, low] = std::process::id().to_be_bytes();
    let port = PORTS.fetch_add(1, Ordering::Relaxed);
    SocketAddr::from(([127, 128 | (high >> 1), low, 1 + (high & 1)], port))
}

pub(crate) fn n(i: usize) -> NodeId {
    NodeId::numbered(i)
}

pub(crate) fn forth() -> Link {
    Link::new(n(1), n(2))
}
