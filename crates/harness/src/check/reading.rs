//! The options that say how to read and check a history without a run.

use std::fs;
use std::path::Path;
use std::time::Duration;

use checker::Claim;
use clap::ValueEnum;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use history::Order;
use history::import::{CasResult, Choices, Format, ReadOptions, Unsuccessful};
use serde_json::Value;

use super::alternatives::NilReadMeaning;
use crate::durations::duration;
use crate::judge::criterion::{Model, Own};

/// What is not specified is detected.
#[derive(Debug, Clone, Default, PartialEq, clap::Args)]
pub struct Reading {
    /// The workload of the histories [default: read from the files]
    #[arg(long, conflicts_with = "model")]
    pub(crate) workload: Option<String>,
    /// The model of the histories: a name of `shakedown list models`, or the path of a program, such as ./seats.py
    /// [default: read from the files or detected]
    #[arg(long, value_parser = model)]
    pub(crate) model: Option<Model>,
    /// The format: jsonl, edn, jepsen-log, porcupine-kv, elle-json, etcd-operations, csv, plume, dbcop [default: detected]
    #[arg(long, value_parser = crate::spelling::format)]
    pub format: Option<Format>,
    /// Whether the values of a Jepsen history are `[key value]` [default: detected]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub(crate) independent: Option<bool>,
    /// Check all files as one history that several programs recorded at the same time. Equal process numbers in different files
    /// mean different processes
    #[arg(long, conflicts_with = "follow")]
    pub merge: bool,
    /// With --merge: the files share one clock, although their times start near zero
    #[arg(long, requires = "merge")]
    pub(crate) common_clock: bool,
    /// The maximum clock error, such as 5ms, for histories recorded on several machines: every operation may have started earlier
    /// and ended later by this. Implies that times order the operations
    #[arg(long, value_name = "TIME", value_parser = duration, conflicts_with_all = ["follow", "order"])]
    pub(crate) clock_error: Option<Duration>,
    /// What orders the events of a file: its lines, or its times, where equal times are concurrent
    /// [default: lines, unless the times show that operations or whole logs were appended later]
    #[arg(long, value_parser = one_of(&ORDERS), conflicts_with_all = ["follow", "merge"])]
    pub(crate) order: Option<Order>,
    /// The meaning of a successful read of nil in Jepsen's histories of registers
    /// [default: checks both; the result is unknown if they differ]
    #[arg(long, value_enum, conflicts_with = "follow")]
    pub(crate) nil: Option<NilReadMeaning>,
    /// What became of operations that a table records as not successful: they may have happened (info), or certainly failed (fail)
    /// [default: checks both; the result is unknown if they differ]
    #[arg(long, value_parser = one_of(&UNSUCCESSFUL), conflicts_with = "follow")]
    pub(crate) unsuccessful: Option<Unsuccessful>,
    /// What the results of compare-and-sets in a table are: whether it matched, or the value before or after it
    /// [default: detected; checks all that are possible]
    #[arg(long, value_parser = one_of(&CAS_RESULTS), conflicts_with = "follow")]
    pub(crate) cas_result: Option<CasResult>,
    /// The state in which every object begins, as JSON: `10`, `[7, 8]`, or by key `{"x": 10}` [default: derived from the first reads]
    #[arg(long, value_name = "JSON", value_parser = json_value, allow_negative_numbers = true, conflicts_with = "follow")]
    pub(crate) initial: Option<Value>,
    /// The consistency level to check: linearizable, sequential, sessions, a single session guarantee, or for transactions a
    /// level such as serializable (see `shakedown list consistency`) [default: that of the history, else linearizable]
    #[arg(long, value_name = "LEVEL", value_parser = crate::spelling::claim)]
    pub consistency: Option<Claim>,
    /// Whether the last value of a file without a line break is incomplete.
    #[arg(skip)]
    pub(super) is_cut: bool,
    /// Whether the file is read from its end.
    #[arg(skip)]
    pub(super) is_newest_first: bool,
    /// See [`Choices::is_literal`].
    #[arg(skip)]
    pub(super) is_literal: bool,
    /// See [`Choices::takes_possible_key`].
    #[arg(skip)]
    pub(super) takes_possible_key: bool,
    /// See [`history::import::EventReader::keeping_echoes`].
    #[arg(skip)]
    pub(super) keeps_echoes: bool,
}

const ORDERS: [(&str, Order); 2] = [("lines", Order::Lines), ("times", Order::Times)];
const UNSUCCESSFUL: [(&str, Unsuccessful); 2] = [("info", Unsuccessful::Info), ("fail", Unsuccessful::Fail)];
const CAS_RESULTS: [(&str, CasResult); 3] =
    [("matched", CasResult::Matched), ("old", CasResult::Old), ("new", CasResult::New)];

/// The name of a value on the command line.
fn name<T: PartialEq>(names: &[(&str, T)], value: Option<T>) -> Option<String> {
    let (name, _) = names.iter().find(|(_, known)| value.as_ref() == Some(known))?;
    Some((*name).to_owned())
}

impl Reading {
    /// Whether nothing is specified but the claim, which also applies to a run directory.
    pub(crate) fn says_nothing(&self) -> bool {
        *self == Self { consistency: self.consistency, merge: self.merge, ..Self::default() }
    }

    /// Whether the model is a program of the user.
    pub(super) fn has_program(&self) -> bool {
        matches!(self.model, Some(Model::Own(Own::Program(_))))
    }

    pub(super) fn options(&self) -> ReadOptions {
        ReadOptions { format: self.format, independent: self.independent }
    }

    /// How to read what the files leave open.
    pub(super) fn choices(&self) -> Choices {
        let mut choices = Choices::default();
        (choices.unsuccessful, choices.cas_result, choices.is_cut) =
            (self.unsuccessful, self.cas_result, self.is_cut);
        choices.is_newest_first = self.is_newest_first;
        choices.is_nil_absent = self.nil == Some(NilReadMeaning::Absent);
        choices.is_literal = self.is_literal;
        choices.takes_possible_key = self.takes_possible_key;
        choices
    }

    /// The options that say how to read a file, as on the command line.
    pub(super) fn arguments(&self) -> String {
        let nil = self.nil.and_then(|nil| nil.to_possible_value());
        let options = [
            ("format", self.format.map(|format| format.to_string())),
            ("independent", self.independent.map(|independent| independent.to_string())),
            ("order", name(&ORDERS, self.order)),
            ("nil", nil.map(|nil| nil.get_name().to_owned())),
            ("clock-error", self.clock_error.map(|error| format!("{}ns", error.as_nanos()))),
            ("unsuccessful", name(&UNSUCCESSFUL, self.unsuccessful)),
            ("cas-result", name(&CAS_RESULTS, self.cas_result)),
            ("initial", self.initial.as_ref().map(|initial| internal::shell::quoted(&initial.to_string()))),
        ];
        let sign = |option| if option == "independent" { '=' } else { ' ' };
        let typed =
            |(option, value): (_, Option<String>)| Some(format!(" --{option}{}{}", sign(option), value?));
        options.into_iter().filter_map(typed).collect()
    }
}

/// Parses one of these names.
fn one_of<T: Copy + Send + Sync + 'static>(
    names: &'static [(&'static str, T)],
) -> impl TypedValueParser<Value = T> {
    PossibleValuesParser::new(names.iter().map(|(name, _)| *name)).map(move |typed| {
        let known = names.iter().find(|(name, _)| *name == typed);
        known.expect("invariant: other names are rejected").1
    })
}

/// A name, or the path of a program. Only the command line starts programs: a history must not name one.
fn model(name: &str) -> Result<Model, String> {
    if !name.contains('/') {
        return Model::parse(name).map_err(|error| match Path::new(name).is_file() {
            true => format!("{error}; a program is a path with a slash, as in ./{name}"),
            false => error,
        });
    }
    match fs::metadata(name) {
        // The name lives as long as the process, like those of the other models.
        Ok(file) if file.is_file() => Ok(Model::Own(Own::Program(Box::leak(name.into())))),
        Ok(_) => Err(format!("{name} is not a file")),
        Err(error) => Err(format!("{name}: {error}")),
    }
}

fn json_value(text: &str) -> Result<Value, String> {
    serde_json::from_str(text).map_err(|error| format!("{error}; put quotes around a string, as in '\"a\"'"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn options_are_repeated_as_they_were_typed() {
        for (initial, typed) in [(json!(-1), " --initial -1"), (json!("a b"), " --initial '\"a b\"'")] {
            let reading = Reading { initial: Some(initial), ..Reading::default() };
            assert_eq!(reading.arguments(), typed);
        }
    }
}
