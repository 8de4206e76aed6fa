//! The page of commands: what `--help` shows of each.

use std::collections::{BTreeMap, BTreeSet};

use clap::{Arg, ArgAction, Command, CommandFactory};

use super::markdown::{Page, code, codes, escaped, sentence};
use crate::{Cli, help};

/// The rows of options that the page has so far, each with the first command that has it.
type Listed = BTreeMap<[String; 2], String>;

pub(super) fn page() -> Page {
    let mut top = help::long(Cli::command()).disable_help_subcommand(true);

    // Only a built command knows the names of its values, and the words that lead to it.
    top.build();

    let mut page = Page::new("Commands");
    page.paragraph(
        "`shakedown COMMAND --help` prints the same texts, and `-h` prints a summary with an example. \
         `shakedown --version` prints the version and the commit.",
    );
    add_subcommands(&mut page, &top, top.get_name());
    add_closing_text(&mut page, &top);

    let mut listed = Listed::new();
    for command in subcommands(&top) {
        add_command(&mut page, command, &top, top.get_name(), &mut listed);
    }
    page
}

/// The page describes an ordinary build, which has no `selftest`.
fn subcommands(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|inner| !inner.is_hide_set() && inner.get_name() != "selftest")
}

fn add_command(page: &mut Page, command: &Command, parent: &Command, parent_path: &str, listed: &mut Listed) {
    let path = format!("{parent_path} {}", command.get_name());
    page.heading(2, &path);

    let about = command.get_long_about().or(command.get_about());
    page.paragraph(&sentence(&about.map(ToString::to_string).unwrap_or_default()));
    page.code_block(&command.clone().render_usage().to_string());
    add_closing_text(page, command);
    add_subcommands(page, command, &path);

    // An option that applies to all subcommands is listed once, where it is defined.
    let is_inherited = |option: &Arg| {
        option.is_global_set() && parent.get_arguments().any(|of| of.get_id() == option.get_id())
    };
    let options =
        Vec::from_iter(command.get_arguments().filter(|option| is_listed(option) && !is_inherited(option)));
    let own = link_shared_options(page, &options, &path, listed);
    add_options(page, &own);

    for inner in subcommands(command) {
        add_command(page, inner, command, &path, listed);
    }
}

/// The example and the exit codes, which are laid out for a terminal.
fn add_closing_text(page: &mut Page, command: &Command) {
    if let Some(text) = command.get_after_long_help().or(command.get_after_help()) {
        page.code_block(&text.to_string());
    }
}

fn add_subcommands(page: &mut Page, command: &Command, path: &str) {
    let row = |inner: &Command| {
        let name = inner.get_name();
        let about = inner.get_about().map(ToString::to_string).unwrap_or_default();
        [format!("[`{name}`](#{}-{name})", path.replace(' ', "-")), escaped(&about)]
    };

    if subcommands(command).next().is_some() {
        page.table(["command", "purpose"], subcommands(command).map(row));
    }
}

fn is_listed(option: &Arg) -> bool {
    let is_help = matches!(option.get_action(), ArgAction::Help | ArgAction::HelpShort | ArgAction::HelpLong);
    !is_help && !option.is_hide_set() && !option.is_hide_long_help_set()
}

/// Names the options whose rows an earlier command has word for word, and returns the others.
fn link_shared_options<'a>(
    page: &mut Page,
    options: &[&'a Arg],
    path: &str,
    listed: &mut Listed,
) -> Vec<&'a Arg> {
    let mut own = Vec::new();
    let mut shared: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();

    for &option in options {
        let row = [syntax(option), meaning(option)];
        let first = listed.entry(row).or_insert_with(|| path.to_owned()).clone();

        match option.get_long() {
            Some(name) if first != path => {
                shared.entry(first).or_default().insert(format!("--{name}"));
            }
            _ => own.push(option),
        }
    }

    for (first, names) in shared {
        let anchor = first.replace(' ', "-");
        page.paragraph(&format!("As for [`{first}`](#{anchor}): {}.", codes(names)));
    }
    own
}

/// One table for each heading, in the order of `--help`.
fn add_options(page: &mut Page, options: &[&Arg]) {
    let mut headings = vec![None];
    for heading in options.iter().map(|option| option.get_help_heading()) {
        if !headings.contains(&heading) {
            headings.push(heading);
        }
    }

    for heading in headings {
        let mut group = Vec::from_iter(options.iter().filter(|option| option.get_help_heading() == heading));
        if group.is_empty() {
            continue;
        }
        group.sort_by_key(|option| !option.is_positional());

        if let Some(heading) = heading {
            page.heading(3, heading);
        }
        page.table(["option", "meaning"], group.iter().map(|option| [syntax(option), meaning(option)]));
    }
}

fn syntax(option: &Arg) -> String {
    let short = option.get_short().filter(|_| option.get_long().is_some()).map(|letter| format!("-{letter}"));
    let aliases =
        option.get_visible_aliases().unwrap_or_default().into_iter().map(|name| format!("--{name}"));
    codes(short.into_iter().chain([option.to_string()]).chain(aliases))
}

fn meaning(option: &Arg) -> String {
    let help = option.get_long_help().or(option.get_help());
    let mut text = escaped(&help.map(ToString::to_string).unwrap_or_default());

    // A flag has the values `true` and `false`, which `--help` does not show.
    if !option.get_action().takes_values() {
        return text;
    }

    let defaults = Vec::from_iter(option.get_default_values().iter().map(|value| value.to_string_lossy()));
    let defaults = defaults.join(",");
    if !defaults.is_empty() && !option.is_hide_default_value_set() {
        text += &format!(" [default: {}]", code(defaults));
    }

    let shown = option.get_possible_values().into_iter().filter(|value| !value.is_hide_set());
    let values = Vec::from_iter(shown.map(|value| match value.get_help() {
        Some(help) => format!("{} ({})", code(value.get_name()), escaped(&help.to_string())),
        None => code(value.get_name()),
    }));
    if !values.is_empty() && !option.is_hide_possible_values_set() {
        text += &format!(" [possible values: {}]", values.join(", "));
    }
    text
}
