//! The two forms of help: `-h` is one screen with an example, and `--help` has everything, under headings.
//!
//! Both have the text that stands at the definition of an option; `-h` has its first clause. [`pages`] only chooses and groups.

mod pages;

use clap::{Arg, Command};

use self::pages::{DAILY_COMMANDS, HEADINGS, PAGES, Page};

/// What ends the first clause of a text.
const CLAUSE_ENDS: [&str; 7] = [": ", ". ", "; ", " (", " [", ", such as", ", as "];
/// A shorter beginning says too little, as in "With --shrink: the time limit".
const LEAST_CLAUSE_CHARS: usize = 16;
/// A command with fewer options needs no headings.
const LEAST_GROUPED_OPTIONS: usize = 14;

/// The command line with the help for `-h`.
pub(super) fn short(top: Command) -> Command {
    let visible = top.get_subcommands().filter(|command| !command.is_hide_set()).map(Command::get_name);
    let others = Vec::from_iter(visible.filter(|name| !DAILY_COMMANDS.contains(name))).join(", ");
    let more = format!(
        "Example: shakedown run\nMore commands: {others}\nAll commands and exit codes: shakedown --help"
    );

    let shorten = |command: Command| {
        let is_daily = DAILY_COMMANDS.contains(&command.get_name());
        summarized(command, "").hide(!is_daily)
    };
    with_short_about(top).mut_subcommands(shorten).after_help(more)
}

/// The command line with the help for `--help`, and for the manual pages.
pub(super) fn long(top: Command) -> Command {
    top.mut_subcommands(|command| grouped(command, ""))
}

/// `parent` is empty, or the words before the name of the command with a following blank.
fn summarized(command: Command, parent: &str) -> Command {
    let path = format!("{parent}{}", command.get_name());
    let command = with_short_about(command).mut_subcommands(|inner| summarized(inner, &format!("{path} ")));
    let Some(Page { options, example, exits, .. }) = page(&path) else { return command };

    let summarize = |option: Arg| {
        let is_shown = option.get_long().is_none_or(|name| options.is_none_or(|shown| shown.contains(&name)));
        let help = option.get_help().map(ToString::to_string).unwrap_or_default();
        option.hide_short_help(!is_shown).help_heading(None).help(first_clause(&help).to_owned())
    };
    let exits = exits.map(|codes| format!("Exit: {codes}\n")).unwrap_or_default();
    let more = format!("Example: shakedown {example}\n{exits}More: shakedown {path} --help");
    command.mut_args(summarize).after_help(more)
}

fn with_short_about(command: Command) -> Command {
    let about = command.get_about().map(ToString::to_string).unwrap_or_default();
    command.about(first_clause(&about).to_owned())
}

fn grouped(command: Command, parent: &str) -> Command {
    let path = format!("{parent}{}", command.get_name());
    let mut command = command.mut_subcommands(|inner| grouped(inner, &format!("{path} ")));

    if let Some(Page { example, .. }) = page(&path) {
        let rest = command.get_after_help().map(|text| format!("\n\n{text}")).unwrap_or_default();
        command = command.after_help(format!("Example: shakedown {example}{rest}"));
    }
    if command.get_arguments().filter(|option| !option.is_hide_set()).count() < LEAST_GROUPED_OPTIONS {
        return command;
    }

    command.mut_args(|option| {
        let has_it =
            |(_, names): &&(&str, &[&str])| option.get_long().is_some_and(|name| names.contains(&name));
        match HEADINGS.iter().find(has_it) {
            Some((heading, _)) => option.help_heading(*heading),
            None => option,
        }
    })
}

fn page(path: &str) -> Option<&'static Page> {
    PAGES.iter().find(|page| page.command == path)
}

fn first_clause(text: &str) -> &str {
    let ends = CLAUSE_ENDS.iter().flat_map(|end| text.match_indices(end)).map(|(at, _)| at);
    ends.filter(|at| *at >= LEAST_CLAUSE_CHARS).min().map_or(text, |at| &text[..at])
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::Cli;

    /// All commands that `--help` lists, each with its words.
    fn commands(command: &Command, path: &str) -> Vec<(String, Command)> {
        let mut all = Vec::new();
        for inner in command.get_subcommands().filter(|inner| !inner.is_hide_set()) {
            let path = format!("{path} {}", inner.get_name()).trim().to_owned();
            all.extend(commands(inner, &path));
            all.push((path, inner.clone()));
        }
        all
    }

    fn short_help(path: &str) -> String {
        let words = ["shakedown"].into_iter().chain(path.split_whitespace()).chain(["-h"]);
        short(Cli::command()).term_width(80).try_get_matches_from(words).unwrap_err().to_string()
    }

    #[test]
    fn short_help_of_each_command_is_one_screen_with_an_example() {
        let paths = commands(&Cli::command(), "").into_iter().map(|(path, _)| path);
        for path in paths.chain([String::new()]) {
            let help = short_help(&path);
            assert!(help.lines().count() <= 30 && help.contains("Example: "), "{path}:\n{help}");
        }
    }

    #[test]
    fn examples_are_valid_command_lines() {
        for Page { command, example, .. } in PAGES {
            let words = ["shakedown".to_owned()].into_iter().chain(shlex::split(example).unwrap());
            let parsed = Cli::command().try_get_matches_from(words);

            // Only a file that the example names may be missing.
            let error = parsed.err().map(|error| error.to_string()).filter(|error| !error.contains("mykv"));
            assert_eq!(error, None, "{example}");
            assert!(example.starts_with(command.split(' ').next().unwrap()), "{example}");
        }
    }

    #[test]
    fn pages_and_headings_name_options_that_exist() {
        let all = commands(&Cli::command(), "");
        let has =
            |command: &Command, name| command.get_arguments().any(|option| option.get_long() == Some(name));

        for Page { command, options, .. } in PAGES {
            let (_, defined) = all.iter().find(|(path, _)| path == command).expect(command);
            for name in options.unwrap_or_default() {
                assert!(has(defined, name), "{command} --{name}");
            }
        }
        for name in HEADINGS.iter().flat_map(|(_, names)| *names) {
            assert!(all.iter().any(|(_, command)| has(command, name)), "--{name}");
        }
    }

    #[test]
    fn short_help_of_run() {
        expect_test::expect![[r#"
            Test a system under faults

            Usage: shakedown run [OPTIONS] [TARGET]

            Arguments:
              [TARGET]  The system under test [default: raft]

            Options:
                  --workload <WORKLOAD>  The operations of the clients and the checks of the
                                         history
                  --faults <FAULTS>      The faults, separated by commas
                  --nodes <NODES>        The number of nodes
                  --time-limit <TIME>    How long the load lasts [default: 30s]
                  --seed <SEED>          The seed of operations and faults
                  --binary <PATH>        The executable of the target, or the folder of its
                                         programs
                  --setting <NAME>       A setting of a system that a file describes
                  --image <IMAGE>        A container image with the server
                  --at <URL>...          Test an existing cluster with nodes at these URLs
                                         or HOST:PORT
                  --test <COMMAND>       Run your own test as the workload, again and again
                  --expects-faults       The test is written for faults, so a failure during
                                         one is a violation too
                  --dry-run              Print what would be run, and which events faults
                                         can wait for
              -h, --help                 Print help (see more with '--help')

            Example: shakedown run etcd --faults kill,partition
            Exit: 0 valid, 1 violation, 2 usage, 3 unknown, 5 infrastructure
            More: shakedown run --help
        "#]]
        .assert_eq(&short_help("run"));
    }
}
