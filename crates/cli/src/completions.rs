//! `shakedown completions`: a script with which a shell completes commands, options and names.
//!
//! The script calls shakedown again for each completion, so that it knows the runs and the files that are there at that time.

use std::cmp::Reverse;
use std::ffi::{OsStr, OsString};
use std::path::Path;

use clap::{Arg, Command, CommandFactory};
use clap_complete::engine::{ArgValueCompleter, CompletionCandidate, PathCompleter, ValueCompleter};
use clap_complete::env::{Bash, CompleteEnv, EnvCompleter, Fish, Shells, Zsh};
use harness::plan::target_of_file;
use harness::{exit, files, perform};
use history::RunPaths;
use judge::run::stored::read_verdict;
use nemesis::Kind;
use reports::merged::read_anomalies;
use serde_json::Value;
use targets::Target;

use super::Cli;
use super::list::{self, Rows};

/// The variable with which the scripts ask for completions.
const VARIABLE: &str = "SHAKEDOWN_COMPLETE";
const NAME: &str = "shakedown";
/// The function `_shakedown` for Bash, which takes the parts of a word around `=` and `:` for words of their own.
const WHOLE_WORDS: &str = include_str!("completions/whole_words.bash");

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The shell
    shell: Shell,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum Shell {
    /// To use it: echo 'source <(shakedown completions bash)' >> ~/.bashrc
    Bash,
    /// To use it: echo 'source <(shakedown completions zsh)' >> ~/.zshrc
    Zsh,
    /// To use it: echo 'shakedown completions fish | source' > ~/.config/fish/completions/shakedown.fish
    Fish,
}

pub(super) fn main(args: &Args) -> anyhow::Result<u8> {
    let shell: &dyn EnvCompleter = match args.shell {
        Shell::Bash => &Bash,
        Shell::Zsh => &Zsh,
        Shell::Fish => &Fish,
    };
    // A program that was found in PATH is found there again, also after an update.
    let typed = std::env::args_os().next().and_then(|name| name.into_string().ok());
    let program = match typed.filter(|name| !name.contains('/')) {
        Some(name) => name,
        None => files::this_executable()?.display().to_string(),
    };
    let mut script = Vec::new();
    shell.write_registration(VARIABLE, NAME, NAME, &program, &mut script)?;
    let script = String::from_utf8_lossy(&script);
    match args.shell {
        Shell::Bash => {
            print!("{}{WHOLE_WORDS}", script.replace("-F _clap_complete_shakedown", "-F _shakedown"))
        }
        Shell::Zsh | Shell::Fish => print!("{script}"),
    }
    Ok(exit::VALID)
}

/// Completes a command line if a shell asks for it, and then ends the process.
pub(super) fn answer_shell() {
    let command = || with_names(Cli::command());
    let completer = CompleteEnv::with_factory(command).var(VARIABLE).shells(Shells(&[&Bash, &Zsh, &Fish]));

    let words = std::env::args_os().map(without_open_quote);
    let answered = completer.try_complete(words, std::env::current_dir().ok().as_deref());
    if answered.unwrap_or_else(|error| error.exit()) {
        std::process::exit(0);
    }
}

/// Zsh and fish pass `'kill ap` with its quote, but expect completions without it.
fn without_open_quote(word: OsString) -> OsString {
    const QUOTES: [char; 2] = ['\'', '"'];
    match word.to_str() {
        Some(text) if text.starts_with(QUOTES) && text.matches(QUOTES).count() == 1 => text[1..].into(),
        _ => word,
    }
}

/// A command together with the names that its arguments accept.
fn with_names(command: Command) -> Command {
    command.mut_args(argument_with_names).mut_subcommands(with_names)
}

fn argument_with_names(argument: Arg) -> Arg {
    let completer = match argument.get_id().as_str() {
        "target" => ArgValueCompleter::new(target),
        "workload" => rows(list::workloads),
        "nemesis" => ArgValueCompleter::new(fault),
        // Of `doctor`.
        "names" => ArgValueCompleter::new(|typed: &OsStr| joined(target(typed), fault(typed))),
        "setting" => rows(settings),
        "model" => rows(list::models),
        "consistency" => rows(list::claims),
        "around" => rows(anomalies),
        "shown_nodes" => rows(nodes),
        "run_dir" | "exported" | "files" | "before" | "after" => ArgValueCompleter::new(run),
        _ => return argument,
    };
    argument.add(completer)
}

fn rows(all: fn() -> Rows) -> ArgValueCompleter {
    ArgValueCompleter::new(move |typed: &OsStr| beginning_with(typed, all()))
}

fn beginning_with(
    typed: &OsStr,
    rows: impl IntoIterator<Item = (String, String)>,
) -> Vec<CompletionCandidate> {
    let typed = typed.to_string_lossy();
    let fitting = rows.into_iter().filter(|(name, _)| name.starts_with(&*typed));
    fitting.map(|(name, text)| CompletionCandidate::new(name).help(Some(text.into()))).collect()
}

fn joined(mut all: Vec<CompletionCandidate>, more: Vec<CompletionCandidate>) -> Vec<CompletionCandidate> {
    all.extend(more);
    all
}

/// Targets, files that describe one, and programs.
fn target(typed: &OsStr) -> Vec<CompletionCandidate> {
    let files = PathCompleter::any().filter(harness::plan::is_target_file);
    joined(beginning_with(typed, list::targets()), files.complete(typed))
}

/// Faults. In campaigns `kill+pause` are two in one run.
fn fault(typed: &OsStr) -> Vec<CompletionCandidate> {
    let typed = typed.to_string_lossy();
    let (before, last) = typed.split_at(typed.rfind('+').map_or(0, |plus| plus + 1));
    if last.contains(' ') {
        return aim(&typed);
    }

    let row = |kind: Kind| {
        // Some have no meaning without an argument or an event.
        let begins = |mark: &&str| kind.usage().starts_with(&format!("{kind}{mark}"));
        let mark = [":", "@"].into_iter().find(begins).unwrap_or_default();
        (format!("{kind}{mark}"), kind.summary().to_owned())
    };
    let words = [("none", "no faults"), ("all", "all that the target survives")];
    let words = words.map(|(name, text)| (name.to_owned(), text.to_owned()));
    let all = Kind::ALL.into_iter().map(row).chain(list::scenarios()).chain(words);
    beginning_with(last.as_ref(), all).into_iter().map(|fault| fault.add_prefix(before)).collect()
}

/// The roles and nodes with which a fault can go on: `kill ap`, `partition api -> d`.
fn aim(typed: &str) -> Vec<CompletionCandidate> {
    let (before, last) = typed.split_at(typed.rfind([' ', '|', '>']).map_or(0, |mark| mark + 1));
    let target = named_system().or_else(|| targets::find("raft"));
    let roles = target.and_then(|target| Some(target.roles(&target.nodes(None).ok()?))).unwrap_or_default();

    let names = nemesis::names_in(&roles).into_iter().chain(["leader", "clients"]);
    let rows = names.map(|name| (name.to_owned(), String::new()));
    beginning_with(last.as_ref(), rows).into_iter().map(|name| name.add_prefix(before)).collect()
}

fn settings() -> Rows {
    list::settings(named_system().as_deref()).unwrap_or_default()
}

/// The described system that the command line names.
fn named_system() -> Option<Box<dyn Target>> {
    let described = |word: OsString| {
        let target = target_of_file(word.to_str()?)?.ok()?;
        // The first word is a program, and so a target.
        target.configuration().settings().is_some().then_some(target)
    };
    std::env::args_os().find_map(described)
}

/// The run that the command line names.
fn named_run() -> Option<RunPaths> {
    std::env::args_os().map(RunPaths::new).find(|run| run.run().exists())
}

fn anomalies() -> Rows {
    let anomalies = named_run().and_then(|run| read_anomalies(&run).ok()).unwrap_or_default();
    anomalies.iter().map(|anomaly| (anomaly.id.clone(), reports::printable(anomaly.name()))).collect()
}

fn nodes() -> Rows {
    named_run().iter().flat_map(perform::stored_nodes).map(|node| (node.0, String::new())).collect()
}

/// Run directories, the newest first, and other paths.
fn run(typed: &OsStr) -> Vec<CompletionCandidate> {
    let text = typed.to_string_lossy();
    let folder = text.rfind('/').map_or("store/", |slash| &text[..=slash]);
    let mut runs: Vec<RunPaths> = files::entries(Path::new(folder)).into_iter().map(RunPaths::new).collect();
    runs.retain(|run| run.run().exists());
    runs.sort_by_cached_key(|run| (Reverse(files::modified(&run.run())), !run.dir.ends_with("latest")));
    let row = |run: &RunPaths| {
        let verdict: Value = read_verdict(run).unwrap_or_default();
        let outcome = verdict["outcome"].as_str().unwrap_or("not ended");
        (run.dir.display().to_string(), outcome.to_owned())
    };
    let mut others = PathCompleter::any().complete(typed);
    others.retain(|other| !RunPaths::new(other.get_value()).run().exists());
    joined(beginning_with(typed, runs.iter().map(row)), others)
}
