//! Ports of nodes, at `localhost` of the host of the commands. No port of the machine is used.
//!
//! As with Docker's proxy, a connection is accepted first, and reset if the node refuses it. It goes on from the same
//! host, so the faults of the clients' links apply.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use tokio::io::copy_bidirectional;
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use super::Switch;
use crate::guardian::commands_host;
use crate::shortage;

const BACKLOG: u32 = 1024;

impl Switch {
    /// Listens on a port. The result serves it until it is dropped.
    pub(in crate::links) async fn publish(
        self: Arc<Self>,
        port: u16,
        upstream: SocketAddr,
    ) -> io::Result<impl Future<Output = ()>> {
        let socket = self.socket(commands_host()).await?;
        socket.set_reuseaddr(true)?;
        socket.bind((Ipv4Addr::LOCALHOST, port).into())?;
        let listener = socket.listen(BACKLOG)?;

        Ok(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await.inspect_err(shortage::note) {
                while connections.try_join_next().is_some() {}
                connections.spawn(Arc::clone(&self).serve(client, upstream));
            }
        })
    }

    async fn serve(self: Arc<Self>, mut client: TcpStream, upstream: SocketAddr) -> io::Result<()> {
        // A reset must not reach the client as the orderly end of a response.
        self.relay(&mut client, upstream).await.or_else(|_| client.set_zero_linger())
    }

    async fn relay(&self, client: &mut TcpStream, upstream: SocketAddr) -> io::Result<()> {
        let mut node = self.socket(commands_host()).await?.connect(upstream).await?;
        client.set_nodelay(true)?;
        node.set_nodelay(true)?;
        copy_bidirectional(client, &mut node).await.map(drop)
    }
}
