//! Upper limits that the options of several commands share. Each duration has that of its parser.

use std::num::NonZeroUsize;

use clap::builder::{RangedU64ValueParser, TypedValueParser};

/// More threads or runs at once than any machine has CPUs.
const MOST_JOBS: u64 = 4096;
const MOST_NODES: u64 = 1000;
/// The most runs of a store, or of one command.
const MOST_RUNS: u64 = 1_000_000;

pub(super) fn runs<T: TryFrom<u64>>() -> RangedU64ValueParser<T> {
    RangedU64ValueParser::new().range(..=MOST_RUNS)
}

/// A larger number is often a date that was meant as the seed.
pub(super) fn seeds() -> impl TypedValueParser<Value = u32> {
    RangedU64ValueParser::<u32>::new().try_map(|seeds| match u64::from(seeds) <= MOST_RUNS {
        true => Ok(seeds),
        false => {
            Err(format!("at most {MOST_RUNS} runs per combination are possible; --seed sets the random seed"))
        }
    })
}

/// Each target has its own range. A campaign leaves out the combinations outside it, and names them.
pub(super) fn nodes() -> RangedU64ValueParser<usize> {
    RangedU64ValueParser::new().range(..=MOST_NODES)
}

pub(super) fn jobs() -> impl TypedValueParser<Value = NonZeroUsize> {
    RangedU64ValueParser::<usize>::new().range(1..=MOST_JOBS).try_map(NonZeroUsize::try_from)
}

#[cfg(test)]
mod tests {
    use clap::{Arg, Command, CommandFactory, Parser};
    use harness::exit::{Failure, USAGE};

    use crate::Cli;

    /// One for each type of number, and for each notation with durations or counts.
    const HUGE: [&str; 10] = [
        "2147483647",
        "9999999999999999999",
        "1e18",
        "9999999999999999999s",
        "99999d",
        "fixed:99999d",
        "1s/99999d",
        "1/2147483647",
        "db=2147483647",
        "2147483647T",
    ];

    /// These numbers are neither durations nor counts.
    const NO_AMOUNTS: [&str; 5] =
        ["--seed", "--initial", "planned-run --parent", "--expect-revision", "watch --from"];

    /// The limits of these depend on other options, so their commands check them.
    const CHECKED_LATER: [(&str, &[&str]); 3] = [
        ("run --dry-run", &["--nodes", "--rate", "--concurrency"]),
        ("crashes --dry-run", &["--nodes", "--rate", "--concurrency"]),
        (
            "generate --model cas-register --out -",
            &["--operations", "--concurrency", "--keys", "--unknown", "--violations", "--values", "--think"],
        ),
    ];

    fn accepts(option: &Arg, value: &str) -> bool {
        let alone = Arg::new("value").value_parser(option.get_value_parser().clone());
        Command::new("any").arg(alone).try_get_matches_from(["any", value]).is_ok()
    }

    /// The options of a command and its subcommands that take a huge value, although they do not take just any text.
    fn unlimited(command: &Command, path: &str) -> Vec<String> {
        let is_unlimited = |option: &&Arg| {
            let takes_text = accepts(option, "a") || accepts(option, "a=b");
            !takes_text && HUGE.iter().any(|value| accepts(option, value))
        };
        let name =
            |option: &Arg| format!("{path} --{}", option.get_long().unwrap_or(option.get_id().as_str()));

        let mut all = Vec::from_iter(command.get_arguments().filter(is_unlimited).map(name));
        for inner in command.get_subcommands() {
            all.extend(unlimited(inner, &format!("{path} {}", inner.get_name())));
        }
        all
    }

    #[test]
    fn every_duration_and_count_has_an_upper_limit() {
        let is_checked_later = |name: &str| {
            CHECKED_LATER.iter().any(|(line, options)| {
                let command = line.split(' ').next().unwrap();
                options.iter().any(|option| name.ends_with(&format!("{command} {option}")))
            })
        };

        let mut open = unlimited(&Cli::command(), "shakedown");
        open.retain(|name| !NO_AMOUNTS.iter().any(|end| name.ends_with(end)) && !is_checked_later(name));
        assert_eq!(open, [""; 0]);
    }

    #[test]
    fn commands_refuse_what_their_parsers_cannot() {
        for (command, options) in CHECKED_LATER {
            for option in options {
                let line = format!("shakedown {command} {option} {}", HUGE[0]);
                let error = crate::perform(Cli::parse_from(line.split(' ')).command).unwrap_err();

                assert_eq!(
                    error.downcast_ref::<Failure>().map(|failure| failure.code),
                    Some(USAGE),
                    "{line}"
                );
                assert!(error.to_string().contains(option), "{line}: {error}");
            }
        }
    }
}
