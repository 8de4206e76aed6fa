//! `cargo xtask`: what continuous integration runs, for developers too.  [`Task`] lists the tasks.

mod acceptance;
mod bench;
mod bounded;
mod bugs;
mod campaigns;
mod cargo;
mod ci;
mod detection;
mod examples;
mod files;
mod jobs;
mod links;
mod nightly;
mod package;
mod process;
mod python;
mod reference;
mod slurm;
mod steps;
mod systems;
mod tidy;
mod time;
mod unprepared;
mod unprivileged;

use std::io::{stdin, stdout};
use std::process::ExitCode;

use clap::{Args, Parser, Subcommand};

use bench::{checker, node, recorder, transactions};
use files::root;

/// House rules, continuous integration and benchmarks of shakedown.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
enum Task {
    /// What continuous integration runs beside the tests: format, lints, house rules, documentation, benchmark programs, and a
    /// sample of the acceptance runs
    Ci,
    /// What takes too long for `ci`: the tests of the faults without privileges, all acceptance runs, a campaign on Slurm, every
    /// scenario, and pairs of a workload and a fault that the seed draws
    Nightly(nightly::Options),
    /// The house rules alone
    Tidy,
    /// Writes the reference of descriptions and campaigns, and their JSON Schemas, from the comments in the code
    Reference,
    /// Format, lints and types of the programs in Python and Go; descriptions and campaigns against their schemas
    Examples,
    /// The tests of the faults as an account without privileges
    Unprivileged,
    /// The commands of the README as root and as an ordinary user, without what `.ci/run` installs or changes
    Unprepared(unprepared::Options),
    /// All acceptance runs
    Acceptance,
    /// The systems that come with shakedown, with their known-bad settings; writes docs/systems.md
    Systems(systems::Options),
    /// The known bugs of released servers: each must be seen in its release, and not in the one with the fix
    Bugs(bugs::Options),
    /// A campaign on Slurm with killed and requeued tasks. The packages of Slurm are unpacked, not installed
    Slurm(slurm::Options),
    /// An archive with the program for machines without Rust, in `target/package`
    Package(package::Options),
    /// Measures and writes the tables in `bench/`, see `bench/README.md`
    #[command(subcommand)]
    Bench(Benchmark),
    /// The task `unprepared`, in a mount namespace of its own
    #[command(name = unprepared::INSIDE, hide = true)]
    UnpreparedInside(unprepared::Inside),
    /// A client program that answers at once
    #[command(name = recorder::READY, hide = true)]
    ReadyClient {
        /// One program serves all clients
        #[arg(long)]
        concurrent: bool,
    },
    /// The benchmark `node`, in a session of its own
    #[command(name = node::SESSION, hide = true)]
    NodeSession(node::Arguments),
    /// A server that ends with the benchmark
    #[command(name = node::SERVER, hide = true)]
    NodeServer(Words),
    /// Checks one history
    #[command(name = checker::CHILD, hide = true)]
    CheckerChild(Words),
    /// Checks one history of transactions
    #[command(name = transactions::CHILD, hide = true)]
    TransactionsChild(Words),
}

#[derive(Debug, Subcommand)]
enum Benchmark {
    /// The checker and Porcupine
    Checker(checker::Arguments),
    /// What it costs to start and record a command, compared with `xargs`
    Commands(bench::commands::Arguments),
    /// shakedown's own CPU time per operation of a run, beside another build
    Cpu(bench::cpu::Arguments),
    /// Unpacking an image, compared with `tar`, and how much later a node starts from it
    Images(bench::images::Arguments),
    /// The Raft server and etcd
    Node(node::Arguments),
    /// The cost of links, disks and clocks, and how much later a cluster starts
    Nemesis,
    /// How fast transactions are checked, and with how much memory
    Transactions(transactions::Arguments),
    /// How many operations a run can send through client programs
    Clients,
    /// What a large log adds to a run, compared with `md5sum`
    Logs(bench::logs::Arguments),
    /// Crash states per second, and the CPU time per find beside live faults
    Crashes(bench::crashes::Arguments),
    /// How many operations a run can record, and what that adds to their latency
    Recorder(recorder::Arguments),
}

/// Arguments that a process of a benchmark passes to another.
#[derive(Debug, Args)]
struct Words {
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    words: Vec<String>,
}

fn main() -> ExitCode {
    let result = match Task::parse() {
        Task::Ci => ci::run(root()),
        Task::Nightly(options) => nightly::run(root(), &options),
        Task::Tidy => tidy::check(root()),
        Task::Examples => examples::check_python(root()).and_then(|()| examples::check_go(root())),
        Task::Reference => reference::write(root()),
        Task::Unprivileged => unprivileged::run(),
        Task::Unprepared(options) => unprepared::run(&options),
        Task::UnpreparedInside(inside) => unprepared::inside(root(), &inside),
        Task::Acceptance => acceptance::run(root()),
        Task::Systems(options) => systems::run(root(), &options),
        Task::Bugs(options) => bugs::run(root(), &options),
        Task::Package(options) => package::run(root(), &options),
        Task::Slurm(options) => slurm::run(root(), &options),
        Task::Bench(benchmark) => bench::run(root(), &benchmark),
        Task::ReadyClient { concurrent } => recorder::ready(stdin().lock(), stdout().lock(), concurrent),
        Task::NodeSession(arguments) => node::session(root(), &arguments),
        Task::NodeServer(Words { words }) => node::server(&words),
        Task::CheckerChild(Words { words }) => checker::child(&words),
        Task::TransactionsChild(Words { words }) => transactions::child(&words),
    };
    let Err(error) = result else { return ExitCode::SUCCESS };
    eprintln!("xtask: {error:#}");
    ExitCode::FAILURE
}

#[cfg(test)]
mod tests {
    use super::*;

    fn memory(line: &str) -> Option<u64> {
        let words = ["cargo xtask", "bench", "node"].into_iter().chain(line.split_whitespace());
        let Task::Bench(Benchmark::Node(arguments)) = Task::try_parse_from(words).unwrap() else {
            panic!("another task");
        };
        arguments.memory.map(|duration| duration.as_secs() / 60)
    }

    #[test]
    fn memory_is_watched_for_ten_minutes_by_default() {
        assert_eq!(memory("--memory"), Some(10));
        assert_eq!(memory("--memory 2"), Some(2));
        assert_eq!(memory("--memory --quick"), Some(10));
        assert_eq!(memory("--quick"), None);
    }

    #[test]
    fn processes_of_benchmarks_get_their_arguments_unchanged() {
        let line = ["cargo xtask", node::SERVER, "/bin/node", "--id", "n1"];
        let Ok(Task::NodeServer(Words { words })) = Task::try_parse_from(line) else {
            panic!("another task")
        };
        assert_eq!(words, ["/bin/node", "--id", "n1"]);
    }

    #[test]
    fn wrong_usage_is_rejected() {
        for line in ["", "bench", "bench network", "bench checker --fast", "bench node --rounds 0"] {
            let words = ["cargo xtask"].into_iter().chain(line.split_whitespace());
            assert!(Task::try_parse_from(words).is_err(), "{line}");
        }
    }
}
