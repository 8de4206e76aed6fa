//! `shakedown logs`: node logs, faults, leader changes and operations of a run, merged on its clock.

use std::path::{Path, PathBuf};

use harness::duration;
use history::Nanos;
use reports::merged::{Filter, Period, write_lines};

use super::recording;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// A run directory
    #[arg(default_value = recording::LATEST)]
    run_dir: PathBuf,
    /// Begin at this time since the start of the run, such as `12s` or `1m30.5s`
    #[arg(long, value_name = "TIME", value_parser = time)]
    from: Option<Nanos>,
    /// End at this time since the start of the run
    #[arg(long, value_name = "TIME", value_parser = time)]
    to: Option<Nanos>,
    /// Show about a screen on an anomaly, such as `A1`, or on a doubt by its kind: the server's lines, the faults, and the
    /// operations on the keys of the proof
    #[arg(long, value_name = "ANOMALY", conflicts_with_all = ["from", "to"])]
    around: Option<String>,
    /// Show only the logs, operations and faults of these nodes or roles
    #[arg(long = "node", value_name = "NODE", value_delimiter = ',')]
    shown_nodes: Vec<String>,
    /// Show only the operations on this key, and the log lines that contain it; can be repeated
    #[arg(long)]
    key: Vec<String>,
}

pub(super) fn main(args: Args) -> anyhow::Result<u8> {
    let period = match args.around {
        Some(failure) => Period::Around { failure, run: args.run_dir.clone() },
        None => Period::Between(args.from, args.to),
    };
    let filter = Filter { period, nodes: args.shown_nodes, keys: args.key };
    recording::write(&args.run_dir, filter, write_lines, Path::new("-"))
}

/// A duration, or seconds as the first column of the output has them.
fn time(text: &str) -> Result<Nanos, String> {
    duration(text).map(Nanos::from)
}
