//! The command line: one file per command.
//!
//! It is a crate of its own so that it can be compiled without optimization. Code that runs for each operation or each line of
//! a file therefore belongs in a crate below. The program itself is `src/main.rs` of the workspace, which adds the Raft server.

// The macros for printing, which do not panic when a pipe is closed.
#[macro_use]
extern crate harness;

mod campaign;
mod check;
mod compare;
mod completions;
mod ctl;
mod doctor;
mod export;
mod generate;
mod help;
mod install;
mod liar;
mod limits;
mod list;
mod logs;
mod maelstrom;
mod new;
mod node;
mod output;
mod prune;
mod recording;
#[cfg(test)]
mod reference;
mod report;
mod reproduce;
mod rerun;
mod run;
#[cfg(feature = "mutants")]
mod selftest;
mod suggestions;
mod try_file;

use std::ffi::OsString;
use std::path::PathBuf;

use anyhow::Context;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use harness::exit::{self, Failure, usage};
use harness::plan::{Typed, wrong_value};
pub use harness::server::{Node, Server};
use harness::{print, server};
pub use machine::shortage::Allocator;
use machine::shortage::{self, Resource};

/// Tests distributed systems for consistency violations under faults: starts the real server processes on this machine, runs
/// concurrent clients, injects faults, and checks the recorded history.
#[derive(Debug, Parser)]
#[command(name = "shakedown", version = env!("SHAKEDOWN_VERSION"), after_help = exit::HELP)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Test a system under faults: run a workload, check the history, write a report
    Run(Box<Typed>),
    /// Describe your own system, or write a nightly CI job
    New(new::Args),
    /// Start your own system once, and test its client
    Try(try_file::Args),
    /// Restart a server from the states that a crash could have left
    #[command(mut_args(harness::plan::crash_test_help), long_about = None)]
    Crashes(Box<Typed>),
    /// Make many runs with one report: all combinations of targets, workloads and faults
    Campaign(Box<campaign::Args>),
    /// Check recorded histories, of this suite or of other tools
    Check(check::Args),
    /// Repeat a run, or search for a smaller one with the same violation
    Rerun(rerun::Args),
    /// Show what happened in a run: logs, faults, leader changes and operations, merged by time
    Logs(logs::Args),
    /// Check what works on this machine: targets and faults, and how to enable the others
    Doctor(doctor::Args),
    /// List targets, workloads, faults, models or consistency levels
    List(list::Args),
    /// Compare two campaigns or runs: failures, latency, throughput, time without service
    Compare(compare::Args),
    /// Generate a history of a simulated object, correct or with violations, to measure and test checkers
    Generate(generate::Args),
    /// Convert a history for Knossos and Elle, or a run to a trace for Perfetto
    Export(export::Args),
    /// Write the report of a run, or of any history
    Report(report::Args),
    /// Run a Maelstrom command line, such as those of the Gossip Glomers challenges
    Maelstrom(maelstrom::Args),
    /// Show documented bugs of released servers, such as a stale read of etcd
    Reproduce(reproduce::Args),
    /// Count stored runs, and remove old ones
    Prune(prune::Args),
    /// Install the server and the driver of a system
    Install(install::Args),
    /// Print a script with which a shell completes commands, options and names
    Completions(completions::Args),
    /// Run deliberately faulty variants of the Raft server, and check that each is detected
    #[cfg(feature = "mutants")]
    Selftest(selftest::Args),
    /// Run a node of the included Raft server, or manage a cluster of them
    Node(Box<node::Args>),
    /// Do one run of a campaign (started by `campaign`)
    #[command(hide = true)]
    PlannedRun {
        /// The process id of what has started the run
        #[arg(long)]
        parent: i32,
        #[command(flatten)]
        run: Box<Typed>,
    },
    /// The parent process of all nodes (started by `run`)
    #[command(hide = true)]
    Guardian,
    /// The parent process of a client program (started by `run`)
    #[command(hide = true)]
    ClientProgram {
        /// The program and its arguments
        #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
        command: Vec<OsString>,
    },
    /// Run one node of the server that answers wrongly on purpose (started by `run liar`)
    #[command(hide = true)]
    Liar(liar::Args),
    /// Write the manual pages (started by `cargo xtask package`)
    #[command(hide = true)]
    ManualPages {
        /// The folder for the pages
        folder: PathBuf,
    },
    /// Measure the overhead of the harness (started by `cargo xtask bench recorder`)
    #[command(hide = true)]
    Overhead(harness::OverheadArgs),
}

/// Runs the command of the command line, with this server as the target `raft`; returns the exit code.
pub fn main(server: Server) -> u8 {
    server::contain(server);
    completions::answer_shell();
    let result = parse().and_then(|command| {
        // A server that runs out of memory has crashed, and the parents of other programs report their own errors.
        let is_child = matches!(
            command,
            Command::Node(_) | Command::Liar(_) | Command::Guardian | Command::ClientProgram { .. }
        );
        if !is_child {
            shortage::exit_at_shortage(exit::INFRASTRUCTURE);
            machine::guardian::end_leftovers();
        }
        perform(command)
    });

    let code = result.unwrap_or_else(|error| fail(&error));
    match print::refused() {
        Some(error) => {
            eprintln!("{:>12} cannot write to the standard output: {error}", "error:");
            if code == exit::VALID { exit::INFRASTRUCTURE } else { code }
        }
        None => code,
    }
}

/// Prints the error that ends a command, and returns the exit code.
fn fail(error: &anyhow::Error) -> u8 {
    let text = print::with_causes(error);
    let code = error.downcast_ref::<Failure>().map_or(exit::INFRASTRUCTURE, |failure| failure.code);
    print::notice("error:", &text);

    // An error about the input keeps its cause only as a string. Others may quote the log of a node.
    let refused = match code {
        exit::USAGE => Resource::named_in(&text),
        _ => error.chain().find_map(|cause| Resource::refused_by(cause.downcast_ref()?)),
    };
    let Some(resource) = shortage::first().map(|first| first.resource).or(refused) else { return code };

    if !error.is::<Resource>() {
        print::notice("error:", &resource.to_string());
    }
    if code == exit::USAGE { exit::INFRASTRUCTURE } else { code }
}

fn parse() -> anyhow::Result<Command> {
    let words = Vec::from_iter(std::env::args_os());
    let wants_summary = words.len() == 1 || words.iter().any(|word| word == "-h");
    let command = if wants_summary { help::short(Cli::command()) } else { help::long(Cli::command()) };

    // git takes the usual code of a mistake for a bad commit.
    let is_retest = words.iter().skip(1).take(2).eq(["campaign", "retest"]);

    let parsed =
        command.try_get_matches_from(&words).and_then(|mut matches| Cli::from_arg_matches_mut(&mut matches));
    parsed.map(|cli| cli.command).or_else(|error| match wrong_value(&error) {
        _ if is_retest && error.use_stderr() => {
            Err(exit::with(campaign::retest::ABORT, harness::plan::explained(&error)))
        }
        Some(message) => Err(usage(message)),
        None => suggestions::improved(error, &Cli::command(), &words).exit(),
    })
}

fn perform(command: Command) -> anyhow::Result<u8> {
    match command {
        Command::Run(args) => run::main(&args.0),
        Command::Crashes(args) => run::crashes(args.0),
        Command::Campaign(args) => campaign::main(*args),
        Command::Compare(args) => compare::main(&args),
        Command::PlannedRun { parent, run } => run::planned(parent, &run.0),
        Command::New(args) => new::main(&args),
        Command::Try(args) => try_file::main(args),
        Command::Check(args) => check::main(&args),
        Command::Generate(args) => generate::main(&args),
        Command::Export(args) => export::main(&args),
        Command::Report(args) => report::main(&args),
        Command::Logs(args) => logs::main(args),
        Command::Rerun(args) => rerun::main(&args),
        Command::Maelstrom(args) => maelstrom::main(&args),
        Command::Reproduce(args) => reproduce::main(&args),
        Command::Prune(args) => prune::main(&args),
        Command::List(args) => list::main(&args),
        Command::Doctor(args) => doctor::main(&args),
        Command::Install(args) => install::main(&args),
        Command::Completions(args) => completions::main(&args),
        #[cfg(feature = "mutants")]
        Command::Selftest(args) => selftest::main(args),
        Command::Node(args) => node::main(*args),
        Command::Guardian => machine::guardian::serve(),
        Command::ClientProgram { command } => machine::guardian::supervise(&command[0], &command[1..])
            .with_context(|| format!("cannot execute `{}`", command[0].display())),
        Command::Liar(args) => liar::main(&args),
        Command::ManualPages { folder } => {
            std::fs::create_dir_all(&folder)?;
            Ok(clap_mangen::generate_to(help::long(Cli::command()), &folder).map(|()| exit::VALID)?)
        }
        Command::Overhead(args) => harness::measure_overhead(&args),
    }
}
