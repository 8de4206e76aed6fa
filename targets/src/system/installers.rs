//! What the lines that install a server need themselves: a compiler or a package manager.

use std::fmt;
use std::process::Command;

use crate::search::find_in_path;

const APT_INSTALL: &str = "apt-get install -y ";

/// Begins a comment in a shell script.
const COMMENT: &str = "# ";

/// Programs that install servers, and where they come from.
const INSTALLERS: [(&str, Source); 5] = [
    ("mvn", Source::Package("maven")),
    ("npm", Source::Package("npm")),
    ("make", Source::Package("make")),
    ("go", Source::Download("https://go.dev/doc/install")),
    ("micromamba", Source::Download("https://github.com/mamba-org/micromamba-releases")),
];

/// From 1.21 on, Go downloads the newer toolchain that a module asks for. Debian 12 has 1.19.
const LEAST_GO_MINOR: u32 = 21;

enum Source {
    /// The name of a Debian package.
    Package(&'static str),
    /// The URL of a download page.
    Download(&'static str),
}

/// One step of an installation. It is displayed as a line of a shell script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InstallStep {
    /// A line for a shell.
    Command(String),
    /// Something that the user has to do by hand.
    Advice(String),
}

impl InstallStep {
    /// Installs a Debian package.
    pub(crate) fn package(name: &str) -> Self {
        Self::Command(format!("{APT_INSTALL}{name}"))
    }

    /// Reads a line of the `install` script of a description, whose comments are advice.
    fn of_line(line: &str) -> Self {
        match line.strip_prefix(COMMENT) {
            Some(advice) => Self::Advice(advice.to_owned()),
            None => Self::Command(line.to_owned()),
        }
    }

    /// Whether it calls a compiler or package manager that [`install_steps`] provides.
    pub fn uses_installer(&self) -> bool {
        INSTALLERS.iter().any(|(program, _)| self.uses(program))
    }

    fn uses(&self, program: &str) -> bool {
        matches!(self, Self::Command(line) if line.split_whitespace().any(|word| word == program))
    }
}

impl fmt::Display for InstallStep {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Command(line) => formatter.write_str(line),
            Self::Advice(advice) => write!(formatter, "{COMMENT}{advice}"),
        }
    }
}

/// The steps that carry out the script `install` on this machine.
pub fn install_steps(install: &str) -> Vec<InstallStep> {
    let mut script: Vec<InstallStep> = install.lines().map(InstallStep::of_line).collect();

    let mut steps = Vec::new();
    for (program, source) in INSTALLERS {
        if !script.iter().any(|step| step.uses(program)) {
            continue;
        }
        let is_missing = find_in_path(program).is_none();

        if program == "go" && (is_missing || go_minor().is_some_and(|minor| minor < LEAST_GO_MINOR)) {
            let advice = format!("put Go 1.{LEAST_GO_MINOR} or later in PATH: https://go.dev/doc/install");
            steps.push(InstallStep::Advice(advice));
        } else if is_missing {
            steps.push(match source {
                Source::Package(name) => InstallStep::package(name),
                Source::Download(url) => InstallStep::Advice(format!("put {program} in PATH: {url}")),
            });
        }
    }

    // When root has installed the libraries, a user can go on with the build.
    if script.iter().any(InstallStep::uses_installer) {
        script.retain(|step| !matches!(step, InstallStep::Command(line) if are_installed(line)));
    }
    steps.extend(script);
    steps
}

/// 19 for `go version go1.19.8 linux/amd64`.
fn go_minor() -> Option<u32> {
    let printed = printed(Command::new("go").arg("version"))?;
    let (_, version) = printed.split_once("go1.")?;
    version.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}

/// Whether a line only installs packages of Debian that are there already.
fn are_installed(line: &str) -> bool {
    let Some(packages) = line.strip_prefix(APT_INSTALL) else { return false };

    let mut query = Command::new("dpkg-query");
    query.args(["--show", "--showformat=${db:Status-Status}\n", "--"]).args(packages.split_whitespace());
    printed(&mut query).is_some_and(|states| states.lines().all(|state| state == "installed"))
}

fn printed(command: &mut Command) -> Option<String> {
    let output = command.output().ok().filter(|output| output.status.success())?;
    String::from_utf8(output.stdout).ok()
}
