//! The table `[client.redis]`: one command of Redis's protocol per function.
//!
//! Without a reply, the outcome of a command that was sent is unknown. After an error it is unknown too, unless Redis returns
//! this error only for commands that it did not execute: a script that fails has executed its first writes.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use serde::Deserialize;
use serde::de::MapAccess;
use serde_json::Value;
use tokio::io::{AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};
use workloads::outcome::{Exchange, completion};
use workloads::{Client, Completion, Feature, Request, Transcript};

use super::function::{self, Function};
use super::resp::{self, Reply};
use super::table::{Call, Calls, Offered, Settings, Table};
use super::values::{self, Environment, Values};
use crate::template::{RUN, Secrets, Template};

/// Codes of errors that Redis returns before it executes a command, and within scripts only before their first write.
const NOT_EXECUTED: [&str; 13] = [
    "ASK",
    "BUSY",
    "CLUSTERDOWN",
    "LOADING",
    "MASTERDOWN",
    "MISCONF",
    "MOVED",
    "NOAUTH",
    "NOREPLICAS",
    "NOSCRIPT",
    "OOM",
    "READONLY",
    "TRYAGAIN",
];

/// The table `[client.redis]`.
#[derive(Debug, Clone, Deserialize)]
#[serde(from = "Table<RedisSettings, Command>")]
pub struct RedisCalls {
    settings: RedisSettings,
    calls: Calls<Command>,
    /// The values that are the same for all requests.
    constants: Secrets,
}

impl From<Table<RedisSettings, Command>> for RedisCalls {
    fn from(table: Table<RedisSettings, Command>) -> Self {
        Self { settings: table.settings, calls: table.calls, constants: Secrets::default() }
    }
}

#[derive(Debug, Clone, Default)]
struct RedisSettings {
    /// Whether registers hold texts of up to 4 KiB instead of integers.
    texts: bool,
    /// Commands that are sent first on every connection.
    setup: Vec<Command>,
    /// Beginnings of further errors that mean that the command was not executed.
    fail: Vec<String>,
}

impl Settings for RedisSettings {
    const KEYS: &'static [&'static str] = &["texts", "setup", "fail"];

    fn read<'de, A: MapAccess<'de>>(&mut self, key: &str, table: &mut A) -> Result<(), A::Error> {
        match key {
            "texts" => self.texts = table.next_value()?,
            "setup" => self.setup = table.next_value()?,
            _ => self.fail = table.next_value()?,
        }
        Ok(())
    }
}

/// The words of a command. Values with blanks stay one word.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "String")]
struct Command(Vec<Template>);

impl TryFrom<String> for Command {
    type Error = String;

    fn try_from(command: String) -> Result<Self, String> {
        let words =
            shlex::split(&command).ok_or("a quote is not closed, or a backslash is the last character")?;
        if words.is_empty() {
            return Err("the command is empty".into());
        }
        Ok(Self(words.into_iter().map(Template::from).collect()))
    }
}

impl Call for Command {
    fn check(&self, function: Function) -> Result<(), String> {
        function.check(&self.0)
    }

    fn templates(&self) -> impl Iterator<Item = &Template> {
        self.0.iter()
    }
}

impl Command {
    fn words(&self, values: Values<'_>) -> Vec<String> {
        self.0.iter().map(|word| values.fill(word, str::to_owned)).collect()
    }

    fn sent(&self, values: Values<'_>) -> Vec<u8> {
        resp::command(&self.words(values))
    }
}

impl RedisCalls {
    /// The features that its functions make up.
    pub fn features(&self) -> Vec<Feature> {
        function::features(|function| self.calls.get(function).is_some())
    }

    /// Its functions by name.
    pub fn offered(&self) -> BTreeMap<&'static str, Offered> {
        self.calls.offered()
    }

    /// Inserts the values of `{env.NAME}` and `{value.NAME}`.
    ///
    /// # Errors
    /// When one is missing.
    pub fn set_variables(&mut self, environment: Environment<'_>) -> Result<(), String> {
        let words = self.settings.setup.iter().flat_map(|command| &command.0).chain(self.calls.templates());
        self.constants = values::constants(words, environment)?;
        Ok(())
    }

    /// Sets the name of the run.
    pub fn set_run(&mut self, run: &str) {
        self.constants.0.insert(RUN.to_owned(), run.to_owned());
    }

    /// The functions that would use data of other runs.
    pub fn shared(&self) -> impl Iterator<Item = &'static str> {
        self.calls.shared()
    }

    fn values<'a>(&'a self, arguments: &'a [(&'static str, String)]) -> Values<'a> {
        Values { constants: &self.constants, arguments }
    }

    /// The client of a process, which sends its commands to one address. It does not connect yet.
    ///
    /// # Errors
    /// Never. The type is that of [`HttpCalls::client`](super::HttpCalls::client).
    pub fn client(&self, address: SocketAddr, timeout: Duration) -> Result<Box<dyn Client>, reqwest::Error> {
        Ok(Box::new(RedisClient { calls: self.clone(), address, timeout, connection: None, reply: None }))
    }
}

struct RedisClient {
    calls: RedisCalls,
    address: SocketAddr,
    timeout: Duration,
    /// `None` before the first command, and after a missing reply: it could still arrive, and be taken for the next one.
    connection: Option<BufReader<TcpStream>>,
    /// That to the last command.
    reply: Option<Reply>,
}

impl Client for RedisClient {
    fn invoke<'a>(&'a mut self, request: &'a Request) -> workloads::client::Pending<'a> {
        Box::pin(async move {
            let (function, arguments) =
                Function::of(request, self.calls.settings.texts).expect("invariant: the feature is offered");
            let command = self.calls.calls.get(function).expect("invariant: the feature is offered");
            let command = command.sent(self.calls.values(&arguments));
            self.reply = None;
            let reply = match self.exchange(&command).await {
                Ok(reply) => self.reply.insert(reply),
                Err(exchange) => return completion(function.is_read(), exchange),
            };
            match (&*reply, observed(function, reply)) {
                (Reply::Error(why), _) => self.calls.failed(function, why.clone()),
                (_, Some(value)) => Completion::Ok(value),
                (reply, None) => completion(function.is_read(), Exchange::Unreadable(reply.to_string())),
            }
        })
    }

    fn transcript(&self, request: &Request) -> Transcript {
        let words = Function::of(request, self.calls.settings.texts).and_then(|(function, arguments)| {
            self.calls.calls.get(function).map(|command| command.words(self.calls.values(&arguments)))
        });
        Transcript {
            sent: words.unwrap_or_default().join(" "),
            received: self.reply.as_ref().map(Reply::to_string).unwrap_or_default(),
        }
    }
}

impl RedisClient {
    async fn exchange(&mut self, command: &[u8]) -> Result<Reply, Exchange> {
        let deadline = Instant::now() + self.timeout;
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => in_time(deadline, self.connect()).await.map_err(Exchange::NotConnected)?,
        };
        let reply =
            in_time(deadline, exchange(&mut connection, command)).await.map_err(Exchange::NoAnswer)?;
        self.connection = Some(connection);
        Ok(reply)
    }

    async fn connect(&self) -> io::Result<BufReader<TcpStream>> {
        let stream = TcpStream::connect(self.address).await?;
        stream.set_nodelay(true)?;
        let mut connection = BufReader::new(stream);
        for command in &self.calls.settings.setup {
            if let Reply::Error(why) =
                exchange(&mut connection, &command.sent(self.calls.values(&[]))).await?
            {
                return Err(io::Error::other(why));
            }
        }
        Ok(connection)
    }
}

async fn exchange(connection: &mut BufReader<TcpStream>, command: &[u8]) -> io::Result<Reply> {
    connection.get_mut().write_all(command).await?;
    resp::reply(connection).await
}

async fn in_time<T>(deadline: Instant, answer: impl Future<Output = io::Result<T>>) -> Result<T, String> {
    match timeout_at(deadline, answer).await {
        Ok(answer) => answer.map_err(|error| error.to_string()),
        Err(_) => Err("timeout".to_owned()),
    }
}

impl RedisCalls {
    /// The outcome of a command after this error.
    fn failed(&self, function: Function, why: String) -> Completion {
        let code = why.split(' ').next().unwrap_or_default();
        let is_definite =
            NOT_EXECUTED.contains(&code) || self.settings.fail.iter().any(|fail| why.starts_with(fail));
        if is_definite || function.is_read() { Completion::Fail(why) } else { Completion::Info(why) }
    }
}

/// The result in a reply; `None` if it cannot be the reply of this function.
fn observed(function: Function, reply: &Reply) -> Option<Value> {
    match (function, reply) {
        (Function::Read | Function::Dequeue, Reply::Nil) => Some(Value::Null),
        (Function::Read | Function::Dequeue, reply) => reply.integer().map(Value::from),
        (Function::Elements, Reply::Array(elements)) => {
            elements.iter().map(|element| element.integer().map(Value::from)).collect()
        }
        (_, Reply::Integer(0) | Reply::Nil) if function.is_conditional() => Some(false.into()),
        (_, Reply::Integer(1) | Reply::Simple(_)) if function.is_conditional() => Some(true.into()),
        (
            Function::Write | Function::Delete | Function::Add | Function::Enqueue | Function::Grant,
            Reply::Simple(_) | Reply::Integer(_) | Reply::Bulk(_),
        ) => Some(Value::Null),
        (Function::Own(_), reply) => reply.json(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_is_definite_only_if_the_command_was_not_executed() {
        let calls: RedisCalls = toml::from_str("fail = ['ERR no leader']").expect("a table");
        let table = [
            ("READONLY You can't write against a read only replica.", "fail"),
            ("MOVED 3999 127.0.0.1:6381", "fail"),
            ("NOREPLICAS Not enough good replicas to write.", "fail"),
            ("ERR no leader at the moment", "fail"),
            ("ERR value is not an integer", "info"),
            // From a command in a script, after others have been executed.
            (
                "WRONGTYPE Operation against a key holding the wrong kind of value script: f, on @user_script:1.",
                "info",
            ),
            ("READONLYX", "info"),
            ("", "info"),
        ];
        for (why, expected) in table {
            let outcome = match calls.failed(Function::Write, why.to_owned()) {
                Completion::Ok(_) => "ok",
                Completion::Fail(_) => "fail",
                Completion::Info(_) => "info",
            };
            assert_eq!(outcome, expected, "{why}");
            assert!(matches!(calls.failed(Function::Read, why.to_owned()), Completion::Fail(_)), "{why}");
        }
    }

    #[test]
    fn result_is_found_in_every_form_of_a_reply() {
        let (ok, five) = (Reply::Simple("OK".into()), Reply::Bulk(b"5".to_vec()));
        let table = [
            (Function::Read, five.clone(), Some(Value::from(5))),
            (Function::Read, Reply::Integer(5), Some(Value::from(5))),
            (Function::Read, Reply::Nil, Some(Value::Null)),
            (Function::Read, ok.clone(), None),
            (Function::Write, ok.clone(), Some(Value::Null)),
            // A conditional write, or a script that returns nothing.
            (Function::Write, Reply::Nil, None),
            (Function::Cas, ok, Some(true.into())),
            (Function::Cas, Reply::Integer(1), Some(true.into())),
            (Function::Cas, Reply::Integer(0), Some(false.into())),
            (Function::Cas, Reply::Nil, Some(false.into())),
            (Function::Cas, Reply::Integer(2), None),
            (
                Function::Elements,
                Reply::Array(vec![five.clone(), Reply::Integer(7)]),
                Some(vec![5, 7].into()),
            ),
            (Function::Elements, Reply::Array(vec![Reply::Nil]), None),
            (Function::Own("reserve"), Reply::Simple("OK".into()), Some(true.into())),
            (
                Function::Own("seats"),
                Reply::Array(vec![five.clone(), Reply::Nil, Reply::Bulk(b"5 a".to_vec())]),
                Some(serde_json::json!([5, null, "5 a"])),
            ),
            (Function::Elements, five, None),
        ];
        for (function, reply, expected) in table {
            assert_eq!(observed(function, &reply), expected, "{function:?} {reply}");
        }
    }
}
