//! The options of `shakedown run` and `shakedown crashes` as one value.
//!
//! Each source is parsed once into [`Arguments`], which has only what that source says. `layers` merges the
//! sources, `planning` makes a plan of the result, and `repeat` goes back from a plan to a command. `table`
//! has every option once, with what it goes with; merging, filtering and rendering all follow from it.

mod layers;
mod planning;
mod repeat;
mod table;
mod workload;

use std::error::Error;
use std::path::PathBuf;
use std::sync::LazyLock;

use anyhow::ensure;
use checker::Expect;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};

pub(crate) use self::layers::Merged;
pub(crate) use self::layers::described;
pub(crate) use self::planning::single_faults;
pub use self::planning::{draw_seed, network};
pub(crate) use self::table::Scope;
use super::about::Labels;
use super::nodes::NodeCounts;
use super::options::Span;
use super::sweep::SweepArguments;
use super::{Named, Options, Plan};
use crate::exit::usage;

// One layer of options. `None`, `false` and an empty list mean that the layer does not set the option. The
// defaults that are named here are shown by the help, and are the lowest layer. Clap would print a doc comment.
#[derive(Debug, Clone, Default, PartialEq, Args)]
pub struct Arguments {
    /// The system under test: a name of `shakedown list targets`, or the path of a file that describes your own
    #[arg(default_value = "raft")]
    pub target: Option<String>,
    /// The operations of the clients and the checks of the history (see `shakedown list workloads`) [default: mixed, or the
    /// first that the target supports; of your own system the first that its file defines]
    #[arg(long)]
    pub workload: Option<String>,
    // No documentation, which would take the default for a link.
    #[arg(
        long = "faults",
        value_name = "FAULTS",
        value_delimiter = ',',
        help = "The faults, separated by commas (see `shakedown list faults`), `none`, or `all` that the target survives. A node, a role or a link may follow: 'kill n3,partition api -> db' [default: kill,pause,partition,idle,black-hole,power@acked, and maintenance operations; fewer for small clusters and short runs; what the file of your own system says; with --test also faults on the links of clients. --dry-run lists them]"
    )]
    pub nemesis: Vec<String>,
    /// The number of nodes. With roles, that of the role that serves clients, or of each: `db=3,api=2`
    /// [default: 5; 1 for systems without replication]
    #[arg(long)]
    pub nodes: Option<Named<NodeCounts>>,
    /// How long the load lasts, such as 20s, 500ms or 2m
    #[arg(long, default_value = "30s", value_name = "TIME")]
    pub time_limit: Option<Named<Span>>,
    /// How much longer the load may last if the run has not covered enough by then; 0 = not at all [default: as long as
    /// --time-limit; longer with --min-cases for slow systems, and for test commands]
    #[arg(long, value_name = "TIME")]
    pub extend: Option<Named<Span>>,
    /// Operations per second of all clients together; 0 = as fast as possible [default: depends on the workload]
    #[arg(long)]
    pub rate: Option<Named<f64>>,
    /// The number of clients; `2n` means twice the number of nodes [default: 3n, or 15n for systems without replication; 3n more
    /// for --kept-keys]
    #[arg(long)]
    pub concurrency: Option<String>,
    /// The seed of operations and faults [default: random; it is printed]
    #[arg(long)]
    pub seed: Option<u64>,
    /// The directory for run directories
    #[arg(long, default_value = "store", value_name = "STORE")]
    pub out: Option<PathBuf>,
    /// The expected outcome: `valid`, `violation` or `violation:KIND`. The exit code is 0 if it occurs
    #[arg(long, default_value = "valid", value_name = "OUTCOME")]
    pub expect: Option<Named<Expect>>,
    /// The executable of the target, or the folder of its programs. For several roles, write `ROLE=PATH,ROLE=PATH` [default:
    /// the one in PATH]
    #[arg(long, value_name = "PATH")]
    pub binary: Option<PathBuf>,
    /// A newer build for the fault `upgrade`, named like --binary or --image. Nodes restart with it one by one, and go back
    #[arg(long, value_name = "PATH")]
    pub upgrade_to: Option<PathBuf>,
    #[command(flatten)]
    pub options: Options,
    /// Check the history during the run and end the load at the first violation. With few cores this slows the cluster down
    #[arg(long)]
    pub fail_fast: bool,
    /// Accept addresses that may lead to other machines: those of an existing cluster, and the fixed ones of a Compose file
    #[arg(long)]
    pub yes: bool,
    /// Print what would be run, and which events faults can wait for. Nothing is started
    #[arg(long)]
    pub dry_run: bool,
    /// Print more before the verdict: further proofs, and the tables of checks and faults
    #[arg(short, long)]
    pub verbose: bool,
    #[command(flatten)]
    pub labels: Labels,
    #[command(flatten)]
    pub sweep: SweepArguments,
}

/// Building it takes longer than parsing, and a campaign parses the options of a description for each combination.
static PARSER: LazyLock<Command> = LazyLock::new(|| {
    let mut command = Arguments::augment_args(Command::new("run").no_binary_name(true));
    command.build();
    command
});

impl Arguments {
    /// Parses the words after `shakedown run`.
    pub fn parse(words: &[impl AsRef<str>]) -> anyhow::Result<Self> {
        let matches = PARSER.clone().try_get_matches_from(words.iter().map(AsRef::as_ref));
        matches.and_then(|matches| Self::typed_in(&matches)).map_err(|error| explained(&error))
    }

    /// Parses a list of options, which cannot name a target.
    pub fn parse_options(words: &[impl AsRef<str>]) -> anyhow::Result<Self> {
        if words.is_empty() {
            return Ok(Self::default());
        }

        let options = Self::parse(words)?;
        let word = options.target.as_deref();
        ensure!(word.is_none(), usage(format!("unexpected argument '{}' found", word.unwrap_or_default())));
        Ok(options)
    }

    /// The plan of a run for which the user has given these options.
    pub fn plan(&self) -> anyhow::Result<Plan> {
        self.merged()?.plan()
    }

    fn defaults() -> &'static Self {
        static DEFAULTS: LazyLock<Arguments> = LazyLock::new(|| {
            let matches = PARSER.clone().get_matches_from::<_, &str>([]);
            Arguments::from_arg_matches(&matches).expect("invariant: no option is required")
        });
        &DEFAULTS
    }

    /// Leaves out the defaults that clap has filled in, because they must not override a description.
    fn typed_in(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let is_default = |option: &&Arg| {
            !option.get_default_values().is_empty()
                && option.get_action().takes_values()
                && matches.value_source(option.get_id().as_str()) == Some(ValueSource::DefaultValue)
        };
        let defaults = PARSER.get_arguments().filter(is_default);
        let defaults = Vec::from_iter(defaults.map(|option| option.get_long().unwrap_or(table::TARGET)));

        Ok(Self::from_arg_matches(matches)?.filtered(|entry| !defaults.contains(&entry.name)))
    }
}

impl From<Options> for Arguments {
    fn from(options: Options) -> Self {
        Self { options, ..Self::default() }
    }
}

/// [`Arguments`] as a part of a command that clap parses: only those that were typed.
#[derive(Debug)]
pub struct Typed(pub Arguments);

impl FromArgMatches for Typed {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Arguments::typed_in(matches).map(Self)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0 = Arguments::typed_in(matches)?.over(&self.0);
        Ok(())
    }
}

impl Args for Typed {
    fn augment_args(command: Command) -> Command {
        Arguments::augment_args(command)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Arguments::augment_args_for_update(command)
    }
}

/// The error of a command line that was not typed as it is.
pub fn explained(error: &clap::Error) -> anyhow::Error {
    let text = error.to_string();
    let first = text.lines().next().unwrap_or_default().trim_start_matches("error: ").to_owned();

    // Clap's nearest spelling would be `--nemesis-interval`.
    if error.get(ContextKind::InvalidArg) == Some(&ContextValue::String("--nemesis".to_owned())) {
        return usage(format!("{first}; did you mean `--faults`?"));
    }
    usage(wrong_value(error).unwrap_or(first))
}

/// The message about an invalid value, in the form of all messages about options: `--option: reason`.
pub fn wrong_value(error: &clap::Error) -> Option<String> {
    if error.kind() != ErrorKind::ValueValidation {
        return None;
    }
    let reason = error.source()?.to_string();
    let context = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => text.as_str(),
        _ => "",
    };
    let (option, value) = (context(ContextKind::InvalidArg), context(ContextKind::InvalidValue));
    let option = option.split(' ').next().filter(|option| option.starts_with('-'));
    Some(option.map(|option| invalid_value(option, value, &reason)).unwrap_or(reason))
}

pub(crate) fn invalid_value(option: &str, value: &str, reason: &str) -> String {
    if reason.contains(value) { format!("{option}: {reason}") } else { format!("{option} {value}: {reason}") }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::path::Path;

    use super::*;

    /// Writes the description of a system with these keys to a folder.
    pub(crate) fn description(folder: &Path, keys: &str) -> PathBuf {
        let client = "[client.redis]\nread = 'GET {key}'\nwrite = 'SET {key} {value}'";
        std::fs::write(folder.join("kv.toml"), format!("name = 'kv'\n{keys}\n{client}")).unwrap();
        folder.join("kv.toml")
    }

    pub(crate) fn planned(words: &[impl AsRef<str>]) -> anyhow::Result<Plan> {
        Arguments::parse(words)?.plan()
    }

    /// Arguments that are separated by blanks.
    pub(crate) fn arguments(line: &str) -> Arguments {
        Arguments::parse(&Vec::from_iter(line.split_whitespace())).unwrap()
    }

    /// The plan of arguments that are separated by blanks.
    pub(crate) fn plan_of(line: &str) -> anyhow::Result<Plan> {
        planned(&Vec::from_iter(line.split_whitespace()))
    }

    #[test]
    fn layer_has_only_what_its_source_says() {
        assert_eq!(arguments(""), Arguments::default());

        let defaults = "raft --time-limit=30s --read-consistency=linearizable --expect=valid --out=store";
        assert_eq!(Arguments::defaults().words().join(" "), defaults);
        assert_eq!(&arguments(defaults), Arguments::defaults());
    }

    #[test]
    fn list_of_options_names_no_target() {
        let error = Arguments::parse_options(&["--rate", "5", "etcd"]).unwrap_err();
        assert_eq!(error.to_string(), "unexpected argument 'etcd' found");
    }
}
