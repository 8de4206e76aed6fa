//! The HTTP connection to a node.
//!
//! reqwest builds each request, and its engine hyper sends it: only that can use a connection that the caller has made, such as one in
//! memory. A request is sent at most once.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use history::NodeId;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::{Response, Uri};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use reqwest::header::{ACCEPT, HOST, HeaderValue};
use reqwest::{Body, Method, RequestBuilder, Url};
use tokio::time::{Instant, timeout_at};
use workloads::outcome::Exchange;

use super::Login;
use super::connection::{Connector, Destination};
use crate::http::{self, CONNECT_TIMEOUT, Call, Incoming, last_cause, timed_out};

/// A builder of requests needs a client, although this one never sends.
static BUILDER: LazyLock<reqwest::Client> = LazyLock::new(|| http::client(Duration::ZERO));

/// The connection to a node while no request uses it. A request that finds none opens one.
pub(super) type Idle = Arc<Mutex<Option<SendRequest<Body>>>>;

/// What tells servers apart: address, `Host`, TLS, and whether the port is that for clients.
pub(super) type ServerKey = (SocketAddr, Option<String>, bool, bool);

/// Makes HTTP requests to one node. Clones share their connection.
#[derive(Debug, Clone)]
pub(crate) struct HttpServer(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    destination: Destination,
    /// A URL encodes the path and the query of a request. Its host is not used.
    origin: Url,
    /// What the path of each request begins with.
    base: String,
    host: Option<HeaderValue>,
    login: Login,
    timeout: Duration,
    /// What a request with a new connection may take in addition.
    handshake: Duration,
    idle: Idle,
}

/// A connection that is used by a request. It closes unless it is given back.
pub(crate) struct Busy {
    sender: SendRequest<Body>,
    idle: Idle,
}

impl Busy {
    /// Call it once the whole response has arrived.
    pub(crate) fn give_back(self) {
        *self.idle.lock() = Some(self.sender);
    }
}

impl Destination {
    pub(crate) fn http(&self, timeout: Duration) -> HttpServer {
        HttpServer::new(self.clone(), timeout, self.handshake_limit(), self.idle())
    }

    /// The same with a connection that no later client gets. After an error, a server that we do not know may not have read the body of
    /// the request, or may still answer it. The next request would then get a wrong response.
    pub(crate) fn http_of_one_client(&self, timeout: Duration) -> HttpServer {
        HttpServer::new(self.clone(), timeout, self.handshake_limit(), Idle::default())
    }
}

impl HttpServer {
    fn new(destination: Destination, timeout: Duration, handshake: Duration, idle: Idle) -> Self {
        Self(Arc::new(Shared {
            origin: Url::parse("http://node").expect("invariant: it is a URL"),
            base: destination.base_path(),
            host: HeaderValue::try_from(destination.host_header()).ok(),
            login: destination.safe_login(),
            timeout,
            handshake,
            idle,
            destination,
        }))
    }

    pub(crate) fn login(&self) -> &Login {
        &self.0.login
    }

    /// A request with basic authentication, if there is a login. The path begins with a slash.
    pub(crate) fn request(&self, method: Method, path: &str) -> Call {
        let call = self.without_login(method, path);
        match self.login() {
            Login { user: None, password: None, .. } => call,
            Login { user, password, .. } => {
                call.with(|request| request.basic_auth(user.as_deref().unwrap_or(""), password.as_ref()))
            }
        }
    }

    pub(crate) fn without_login(&self, method: Method, path_and_query: &str) -> Call {
        let (path, query) = match path_and_query.split_once('?') {
            Some((path, query)) => (path, Some(query)),
            None => (path_and_query, None),
        };
        let mut url = self.0.origin.clone();
        url.set_path(&[&self.0.base, path].concat());
        url.set_query(query);

        let request = reqwest::Request::new(method, url);
        Call::new(RequestBuilder::from_parts(BUILDER.clone(), request), Some(self.clone()))
    }

    /// Returns with the head of the response.
    pub(crate) async fn send(&self, request: reqwest::Request) -> Result<Incoming, Exchange> {
        let limit = request.timeout().copied().unwrap_or(self.0.timeout);
        let mut deadline = Instant::now() + limit;
        let mut request =
            self.on_the_wire(request).map_err(|error| Exchange::NotConnected(error.to_string()))?;

        loop {
            let idle = self.0.idle.lock().take();
            let is_new = idle.is_none();
            let mut sender = match idle {
                Some(sender) => sender,
                None => self.connect(limit, &mut deadline).await?,
            };

            // An idle connection may have been closed. hyper returns a request only if it has sent no byte of it.
            let sent = async {
                let _closed = sender.ready().await;
                sender.try_send_request(request).await
            };
            match timeout_at(deadline, sent).await.map_err(timed_out)? {
                Ok(response) => {
                    let busy = Busy { sender, idle: self.0.idle.clone() };
                    return Ok(Incoming::new(Response::map(response, Body::wrap), Some((busy, deadline))));
                }
                Err(mut failed) => match failed.take_message().filter(|_| !is_new) {
                    Some(unsent) => request = unsent,
                    None => return Err(Exchange::NoAnswer(last_cause(&failed.into_error()))),
                },
            }
        }
    }

    fn on_the_wire(&self, mut request: reqwest::Request) -> Result<hyper::Request<Body>, hyper::http::Error> {
        let url = request.url();
        let target = match url.query() {
            Some(query) => [url.path(), "?", query].concat(),
            None => url.path().to_owned(),
        };

        let mut sent = hyper::Request::new(request.body_mut().take().unwrap_or_default());
        *sent.uri_mut() = Uri::try_from(target)?;
        *sent.method_mut() = request.method().clone();

        let headers = sent.headers_mut();
        std::mem::swap(headers, request.headers_mut());
        headers.entry(ACCEPT).or_insert(HeaderValue::from_static("*/*"));
        if let Some(host) = &self.0.host {
            headers.entry(HOST).or_insert_with(|| host.clone());
        }
        Ok(sent)
    }

    /// A handshake moves the deadline on.
    async fn connect(&self, limit: Duration, deadline: &mut Instant) -> Result<SendRequest<Body>, Exchange> {
        let Shared { destination, handshake: extra, .. } = &*self.0;
        let latest = *deadline + *extra;
        let until =
            if destination.is_plain() { latest.min(Instant::now() + CONNECT_TIMEOUT) } else { latest };

        let connecting =
            async { handshake(TokioIo::new(destination.connect().await?)).await.map_err(io::Error::other) };
        let connected = timeout_at(until, Box::pin(connecting)).await;
        let connected = connected.map_err(|_| Exchange::NotConnected("timeout".to_owned()))?;
        let (sender, connection) = connected.map_err(|error| Exchange::NotConnected(last_cause(&error)))?;

        // Its errors are also returned by its pending request.
        tokio::spawn(connection);
        *deadline = latest.min(Instant::now() + limit);
        Ok(sender)
    }
}

/// Keeps HTTP connections to several nodes. Clones share them.
#[derive(Debug, Clone)]
pub(crate) struct HttpPool {
    pub(crate) connector: Connector,
    timeout: Duration,
    servers: Arc<Mutex<BTreeMap<ServerKey, HttpServer>>>,
}

impl HttpPool {
    pub(crate) fn new(connector: Connector, timeout: Duration) -> Self {
        Self { connector, timeout, servers: Arc::default() }
    }

    pub(crate) fn to(&self, node: &NodeId, route: SocketAddr) -> HttpServer {
        self.server(self.connector.to(node, route))
    }

    pub(crate) fn at(&self, route: SocketAddr) -> HttpServer {
        self.server(self.connector.at(route))
    }

    /// A request about a node, to a URL of the description. That usually names the node by `{ip}`.
    pub(crate) fn request(&self, node: SocketAddr, method: Method, url: &str) -> Result<Call, String> {
        let parsed = Url::parse(url).map_err(|error| format!("{url}: {error}"))?;

        let Some(destination) = self.connector.at(node).of_url(&parsed) else {
            let host = parsed.host_str().unwrap_or_default().trim_matches(['[', ']']);
            let tls = &self.connector.access.tls;
            let config = tls.config(tls.options.server_name.as_deref().unwrap_or(host));

            let client = http::builder(self.timeout).tls_backend_preconfigured(config).build();
            return Ok(Call::new(client.map_err(http::cause)?.request(method, parsed), None));
        };

        let server = self.server(destination);
        if parsed.authority().contains('@') {
            // reqwest turns the login of this URL into a header.
            return Ok(Call::new(BUILDER.request(method, parsed), Some(server)));
        }

        let query = parsed.query().map(|query| format!("?{query}")).unwrap_or_default();
        Ok(server.request(method, &format!("{}{query}", parsed.path())))
    }

    fn server(&self, to: Destination) -> HttpServer {
        let mut servers = self.servers.lock();
        let idle = to.idle();
        servers
            .entry(to.key())
            .or_insert_with(|| HttpServer::new(to, self.timeout, Duration::ZERO, idle))
            .clone()
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;
    use crate::access::Connections;

    const LIMIT: Duration = Duration::from_secs(60);
    const REFUSAL: &[u8] = b"HTTP/1.1 503 Busy\r\nContent-Length: 2\r\n\r\nno";

    async fn listen() -> (TcpListener, SocketAddr) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        (listener, address)
    }

    async fn head_of_request(stream: &mut BufReader<TcpStream>) -> String {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert_ne!(stream.read_line(&mut head).await.unwrap(), 0);
        }
        head
    }

    #[tokio::test]
    async fn next_client_goes_on_with_the_connection_of_a_refused_one() {
        let (listener, address) = listen().await;
        let serve = async {
            let mut stream = BufReader::new(listener.accept().await.unwrap().0);
            let mut heads = Vec::new();
            for _ in 0..2 {
                heads.push(head_of_request(&mut stream).await);
                stream.write_all(REFUSAL).await.unwrap();
            }
            heads
        };

        let connector = Connector::default().with(&Connections::default());
        let ask = async {
            for path in ["/a", "//ä b?q=\"c\""] {
                let call = connector.at(address).http(LIMIT).request(Method::GET, path);
                assert_eq!(http::exchange(call).await.unwrap().text(), "503 no");
            }
        };

        let (heads, ()) = tokio::join!(serve, ask);
        assert_eq!(
            heads[1],
            format!("GET //%C3%A4%20b?q=%22c%22 HTTP/1.1\r\naccept: */*\r\nhost: {address}\r\n\r\n")
        );
    }

    #[tokio::test]
    async fn body_that_a_refusal_has_left_unread_does_not_reach_the_next_request() {
        let (listener, address) = listen().await;
        let (heads, mut received) = tokio::sync::mpsc::unbounded_channel();
        tokio::spawn(async move {
            loop {
                let mut stream = BufReader::new(listener.accept().await.unwrap().0);
                let heads = heads.clone();
                tokio::spawn(async move {
                    let mut line = String::new();
                    while stream.read_line(&mut line).await.is_ok_and(|read| read > 0) {
                        if line.ends_with("\r\n\r\n") {
                            heads.send(std::mem::take(&mut line)).unwrap();
                            stream.write_all(REFUSAL).await.unwrap();
                        }
                    }
                });
            }
        });

        let connector = Connector::default().with(&Connections::default());
        let request = |method| connector.at(address).http_of_one_client(LIMIT).request(method, "/");
        http::exchange(request(Method::PUT).with(|request| request.body("123"))).await.unwrap();
        http::exchange(request(Method::GET)).await.unwrap();

        assert!(received.recv().await.unwrap().starts_with("PUT /"));
        assert!(received.recv().await.unwrap().starts_with("GET /"));
    }

    #[tokio::test]
    async fn request_on_a_used_connection_is_not_sent_again_when_that_breaks() {
        let (listener, address) = listen().await;
        let serve = async {
            let mut stream = BufReader::new(listener.accept().await.unwrap().0);
            head_of_request(&mut stream).await;
            stream.write_all(REFUSAL).await.unwrap();
            head_of_request(&mut stream).await;
            drop(listener);
        };

        let server = Destination::from(address).http(LIMIT);
        let put = async || http::exchange(server.request(Method::PUT, "/")).await;
        let ((), outcomes) = tokio::join!(serve, async { (put().await, put().await, put().await) });

        assert!(
            matches!(outcomes, (Ok(_), Err(Exchange::NoAnswer(_)), Err(Exchange::NotConnected(_)))),
            "{outcomes:?}"
        );
    }

    #[tokio::test]
    async fn connection_that_the_server_has_closed_is_replaced_before_the_request() {
        let (listener, address) = listen().await;
        tokio::spawn(async move {
            loop {
                let mut stream = BufReader::new(listener.accept().await.unwrap().0);
                head_of_request(&mut stream).await;
                stream.write_all(b"HTTP/1.0 200 OK\r\n\r\nyes").await.unwrap();
            }
        });

        let server = Destination::from(address).http(LIMIT);
        for _ in 0..3 {
            assert_eq!(http::exchange(server.request(Method::PUT, "/")).await.unwrap().text(), "200 yes");
        }
    }
}
