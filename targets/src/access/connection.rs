//! Connections to a node. They go to an IP address, which may be that of a proxy, and keep the name of the
//! node for `Host`, SNI and the certificate.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use history::NodeId;
use internal::cluster::moved_port;
use parking_lot::Mutex;
use reqwest::Url;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::http_server::{Idle, ServerKey};
use super::{Access, Host, Hosts, Login};

const HANDSHAKE_LIMIT: Duration = Duration::from_secs(5);

/// A connection with or without TLS. Writes have to be flushed.
pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send + Sync {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + Sync> Stream for S {}

/// Connects to a proxy of the run without the kernel, if one listens at this address.
pub type Shortcut = dyn Fn(SocketAddr) -> Option<Box<dyn Stream>> + Send + Sync;

/// The connections of a worker. They outlast its clients, so a refusal need not cost an idle HTTP connection. Clones share them.
#[derive(Clone, Default, derive_more::Debug)]
pub struct Connections {
    #[debug(skip)]
    shortcut: Option<Arc<Shortcut>>,
    idle: Arc<Mutex<BTreeMap<ServerKey, Idle>>>,
}

impl Connections {
    #[must_use]
    pub fn through(&self, shortcut: Arc<Shortcut>) -> Self {
        Self { shortcut: Some(shortcut), idle: self.idle.clone() }
    }
}

/// Turns the addresses of a run into destinations. The default is for nodes that it starts without TLS.
#[derive(Debug, Clone, Default)]
pub(crate) struct Connector {
    pub(crate) access: Arc<Access>,
    pub(crate) hosts: Hosts,
    pub(super) connections: Option<Connections>,
}

impl Connector {
    /// The same for one client.
    pub(crate) fn with(&self, connections: &Connections) -> Self {
        Self { connections: Some(connections.clone()), ..self.clone() }
    }

    pub(crate) fn to(&self, node: &NodeId, route: SocketAddr) -> Destination {
        Destination {
            address: self.hosts.current(node, route),
            host: self.hosts.all().get(node).cloned(),
            ..self.unnamed(route)
        }
    }

    /// The same for a route that bypasses the links.
    pub(crate) fn at(&self, route: SocketAddr) -> Destination {
        self.hosts.node_at(route).map_or_else(|| self.unnamed(route), |node| self.to(node, route))
    }

    fn unnamed(&self, address: SocketAddr) -> Destination {
        Destination {
            address,
            host: None,
            other_port: None,
            uses_tls: self.access.clients_use_tls,
            access: self.access.clone(),
            connections: self.connections.clone(),
        }
    }

    /// A time limit for loopback, with room for a network and a handshake where there are any.
    pub(crate) fn allowing_for_distance(&self, limit: Duration) -> Duration {
        const DISTANT: Duration = Duration::from_secs(2);

        let is_near = self.access.nodes.is_empty() && !self.access.clients_use_tls;
        if is_near { limit } else { limit.max(DISTANT) }
    }
}

/// Everything that a connection to one node needs.
#[derive(Debug, Clone)]
pub struct Destination {
    pub(crate) address: SocketAddr,
    pub(crate) uses_tls: bool,
    host: Option<Arc<Host>>,
    /// A port of the node other than that for clients.
    other_port: Option<u16>,
    access: Arc<Access>,
    connections: Option<Connections>,
}

impl From<SocketAddr> for Destination {
    fn from(address: SocketAddr) -> Self {
        Connector::default().unnamed(address)
    }
}

impl Destination {
    pub(crate) fn login(&self) -> &Login {
        &self.access.login
    }

    pub(crate) fn is_existing(&self) -> bool {
        self.host.is_some()
    }

    /// Where the node itself listens, if it is an existing one behind a proxy.
    pub(crate) fn own_address(&self) -> SocketAddr {
        self.host.as_ref().map_or(self.address, |host| host.address())
    }

    /// The name of the node, or else its IP address.
    pub(crate) fn host(&self) -> String {
        self.host.as_ref().map_or_else(|| self.address.ip().to_string(), |host| host.name().to_owned())
    }

    /// What its certificate has to be valid for.
    pub(crate) fn server_name(&self) -> String {
        self.access.tls.options.server_name.clone().unwrap_or_else(|| self.host())
    }

    /// The name and the port of an existing node.
    pub(super) fn authority(&self) -> Option<String> {
        let host = self.host.as_ref()?;
        Some(self.with_port(host.name(), self.other_port.unwrap_or(host.address().port())))
    }

    /// The port and scheme of a URL, if it names this node. The port for clients has TLS if they use it.
    pub(crate) fn of_url(&self, url: &Url) -> Option<Self> {
        let host = url.host_str()?.trim_matches(['[', ']']);
        let port = url.port_or_known_default()?;
        let port = if moved_port(port) == Some(self.address.port()) { self.address.port() } else { port };
        let is_node = host.parse() == Ok(self.address.ip()) || host.eq_ignore_ascii_case(&self.host());

        is_node.then(|| Self {
            address: SocketAddr::new(self.address.ip(), port),
            uses_tls: url.scheme() == "https" || self.uses_tls && port == self.address.port(),
            other_port: Some(port),
            ..self.clone()
        })
    }

    pub(crate) fn tls_config(&self) -> ClientConfig {
        self.access.tls.config(&self.server_name())
    }

    pub(crate) async fn connect_without_tls(&self) -> io::Result<Box<dyn Stream>> {
        let shortcut = self.connections.as_ref().and_then(|connections| connections.shortcut.as_ref());
        if let Some(stream) = shortcut.and_then(|shortcut| shortcut(self.address)) {
            return Ok(stream);
        }

        let stream = TcpStream::connect(self.address).await?;
        stream.set_nodelay(true)?;
        Ok(Box::new(stream))
    }

    /// Returns after the handshake, so an error means that no request was sent.
    pub(crate) async fn connect(&self) -> io::Result<Box<dyn Stream>> {
        let stream = self.connect_without_tls().await?;
        if !self.uses_tls {
            return Ok(stream);
        }

        let name = ServerName::try_from(self.server_name()).map_err(io::Error::other)?;
        let connector = TlsConnector::from(Arc::new(self.tls_config()));
        Ok(Box::new(connector.connect(name, stream).await?))
    }

    /// The value of the header `Host`.
    pub(super) fn host_header(&self) -> String {
        self.authority().unwrap_or_else(|| {
            let name = if self.uses_tls { self.server_name() } else { self.host() };
            self.with_port(&name, self.address.port())
        })
    }

    fn with_port(&self, host: &str, port: u16) -> String {
        let name = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
        let usual_port = if self.uses_tls { 443 } else { 80 };
        if port == usual_port { name } else { format!("{name}:{port}") }
    }

    /// The path in the URL of an existing node.
    pub(super) fn base_path(&self) -> String {
        let path = self.login().database.as_ref().filter(|_| self.other_port.is_none());
        path.map(|path| format!("/{path}")).unwrap_or_default()
    }

    /// A password for connections with TLS does not go to a status port without it.
    pub(super) fn safe_login(&self) -> Login {
        let is_safe = self.uses_tls || !self.access.clients_use_tls;
        if is_safe { self.login().clone() } else { Login::default() }
    }

    pub(super) fn key(&self) -> ServerKey {
        (self.address, self.authority(), self.uses_tls, self.other_port.is_none())
    }

    pub(super) fn idle(&self) -> Idle {
        let kept = |connections: &Connections| connections.idle.lock().entry(self.key()).or_default().clone();
        self.connections.as_ref().map(kept).unwrap_or_default()
    }

    pub(super) fn is_plain(&self) -> bool {
        self.host.is_none() && !self.uses_tls
    }

    /// The time that a client with a new connection gets in addition to the limit of its request. On a busy machine
    /// many handshakes at once take longer than that limit, and clients that gave up together would begin again together.
    pub(crate) fn handshake_limit(&self) -> Duration {
        if self.uses_tls { HANDSHAKE_LIMIT } else { Duration::ZERO }
    }
}
