//! Sessions with a PostgreSQL server, and the schema of a run on an existing one.

use std::error::Error as _;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use async_trait::async_trait;
use history::NodeId;
use tokio::sync::OnceCell;
use tokio_postgres::config::{ChannelBinding, SslMode};
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres::{Client as Session, Config, Error, NoTls};
use tokio_postgres_rustls::MakeRustlsConnect;
use workloads::Client;

use super::{LEVELS, POSTGRES, PostgresClient, SessionError, in_time};
use crate::access::{ADMISSION_TIMEOUT, Connector, Destination, NotAdmitted, Stream, explained};
use crate::{ClientOptions, Clients, Target};

/// Ends the frequent deadlocks early. Only a superuser could shorten `deadlock_timeout` instead.
const LOCK_TIMEOUT_MS: u32 = 100;
/// The classes of errors that waiting does not end: a standby, the login, the database, privileges.
const PERMANENT: [&str; 4] = ["25", "28", "3D", "42"];

/// Opens a session, which ends when it is dropped.
pub(super) async fn connect(to: &Destination) -> Result<Session, SessionError> {
    let stream = to
        .connect_without_tls()
        .await
        .map_err(|error| SessionError::NoAnswer(format!("cannot connect: {error}")))?;

    let login = to.login();
    let mut config = Config::new();
    config.application_name("shakedown");
    config.user(login.user.as_deref().unwrap_or(if to.is_existing() { "postgres" } else { "shakedown" }));
    config.dbname(login.database.as_deref().or(login.user.as_deref()).unwrap_or("postgres"));
    if let Some(password) = &login.password {
        config.password(password);
    }
    if let Some(options) = &login.options {
        config.options(options);
    }
    config.channel_binding(match login.channel_binding.as_deref() {
        Some("require") => ChannelBinding::Require,
        Some("disable") => ChannelBinding::Disable,
        _ => ChannelBinding::Prefer,
    });

    // Errors of a connection are also returned by its pending request.
    if !to.uses_tls {
        return open(&config, stream, NoTls).await;
    }

    let mut tls = MakeRustlsConnect::new(to.tls_config());
    let Ok(tls) = MakeTlsConnect::<Box<dyn Stream>>::make_tls_connect(&mut tls, &to.server_name());

    config.ssl_mode(SslMode::Require);
    open(&config, stream, tls).await
}

/// The future is boxed here, because the compiler cannot show that it is `Send` once the stream is a trait object.
fn open<'a, S: Stream + 'static, T: TlsConnect<S, Stream: Send + 'static, Future: Send> + Send + 'static>(
    config: &'a Config,
    stream: S,
    tls: T,
) -> Pin<Box<dyn Future<Output = Result<Session, SessionError>> + Send + 'a>> {
    Box::pin(async move {
        let (session, connection) = config.connect_raw(stream, tls).await.map_err(not_connected)?;
        tokio::spawn(connection);
        Ok(session)
    })
}

fn not_connected(error: Error) -> SessionError {
    if let Some(cause) = explained(&error) {
        return SessionError::Misconfigured(cause);
    }

    // The driver has found that itself: the server has no TLS, or asks for a password that is missing.
    match error.source().filter(|cause| !cause.is::<io::Error>() && error.as_db_error().is_none()) {
        Some(cause) => SessionError::Misconfigured(format!("{error}: {cause}")),
        None => error.into(),
    }
}

/// The schema with the tables of one run.
pub(super) struct Schema {
    /// It needs no quotes.
    name: String,
    created: OnceCell<()>,
}

impl Schema {
    pub(super) fn of_prefix(prefix: &str) -> Self {
        Self { name: prefix.trim_end_matches('-').replace('-', "_"), created: OnceCell::new() }
    }

    /// Only once: if the tables are lost later, that must not go unnoticed.
    pub(super) async fn create(&self, session: &Session) -> Result<(), SessionError> {
        let name = &self.name;
        let statements = format!(
            "create schema if not exists {name};
             create table if not exists {name}.objects
                 (key text primary key, value bigint, elements bigint[], content bytea);
             create table if not exists {name}.members (element bigint primary key)"
        );
        self.created.get_or_try_init(|| session.batch_execute(&statements)).await?;
        Ok(())
    }
}

#[derive(Default)]
pub(super) struct PostgresClients {
    pub(super) connector: Connector,
    /// `None` for a server that the run has started.
    pub(super) schema: Option<Arc<Schema>>,
}

#[async_trait]
impl Clients for PostgresClients {
    fn client(&self, options: &ClientOptions) -> Box<dyn Client> {
        let level = options.isolation.unwrap_or(LEVELS[0]);
        let mut begin = format!("begin isolation level {}", level.name.replace('-', " "));

        // For each transaction, because a connection pooler passes the session on to others.
        if let Some(schema) = &self.schema {
            begin += &format!("; set local search_path = {}", schema.name);
            begin += &format!("; set local lock_timeout = {LOCK_TIMEOUT_MS}");
        }

        Box::new(PostgresClient {
            destination: self
                .connector
                .with(&options.connections)
                .to(&options.home, options.endpoints[&options.home]),
            schema: self.schema.clone(),
            begin,
            timeout: options.timeouts * POSTGRES.request_timeout(),
            session: None,
        })
    }

    async fn check_admission(&self, node: &NodeId, route: SocketAddr) -> Result<(), NotAdmitted> {
        let Some(schema) = &self.schema else { return Ok(()) };
        let destination = self.connector.to(node, route);
        let prepared = async { schema.create(&connect(&destination).await?).await };

        let how =
            if destination.uses_tls { "" } else { " (without TLS, which sslmode=verify-full turns on)" };
        in_time(ADMISSION_TIMEOUT, prepared).await.map_err(|error| match error {
            SessionError::Refused(state, why)
                if PERMANENT.iter().any(|class| state.code().starts_with(class)) =>
            {
                NotAdmitted::Refused(format!("cannot log in and create a schema: {why}{how}"))
            }
            SessionError::Misconfigured(why) => NotAdmitted::Refused(why),
            SessionError::Refused(_, why) | SessionError::NoAnswer(why) => NotAdmitted::Unavailable(why),
        })
    }
}
