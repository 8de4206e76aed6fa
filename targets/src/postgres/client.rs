//! A client of PostgreSQL: every request is one transaction at the chosen isolation level.
//!
//! Statements are sent one by one, as applications do, so that transactions interleave. A guard is a plain read without a lock:
//! the isolation level determines whether the guard still holds at commit.
//!
//! Before COMMIT is sent, every error is a definite failure: the transaction had no effect. Afterwards the failure is definite
//! only if the server reports a rollback. After a closed connection or an internal error of the server the outcome is unknown.

use std::net::SocketAddr;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client as Session, Config, Error, NoTls};
use workloads::{Client, Completion, Guard, Request, Step};

use crate::IsolationLevel;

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
pub(super) struct PostgresClient {
    address: SocketAddr,
    begin: String,
    timeout: Duration,
    session: Option<Session>,
}

impl PostgresClient {
    pub(super) fn new(address: SocketAddr, level: IsolationLevel, timeout: Duration) -> Self {
        let begin = format!("begin isolation level {}", level.name.replace('-', " "));
        Self { address, begin, timeout, session: None }
    }

    /// Executes a request in a transaction. After an error its session may be in any state, so the next request opens another.
    async fn execute(&mut self, request: &Request) -> Result<Value, (Stage, RequestError)> {
        let open = async {
            let session = match self.session.take() {
                Some(session) => session,
                None => connect(self.address).await?,
            };
            session.batch_execute(&self.begin).await?;
            Ok((observe(&session, request).await?, session))
        };
        let (observed, session) = in_time(self.timeout, open).await.map_err(|error| (Stage::Open, error))?;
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
    answer: impl Future<Output = Result<T, RequestError>>,
) -> Result<T, RequestError> {
    let late = |_| RequestError::NoAnswer(format!("not within {} ms", limit.as_millis()));
    tokio::time::timeout(limit, answer).await.map_err(late)?
}

/// Opens a session, which ends when it is dropped.
pub(super) async fn connect(address: SocketAddr) -> Result<Session, RequestError> {
    let unreachable = |error: std::io::Error| RequestError::NoAnswer(format!("cannot connect: {error}"));
    let stream = TcpStream::connect(address).await.map_err(unreachable)?;
    stream.set_nodelay(true).map_err(unreachable)?;
    let mut config = Config::new();
    let (session, connection) =
        config.user("shakedown").dbname("postgres").connect_raw(stream, NoTls).await?;
    // Errors of the connection are also returned by the pending request.
    tokio::spawn(connection);
    Ok(session)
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
pub(super) enum RequestError {
    /// The server answered with an error.
    Refused(SqlState, String),
    /// No complete answer arrived.
    NoAnswer(String),
}

impl From<Error> for RequestError {
    fn from(error: Error) -> Self {
        match error.as_db_error() {
            Some(error) => Self::Refused(error.code().clone(), error.message().to_owned()),
            None => Self::NoAnswer(error.to_string()),
        }
    }
}

/// The completion of a failed transaction.
fn completion(is_read: bool, stage: Stage, error: RequestError) -> Completion {
    let is_definite = match (stage, &error) {
        (Stage::Open, _) => true,
        (Stage::Committing, RequestError::Refused(state, _)) => was_rolled_back(state),
        (Stage::Committing, RequestError::NoAnswer(_)) => false,
    };
    let why = match error {
        RequestError::Refused(state, why) => format!("{}: {why}", state.code()),
        RequestError::NoAnswer(why) => format!("no-answer: {why}"),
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
    fn error_after_commit_is_definite_only_if_it_reports_a_rollback() {
        let refused = |code| RequestError::Refused(SqlState::from_code(code), String::new());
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
            (RequestError::NoAnswer("reset".into()), Fail, Info),
        ];

        for (error, open, committing) in table {
            for (stage, expected) in [(Stage::Open, open), (Stage::Committing, committing)] {
                assert_eq!(completion(false, stage, error.clone()).kind(), expected, "{error:?} {stage:?}");
                assert_eq!(completion(true, stage, error.clone()).kind(), Fail, "{error:?} {stage:?}");
            }
        }
    }
}
