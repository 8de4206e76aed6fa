//! Set-up that the tests of several modules share.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::time::timeout;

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
