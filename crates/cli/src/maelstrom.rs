//! `shakedown maelstrom test`: takes command lines of Maelstrom, so that those of the Gossip Glomers challenges work as they are
//! printed. They become arguments of `shakedown run`.

use clap::Parser;
use harness::exit::{self, usage};
use harness::plan::{Arguments, explained};
use harness::typed_time;
use internal::shell::quoted;

use super::run;

/// The dashes that web pages and word processors make of `-`.
const LONG_DASHES: [char; 5] = ['\u{2010}', '\u{2011}', '\u{2013}', '\u{2014}', '\u{2212}'];

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// A Maelstrom command line, such as `test -w echo --bin ./echo.py --node-count 1 --time-limit 10`
    #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true, value_name = "COMMAND")]
    words: Vec<String>,
}

/// The options of `maelstrom test`.
#[derive(Debug, Parser)]
#[command(name = "maelstrom test")]
struct Test {
    #[arg(short, long, default_value = "lin-kv")]
    workload: String,
    #[arg(long)]
    bin: Option<String>,
    #[arg(long)]
    node_count: Option<usize>,
    /// Names of nodes. Only their number matters.
    #[arg(long, value_delimiter = ',')]
    nodes: Vec<String>,
    #[arg(long)]
    time_limit: Option<f64>,
    #[arg(long)]
    rate: Option<f64>,
    #[arg(long)]
    concurrency: Option<String>,
    /// In milliseconds.
    #[arg(long)]
    latency: Option<f64>,
    #[arg(long)]
    latency_dist: Option<String>,
    #[arg(long)]
    topology: Option<String>,
    #[arg(long)]
    nemesis: Option<String>,
    /// In seconds.
    #[arg(long)]
    nemesis_interval: Option<f64>,
    #[arg(long)]
    availability: Option<String>,
    #[arg(long)]
    consistency_models: Option<String>,
    #[arg(long, default_value_t = 1, value_parser = crate::limits::runs::<u32>())]
    test_count: u32,
    #[command(flatten)]
    unused: Unused,
    /// Arguments of the program. Options belong behind `--`, so that a misspelled one is an error.
    args: Vec<String>,
}

/// Options that change nothing here: workloads choose their keys, and all logs are kept.
#[derive(Debug, clap::Args)]
struct Unused {
    #[arg(long)]
    key_count: Option<u64>,
    #[arg(long)]
    max_txn_length: Option<u64>,
    #[arg(long)]
    max_writes_per_key: Option<u64>,
    #[arg(long)]
    log_stderr: bool,
    #[arg(long)]
    log_net_send: bool,
    #[arg(long)]
    log_net_recv: bool,
}

pub(super) fn main(args: &Args) -> anyhow::Result<u8> {
    let words: Vec<String> = args.words.iter().map(|word| with_short_dashes(word)).collect();
    for (typed, word) in args.words.iter().zip(&words).filter(|(typed, word)| typed != word) {
        eprintln!("{:>12} `{typed}`, which has a long dash, to `{word}`", "Corrected");
    }
    let (arguments, times) = match words.split_first() {
        Some((command, options)) if command == "test" => translated(options)?,
        Some((command, _)) if command == "serve" => {
            return Err(usage(
                "maelstrom serve: no server is needed; open store/latest/report.html in a browser",
            ));
        }
        _ => return Err(usage("maelstrom: only the command `test` is supported")),
    };
    let command: Vec<String> = arguments.iter().map(|word| quoted(word)).collect();
    eprintln!("{:>12} shakedown run {}", "Running", command.join(" "));

    let arguments = Arguments::parse(&arguments)?;
    let mut codes = (0..times.max(1)).map(|_| run::main(&arguments));
    codes.find(|code| !matches!(code, Ok(exit::VALID))).unwrap_or(Ok(exit::VALID))
}

/// An option with the dashes of a keyboard. Other words are not changed.
fn with_short_dashes(word: &str) -> String {
    let name = word.trim_start_matches(|c| c == '-' || LONG_DASHES.contains(&c));
    let dashes = &word[..word.len() - name.len()];
    if dashes.is_ascii() || !name.starts_with(|c: char| c.is_ascii_alphabetic()) {
        return word.to_owned();
    }
    let is_short = name.chars().count() == 1;
    format!("{}{name}", if is_short { "-" } else { "--" })
}

/// The arguments of `shakedown run` for options of `maelstrom test`, and the number of runs.
fn translated(options: &[String]) -> anyhow::Result<(Vec<String>, u32)> {
    let words = std::iter::once("test").chain(options.iter().map(String::as_str));
    let test = Test::try_parse_from(words).map_err(|error| explained(&error))?;
    if test.rate == Some(0.0) {
        return Err(usage("--rate 0: a run without requests checks nothing; use --rate 1"));
    }
    let program = test.bin.ok_or_else(|| usage("maelstrom test: name your program with --bin PATH"))?;
    let program = if program.contains('/') { program } else { format!("./{program}") };
    let nodes = test.node_count.or((!test.nodes.is_empty()).then_some(test.nodes.len()));
    let options = [
        ("workload", Some(test.workload)),
        ("nodes", nodes.map(|nodes| nodes.to_string())),
        ("time-limit", test.time_limit.map(|seconds| time(seconds * 1000.0))),
        ("rate", test.rate.map(|rate| rate.to_string())),
        ("concurrency", test.concurrency),
        ("latency", test.latency.map(time)),
        ("latency-dist", test.latency_dist),
        ("topology", test.topology),
        ("faults", test.nemesis),
        ("nemesis-interval", test.nemesis_interval.map(interval)),
        ("isolation", test.consistency_models),
        ("availability", test.availability),
    ];
    let typed = options.into_iter().filter_map(|(name, value)| Some([format!("--{name}"), value?]));
    let own = test.args.into_iter().map(|argument| format!("--node-arg={argument}"));
    Ok((std::iter::once(program).chain(typed.flatten()).chain(own).collect(), test.test_count))
}

fn time(milliseconds: f64) -> String {
    typed_time(milliseconds.round() as u64)
}

/// From one partition to the next: Maelstrom's interval is the mean time until a partition begins or ends.
fn interval(seconds: f64) -> String {
    format!("uniform:{}..{}", time(seconds * 1000.0), time(seconds * 3000.0))
}
