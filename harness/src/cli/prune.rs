//! `shakedown prune`: count stored runs, and remove old ones. What an interrupted `prune` has left is removed in any case.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use anyhow::ensure;
use history::text;

use super::usage;
use crate::campaign::retention::{self, Limits, STATES, State, Stored};
use crate::exit;
use crate::plan::arguments::duration;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// A store, a campaign, or a directory of campaigns
    #[arg(default_value = "store")]
    directory: PathBuf,
    /// Remove runs that are older, such as 30d
    #[arg(long, value_parser = age, value_name = "TIME")]
    older_than: Option<Duration>,
    /// Keep at most so many runs; those with violations are kept longest
    #[arg(long, value_name = "N")]
    keep: Option<usize>,
    /// Keep at most so much, such as 500M or 20G
    #[arg(long, value_parser = size, value_name = "SIZE")]
    max_size: Option<u64>,
    /// Only say what would be removed
    #[arg(long)]
    dry_run: bool,
}

pub(super) fn main(args: &Args) -> anyhow::Result<u8> {
    ensure!(args.directory.is_dir(), usage(format!("{} is not a directory", args.directory.display())));
    let runs = retention::runs(&args.directory);
    print("stored:", &runs);
    let limits = Limits { age: args.older_than, count: args.keep, bytes: args.max_size };
    let surplus = retention::surplus(runs, limits, SystemTime::now());
    if !args.dry_run {
        surplus.iter().try_for_each(retention::remove)?;
    }
    if !surplus.is_empty() || args.older_than.is_some() || args.keep.is_some() || args.max_size.is_some() {
        print(if args.dry_run { "surplus:" } else { "removed:" }, &surplus);
    }
    Ok(exit::VALID)
}

fn print(title: &str, runs: &[Stored]) {
    let mebibytes = runs.iter().map(|run| run.bytes).sum::<u64>() >> 20;
    let count = |state: State| runs.iter().filter(|run| run.state == state).count();
    let counts = STATES.iter().map(|(state, name)| (count(*state), name)).filter(|(count, _)| *count > 0);
    let counts: Vec<String> = counts.map(|(count, name)| format!("{count} {name}")).collect();
    println!("{title:>12} {}, {mebibytes} MiB {}", text::count(runs.len(), "run"), counts.join(", "));
}

/// A duration, also in days.
fn age(text: &str) -> Result<Duration, String> {
    match text.strip_suffix('d').map(str::parse::<u32>) {
        Some(Ok(days)) => Ok(Duration::from_secs(86_400) * days),
        _ => duration(text),
    }
}

/// A size in binary units.
fn size(text: &str) -> Result<u64, String> {
    let wrong = || format!("`{text}` is not a size; write 500M or 20G");
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let shift = match &text[digits.len()..] {
        "K" | "KiB" => 10,
        "M" | "MiB" => 20,
        "G" | "GiB" => 30,
        "T" | "TiB" => 40,
        _ => return Err(wrong()),
    };
    digits.parse::<u64>().ok().and_then(|number| number.checked_mul(1 << shift)).ok_or_else(wrong)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ages_and_sizes_have_units() {
        assert_eq!(age("30d"), Ok(Duration::from_secs(30 * 86_400)));
        assert_eq!(age("2h"), Ok(Duration::from_secs(7200)));
        assert_eq!(size("20G"), Ok(20 << 30));
        assert_eq!(size("500MiB"), Ok(500 << 20));
        for wrong in ["20", "G", "-1G", "1.5G", "99999999999T"] {
            assert!(size(wrong).is_err(), "{wrong}");
        }
    }
}
