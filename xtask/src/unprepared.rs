//! The commands of the README on a machine that `.ci/run` has not prepared, as root and as an ordinary user.
//!
//! Continuous integration installs servers and opens `/dev/fuse`, so it cannot notice a test that needs them without
//! saying so. Here they are hidden in a mount namespace, and the machine itself is not changed.

use std::collections::BTreeSet;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use anyhow::{Context, ensure};
use clap::ValueEnum;

use crate::process::execute;
use crate::steps::step;
use crate::unprivileged::ACCOUNT;

/// The task that continues inside the namespace.
pub(crate) const INSIDE: &str = "unprepared-inside";

/// What `.ci/run` installs, by the names that tests look for.
const PROGRAMS: [&str; 16] = [
    "chromium",
    "docker-compose",
    "etcd",
    "etcdctl",
    "fish",
    "fusermount",
    "fusermount3",
    "go",
    "node",
    "nodejs",
    "openssl",
    "redis-cli",
    "redis-server",
    "shellcheck",
    "skopeo",
    "zsh",
];
const POSTGRES: &str = "/usr/lib/postgresql";

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Account {
    Root,
    User,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Only with this account [default: both]
    #[arg(long, value_enum)]
    pub(crate) account: Option<Account>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Inside {
    #[arg(value_enum)]
    account: Account,
    /// An empty folder that is removed afterwards
    scratch: PathBuf,
}

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    if !rustix::process::geteuid().is_root() {
        println!("skipped: only root can hide programs and become another account");
        return Ok(());
    }

    let accounts = [(Account::Root, "root"), (Account::User, "user")];
    for (_, name) in accounts.into_iter().filter(|(one, _)| options.account.is_none_or(|only| only == *one)) {
        let scratch = tempfile::TempDir::with_prefix("shakedown-unprepared-")?;
        let mut command = Command::new("unshare");
        command.args(["--mount", "--propagation", "private"]).arg(env::current_exe()?);
        command.args([INSIDE, name]).arg(scratch.path());
        step(&format!("the commands of the README as {name}"), || execute(&mut command))?;
    }
    Ok(())
}

/// Hides everything, and runs the commands in a copy of the checkout.
pub(crate) fn inside(root: &Path, Inside { account, scratch }: &Inside) -> anyhow::Result<()> {
    let namespace = |process: &str| fs::read_link(format!("/proc/{process}/ns/mnt"));
    let parent = std::os::unix::process::parent_id().to_string();
    ensure!(
        namespace("self")? != namespace(&parent)?,
        "this would change the machine; use `cargo xtask unprepared`"
    );

    // The copy keeps the times of files and takes the place of the original, so nothing has to be built again.
    let copy = scratch.join("checkout");
    execute(Command::new("cp").arg("-a").arg(root).arg(&copy))?;
    let home = scratch.join("home");
    fs::create_dir(&home)?;
    fs::set_permissions(scratch, fs::Permissions::from_mode(0o755))?;

    let mut overlays = Overlays::new(&scratch.join("overlays"))?;
    if *account == Account::User {
        execute(Command::new("chown").args(["-R", &format!("{ACCOUNT}:{ACCOUNT}")]).arg(&copy))?;
        chown(&home, Some(ACCOUNT), Some(ACCOUNT))?;
        for folder in search_path().iter().map(PathBuf::as_path).chain([root]) {
            overlays.open(folder)?;
        }
    }
    for path in hidden() {
        overlays.remove(&path)?;
    }
    close_fuse(&overlays.layers)?;
    execute(Command::new("mount").arg("--bind").arg(&copy).arg(root))?;

    for line in commands(&fs::read_to_string(root.join("README.md"))?)? {
        println!("$ {line}");
        execute(shell(*account, &home).arg(line).current_dir(root))?;
    }
    Ok(())
}

/// The lines of the first block of code, without their comments.
fn commands(readme: &str) -> anyhow::Result<Vec<&str>> {
    let block = readme.split("```\n").nth(1).context("the README has no commands")?;
    Ok(block.lines().map(|line| line.split_once('#').map_or(line, |(command, _)| command).trim()).collect())
}

/// A shell without the variables of this task and of continuous integration. The tool chain stays that of root.
fn shell(account: Account, home: &Path) -> Command {
    let mut command = Command::new("setpriv");
    if account == Account::User {
        let id = ACCOUNT.to_string();
        command.args(["--reuid", &id, "--regid", &id, "--clear-groups"]);
    }
    command.args(["sh", "-c"]).env_clear().env("HOME", home);

    let own_home = PathBuf::from(env::var_os("HOME").unwrap_or_default());
    for (name, default) in [("CARGO_HOME", ".cargo"), ("RUSTUP_HOME", ".rustup")] {
        command.env(name, env::var_os(name).map_or_else(|| own_home.join(default), PathBuf::from));
    }
    for name in ["PATH", "RUST_TEST_THREADS"] {
        command.envs(env::var_os(name).map(|value| (name, value)));
    }
    command
}

fn search_path() -> Vec<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    let folders = env::split_paths(&path).chain(["/usr/bin", "/usr/sbin"].map(PathBuf::from));
    folders.filter_map(|folder| folder.canonicalize().ok()).collect()
}

fn hidden() -> BTreeSet<PathBuf> {
    let folders = search_path();
    let programs = folders.iter().flat_map(|folder| PROGRAMS.map(|name| folder.join(name)));
    let mut paths = BTreeSet::from_iter(programs.chain([PathBuf::from(POSTGRES)]));

    paths.retain(|path| path.symlink_metadata().is_ok());
    paths
}

/// Gives `/dev/fuse` the mode that it has without udev.
fn close_fuse(folder: &Path) -> anyhow::Result<()> {
    if !Path::new("/dev/fuse").exists() {
        return Ok(());
    }
    let device = folder.join("fuse");
    execute(Command::new("cp").args(["-a", "/dev/fuse"]).arg(&device))?;
    fs::set_permissions(&device, fs::Permissions::from_mode(0o600))?;
    execute(Command::new("mount").arg("--bind").arg(&device).arg("/dev/fuse"))
}

/// Folders whose changes stay in this namespace.
struct Overlays {
    layers: PathBuf,
    covered: Vec<PathBuf>,
}

impl Overlays {
    /// The changes are kept in memory, because the file system of a container cannot be an upper layer.
    fn new(layers: &Path) -> anyhow::Result<Self> {
        fs::create_dir(layers)?;
        execute(Command::new("mount").args(["-t", "tmpfs", "tmpfs"]).arg(layers))?;
        Ok(Self { layers: layers.to_owned(), covered: Vec::new() })
    }

    fn cover(&mut self, folder: &Path) -> anyhow::Result<()> {
        if self.covered.iter().any(|covered| folder.starts_with(covered)) {
            return Ok(());
        }

        let layer = self.layers.join(self.covered.len().to_string());
        let upper = layer.join("upper");
        let work = layer.join("work");
        fs::create_dir_all(&upper)?;
        fs::create_dir_all(&work)?;

        let options =
            format!("lowerdir={},upperdir={},workdir={}", folder.display(), upper.display(), work.display());
        execute(Command::new("mount").args(["-t", "overlay", "overlay", "-o", &options]).arg(folder))?;
        self.covered.push(folder.to_owned());
        Ok(())
    }

    fn remove(&mut self, path: &Path) -> anyhow::Result<()> {
        self.cover(path.parent().context("the root cannot be hidden")?)?;
        execute(Command::new("rm").arg("-r").arg(path))
    }

    /// Lets every account reach a folder, which is often in the home of root.
    fn open(&mut self, folder: &Path) -> anyhow::Result<()> {
        for ancestor in Vec::from_iter(folder.ancestors()).into_iter().rev() {
            if ancestor.metadata()?.permissions().mode() & 0o001 == 0 {
                self.cover(ancestor)?;
                fs::set_permissions(ancestor, fs::Permissions::from_mode(0o755))?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::root;

    #[test]
    fn commands_are_those_of_the_readme() {
        let readme = fs::read_to_string(root().join("README.md")).unwrap();
        let tests = "cargo test --workspace --release --locked --features mutants";
        assert_eq!(commands(&readme).unwrap(), ["cargo run --release -- run", tests]);
    }

    #[test]
    fn every_program_that_continuous_integration_installs_is_hidden() {
        let script = fs::read_to_string(root().join(".ci/run")).unwrap();
        let installed = script.lines().filter_map(|line| line.strip_prefix("command -v ")?.split(' ').next());
        let installed = Vec::from_iter(installed);

        assert!(installed.contains(&"etcd"), "{installed:?}");
        assert!(installed.iter().all(|program| PROGRAMS.contains(program)), "{installed:?}");
    }
}
