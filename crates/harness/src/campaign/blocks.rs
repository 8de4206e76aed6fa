//! `campaign.toml`: blocks of cells, each the product of its targets, workloads, faults and cluster sizes.

#[cfg(test)]
mod typed_tests;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::Path;
use std::str::FromStr;

use anyhow::{bail, ensure};
use campaign::Known;
use clap::Args;
use jiff::civil::Date;
use nemesis::Kind;
use serde::de::Error;
use serde::{Deserialize, Deserializer};
use targets::access::AddressList;
use targets::misplaced::{keys_in_tables, keys_of};
use toml::Value;
use toml::de::DeTable;
use toml::value::Datetime;

use crate::exit::usage;
use crate::files;
use crate::plan::arguments::{Arguments, invalid_value};

/// `shakedown campaign --config campaign.toml` reads from this file what to run. [Continuous integration](../ci.md)
/// shows how to use it. The file can have up to 1 MiB, and a campaign up to 100,000 runs.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Campaign {
    /// The file that it was read from.
    #[serde(skip)]
    pub file: Option<std::path::PathBuf>,
    /// The name of the campaign. Campaigns of the same name are compared. `--name` overrides it. Default: the names
    /// of the targets.
    pub name: Option<String>,
    /// The number of runs of each combination, for blocks without their own `seeds`. `--seeds` overrides it. Default:
    /// `1`.
    pub seeds: Option<u32>,
    /// The duration of the load, such as `"30s"`, for blocks without their own `time-limit`. It does not apply to
    /// crash tests. `--time-limit` overrides it. Default: as for `shakedown run`.
    pub time_limit: Option<String>,
    /// Known failures, which do not change the exit code.
    #[serde(default, deserialize_with = "known")]
    pub known: Vec<Known>,
    /// The blocks of combinations to run. A campaign needs at least one block, unless it has `--target`.
    #[serde(default)]
    pub cells: Vec<Block>,
    /// The options of the command line, which replace the `options` of each block.
    #[serde(skip)]
    pub typed: Arguments,
    /// The faults that the command line adds to the option `accept-missing` of each block.
    #[serde(skip)]
    pub accept_missing: Vec<String>,
}

/// A block runs every combination of its targets, workloads, faults and numbers of nodes. A combination has a name
/// such as `etcd/register/kill/3`. Combinations that cannot run are left out and listed.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
pub struct Block {
    /// The systems to test: names from `shakedown list targets`, or paths of descriptions. Default: `raft`.
    #[serde(deserialize_with = "names")]
    pub target: Vec<String>,
    /// The workloads. `all` is every workload that the target supports. Default: as for `shakedown run`.
    #[serde(deserialize_with = "names")]
    pub workload: Vec<String>,
    /// The faults. Each entry gets runs of its own: `kill`, `kill+pause` for two faults in one run, or `none`. `all`
    /// is one entry for each fault that the target survives, and `scenario:all` one for each scenario. Default: the
    /// faults of `shakedown run`, together.
    #[serde(deserialize_with = "names")]
    pub faults: Vec<String>,
    /// The numbers of nodes; with roles, of the main role. Default: as for `shakedown run`.
    #[serde(deserialize_with = "names")]
    pub nodes: Vec<usize>,
    /// The number of runs of each combination, at least 1. It has no effect with `--explore`. Default: the `seeds` of
    /// the campaign.
    pub seeds: Option<u32>,
    /// A factor for the number of runs, at least 1. With `--explore`, it gives the block a larger share. Default:
    /// `1`.
    pub weight: Option<u32>,
    /// The duration of the load of each run, such as `"1m"`. Default: the `time-limit` of the campaign.
    pub time_limit: Option<String>,
    /// Whether the runs are crash tests. `workload`, `faults`, `nodes` and `time-limit` then have the defaults of
    /// `shakedown crashes`.
    pub crashes: bool,
    /// With `crashes = true`: the time that each crash test gets for its recording and states, such as `"2m"`. Default: `60s`.
    pub budget: Option<String>,
    /// Replaces the target's name in the names of the combinations, for example to tell two builds apart.
    pub label: Option<String>,
    /// The expected outcome of each run, as `--expect` takes it, such as `violation`.
    pub expect: Option<String>,
    /// Further options of `shakedown run` or `shakedown crashes`, without their dashes:
    /// `{ binary = "./etcd", yes = true }`. A value is a string, a number, `true` for a flag, or a list for a
    /// repeated option.
    pub options: BTreeMap<String, Value>,
}

/// Reads one name, or a list of them.
fn names<'de, D: Deserializer<'de>, T: Deserialize<'de>>(from: D) -> Result<Vec<T>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "one value or a list of them")]
    enum Names<T> {
        One(T),
        Many(Vec<T>),
    }
    Ok(match Names::deserialize(from)? {
        Names::One(one) => vec![one],
        Names::Many(many) => many,
    })
}

/// Reads known failures, whose date is a string or a TOML date.
fn known<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Known>, D::Error> {
    /// An entry tolerates one kind of anomaly in some combinations, until a date. Such failures are shown apart, and
    /// do not change the exit code. On the page of a campaign, **Mark as known** shows the entry for a failure.
    #[derive(Deserialize)]
    #[serde(remote = "Known", deny_unknown_fields)]
    struct Fields {
        /// Where the failure is described, usually a URL.
        issue: String,
        /// The name of a combination, or its beginning: `etcd/register` covers all faults and numbers of nodes.
        cell: String,
        /// The kind of the anomaly, such as `nonlinearizable`. With a baseline, only `regression:nonlinearizable` also
        /// tolerates it as a regression.
        kind: String,
        /// Only anomalies with this title, such as `stale read`. Default: all titles of the kind.
        title: Option<String>,
        /// Only this failed test, panic or log line, with the whole name that the page of a campaign gives it.
        /// Default: all.
        name: Option<String>,
        /// The last day on which the failure is tolerated, such as `2027-03-01`.
        #[serde(deserialize_with = "date")]
        until: Date,
        /// In how many campaigns in a row the failure did not appear. shakedown counts this itself, so leave the key
        /// out.
        #[serde(default)]
        absent: u32,
    }
    #[derive(Deserialize)]
    struct Entry(#[serde(with = "Fields")] Known);

    Ok(Vec::deserialize(from)?.into_iter().map(|Entry(known)| known).collect())
}

fn date<'de, D: Deserializer<'de>>(from: D) -> Result<Date, D::Error> {
    let text = match Value::deserialize(from)? {
        Value::String(text) => text,
        Value::Datetime(Datetime { date: Some(date), .. }) => date.to_string(),
        _ => return Err(D::Error::custom("expected a date such as 2027-03-01")),
    };
    text.parse().map_err(D::Error::custom)
}

impl Campaign {
    pub fn read(path: &Path) -> anyhow::Result<Self> {
        Self::read_beside(path, Block::default())
    }

    /// `typed` has the combinations of the command line. They come either from there or from the file.
    pub fn read_beside(path: &Path, typed: Block) -> anyhow::Result<Self> {
        let wrong = |why: &dyn Display| usage(format!("{}: {why}", path.display()));
        let text = files::read_input(path, internal::files::TEXT_LIMIT_MIB)?;

        let file = DeTable::parse(&text).map_err(|error| wrong(&error))?;
        if let Some(start) = key_in_list(file.get_ref(), "cells", "nemesis") {
            let line = line_at(&text, start);
            return Err(usage(format!("{}:{line}: unknown key `nemesis`; write `faults`", path.display())));
        }

        let campaign = Self::deserialize(toml::de::Deserializer::from(file)).map_err(|mut error| {
            error.set_input(Some(&text));
            error
        });
        if let Some(mistake) = misplaced_key(&text, campaign.as_ref().err()) {
            return Err(usage(format!("{}:{mistake}", path.display())));
        }

        let campaign = campaign.map_err(|error| wrong(&error))?;
        let campaign = Self { file: Some(path.to_owned()), ..campaign };

        let Block { target, workload, faults, nodes, .. } = &typed;
        let is_typed = !(target.is_empty() && workload.is_empty() && faults.is_empty() && nodes.is_empty());
        match (campaign.cells.is_empty(), is_typed) {
            (false, false) => Ok(campaign),
            (true, true) => Ok(Self { cells: vec![typed], ..campaign }),
            (true, false) => Err(wrong(&"it has no [[cells]]; add them, or name the system with --target")),
            (false, true) => Err(wrong(
                &"it has [[cells]], so it cannot be used with --target, --workload, --faults or --nodes",
            )),
        }
    }
}

/// Where the first table of a list has a key.
fn key_in_list(file: &DeTable<'_>, list: &str, key: &str) -> Option<usize> {
    let tables = file.get(list)?.get_ref().as_array()?.iter().filter_map(|item| item.get_ref().as_table());
    tables.filter_map(|table| table.get_key_value(key)).map(|(key, _)| key.span().start).next()
}

fn line_at(text: &str, position: usize) -> usize {
    text[..position].matches('\n').count() + 1
}

/// The line and the explanation of a top-level key that its table does not take.
fn misplaced_key(text: &str, error: Option<&toml::de::Error>) -> Option<String> {
    let file = DeTable::parse(text).ok()?;
    let span = error.and_then(toml::de::Error::span);
    let is_option = |name: &str| {
        let run = Arguments::augment_args(clap::Command::new("run"));
        run.get_arguments().any(|option| option.get_long() == Some(name))
    };

    let keys = keys_in_tables(text, file.get_ref(), keys_of::<Campaign>());
    let key = keys.iter().find(|key| match key.table[..] {
        ["cells", "options"] => !is_option(key.name()),
        _ => span.as_ref().is_some_and(|span| key.is_at(span)),
    })?;

    let line = line_at(text, key.key.span().start);
    Some(format!("{line}: {}: {}", key.name(), key.explanation()))
}

impl Block {
    /// The options that all its combinations have.
    pub(super) fn arguments(&self, campaign: &Campaign) -> anyhow::Result<Arguments> {
        let mut further = campaign.typed.over(&self.further_options(campaign)?);
        if self.crashes {
            // The command line gives this to all blocks, and a sweep rejects it.
            further.options.accept_missing.clear();
        }
        ensure!(
            !further.options.access.at.iter().any(AddressList::has_password),
            usage(
                "--at: the plan of a campaign is stored, so a URL cannot have a password; write \
                 `USER:{env.PASSWORD}@HOST`, or `{env.URL}`"
            )
        );

        // Every state of a sweep replays its load, so the time that suits a run is far too long.
        let shared_limit = campaign.time_limit.as_ref().filter(|_| !self.crashes);
        let mut keys = Arguments {
            time_limit: value("time-limit", self.time_limit.as_ref().or(shared_limit))?,
            expect: value("expect", self.expect.as_ref())?,
            ..Arguments::default()
        };
        keys.sweep.crashes = self.crashes;
        keys.sweep.budget = value("budget", self.budget.as_ref())?;
        keys.and(&further)
    }

    /// Its table `options`, with the faults that may be missing in all blocks.
    pub(super) fn further_options(&self, campaign: &Campaign) -> anyhow::Result<Arguments> {
        let mut typed = Vec::new();
        for (name, value) in &self.options {
            for value in value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice) {
                typed.push(match value {
                    Value::Boolean(false) if name == "first-start" => format!("--{name}=false"),
                    Value::Boolean(false) => continue,
                    Value::Boolean(true) => format!("--{name}"),
                    Value::String(text) => format!("--{name}={text}"),
                    Value::Integer(number) => format!("--{name}={number}"),
                    Value::Float(number) => format!("--{name}={number}"),
                    _ => {
                        bail!(usage(format!("options: `{name}` must be a string, a number, a list or true")))
                    }
                });
            }
        }

        let mut arguments = Arguments::parse_options(&typed)?;
        arguments.options.accept_missing.extend_from_slice(&campaign.accept_missing);
        Ok(arguments)
    }
}

/// Parses a key that stands for the option of the same name.
fn value<T: FromStr<Err: Display>>(name: &str, text: Option<&String>) -> anyhow::Result<Option<T>> {
    let parse = |text: &String| {
        text.parse::<T>().map_err(|why| usage(invalid_value(&format!("--{name}"), text, &why.to_string())))
    };
    text.map(parse).transpose()
}

/// The faults of a set such as `kill+pause`. A `+` before anything else than the name of a fault belongs to an argument.
pub(crate) fn faults(set: &str) -> Vec<String> {
    let mut faults: Vec<String> = Vec::new();
    for part in set.split('+') {
        match faults.last_mut() {
            Some(last) if Kind::find(part.trim()).is_none() && last.contains(':') => {
                last.push('+');
                last.push_str(part);
            }
            _ => faults.push(part.trim().to_owned()),
        }
    }
    faults
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plus_separates_faults_and_not_the_arguments_of_one() {
        assert_eq!(faults("kill+pause"), ["kill", "pause"]);
        assert_eq!(faults("kill:won [0-9]+ votes+pause"), ["kill:won [0-9]+ votes", "pause"]);
        assert_eq!(faults("kill:won+power@acked:3+pause@hub"), ["kill:won", "power@acked:3", "pause@hub"]);
        assert_eq!(faults("none"), ["none"]);
        assert_eq!(faults("kil+pause"), ["kil", "pause"]);
    }

    #[test]
    fn date_of_a_known_failure_needs_no_quotes() {
        let until = |date: &str| {
            let text = format!("[[known]]\nissue = 'a'\ncell = 'b'\nkind = 'crash'\nuntil = {date}");
            toml::from_str::<Campaign>(&text).map(|campaign| campaign.known[0].until.to_string())
        };
        for date in ["'2027-03-01'", "2027-03-01", "2027-03-01T12:00:00Z", "2027-03-01 12:00:00"] {
            assert_eq!(until(date).unwrap(), "2027-03-01");
        }
        for other in ["12:00:00", "20270301"] {
            assert_eq!(until(other).unwrap_err().message(), "expected a date such as 2027-03-01");
        }
    }

    #[test]
    fn options_are_typed_as_for_run() {
        let text = "options = { rate = 5.5, fail-fast = true, extend = 0, node-arg = [\"--a\", \"b c\"], x = false }";
        let block: Block = toml::from_str(text).unwrap();
        let typed = block.arguments(&Campaign::default()).unwrap().words();
        assert_eq!(typed, ["--rate=5.5", "--node-arg=--a", "--node-arg=b c", "--extend=0", "--fail-fast"]);
    }

    fn read(text: &str) -> anyhow::Result<Campaign> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        Campaign::read(file.path())
    }

    #[test]
    fn key_nemesis_is_refused_with_its_successor() {
        for text in ["[[cells]]\nnemesis = 'kill'", "cells = [{},\n{ nemesis = ['kill'] }]"] {
            let error = read(text).unwrap_err().to_string();
            assert!(error.ends_with(":2: unknown key `nemesis`; write `faults`"), "{error}");
        }
    }

    #[test]
    fn unknown_key_of_a_known_entry_is_refused_with_its_line() {
        let entry = "issue = 'a'\ncell = 'b'\nkind = 'crash'\nname = 'c'\nuntil = 2027-03-01";
        let error = read(&format!("[[cells]]\n[[known]]\n{entry}\nexact = true")).unwrap_err().to_string();

        assert!(error.contains("line 8") && error.contains("unknown field `exact`"), "{error}");
    }

    #[test]
    fn top_level_key_below_a_table_is_explained() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("campaign.toml");
        let error = |lines: &str| {
            std::fs::write(&path, format!("[[cells]]\ntarget = 'raft'\n{lines}\n")).unwrap();
            Campaign::read(&path).err().map(|error| error.to_string()).unwrap_or_default()
        };

        for (lines, expected) in [
            ("name = 'night'", ":3: name: this key is in `[[cells]]`"),
            ("[[known]]\nseeds = 3", ":4: seeds: this key is in `[[known]]`"),
            ("[cells.options]\nseeds = 3", ":4: seeds: this key is in `[cells.options]`"),
        ] {
            assert!(error(lines).contains(expected), "{}", error(lines));
        }
        assert_eq!(error("seeds = 3\n[cells.options]\ntime-limit = '5s'"), "");
        assert!(error("seeds = 'many'").contains("expected u32"));
    }
}
