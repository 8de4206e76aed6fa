//! Set-up that the tests of several modules share.

#[path = "../tests/core/describe.rs"]
pub(crate) mod describe;
#[allow(dead_code, reason = "only the simulation needs every kind of failure")]
#[path = "../tests/model/simulation/disk.rs"]
mod disk;
#[path = "../tests/core/host.rs"]
pub(crate) mod host;
#[allow(dead_code, reason = "only the simulation needs every distribution")]
#[path = "../tests/model/simulation/rng.rs"]
mod rng;
#[allow(dead_code, reason = "unit tests need only the types")]
#[path = "../tests/core/safety.rs"]
mod safety;

use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::time::timeout;

pub(crate) use self::disk::SimulatedDisk;
pub(crate) use self::rng::Rng;
use crate::raft::NodeId;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) fn id(name: &str) -> NodeId {
    NodeId::new(name).expect("a legal name")
}

pub(crate) async fn listen() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("a bound socket");
    (listener, address)
}

pub(crate) async fn in_time<T>(work: impl Future<Output = T>) -> T {
    timeout(TIMEOUT, work).await.expect("an end within the time limit")
}
