//! `shakedown node`: one node of the Raft server that the program contains.

use harness::exit;
use harness::server::{self, Node};

use super::{ctl, usage};

#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    serve: Option<Node>,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Manage a running cluster: status, read, write, watch, change the members
    Ctl(ctl::Args),
}

pub(super) fn main(args: Args) -> anyhow::Result<u8> {
    match (args.command, args.serve) {
        (Some(Command::Ctl(args)), _) => ctl::main(args),
        (None, Some(node)) => serve(node),
        (None, None) => Err(usage(
            "say how to run a node: --id, --data, --client, --peer, --cluster; or `node ctl --help`",
        )),
    }
}

fn serve(node: Node) -> anyhow::Result<u8> {
    let mut names: Vec<&str> = node.cluster.iter().map(|(id, _)| id.as_str()).collect();
    names.sort();
    if let Some(twice) = names.windows(2).find(|pair| pair[0] == pair[1]) {
        return Err(usage(format!("--cluster names {} twice", twice[0])));
    }
    (server::contained().run)(node)?;
    Ok(exit::VALID)
}
