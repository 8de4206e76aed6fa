//! PostgreSQL 12 and later: a single server, at the chosen isolation level.
//!
//! Every request is one SQL transaction. The isolation level has PostgreSQL's name and meaning: `repeatable-read` is snapshot
//! isolation, which prevents lost updates but allows write skew, and `read-committed` also allows lost updates. A run is checked
//! against the guarantees of its level. `--consistency serializable` checks it against a stronger one, to show which anomalies an
//! application could observe.
//!
//! `fsync` is on. There is no standby, so there are no links between nodes to partition. The server refuses to run as root and
//! gets a user namespace in which it is another user. After `SIGTERM` it would wait until its clients disconnect. The fault
//! `term` signals all processes of the server, which ends the sessions too.
//!
//! Statements are sent one by one, as applications do, so that transactions interleave. A guard is a plain read without a lock:
//! the isolation level determines whether the guard still holds at commit.
//!
//! Before COMMIT is sent, every error is a definite failure: the transaction had no effect. Afterwards the failure is definite
//! only if the server reports a rollback. After a closed connection or an internal error of the server the outcome is unknown.

mod connection;
mod texts;
mod tools;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use self::connection::{PostgresClients, Schema, connect};
pub(crate) use self::tools::tool_variables;
use crate::access::{Access, AccessOptions, Connector, Destination, Wire};
use crate::existing::{Existing, Shareable};
use crate::values::{ServerOption, ServerOptions, UNSET};
use crate::{
    ClientOptions, ClientProperties, Clients, Configuration, Control, CrashPolicy, Executable,
    IsolationLevel, Launch, Leadership, NodeCommand, Operator, Peer, Peering, ProcessOptions, Promise,
    Properties, Provider, Routes, Server, Start, StatusFields, StatusProbe, Target,
};
use async_trait::async_trait;
use checker::Isolation;
use history::NodeId;
use internal::cluster::Reply;
use internal::cluster::RequestError::{Refused, Unanswered};
use serde_json::{Value, json};
use tokio::sync::Mutex;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client as Session, Error};
use workloads::outcome::Exchange;
use workloads::{Client, Completion, Feature, Guard, Request, Step};

/// The levels of PostgreSQL. Its `read-uncommitted` is the same as `read-committed`.
const LEVELS: [IsolationLevel; 3] = [
    IsolationLevel { name: "serializable", promises: Isolation::Serializable },
    IsolationLevel { name: "repeatable-read", promises: Isolation::SnapshotIsolation },
    IsolationLevel { name: "read-committed", promises: Isolation::ReadCommitted },
];
/// Creates the database if there is none, and starts the server.
const LAUNCHER: &str = include_str!("postgres/start.sh");
/// One connection for each of up to 1000 workers, and some for connections that are still closing.
const MAX_CONNECTIONS: u32 = 1100;
/// Transactions write keys in any order, so deadlocks are frequent. The default of one second would limit the throughput.
const DEADLOCK_TIMEOUT_MS: u32 = 20;
/// Timeout on loopback. Each new session starts a process of the server.
const STATUS_TIMEOUT: Duration = Duration::from_millis(500);
/// `reindex` builds new indexes beside the writes of clients. Each statement is its own transaction, or several.
const STATEMENTS: [(&str, &str); 3] = [
    ("checkpoint", "checkpoint"),
    ("reindex", "reindex database concurrently postgres"),
    ("vacuum", "vacuum"),
];
const OPERATIONS: &[&str] = &[STATEMENTS[0].0, STATEMENTS[1].0, STATEMENTS[2].0];
/// New indexes wait for all transactions that are older.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(8);

/// <https://www.postgresql.org/docs/current/runtime-config.html>
const OPTIONS: &[ServerOption] = &[
    // With few buffers, pages are written long before their checkpoint.
    ServerOption { name: "shared_buffers", option: "shared_buffers", explored: &["32MB", "1MB"] },
    // The least value is two segments, which have 1 MB here. Then a checkpoint follows each segment.
    ServerOption { name: "max_wal_size", option: "max_wal_size", explored: &[UNSET, "2MB"] },
    ServerOption { name: "wal_compression", option: "wal_compression", explored: &[UNSET, "on"] },
    // By default a minute, which is longer than most runs.
    ServerOption { name: "autovacuum_naptime", option: "autovacuum_naptime", explored: &[UNSET, "1s"] },
];

#[derive(Debug, Clone)]
pub struct Postgres {
    options: ServerOptions,
}

/// PostgreSQL with its usual values.
pub static POSTGRES: Postgres = Postgres { options: ServerOptions::usual(OPTIONS) };

impl Target for Postgres {
    fn properties(&self) -> Properties<'_> {
        Properties {
            name: "postgres",
            description: "PostgreSQL, one server (`apt-get install postgresql`); `--isolation` serializable, repeatable-read or read-committed",
            // A single server has no elections. This determines the duration of faults.
            election_timeout: Duration::from_millis(500),
            request_timeout: Duration::from_millis(1500),
            offers: &[
                Feature::Registers,
                Feature::CompareAndSet,
                Feature::Deletes,
                Feature::Creates,
                Feature::Set,
                Feature::Transactions,
                Feature::Lists,
                Feature::Guards,
            ],
            isolation_levels: &LEVELS,
            default_nodes: 1,
            usual_port: Some(5432),
            clients: ClientProperties::ANY_BYTES,
            ..Properties::USUAL
        }
    }

    fn provider(&self) -> Provider {
        Provider::on_any_port(self.clone(), Peering::Advertised)
    }

    fn clients(&self, _routes: &Routes) -> Arc<dyn Clients> {
        Arc::new(self.clone())
    }

    fn control(&self) -> &dyn Control {
        self
    }

    fn tool_variables(&self, reached: &BTreeMap<NodeId, SocketAddr>) -> Vec<(String, String)> {
        reached.values().flat_map(|address| tool_variables(*address, "postgres", "test", None)).collect()
    }

    fn configuration(&self) -> &dyn Configuration {
        &self.options
    }

    fn with_values(&self, values: BTreeMap<String, String>) -> Result<Arc<dyn Target>, String> {
        Ok(Arc::new(Self { options: self.options.with(values)? }))
    }

    fn with_images(&self, choice: &crate::ImageChoice) -> Result<Option<Arc<dyn Target>>, String> {
        crate::in_image::chosen(self.clone(), choice)
    }

    fn with_access(&self, options: &AccessOptions) -> Result<Arc<dyn Target>, String> {
        Existing::target(self.clone(), options)
    }

    /// The server deletes the files of its dynamic shared memory at every start (`dsm_cleanup_for_mmap`).
    fn crash_policy(&self, _version: &str) -> CrashPolicy {
        let mapped = "*/pg_dynshmem/*".to_owned().try_into().expect("invariant: it is a pattern");
        CrashPolicy { scratch: vec![mapped], ..CrashPolicy::default() }
    }

    fn promise(&self, isolation: Option<IsolationLevel>) -> Option<Promise> {
        let text = match isolation?.promises {
            Isolation::Serializable => {
                "Serializable: committed transactions have the same effect as if they had been executed one after another."
            }
            Isolation::SnapshotIsolation => {
                "Repeatable read: a transaction sees only what was committed before it began, and serialization anomalies are possible."
            }
            _ => "Read committed: a query sees only what was committed before it began.",
        };
        Some(Promise::documented(text, "https://www.postgresql.org/docs/current/transaction-iso.html"))
    }
}

impl Server for Postgres {
    fn executable(&self) -> Executable {
        Executable::InPath { name: "postgres", package: "postgresql", versions: Some("/usr/lib/postgresql") }
    }

    fn process(&self) -> ProcessOptions {
        ProcessOptions { start: Start::Launcher(LAUNCHER), refuses_root: true, ..ProcessOptions::default() }
    }

    fn command(&self, launch: &Launch) -> NodeCommand {
        let settings = [
            ("listen_addresses", launch.client_listen.ip().to_string()),
            ("port", launch.client_listen.port().to_string()),
            ("unix_socket_directories", String::new()),
            ("max_connections", MAX_CONNECTIONS.to_string()),
            // POSIX shared memory of a killed server would remain in /dev/shm.
            ("dynamic_shared_memory_type", "mmap".to_owned()),
            ("deadlock_timeout", format!("{DEADLOCK_TIMEOUT_MS}ms")),
            // The level includes LOG, which ranks above ERROR here, and damaged pages, which are an ERROR. Errors of transactions
            // are in the history, so the log needs only one line for each.
            ("log_min_messages", "error".to_owned()),
            ("log_min_error_statement", "panic".to_owned()),
            ("log_error_verbosity", "terse".to_owned()),
        ];
        let settings = settings.into_iter().chain(self.options.given());
        let settings = settings.flat_map(|(name, value)| ["-c".into(), format!("{name}={value}")]);
        let args = [launch.data.display().to_string()].into_iter().chain(settings).collect();
        let env = [("LOSES_POWER", launch.loses_power), ("SERVES_COMMANDS", launch.serves_commands)];
        let env = env.into_iter().map(|(name, value)| (name.to_owned(), value.to_string())).collect();
        NodeCommand { args, env, ..NodeCommand::default() }
    }

    /// A damaged page of a free space map is not forbidden: the server rebuilds it and logs "zeroing out page". PostgreSQL 18
    /// reports several damaged pages in one line. The server outlives a segmentation fault in one of its processes, so only its
    /// log shows that.
    fn forbidden_log(&self) -> Vec<&str> {
        vec![
            "PANIC:",
            "TRAP:",
            "was terminated by signal 11:",
            "ERROR:  invalid page in block",
            "FATAL:  invalid page in block",
            "invalid pages among blocks",
        ]
    }
}

impl Shareable for Postgres {
    const WIRE: Wire = Wire::Postgres;
    const PORT: Option<u16> = Some(5432);

    fn confined_clients(connector: Connector, prefix: String) -> Arc<dyn Clients> {
        Arc::new(PostgresClients { connector, schema: Some(Arc::new(Schema::of_prefix(&prefix))) })
    }

    fn shared_tool_variables(access: &Access, addresses: &[SocketAddr]) -> Vec<(String, String)> {
        tools::of_existing(access, addresses[0])
    }

    fn confined_probe(connector: Connector, _prefix: String) -> Box<dyn StatusProbe> {
        Box::new(PostgresStatus { connector, ..PostgresStatus::default() })
    }
}

impl Clients for Postgres {
    fn client(&self, options: &ClientOptions) -> Box<dyn Client> {
        PostgresClients::default().client(options)
    }
}

impl Control for Postgres {
    fn status_probe(&self, _routes: &Routes) -> Box<dyn StatusProbe> {
        Box::new(PostgresStatus::default())
    }

    fn has_shards(&self) -> Option<bool> {
        Some(false)
    }

    fn reports(&self) -> StatusFields {
        StatusFields { leader: true, ..StatusFields::NONE }
    }

    fn operations(&self) -> Vec<&str> {
        OPERATIONS.to_vec()
    }

    /// `reindex` can deadlock with clients, and leaves invalid indexes behind when it is interrupted.
    fn default_operations(&self) -> Vec<&str> {
        vec!["checkpoint", "vacuum"]
    }

    fn operator(&self) -> Option<Box<dyn Operator>> {
        Some(Box::new(self.clone()))
    }
}

/// The status of the server, which counts as the leader whenever it answers. Keeps one session open, because requests are frequent.
#[derive(Default)]
struct PostgresStatus {
    connector: Connector,
    session: Mutex<Option<Session>>,
}

#[async_trait]
impl StatusProbe for PostgresStatus {
    async fn leadership(&self, client: SocketAddr) -> Option<Leadership> {
        let answer = async {
            let mut open = self.session.lock().await;
            // A session that fails is not put back.
            let session = match open.take() {
                Some(session) => session,
                None => connect(&self.connector.at(client)).await.ok()?,
            };
            session.batch_execute("").await.ok()?;
            *open = Some(session);
            Some(Leadership { leads: true, term: 1 })
        };
        tokio::time::timeout(self.connector.allowing_for_distance(STATUS_TIMEOUT), answer).await.ok()?
    }
}

#[async_trait]
impl Operator for Postgres {
    async fn transfer(&self, _leader: &Peer, _to: &Peer) -> Reply<String> {
        Err("there is only one server".into())
    }

    async fn operate(&self, operation: &str, node: &Peer, _nodes: &[Peer]) -> Reply<String> {
        let node = node.client;
        let named = STATEMENTS.iter().find(|(name, _)| *name == operation);
        let (_, statement) = named.ok_or("PostgreSQL has no such operation")?;
        let done = async {
            let session = connect(&node.into()).await.map_err(|error| Unanswered(format!("{error:?}")))?;
            session.batch_execute(statement).await.map_err(|error| Refused(error.to_string()))
        };
        let late = |_| Unanswered(format!("not within {} s", OPERATION_TIMEOUT.as_secs()));
        tokio::time::timeout(OPERATION_TIMEOUT, done).await.map_err(late)??;
        Ok(format!("executed `{statement}`"))
    }
}

const READ: &str = "select value, elements from objects where key = $1";
const WRITE: &str = "insert into objects (key, value) values ($1, $2) \
    on conflict (key) do update set value = excluded.value";
const APPEND: &str = "insert into objects (key, elements) values ($1, array[$2]) \
    on conflict (key) do update set elements = objects.elements || excluded.elements";
const COMPARE_AND_SET: &str = "update objects set value = $3 where key = $1 and value = $2 returning key";
const CREATE: &str =
    "insert into objects (key, value) values ($1, $2) on conflict (key) do nothing returning key";
const DELETE: &str = "delete from objects where key = $1";
const ADD: &str = "insert into members values ($1)";
const READ_ALL: &str = "select element from members";

/// Parameters with their types. Without types the client would need another round trip.
type Parameters<'a> = &'a [(&'a (dyn ToSql + Sync), Type)];

/// The client of one process. It connects with the first request.
struct PostgresClient {
    destination: Destination,
    schema: Option<Arc<Schema>>,
    begin: String,
    timeout: Duration,
    session: Option<Session>,
}

impl PostgresClient {
    /// Executes a request in a transaction. After an error its session may be in any state, so the next request opens another.
    async fn execute(&mut self, request: &Request) -> Result<Value, (Stage, SessionError)> {
        let handshake =
            if self.session.is_none() { self.destination.handshake_limit() } else { Duration::ZERO };
        let limit = self.timeout + handshake;
        let open = async {
            let session = match self.session.take() {
                Some(session) => session,
                None => {
                    let session = connect(&self.destination).await?;
                    if let Some(schema) = &self.schema {
                        schema.create(&session).await?;
                    }
                    session
                }
            };
            session.batch_execute(&self.begin).await?;
            Ok((observe(&session, request).await?, session))
        };
        let (observed, session) = in_time(limit, open).await.map_err(|error| (Stage::Open, error))?;
        let commit = async { Ok(session.batch_execute("commit").await?) };
        in_time(self.timeout, commit).await.map_err(|error| (Stage::Committing, error))?;
        self.session = Some(session);
        Ok(observed)
    }
}

impl Client for PostgresClient {
    fn invoke<'a>(&'a mut self, request: &'a Request) -> workloads::client::Pending<'a> {
        Box::pin(async move {
            let failed = |(stage, error)| completion(request.is_read(), stage, error);
            self.execute(request).await.map_or_else(failed, Completion::Ok)
        })
    }
}

async fn in_time<T>(
    limit: Duration,
    answer: impl Future<Output = Result<T, SessionError>>,
) -> Result<T, SessionError> {
    let late = |_| SessionError::NoAnswer(format!("not within {} ms", limit.as_millis()));
    tokio::time::timeout(limit, answer).await.map_err(late)?
}

async fn observe(session: &Session, request: &Request) -> Result<Value, Error> {
    match request {
        Request::Read { key } => read(session, key).await,
        Request::Write { key, value } => write(session, WRITE, key, *value).await,
        Request::Cas { key, expected, new } => {
            let parameters: Parameters<'_> = &[(key, Type::TEXT), (expected, Type::INT8), (new, Type::INT8)];
            Ok(json!(!session.query_typed(COMPARE_AND_SET, parameters).await?.is_empty()))
        }
        Request::Create { key, value } => {
            let parameters: Parameters<'_> = &[(key, Type::TEXT), (value, Type::INT8)];
            Ok(json!(!session.query_typed(CREATE, parameters).await?.is_empty()))
        }
        Request::Text { key, access } => texts::observe(session, key, access).await,
        Request::Delete { key } => {
            session.query_typed(DELETE, &[(key, Type::TEXT)]).await.map(|_| Value::Null)
        }
        Request::Add { element } => {
            session.query_typed(ADD, &[(element, Type::INT8)]).await.map(|_| Value::Null)
        }
        Request::ReadAll => {
            let rows = session.query_typed(READ_ALL, &[]).await?;
            rows.iter().map(|row| Ok(json!(row.try_get::<_, i64>(0)?))).collect()
        }
        Request::Transaction { guards, steps } => transaction(session, guards, steps).await,
        _ => unreachable!("invariant: the target does not offer other requests"),
    }
}

async fn transaction(session: &Session, guards: &[Guard], steps: &[Step]) -> Result<Value, Error> {
    for Guard { key, expected } in guards {
        if read(session, key).await? != json!(expected) {
            return Ok(json!(false));
        }
    }
    let mut observed = Vec::new();
    for step in steps {
        let found = match step {
            Step::Read { key } => read(session, key).await?,
            Step::Write { key, value } => write(session, WRITE, key, *value).await?,
            Step::Append { key, element } => write(session, APPEND, key, *element).await?,
        };
        observed.push(step.recorded(&found));
    }
    Ok(observed.into())
}

/// The value of a register, the elements of a list, or `null`.
async fn read(session: &Session, key: &str) -> Result<Value, Error> {
    let rows = session.query_typed(READ, &[(&key, Type::TEXT)]).await?;
    let Some(row) = rows.first() else { return Ok(Value::Null) };
    let (value, elements): (Option<i64>, Option<Vec<i64>>) = (row.try_get(0)?, row.try_get(1)?);
    Ok(elements.map_or(value.into(), Value::from))
}

async fn write(session: &Session, statement: &str, key: &str, value: i64) -> Result<Value, Error> {
    session.query_typed(statement, &[(&key, Type::TEXT), (&value, Type::INT8)]).await.map(|_| Value::Null)
}

/// The progress of a transaction when the error occurred.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// COMMIT was not sent.
    Open,
    /// COMMIT was sent.
    Committing,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum SessionError {
    /// The server answered with an error.
    Refused(SqlState, String),
    /// No complete answer arrived.
    NoAnswer(String),
    /// No session was opened, because the TLS settings or the login do not fit the server.
    Misconfigured(String),
}

impl From<Error> for SessionError {
    fn from(error: Error) -> Self {
        match error.as_db_error() {
            Some(error) => Self::Refused(error.code().clone(), error.message().to_owned()),
            None => Self::NoAnswer(error.to_string()),
        }
    }
}

/// The completion of a failed transaction.
fn completion(is_read: bool, stage: Stage, error: SessionError) -> Completion {
    let is_definite = match (stage, &error) {
        (Stage::Open, _) | (_, SessionError::Misconfigured(_)) => true,
        (Stage::Committing, SessionError::Refused(state, _)) => was_rolled_back(state),
        (Stage::Committing, SessionError::NoAnswer(_)) => false,
    };
    let why = match error {
        SessionError::Refused(state, why) => format!("{}: {why}", state.code()),
        SessionError::NoAnswer(why) => Exchange::NoAnswer(why).to_string(),
        SessionError::Misconfigured(why) => Exchange::NotConnected(why).to_string(),
    };
    if is_definite || is_read { Completion::Fail(why) } else { Completion::Info(why) }
}

/// Violations of deferred constraints (class 23) and rollbacks (class 40), except for the code that means an unknown outcome.
fn was_rolled_back(state: &SqlState) -> bool {
    let is_of = |class| state.code().starts_with(class);
    (is_of("23") || is_of("40")) && *state != SqlState::T_R_STATEMENT_COMPLETION_UNKNOWN
}

#[cfg(test)]
mod tests {
    use history::EventKind::{Fail, Info};

    use super::*;

    #[test]
    fn only_the_database_of_an_application_removes_a_lock_file_without_a_number() {
        let dir = tempfile::tempdir().unwrap();
        let lock = dir.path().join("database/postmaster.pid");
        std::fs::create_dir(dir.path().join("database")).unwrap();

        for (serves_application, content, stays) in
            [("true", "", false), ("true", "\0\0\0", false), ("true", "42\n/data\n", true), ("", "", true)]
        {
            std::fs::write(&lock, content).unwrap();
            let mut start = std::process::Command::new("sh");
            start
                .args(["-c", LAUNCHER, "true"])
                .arg(dir.path())
                .env("SERVES_APPLICATION", serves_application);

            assert!(start.status().unwrap().success());
            assert_eq!(lock.exists(), stays, "{serves_application:?} {content:?}");
        }
    }

    #[test]
    fn error_after_commit_is_definite_only_if_it_reports_a_rollback() {
        let refused = |code| SessionError::Refused(SqlState::from_code(code), String::new());
        let table = [
            // error, outcome of a write before COMMIT was sent, and after
            (refused("40001"), Fail, Fail), // serialization failure
            (refused("40P01"), Fail, Fail), // deadlock
            (refused("40002"), Fail, Fail), // integrity constraint violation of the transaction
            (refused("40003"), Fail, Info), // statement completion unknown
            (refused("23505"), Fail, Fail), // unique violation
            (refused("08003"), Fail, Info), // connection does not exist
            (refused("08006"), Fail, Info), // connection failure
            (refused("08007"), Fail, Info), // transaction resolution unknown
            (refused("25P03"), Fail, Info), // idle transaction timed out, session terminated
            (refused("25P04"), Fail, Info), // transaction timed out, session terminated
            (refused("53100"), Fail, Info), // disk full
            (refused("53200"), Fail, Info), // out of memory
            (refused("53300"), Fail, Info), // too many connections
            (refused("57014"), Fail, Info), // cancelled
            // Terminated by the administrator: a commit that waits for a standby has been applied by then.
            (refused("57P01"), Fail, Info),
            (refused("57P02"), Fail, Info), // terminated by a crash of another session
            (refused("57P03"), Fail, Info), // starting up
            (refused("57P05"), Fail, Info), // idle session timed out
            (refused("58030"), Fail, Info), // I/O error
            (refused("XX000"), Fail, Info), // internal error
            (refused("XX001"), Fail, Info), // data corrupted
            (SessionError::NoAnswer("reset".into()), Fail, Info),
        ];

        for (error, open, committing) in table {
            for (stage, expected) in [(Stage::Open, open), (Stage::Committing, committing)] {
                assert_eq!(completion(false, stage, error.clone()).kind(), expected, "{error:?} {stage:?}");
                assert_eq!(completion(true, stage, error.clone()).kind(), Fail, "{error:?} {stage:?}");
            }
        }
    }
}
