//! `shakedown reproduce`: shows documented bugs of released servers. An old release, or one with the fix, is installed in a folder of
//! its own; other servers and the drivers as by `shakedown install`.

mod folders;

use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use checker::Expect;
use harness::exit::{self, usage};
use harness::plan::Arguments;
use internal::shell::quoted_path;
use serde::Deserialize;
use targets::system::{Missing, install_steps, packages};

use super::install::{install, missing};
use super::run;

const BUGS: &str = include_str!("reproduce/bugs.toml");

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Install what is missing without asking
    #[arg(long)]
    yes: bool,
    /// Run the control, which must be valid: a release with the fix, or a safe setting
    #[arg(long)]
    fixed: bool,
    /// The name of the bug; without it all bugs are listed
    bug: Option<String>,
    /// More options of `shakedown run`, such as `--binary PATH` for another build, `--seed 3` or `--out DIR`
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "OPTIONS")]
    options: Vec<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Known {
    servers: BTreeMap<String, Server>,
    bugs: BTreeMap<String, Bug>,
}

/// How any release of a server is installed.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Server {
    /// The value of `--binary`, below the folder of the release.
    path: PathBuf,
    /// The line that makes it, with placeholders.
    install: String,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Bug {
    issue: String,
    what: String,
    affected: String,
    /// The release that shows it, unless that is the one which the target uses anyway.
    release: Option<String>,
    /// A release that does not.
    fixed: Option<String>,
    /// The arguments of `shakedown run`. The first one is the target, and also names the server.
    run: String,
    /// Those of a valid run with a safe setting, if there is no release with a fix.
    control: Option<String>,
    /// In which release, how often and how soon the run showed it.
    seen: String,
    /// The least that was seen to find it; `None` if that was not measured.
    help: Option<String>,
    /// Whether an analysis of Jepsen has it.
    #[serde(default)]
    jepsen: bool,
    /// Whether the makers of the server regard it as intended.
    #[serde(default)]
    by_design: bool,
}

pub(super) fn main(args: &Args) -> anyhow::Result<u8> {
    let known: Known = toml::from_str(BUGS).and_then(toml::Value::try_into).expect("invariant: tested");
    let Some(name) = &args.bug else {
        known.bugs.iter().for_each(|(name, bug)| bug.print(name));
        return Ok(exit::VALID);
    };
    let Some(bug) = known.bugs.get(name) else {
        let names: Vec<&str> = known.bugs.keys().map(String::as_str).collect();
        return Err(usage(format!("there is no bug `{name}`; there are {}", names.join(", "))));
    };
    let Some((line, release)) = bug.test(args.fixed) else {
        return Err(usage(format!("{name}: there is no release with a fix; see docs/known-bugs.md")));
    };

    let mut typed = Arguments::parse_options(&args.options)?;
    if let Some(release) = release
        && typed.binary.is_none()
    {
        let binary = known.servers[bug.target()].installed(bug.target(), release, args.yes)?;
        let Some(binary) = binary else { return Ok(exit::INFRASTRUCTURE) };
        typed.binary = Some(binary);
    }
    if args.fixed {
        typed = typed.and(&Arguments { expect: Some(Expect::Valid.into()), ..Arguments::default() })?;
    }
    let arguments = typed.over(&arguments_of(line)?);

    // If the user cannot be asked, the run says what is missing.
    if (args.yes || std::io::stdin().is_terminal()) && !install_the_rest(&arguments, args.yes)? {
        return Ok(exit::INFRASTRUCTURE);
    }
    let (word, denial) = if args.fixed { ("Control", " must not show this") } else { ("Reproducing", "") };
    eprintln!("{word:>12} {name}{denial}: {} ({})", bug.what, bug.issue);
    run::main(&arguments)
}

/// The arguments of a line of `bugs.toml`.
fn arguments_of(line: &str) -> anyhow::Result<Arguments> {
    let words: Vec<String> = line.split(' ').map(folders::with_path).collect::<Result<_, _>>()?;
    Arguments::parse(&Vec::from_iter(words.iter().map(String::as_str)))
}

/// Installs what a run with these arguments lacks: the driver, and the server unless `--binary` names one.
fn install_the_rest(run: &Arguments, is_wanted: bool) -> anyhow::Result<bool> {
    let target = run.chosen_target()?;
    let has_all = run.binary.is_some() && target.missing().is_none();
    Ok(has_all || install(target.name(), &|| missing(&*target), is_wanted)?)
}

impl Server {
    /// The path of a release, which is installed if it is missing and the user agrees.
    fn installed(&self, target: &str, release: &str, is_wanted: bool) -> anyhow::Result<Option<PathBuf>> {
        let name = format!("{target}-{release}");
        let folder = packages().join(&name);
        let path = folder.join(&self.path);
        let line = self.line(release, &folder);
        let missing = || {
            let what = format!("not found: {}", path.display());
            (!path.exists()).then(|| Missing { what, steps: install_steps(&line) })
        };
        Ok(install(&name, &missing, is_wanted)?.then_some(path))
    }

    fn line(&self, release: &str, folder: &Path) -> String {
        self.install.replace("{version}", release).replace("{folder}", &quoted_path(folder))
    }
}

impl Bug {
    fn target(&self) -> &str {
        self.run.split(' ').next().unwrap_or_default()
    }

    /// The arguments and the release of the run that shows it, or of its control.
    fn test(&self, is_control: bool) -> Option<(&str, Option<&str>)> {
        match (is_control, &self.control) {
            (false, _) => Some((&self.run, self.release.as_deref())),
            (true, Some(control)) => Some((control, self.release.as_deref())),
            (true, None) => Some((&self.run, Some(self.fixed.as_deref()?))),
        }
    }

    fn print(&self, name: &str) {
        let Self { issue, what, affected, run, seen, .. } = self;
        let design = if self.by_design { "; by design" } else { "" };
        let finder = if self.jepsen { "found by Jepsen: " } else { "" };
        let help = self.help.as_ref().map(|help| format!("; it needs {help}")).unwrap_or_default();
        println!(
            "{name}\n    {what}\n    {finder}{issue}\n    {affected}{design}\n    seen with {seen}{help}"
        );

        // Only this command has the files of a bug.
        let command = if run.contains('{') { format!("reproduce {name}") } else { format!("run {run}") };
        println!("    shakedown {command}");
    }
}

#[cfg(test)]
mod tests {
    use targets::shipped::Shipped;

    use super::*;

    #[test]
    fn every_bug_is_a_run_and_can_be_installed() {
        let Known { servers, bugs } = toml::from_str(BUGS).unwrap();
        for (name, bug) in bugs {
            assert!(bug.fixed.is_none() || bug.control.is_none(), "{name} has two controls");
            for (line, _) in [false, true].into_iter().filter_map(|is_control| bug.test(is_control)) {
                let target = arguments_of(line).unwrap().target.unwrap();
                let is_known = targets::find(&target).is_some() || Shipped::find(&target).is_some();
                assert!(is_known || Path::new(&target).is_file(), "{name}");
            }
            for release in [bug.release.as_ref(), bug.fixed.as_ref()].into_iter().flatten() {
                let line = servers[bug.target()].line(release, Path::new("/f"));
                assert!(line.contains(release) && line.contains("/f"), "{line}");
            }
        }
    }
}
