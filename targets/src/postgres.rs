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
//! Start reading at `client`.

mod client;

use std::net::SocketAddr;
use std::time::Duration;

use async_trait::async_trait;
use checker::Isolation;
use history::cluster::Reply;
use history::cluster::RequestError::{Refused, Unanswered};
use tokio::sync::Mutex;
use workloads::{Client, Feature};

use self::client::{PostgresClient, connect};
use crate::target::{Operator, Peer, Properties, StatusProbe};
use crate::{ClientOptions, Executable, IsolationLevel, Launch, Leadership, NodeCommand, Promise, Target};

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

/// The target `postgres`.
#[derive(Debug, Clone, Copy)]
pub struct Postgres;

impl Target for Postgres {
    fn properties(&self) -> Properties<'_> {
        Properties {
            name: "postgres",
            description: "PostgreSQL, one server (`apt-get install postgresql`); `--isolation` serializable, repeatable-read or read-committed",
            launcher: Some(LAUNCHER),
            refuses_root: true,
            // A single server has no elections. This determines the duration of faults.
            election_timeout: Duration::from_millis(500),
            request_timeout: Duration::from_millis(1500),
            operations: OPERATIONS,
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
            compares_replicas: false,
            ..Properties::USUAL
        }
    }

    fn executable(&self) -> Executable {
        Executable::InPath { name: "postgres", package: "postgresql", versions: Some("/usr/lib/postgresql") }
    }

    fn command(&self, launch: &Launch) -> NodeCommand {
        let settings = [
            ("listen_addresses", launch.client_listen.ip().to_string()),
            ("port", launch.client_listen.port().to_string()),
            ("unix_socket_directories", String::new()),
            ("max_connections", MAX_CONNECTIONS.to_string()),
            ("shared_buffers", "32MB".to_owned()),
            // POSIX shared memory of a killed server would remain in /dev/shm.
            ("dynamic_shared_memory_type", "mmap".to_owned()),
            ("deadlock_timeout", format!("{DEADLOCK_TIMEOUT_MS}ms")),
            // The level includes LOG, which ranks above ERROR here, and damaged pages, which are an ERROR. Errors of transactions
            // are in the history, so the log needs only one line for each.
            ("log_min_messages", "error".to_owned()),
            ("log_min_error_statement", "panic".to_owned()),
            ("log_error_verbosity", "terse".to_owned()),
        ];
        let settings =
            settings.into_iter().flat_map(|(name, value)| ["-c".into(), format!("{name}={value}")]);
        let args = [launch.data.display().to_string()].into_iter().chain(settings).collect();
        let env = crate::map_of([("LOSES_POWER".to_owned(), launch.loses_power.to_string())]);
        NodeCommand { args, env, ..NodeCommand::default() }
    }

    fn client(&self, options: &ClientOptions) -> Box<dyn Client> {
        let level = options.isolation.unwrap_or(LEVELS[0]);
        let address = options.endpoints[&options.home];
        Box::new(PostgresClient::new(address, level, self.request_timeout()))
    }

    fn status_probe(&self) -> Box<dyn StatusProbe> {
        Box::new(PostgresStatus::default())
    }

    fn operator(&self) -> Option<Box<dyn Operator>> {
        Some(Box::new(Self))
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

/// The status of the server, which counts as the leader whenever it answers. Keeps one session open, because requests are frequent.
#[derive(Default)]
struct PostgresStatus {
    session: Mutex<Option<tokio_postgres::Client>>,
}

#[async_trait]
impl StatusProbe for PostgresStatus {
    async fn leadership(&self, client: SocketAddr) -> Option<Leadership> {
        let answer = async {
            let mut open = self.session.lock().await;
            // A session that fails is not put back.
            let session = match open.take() {
                Some(session) => session,
                None => connect(client).await.ok()?,
            };
            session.batch_execute("").await.ok()?;
            *open = Some(session);
            Some(Leadership { leads: true, term: 1 })
        };
        tokio::time::timeout(STATUS_TIMEOUT, answer).await.ok()?
    }
}

#[async_trait]
impl Operator for Postgres {
    async fn transfer(&self, _leader: SocketAddr, _to: &Peer) -> Reply<String> {
        Err("there is only one server".into())
    }

    async fn operate(&self, operation: &str, node: SocketAddr) -> Reply<String> {
        let named = STATEMENTS.iter().find(|(name, _)| *name == operation);
        let (_, statement) = named.ok_or("PostgreSQL has no such operation")?;
        let done = async {
            let session = connect(node).await.map_err(|error| Unanswered(format!("{error:?}")))?;
            session.batch_execute(statement).await.map_err(|error| Refused(error.to_string()))
        };
        let late = |_| Unanswered(format!("not within {} s", OPERATION_TIMEOUT.as_secs()));
        tokio::time::timeout(OPERATION_TIMEOUT, done).await.map_err(late)??;
        Ok(format!("executed `{statement}`"))
    }
}
