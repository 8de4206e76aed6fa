//! Suggestions for options that other tools have under another name. Clap compares only the spelling.

use std::ffi::OsString;

use clap::Command;
use clap::error::{ContextKind, ContextValue, ErrorKind};

/// What users type, and the options that can mean the same. The first one that the command has is suggested.
const SYNONYMS: [(&[&str], &[&str]); 6] = [
    (&["duration", "time", "runtime", "run-time", "length", "seconds"], &["time-limit", "budget"]),
    (&["replicas", "servers", "node-count", "cluster-size"], &["nodes"]),
    (&["clients", "threads", "workers", "connections"], &["concurrency", "jobs"]),
    (&["repeat", "runs", "iterations", "count", "test-count"], &["times", "seeds"]),
    (&["nemesis", "chaos", "failures", "inject"], &["faults"]),
    (&["mutants"], &["only", "mutant"]),
];

/// The error with the option that an unknown one means, if that is known.
pub(crate) fn improved(mut error: clap::Error, program: &Command, words: &[OsString]) -> clap::Error {
    if let Some(option) = meant(&error, program, words) {
        error.insert(ContextKind::SuggestedArg, ContextValue::String(format!("--{option}")));
        // These belong to clap's own guess.
        error.insert(ContextKind::Suggested, ContextValue::None);
        error.insert(ContextKind::Usage, ContextValue::None);
    }
    error
}

fn meant(error: &clap::Error, program: &Command, words: &[OsString]) -> Option<&'static str> {
    let (ErrorKind::UnknownArgument, ContextValue::String(typed)) =
        (error.kind(), error.get(ContextKind::InvalidArg)?)
    else {
        return None;
    };
    let typed = typed.strip_prefix("--")?;
    let (_, options) = SYNONYMS.iter().find(|(names, _)| names.contains(&typed))?;

    let command =
        words.iter().skip(1).fold(program, |command, word| command.find_subcommand(word).unwrap_or(command));
    options
        .iter()
        .copied()
        .find(|option| command.get_arguments().any(|known| known.get_long() == Some(option)))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn option_of_another_tool_suggests_ours() {
        for (line, expected) in [
            ("run --duration 5s", Some("--time-limit")),
            ("run etcd --duration=5s", Some("--time-limit")),
            ("campaign --duration 5m", Some("--time-limit")),
            ("run --nemesis kill", Some("--faults")),
            ("crashes etcd --nemesis=kill", Some("--faults")),
            ("campaign plan --nemesis kill", Some("--faults")),
            ("run --threads 5", Some("--concurrency")),
            ("rerun x --repeat 5", Some("--times")),
            ("run --time-limt 5s", Some("--time-limit")),
            ("doctor --replicas 3", None),
        ] {
            let words = Vec::from_iter(format!("shakedown {line}").split(' ').map(OsString::from));
            let error = crate::Cli::command().try_get_matches_from(&words).unwrap_err();

            let text = improved(error, &crate::Cli::command(), &words).to_string();
            let tip = text.split_once("a similar argument exists: '");
            assert_eq!(tip.and_then(|(_, rest)| rest.split('\'').next()), expected, "{text}");
            assert!(!text.contains("--at"), "{text}");
        }
    }
}
