//! `shakedown node ctl`: the management tool of the Raft server. It uses only the HTTP API of the server.
//!
//! A request goes to the given addresses in turn until the leader accepts it. Requests that certainly had no effect are retried
//! until the timeout; a write without an answer is never retried.

mod data;
mod members;
mod nodes;

use std::time::Duration;

use clap::Subcommand;
use harness::{duration, exit};
use serde_json::json;

use self::nodes::Nodes;

/// For `--help`.
const EXIT_CODES: &str = "\
Exit codes:
  0  done
  1  not as expected: the key is absent, or a guard did not hold; nothing was changed
  2  wrong usage, or refused by the server; nothing was changed
  3  unknown: a write may or may not take effect
  5  no node could answer";

#[derive(Debug, clap::Args)]
#[command(after_help = EXIT_CODES)]
pub(super) struct Args {
    /// The client addresses of all nodes; the leader is found among them
    #[arg(long, value_name = "ADDR,…", required = true, value_delimiter = ',', value_parser = nodes::address)]
    at: Vec<String>,
    /// Print JSON
    #[arg(long, global = true)]
    json: bool,
    /// The timeout
    #[arg(long, global = true, value_name = "DURATION", default_value = "10s", value_parser = duration)]
    timeout: Duration,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Show the status of every node
    Status,
    /// List the members
    Members,
    /// Add a learner: a node that receives the log and does not vote
    Add {
        /// Its name, with its peer address unless all nodes know it: n4=127.0.0.1:7004
        #[arg(value_name = "ID[=ADDR]", value_parser = members::new_member)]
        member: members::NewMember,
    },
    /// Make a learner a voter as soon as it has caught up
    Promote {
        /// Its name
        id: String,
    },
    /// Remove a member
    Remove {
        /// Its name
        id: String,
    },
    /// Replace a member: add the new one, wait until it has caught up, then remove the old one
    Replace {
        /// The old member
        old: String,
        /// The new member
        #[arg(value_name = "ID[=ADDR]", value_parser = members::new_member)]
        new: members::NewMember,
    },
    /// Transfer leadership to another node
    Transfer {
        /// The new leader [default: the node with the longest log]
        id: Option<String>,
    },
    /// Read a key
    Get {
        /// The key
        key: String,
        /// Read from the memory of a node, which may be stale
        #[arg(long)]
        local: bool,
    },
    /// Write a key
    Put {
        /// The key
        key: String,
        /// The value
        value: String,
        #[command(flatten)]
        expectation: data::Expectation,
    },
    /// Delete a key
    Delete {
        /// The key
        key: String,
        #[command(flatten)]
        expectation: data::Expectation,
    },
    /// Execute a transaction: {"guards":[…],"then":[…],"else":[…]}
    Txn {
        /// The transaction as JSON, or `-` for standard input; keys and values are percent-encoded
        transaction: String,
    },
    /// Print changes as they happen, one line of JSON for each revision
    Watch {
        /// The prefix of the keys [default: all keys]
        #[arg(default_value = "")]
        prefix: String,
        /// Watch only the key with exactly this name
        #[arg(long)]
        exact: bool,
        /// The first revision to print [default: the next one]
        #[arg(long, value_name = "REVISION", value_parser = clap::value_parser!(u64).range(1..))]
        from: Option<u64>,
    },
}

pub(super) fn main(Args { at, json, timeout, command }: Args) -> anyhow::Result<u8> {
    let nodes = &Nodes::new(at, timeout)?;
    let change = |kind: &str, id: &str| members::change(nodes, &json!({ kind: [id] }));
    let (answer, said) = match &command {
        Command::Members => members::list(nodes)?,
        Command::Add { member } => members::add(nodes, member)?,
        Command::Promote { id } => (change("promote", id)?, format!("{id} votes")),
        Command::Remove { id } => {
            (change("remove", id)?, format!("{id} was removed; its process can be stopped"))
        }
        Command::Replace { old, new } => members::replace(nodes, old, new)?,
        Command::Transfer { id } => members::transfer(nodes, id.as_deref())?,
        Command::Status => return members::status(nodes, json),
        Command::Get { key, local } => return data::get(nodes, key, *local, json),
        Command::Put { key, value, expectation } => {
            return data::write(nodes, key, Some(value), expectation, json);
        }
        Command::Delete { key, expectation } => return data::write(nodes, key, None, expectation, json),
        Command::Txn { transaction } => return data::transact(nodes, transaction, json),
        Command::Watch { prefix, exact, from } => {
            return nodes.runtime.block_on(data::watch(nodes, prefix, *exact, *from));
        }
    };
    println!("{}", if json { answer.to_string() } else { said });
    Ok(exit::VALID)
}
