//! Handles one request: parses it, enforces the limits, asks the driver, and builds the response.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::{Body, Incoming};
use hyper::{Request as HttpRequest, StatusCode};
use rustix::process::{Resource, getrlimit};
use serde_json::json;
use tokio::sync::mpsc::Sender;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit, TryAcquireError, oneshot};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::parse::{self, Route};
use super::response::{self, HttpResponse, Rejection, SizeLimit, bad_request, error};
use super::{percent, watch};
use crate::events::{EventLog, Throttle};
use crate::machine::{Action, Command, Listing, Revision};
use crate::raft::Response;
use crate::server::metrics::Metrics;
use crate::server::{HttpLoad, Operation, Reply, Request};

/// The maximum size of the keys and values in a listing.
const MAX_LISTING_BYTES: usize = 64 << 20;
/// Bodies up to this size are not counted, because the number of requests is limited.
const SMALL_BODY_BYTES: usize = 4 << 10;
/// The unit in which larger bodies are counted.
const BODY_UNIT_BYTES: usize = 1 << 10;

/// The timeout for receiving a body, which counts towards the limits meanwhile.
const BODY_TIMEOUT: Duration = Duration::from_secs(10);

/// The limits of concurrent work.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    pub(crate) connections: usize,
    /// Reads and writes in progress.
    pub(crate) requests: usize,
    /// Bytes of their large bodies.
    pub(crate) body_bytes: usize,
    /// Bytes of listings that are being sent; a single one may exceed the limit.
    pub(crate) listing_bytes: usize,
    pub(crate) watchers: usize,
    /// The timeout for the head of the next request. It also closes the connections of clients that have
    /// disappeared.
    pub(crate) header_timeout: Duration,
    /// How long a client may read nothing while a response is sent.
    pub(crate) write_timeout: Duration,
}

/// Longer than common HTTP clients keep idle connections (90 s), so that the server does not close a
/// connection that a client is about to reuse.
const HEADER_TIMEOUT: Duration = Duration::from_secs(120);
/// How long a response may stay in memory because the client does not read it.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// File descriptors reserved for everything except client connections.
const OTHER_FILES: u64 = 124;
/// The maximum number of connections, if the limit of open files allows it.
const MAX_CONNECTIONS: u64 = 4_096;

impl Limits {
    /// The default limits, adapted to the limit of open files of this process.
    pub(crate) fn of_this_process() -> Self {
        let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        let connections = files.saturating_sub(OTHER_FILES).clamp(1, MAX_CONNECTIONS) as usize;
        Self {
            connections,
            requests: connections.div_ceil(4) * 3,
            body_bytes: 64 << 20,
            listing_bytes: 256 << 20,
            watchers: 128,
            header_timeout: HEADER_TIMEOUT,
            write_timeout: WRITE_TIMEOUT,
        }
    }
}

/// The state that all connections share.
#[derive(Debug)]
pub(crate) struct Service {
    driver: Sender<Request>,
    metrics: Arc<Metrics>,
    pub(super) log: EventLog,
    pub(super) limits: Limits,
    pub(super) connections: Arc<Semaphore>,
    requests: Semaphore,
    bodies: Semaphore,
    /// Limits the encoding of listings to one at a time.
    listings: Arc<Semaphore>,
    listings_being_sent: Arc<Semaphore>,
    watchers: Arc<Semaphore>,
    log_throttle: Mutex<Throttle>,
}

impl Service {
    pub(crate) fn new(driver: Sender<Request>, metrics: Arc<Metrics>, log: EventLog, limits: Limits) -> Self {
        let shared = |permits| Arc::new(Semaphore::new(permits));
        Self {
            driver,
            metrics,
            log,
            limits,
            connections: shared(limits.connections),
            requests: Semaphore::new(limits.requests),
            bodies: Semaphore::new(limits.body_bytes / BODY_UNIT_BYTES),
            listings: shared(1),
            listings_being_sent: shared(limits.listing_bytes / BODY_UNIT_BYTES),
            watchers: shared(limits.watchers),
            log_throttle: Mutex::default(),
        }
    }

    /// Logs, rate-limited, that clients were rejected because of a limit.
    pub(super) fn log_rejection(&self, why: &str) {
        let mut log_throttle = self.log_throttle.lock().unwrap_or_else(PoisonError::into_inner);
        if log_throttle.allows() {
            self.log.warn("refusing-clients", json!({ "reason": why }));
        }
    }

    pub(super) async fn respond(&self, request: HttpRequest<Incoming>) -> HttpResponse {
        let response = self.handle(request).await.unwrap_or_else(|rejection| *rejection);
        self.metrics.count_response(response.status().as_u16());
        if response.status() == StatusCode::TOO_MANY_REQUESTS {
            self.log_rejection("too many requests, watches or sessions");
        }
        response
    }

    async fn handle(&self, request: HttpRequest<Incoming>) -> Result<HttpResponse, Rejection> {
        let route = parse::route(request.method(), request.uri())?;
        let body = request.into_body();
        let is_limited = matches!(route, Route::Operation(_) | Route::Put(..) | Route::Transact(_));
        let _slot = is_limited.then(|| self.requests.try_acquire()).transpose().map_err(overloaded)?;
        let write = |in_session, command| Operation::Write(Action::Write { in_session, command });
        let (operation, _permit) = match route {
            Route::Watch(watch) => {
                let too_many = |_| error(429, "too-many-watchers", "end another watch, or use another node");
                let permit = self.watchers.clone().try_acquire_owned().map_err(too_many)?;
                return Ok(watch::begin(watch, self.driver.clone(), permit).await);
            }
            Route::Metrics => return Ok(self.metrics().await),
            Route::Report(operation) | Route::Operation(operation) => (operation, None),
            Route::Change => (parse::change(&self.body(body, &SizeLimit::CONTROL).await?.0)?, None),
            Route::Transfer => (parse::transfer(&self.body(body, &SizeLimit::CONTROL).await?.0)?, None),
            Route::Transact(in_session) => {
                let (body, permit) = self.body(body, &SizeLimit::TRANSACTION).await?;
                (write(in_session, Command::Transaction(parse::transaction(&body)?)), permit)
            }
            Route::Put(key, expected, in_session) => {
                let (value, permit) = self.body(body, &SizeLimit::VALUE).await?;
                (write(in_session, Command::Put { key, expected, value }), permit)
            }
        };
        match self.perform(operation).await {
            Reply::Listing { listing, revision } => self.list(listing, revision).await,
            reply => Ok(response::reply(reply)),
        }
    }

    /// Encodes a listing on another thread, because it may take longer than an election timeout, and one at a
    /// time to limit memory. The encoded listing counts towards `listing_bytes` until it is sent.
    async fn list(&self, listing: Listing, revision: Revision) -> Result<HttpResponse, Rejection> {
        // The thread keeps the permit, because it goes on when the client disconnects.
        let turn = self.listings.clone().acquire_owned().await;
        let written = spawn_blocking(move || (encode_listing(&listing), turn)).await;
        let (written, _) = written.expect("invariant: every listing can be encoded");
        let detail = "the keys with this prefix are too large for one response; use longer prefixes";
        let text = written.ok_or_else(|| error(413, "listing-too-large", detail))?;
        let most = self.limits.listing_bytes / BODY_UNIT_BYTES;
        let units = text.len().div_ceil(BODY_UNIT_BYTES).min(most) as u32;
        let permit = self.listings_being_sent.clone().try_acquire_many_owned(units).map_err(overloaded)?;
        Ok(response::list(Bytes::from_owner(ListingBody { text, _permit: permit }), revision))
    }

    async fn metrics(&self) -> HttpResponse {
        let in_use = |limit: usize, semaphore: &Semaphore| limit - semaphore.available_permits();
        let load = HttpLoad {
            connections: in_use(self.limits.connections, &self.connections),
            requests: in_use(self.limits.requests, &self.requests),
            watchers: in_use(self.limits.watchers, &self.watchers),
        };
        match self.perform(Operation::Metrics(load)).await {
            page @ Reply::Metrics(_) => response::reply(page),
            _ => response::reply(Reply::Core(Response::NoQuorum)),
        }
    }

    /// Receives a body if the limits allow it. The permit counts the body until the request is answered.
    async fn body(
        &self,
        body: Incoming,
        limit: &SizeLimit,
    ) -> Result<(Bytes, Option<SemaphorePermit<'_>>), Rejection> {
        let announced = body.size_hint().upper().map_or(limit.bytes, |bytes| bytes as usize);
        limit.check(announced)?;
        let reserve = || self.bodies.try_acquire_many(announced.div_ceil(BODY_UNIT_BYTES) as u32);
        let permit = (announced > SMALL_BODY_BYTES).then(reserve).transpose().map_err(overloaded)?;
        match timeout(BODY_TIMEOUT, Limited::new(body, limit.bytes).collect()).await {
            Ok(Ok(collected)) => Ok((collected.to_bytes(), permit)),
            Ok(Err(error)) if error.is::<LengthLimitError>() => Err(limit.exceeded()),
            Ok(Err(_)) => Err(bad_request("the body is incomplete")),
            Err(_) => Err(error(408, "slow-body", "the body did not arrive in time").into()),
        }
    }

    /// Sends the operation to the driver and waits for the reply. A request that does not reach the driver
    /// has no effect.
    async fn perform(&self, operation: Operation) -> Reply {
        let lost = match operation {
            Operation::Write(_) | Operation::Change(_) | Operation::Transfer(_) => Response::UnknownOutcome,
            _ => Response::NoQuorum,
        };
        let (reply, replied) = oneshot::channel();
        match self.driver.try_send(Request { operation, reply }) {
            Ok(()) => replied.await.unwrap_or(Reply::Core(lost)),
            Err(TrySendError::Full(_)) => Reply::Core(Response::Overloaded),
            Err(TrySendError::Closed(_)) => Reply::Core(Response::NotLeader(None)),
        }
    }
}

/// The JSON of a listing; `None` if it is too large.
fn encode_listing(listing: &Listing) -> Option<String> {
    let entries = listing.entries(MAX_LISTING_BYTES)?.into_iter();
    let pairs = entries.map(|(key, value)| json!([percent::encode(key), response::content(value)]));
    Some(json!({ "entries": pairs.collect::<Vec<_>>() }).to_string())
}

/// Too many requests, or too many bytes of them.
fn overloaded(_: TryAcquireError) -> Rejection {
    error(429, "overloaded", "too many concurrent requests; try again").into()
}

/// The body of a listing, which counts towards the limit until it is sent.
struct ListingBody {
    text: String,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for ListingBody {
    fn as_ref(&self) -> &[u8] {
        self.text.as_bytes()
    }
}
