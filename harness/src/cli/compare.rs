//! `shakedown compare`: what has changed between two campaigns, or between runs.

use std::path::{Path, PathBuf};

use reports::campaign::Summary;

use crate::campaign::compare::{Comparison, Difference, Limit, Side};
use crate::campaign::{collect, merge, previous};
use crate::exit::usage;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The earlier campaign or run: its directory, or `summary.json`; or a store of runs
    before: PathBuf,
    /// The later one
    after: PathBuf,
    /// Exit with 1 if something is worse by more than this: `throughput`, `latency`, `latency-p99`, `without-service` or `recovery`
    /// with a percentage, such as `latency=10%`; or `new-failures=0`. Can be repeated
    #[arg(long, value_name = "NAME=MOST")]
    limit: Vec<Limit>,
    /// Print a JSON document
    #[arg(long)]
    json: bool,
}

pub(super) fn main(args: &Args) -> anyhow::Result<u8> {
    let comparison = Comparison::of(&side(&args.before)?, &side(&args.after)?, &args.limit);
    if args.json {
        println!("{}", serde_json::to_string_pretty(&comparison)?);
    } else {
        print(&comparison);
    }
    Ok(comparison.exit_code)
}

/// The runs of a campaign, a run directory, or a store.
fn side(path: &Path) -> anyhow::Result<Side> {
    let of_campaign =
        |summary: Summary| Side { commit: summary.plan.commit().to_owned(), runs: summary.runs };
    if path.is_file() || path.join("summary.json").exists() {
        return previous::read(path).map(of_campaign);
    }
    let directories = merge::with_shards(&[path.to_owned()]);
    if directories[0].join("plan.jsonl").exists() {
        return merge::summary(&directories).map(of_campaign);
    }
    let runs = collect::runs(path);
    if runs.is_empty() {
        return Err(usage(format!("{} is neither a campaign nor a run, and has no runs", path.display())));
    }
    Ok(Side { commit: String::new(), runs })
}

fn print(comparison: &Comparison) {
    for failure in &comparison.new_failures {
        println!("{:>12} {failure}", "new failure");
    }
    for failure in &comparison.gone_failures {
        let known = comparison.gone.iter().find(|gone| gone.failure == *failure);
        let why = known.map_or_else(String::new, |gone| format!(" ({}; {})", gone.state, gone.reason));
        println!("{:>12} {failure}{why}", "gone");
    }
    if !comparison.is_decided {
        println!("{:>12} unknown, because no run of the later one was decided", "failures:");
    } else if comparison.new_failures.is_empty() && comparison.gone_failures.is_empty() {
        println!("{:>12} the same in both", "failures:");
    }
    println!("\n{:<16} {:>10} {:>10} {:>8} {:>8}", "measurement", "before", "after", "change", "noise");
    comparison.differences.iter().for_each(print_difference);
}

fn print_difference(difference: &Difference) {
    let Difference { measurement, before, after, change, noise, remark, .. } = difference;
    let unit = if *measurement == "throughput" { "/s" } else { " ms" };
    let (before, after) = (format!("{before:.1}{unit}"), format!("{after:.1}{unit}"));
    let noise = noise.map_or_else(|| "?".to_owned(), |noise| format!("±{:.1}%", noise * 100.0));
    println!("{measurement:<16} {before:>10} {after:>10} {:>+7.1}% {noise:>8}  {remark}", change * 100.0);
}
