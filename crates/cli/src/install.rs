//! `shakedown install`: runs the lines that install the server and the driver of a system, which `run` and `doctor` only print.
//!
//! It becomes root only with `--sudo`: without its rights, lines that need them are only shown.

use std::io::{self, IsTerminal};
use std::process::Command;

use anyhow::{Context, bail, ensure};
use harness::exit::{self, usage};
use harness::plan::Named;
use harness::print;
use targets::Target;
use targets::search::find_in_path;
use targets::system::{InstallStep, Missing};

/// The programs that install packages for all users.
const OF_ROOT: [&str; 7] = ["apt-get", "apt", "dnf", "yum", "zypper", "pacman", "apk"];

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The system: a name of `shakedown list targets`, or the path of a file that describes your own
    #[arg(value_name = "NAME")]
    target: Named<dyn Target>,
    /// A container image with the server, as for `run`. Only the packages of the client are installed then
    #[arg(long, value_name = "IMAGE")]
    image: Option<String>,
    /// Run the lines without asking
    #[arg(long)]
    yes: bool,
    /// For a new machine in CI: run the lines that need root with `sudo -n`, and update the lists of `apt-get` first
    #[arg(long, requires = "yes")]
    sudo: bool,
}

/// What happens to a line, with the word that is printed before it.
#[derive(Debug, Clone, Copy, PartialEq, strum::Display)]
enum LineAction {
    #[strum(to_string = "to run:")]
    Run,
    #[strum(to_string = "as root:")]
    AsRoot,
    /// It needs what the line before it provides, which is left to the user.
    #[strum(to_string = "then:")]
    Later,
    /// It is no command.
    #[strum(to_string = "to do:")]
    ByHand,
}

fn ways(steps: &[InstallStep], is_root: bool, has: impl Fn(&str) -> bool) -> Vec<(LineAction, &str)> {
    let mut ways: Vec<(LineAction, &str)> = Vec::new();
    for step in steps {
        let line = match step {
            InstallStep::Command(line) => line,
            InstallStep::Advice(advice) => {
                ways.push((LineAction::ByHand, advice));
                continue;
            }
        };

        let program = line.split_whitespace().next().unwrap_or_default();
        let follows_user = matches!(ways.last(), Some((LineAction::AsRoot | LineAction::ByHand, _)));
        let way = if !is_root && OF_ROOT.contains(&program) {
            LineAction::AsRoot
        } else if follows_user && (!has(program) || step.uses_installer()) {
            LineAction::Later
        } else {
            LineAction::Run
        };
        ways.push((way, line));
    }
    ways
}

pub(super) fn main(args: &Args) -> anyhow::Result<u8> {
    let in_image = args.image.as_deref().map(|image| args.target.loaded(Some(image), [].into()));
    let in_image = in_image.transpose().map_err(usage)?;
    let target = &**in_image.as_ref().unwrap_or(&args.target);
    let is_root = rustix::process::geteuid().is_root();
    let missing = || {
        let Missing { what, steps } = missing(target)?;
        Some(Missing { what, steps: if args.sudo { unattended(steps, is_root) } else { steps } })
    };
    if missing().is_none() {
        println!("{:>12} {} has everything that it needs", "installed:", target.name());
        return Ok(exit::VALID);
    }
    Ok(if install(target.name(), &missing, args.yes)? { exit::VALID } else { exit::INFRASTRUCTURE })
}

/// The same steps for a machine that is new, and at which nobody answers.
fn unattended(steps: Vec<InstallStep>, is_root: bool) -> Vec<InstallStep> {
    let sudo = if is_root { "" } else { "sudo -n " };
    let changed = |step: InstallStep| {
        let InstallStep::Command(line) = &step else { return step };
        match line.split_whitespace().next().filter(|program| OF_ROOT.contains(program)) {
            Some("apt-get" | "apt") => InstallStep::Command(format!(
                "{sudo}apt-get update\n{sudo}env DEBIAN_FRONTEND=noninteractive {line}"
            )),
            Some(_) => InstallStep::Command(format!("{sudo}{line}")),
            None => step,
        }
    };
    steps.into_iter().map(changed).collect()
}

/// Shows the lines that install what is missing, and runs them if that is wanted. Returns whether nothing is missing then.
pub(super) fn install(
    name: &str,
    missing: &dyn Fn() -> Option<Missing>,
    is_wanted: bool,
) -> anyhow::Result<bool> {
    let Some(Missing { what, steps }) = missing() else { return Ok(true) };
    print::line("install:", &what);
    let is_root = rustix::process::geteuid().is_root();
    let ways = ways(&steps, is_root, |program| find_in_path(program).is_some());
    // Each line is whole, so that it can be copied.
    ways.iter().for_each(|(way, line)| println!("{way:>12} {line}"));
    let commands: Vec<&str> =
        ways.iter().filter(|(way, _)| *way == LineAction::Run).map(|(_, line)| *line).collect();
    if commands.is_empty() || !(is_wanted || ask()?) {
        return Ok(false);
    }
    let mut shell = Command::new("sh");
    let status = shell.arg("-ec").arg(commands.join("\n")).status().context("cannot start sh")?;
    if let Some(Missing { what, .. }) = missing() {
        let why =
            if status.success() { String::new() } else { format!(", because a line failed ({status})") };
        bail!("{name}: still {what}{why}");
    }
    println!("{:>12} {name}", "installed:");
    Ok(true)
}

/// What a target lacks, and the lines that install it.
pub(super) fn missing(target: &dyn Target) -> Option<Missing> {
    let mut with_roles = std::iter::once(target).chain(target.parts().into_iter().map(|(_, part)| part));
    target.missing().or_else(|| with_roles.find_map(|part| part.provider().executable().missing()))
}

fn ask() -> anyhow::Result<bool> {
    ensure!(io::stdin().is_terminal(), usage("nothing was run: without a terminal the command needs --yes"));
    eprint!("{:>12} [Y/n] ", "run?");
    let mut answer = String::new();
    let is_answered = io::stdin().read_line(&mut answer).context("cannot read the answer")? > 0;
    Ok(is_answered && ["", "y", "yes"].contains(&answer.trim().to_lowercase().as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unattended_lines_need_no_root_and_no_answer() {
        let steps = ["apt-get install -y maven", "mvn -q"].map(|line| InstallStep::Command(line.to_owned()));
        let steps = unattended(steps.to_vec(), false);

        let of_root =
            "sudo -n apt-get update\nsudo -n env DEBIAN_FRONTEND=noninteractive apt-get install -y maven";
        assert_eq!(ways(&steps, false, |_| false), [(LineAction::Run, of_root), (LineAction::Run, "mvn -q")]);
    }

    #[test]
    fn only_root_runs_lines_that_need_its_rights() {
        let commands = ["apt-get install -y maven", "mvn -q -f pom.xml", "cd /"];
        let mut steps = commands.map(|line| InstallStep::Command(line.to_owned())).to_vec();
        steps.push(InstallStep::Advice("apt-get has no package of it".to_owned()));

        let found =
            |is_root| Vec::from_iter(ways(&steps, is_root, |_| false).iter().map(|(way, _)| way.to_string()));
        assert_eq!(found(true), ["to run:", "to run:", "to run:", "to do:"]);
        assert_eq!(found(false), ["as root:", "then:", "to run:", "to do:"]);
    }
}
