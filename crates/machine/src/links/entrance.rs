//! The ways into a proxy: TCP for other processes, and memory for the clients inside this one.
//!
//! A connection in memory saves two of the three sends of each request. From the proxy on both kinds are the same, so faults and
//! their evidence do not depend on the kind. The client gets the errors that the kernel would give it.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use parking_lot::Mutex;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf, duplex};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// What a connection in memory holds in each direction, before the writer has to wait.
const BUFFER_BYTES: usize = 256 << 10;

/// One end of a connection.
pub(super) trait End: AsyncRead + AsyncWrite + Unpin + Send + Sync {
    /// Lets the other end see a reset once this one is dropped.
    fn prepare_reset(&self);

    fn is_closed_by_peer(&self) -> bool;

    fn local_port(&self) -> u16;
}

impl End for TcpStream {
    fn prepare_reset(&self) {
        // This fails only on a broken socket.
        let _ = self.set_zero_linger();
    }

    fn is_closed_by_peer(&self) -> bool {
        poll(&mut [PollFd::new(self, PollFlags::RDHUP)], Some(&Timespec::default())) == Ok(1)
    }

    fn local_port(&self) -> u16 {
        self.local_addr().map_or(0, |address| address.port())
    }
}

/// The proxy's end of a connection. It is reset when it is dropped, unless it was closed in order.
pub(super) struct Socket {
    pub(super) stream: Box<dyn End>,
    pub(super) orderly: bool,
}

impl Socket {
    pub(super) fn new(stream: TcpStream) -> Self {
        // A broken socket fails at its first use too.
        let _ = stream.set_nodelay(true);
        Self { stream: Box::new(stream), orderly: false }
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        if !self.orderly {
            self.stream.prepare_reset();
        }
    }
}

/// One end of a connection in memory.
#[derive(Debug)]
pub struct MemoryStream {
    stream: DuplexStream,
    /// Only the two ends have it.
    is_reset: Arc<AtomicBool>,
    port: u16,
}

impl End for MemoryStream {
    fn prepare_reset(&self) {
        self.is_reset.store(true, Ordering::Release);
    }

    fn is_closed_by_peer(&self) -> bool {
        Arc::strong_count(&self.is_reset) == 1
    }

    fn local_port(&self) -> u16 {
        self.port
    }
}

impl MemoryStream {
    fn reset(&self) -> Option<io::Error> {
        self.is_reset.load(Ordering::Acquire).then(|| io::Error::from_raw_os_error(libc::ECONNRESET))
    }
}

impl AsyncRead for MemoryStream {
    /// As on Linux, what has arrived before a reset can still be read.
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let room = buffer.remaining();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;

        let has_ended = room > 0 && buffer.remaining() == room;
        Poll::Ready(self.reset().filter(|_| has_ended).map_or(Ok(()), Err))
    }
}

impl AsyncWrite for MemoryStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        written.map_err(|_| self.reset().unwrap_or_else(|| io::Error::from_raw_os_error(libc::EPIPE)))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

/// The proxies for clients, by their addresses. Clones refer to the same ones.
#[derive(Debug, Clone, Default)]
pub struct Entrances(Arc<Mutex<HashMap<SocketAddr, UnboundedSender<Socket>>>>);

impl Entrances {
    /// `None` unless a proxy listens at the address at present. The kernel then has the answer.
    pub fn connect(&self, address: SocketAddr) -> Option<MemoryStream> {
        let proxy = self.0.lock().get(&address)?.clone();

        let is_reset = Arc::<AtomicBool>::default();
        let end = |stream| MemoryStream { stream, is_reset: Arc::clone(&is_reset), port: address.port() };
        let [near, far] = <[_; 2]>::from(duplex(BUFFER_BYTES)).map(end);
        drop(is_reset);

        proxy.send(Socket { stream: Box::new(far), orderly: false }).ok().map(|()| near)
    }
}

pub(super) enum Accepted {
    Tcp(TcpStream, SocketAddr),
    Memory(Socket),
}

/// Both ways close when it is dropped, and connections that were not accepted yet are reset.
pub(super) struct Listener {
    tcp: TcpListener,
    memory: UnboundedReceiver<Socket>,
    pub(super) address: SocketAddr,
}

impl Listener {
    /// Without `entrances` it has only TCP.
    pub(super) async fn bind(at: SocketAddr, entrances: Option<&Entrances>) -> io::Result<Self> {
        let tcp = TcpListener::bind(at).await?;
        let address = tcp.local_addr()?;

        let (sender, memory) = unbounded_channel();
        if let Some(entrances) = entrances {
            entrances.0.lock().insert(address, sender);
        }
        Ok(Self { tcp, memory, address })
    }

    pub(super) async fn accept(&mut self) -> io::Result<Accepted> {
        tokio::select! {
            Some(socket) = self.memory.recv() => Ok(Accepted::Memory(socket)),
            accepted = self.tcp.accept() => accepted.map(|(stream, peer)| Accepted::Tcp(stream, peer)),
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;
    use crate::links::ANY_PORT;

    /// A connection of each kind, with the client's end first.
    async fn both_kinds() -> Vec<(Box<dyn End>, Socket)> {
        let entrances = Entrances::default();
        let mut listener = Listener::bind(ANY_PORT, Some(&entrances)).await.unwrap();

        let in_memory = entrances.connect(listener.address).unwrap();
        let Ok(Accepted::Memory(first)) = listener.accept().await else { panic!() };
        let by_tcp = TcpStream::connect(listener.address).await.unwrap();
        let Ok(Accepted::Tcp(second, _)) = listener.accept().await else { panic!() };

        vec![(Box::new(in_memory), first), (Box::new(by_tcp), Socket::new(second))]
    }

    #[tokio::test]
    async fn client_sees_the_last_bytes_and_then_a_reset_or_the_end_as_with_tcp() {
        for orderly in [true, false] {
            for (mut client, mut proxy) in both_kinds().await {
                proxy.stream.write_all(b"last").await.unwrap();
                proxy.orderly = orderly;
                drop(proxy);

                let mut received = Vec::new();
                let error = client.read_to_end(&mut received).await.err();
                assert_eq!(received, b"last");
                assert_eq!(
                    error.and_then(|error| error.raw_os_error()),
                    (!orderly).then_some(libc::ECONNRESET)
                );
            }
        }
    }

    #[tokio::test]
    async fn proxy_sees_that_a_client_has_given_up() {
        for (mut client, mut proxy) in both_kinds().await {
            client.write_all(b"request").await.unwrap();
            assert!(!proxy.stream.is_closed_by_peer());

            drop(client);
            proxy.stream.read_to_end(&mut Vec::new()).await.unwrap();
            assert!(proxy.stream.is_closed_by_peer());
        }
    }

    #[tokio::test]
    async fn closed_listener_resets_what_waits_and_takes_nothing_more() {
        let entrances = Entrances::default();
        let listener = Listener::bind(ANY_PORT, Some(&entrances)).await.unwrap();
        let address = listener.address;
        let mut waiting = entrances.connect(address).unwrap();

        drop(listener);
        assert_eq!(waiting.read_u8().await.unwrap_err().raw_os_error(), Some(libc::ECONNRESET));
        assert!(entrances.connect(address).is_none());
    }
}
