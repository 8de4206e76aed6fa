//! Connections to a node. They go to an IP address, which may be that of a proxy, and keep the name of the
//! node for `Host`, SNI and the certificate.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use history::NodeId;
use internal::cluster::moved_port;
use parking_lot::Mutex;
use reqwest::header::{HOST, HeaderMap, HeaderValue};
use reqwest::{Method, RequestBuilder, Url};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::{Access, Host, Hosts, Login};
use crate::http;

const HANDSHAKE_LIMIT: Duration = Duration::from_secs(5);

/// A connection with or without TLS. Writes have to be flushed.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Unpin + Send + Sync {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + Sync> Stream for S {}

/// Turns the addresses of a run into destinations. The default is for nodes that it starts without TLS.
#[derive(Debug, Clone, Default)]
pub(crate) struct Connector {
    pub(crate) access: Arc<Access>,
    pub(crate) hosts: Hosts,
}

impl Connector {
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

    /// The value of the header `Host`, unless the URL gives it.
    pub(super) fn authority(&self) -> Option<String> {
        let host = self.host.as_ref()?;
        let name = bracketed(host.name());
        let port = self.other_port.unwrap_or(host.address().port());

        let usual_port = if self.uses_tls { 443 } else { 80 };
        Some(if port == usual_port { name } else { format!("{name}:{port}") })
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

    pub(crate) async fn tcp(&self) -> io::Result<TcpStream> {
        let stream = TcpStream::connect(self.address).await?;
        stream.set_nodelay(true)?;
        Ok(stream)
    }

    /// Returns after the handshake, so an error means that no request was sent.
    pub(crate) async fn connect(&self) -> io::Result<Box<dyn Stream>> {
        let stream = self.tcp().await?;
        if !self.uses_tls {
            return Ok(Box::new(stream));
        }

        let name = ServerName::try_from(self.server_name()).map_err(io::Error::other)?;
        let connector = TlsConnector::from(Arc::new(self.tls_config()));
        Ok(Box::new(connector.connect(name, stream).await?))
    }

    /// The host in URLs, which reqwest uses for SNI; `None` for the IP address of the connection.
    fn url_host(&self) -> Option<String> {
        self.uses_tls.then(|| self.server_name()).filter(|name| name.parse::<IpAddr>().is_err())
    }

    fn origin(&self) -> String {
        let scheme = if self.uses_tls { "https" } else { "http" };
        match self.url_host() {
            Some(name) => format!("{scheme}://{name}:{}", self.address.port()),
            None => format!("{scheme}://{}", self.address),
        }
    }

    fn is_plain(&self) -> bool {
        self.host.is_none() && !self.uses_tls
    }

    /// The time that a client with a new connection gets in addition to the limit of its request. On a busy machine
    /// many handshakes at once take longer than that limit, and clients that gave up together would begin again together.
    pub(crate) fn handshake_limit(&self) -> Duration {
        if self.uses_tls { HANDSHAKE_LIMIT } else { Duration::ZERO }
    }

    fn http_client(&self, timeout: Duration, handshake: Duration) -> reqwest::Client {
        if self.is_plain() {
            return http::client(timeout);
        }

        // A handshake that hangs must end before the request does, or its outcome would count as unknown.
        let mut builder = http::builder(timeout).connect_timeout(handshake + timeout * 3 / 4);
        if self.uses_tls {
            builder = builder.tls_backend_preconfigured(self.tls_config());
        }
        if let Some(name) = self.url_host() {
            builder = builder.resolve(&name, self.address);
        }
        if let Some(host) = self.authority().and_then(|host| HeaderValue::try_from(host).ok()) {
            builder = builder.default_headers(HeaderMap::from_iter([(HOST, host)]));
        }
        builder.build().expect("invariant: the TLS configuration is complete")
    }

    pub(crate) fn http(&self, timeout: Duration) -> HttpServer {
        let handshake = self.handshake_limit();
        let first_limit = Arc::new(Mutex::new(self.uses_tls.then_some(timeout + handshake)));
        HttpServer { first_limit, ..self.served_by(self.http_client(timeout, handshake)) }
    }

    fn served_by(&self, client: reqwest::Client) -> HttpServer {
        let mut base = self.origin();
        if let Some(path) = self.login().database.as_ref().filter(|_| self.other_port.is_none()) {
            base = format!("{base}/{path}");
        }

        // A password for connections with TLS does not go to a status port without it.
        let is_safe = self.uses_tls || !self.access.clients_use_tls;
        let login = if is_safe { self.login().clone() } else { Login::default() };
        HttpServer { client, base, login, first_limit: Arc::default() }
    }
}

/// A host as it stands before a port.
fn bracketed(host: &str) -> String {
    if host.contains(':') { format!("[{host}]") } else { host.to_owned() }
}

/// Makes HTTP requests to one node. Clones share their connection.
#[derive(Debug, Clone)]
pub(crate) struct HttpServer {
    pub(crate) client: reqwest::Client,
    /// The URL up to the path of a request.
    pub(crate) base: String,
    pub(crate) login: Login,
    /// The time limit of the request that opens the connection, until that was sent.
    first_limit: Arc<Mutex<Option<Duration>>>,
}

impl HttpServer {
    /// A request with basic authentication, if there is a login. The path begins with a slash.
    pub(crate) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        let mut request = self.client.request(method, format!("{}{path}", self.base));
        if let Some(limit) = self.first_limit.lock().take() {
            request = request.timeout(limit);
        }
        match &self.login {
            Login { user: None, password: None, .. } => request,
            Login { user, password, .. } => {
                request.basic_auth(user.as_deref().unwrap_or(""), password.as_ref())
            }
        }
    }
}

/// What tells HTTP clients apart: address, `Host` and TLS. One serves all nodes without a name and TLS.
type ClientKey = Option<(SocketAddr, Option<String>, bool)>;

/// Keeps HTTP connections to several nodes. Clones share them.
#[derive(Debug, Clone)]
pub(crate) struct HttpPool {
    pub(crate) connector: Connector,
    timeout: Duration,
    clients: Arc<Mutex<BTreeMap<ClientKey, reqwest::Client>>>,
}

impl HttpPool {
    pub(crate) fn new(connector: Connector, timeout: Duration) -> Self {
        Self { connector, timeout, clients: Arc::default() }
    }

    pub(crate) fn to(&self, node: &NodeId, route: SocketAddr) -> HttpServer {
        self.server(&self.connector.to(node, route))
    }

    pub(crate) fn at(&self, route: SocketAddr) -> HttpServer {
        self.server(&self.connector.at(route))
    }

    /// A request about a node, to a URL of the description. That usually names the node by `{ip}`.
    pub(crate) fn request(
        &self,
        node: SocketAddr,
        method: Method,
        url: &str,
    ) -> Result<RequestBuilder, String> {
        let mut parsed = Url::parse(url).map_err(|error| format!("{url}: {error}"))?;

        let Some(destination) = self.connector.at(node).of_url(&parsed) else {
            let host = parsed.host_str().unwrap_or_default().trim_matches(['[', ']']);
            let tls = &self.connector.access.tls;
            let config = tls.config(tls.options.server_name.as_deref().unwrap_or(host));

            let client = http::builder(self.timeout).tls_backend_preconfigured(config).build();
            return Ok(client.map_err(http::cause)?.request(method, parsed));
        };

        let server = self.server(&destination);
        if parsed.authority().contains('@') {
            // reqwest sends the login of this URL.
            let host = destination.url_host().unwrap_or(bracketed(&destination.address.ip().to_string()));
            parsed.set_host(Some(&host)).map_err(|error| format!("{host}: {error}"))?;
            return Ok(server.client.request(method, parsed));
        }

        let query = parsed.query().map(|query| format!("?{query}")).unwrap_or_default();
        Ok(server.request(method, &format!("{}{query}", parsed.path())))
    }

    fn server(&self, to: &Destination) -> HttpServer {
        let key = (!to.is_plain()).then(|| (to.address, to.authority(), to.uses_tls));
        let mut clients = self.clients.lock();
        to.served_by(
            clients.entry(key).or_insert_with(|| to.http_client(self.timeout, Duration::ZERO)).clone(),
        )
    }
}
