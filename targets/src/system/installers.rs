//! What the lines that install a server need themselves: a compiler or a package manager.

use std::process::Command;

use crate::search::find_in_path;

/// A line that begins with this is advice for the user. To a shell it is a comment.
pub const ADVICE: &str = "# ";

const APT_INSTALL: &str = "apt-get install -y ";

/// Programs that install servers, and the lines that provide them.
const INSTALLERS: [(&str, &str); 5] = [
    ("mvn", "apt-get install -y maven"),
    ("npm", "apt-get install -y npm"),
    ("make", "apt-get install -y make"),
    ("go", "apt-get install -y golang"),
    ("micromamba", "# put micromamba in PATH: https://github.com/mamba-org/micromamba-releases"),
];

/// From 1.21 on, Go downloads the newer toolchain that a module asks for. Debian 12 has 1.19.
const LEAST_GO_MINOR: u32 = 21;

/// The lines that carry out `install` on this machine.
pub fn install_lines(install: &str) -> Vec<String> {
    let mut lines = Vec::new();
    for (program, line) in INSTALLERS.into_iter().filter(|(program, _)| uses(install, program)) {
        let fetches_module =
            program == "go" && (install.contains("go install") || install.contains("go get"));
        let is_missing = find_in_path(program).is_none();

        if fetches_module && (is_missing || go_minor().is_some_and(|minor| minor < LEAST_GO_MINOR)) {
            lines.push(format!(
                "{ADVICE}put Go 1.{LEAST_GO_MINOR} or later in PATH: https://go.dev/doc/install"
            ));
        } else if is_missing {
            lines.push(line.to_owned());
        }
    }

    // When root has installed the libraries, a user can go on with the build.
    let is_done = |line: &&str| uses_installer(install) && are_installed(line);
    lines.extend(install.lines().filter(|line| !is_done(line)).map(str::to_owned));
    lines
}

/// Whether a line calls a compiler or package manager that [`install_lines`] provides.
pub fn uses_installer(line: &str) -> bool {
    INSTALLERS.iter().any(|(program, _)| uses(line, program))
}

fn uses(lines: &str, program: &str) -> bool {
    let commands = lines.lines().filter(|line| !line.starts_with(ADVICE));
    commands.flat_map(str::split_whitespace).any(|word| word == program)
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
