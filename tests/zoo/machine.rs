//! A folder with a description of `store.py`, in which commands run with the rights of some machine.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::LazyLock;

use serde_json::Value;

use crate::common::{Folder, SHAKEDOWN, ended, has, is_available};

/// An account that owns nothing.
const ACCOUNT: u32 = 65_534;

/// A short load, which lasts longer on a busy machine.
pub(crate) const RUN: &str = "run store.toml --time-limit 5s --extend 90s --rate 250 --seed 1";
/// With this key, partitions work without namespaces.
pub(crate) const PROXIES: &str = "peer_ports = [8002]";

pub(crate) const CLIENT: &str = r#"
[client.http]
read  = { send = "GET /{key}", absent = 404 }
write = { send = "GET /{key}={value}", fail = [307, 503] }
"#;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rights {
    /// Those of the tests: root in continuous integration.
    Own,
    User,
    /// An ordinary user without namespaces and mounts.
    Container,
    /// The same with the account of the tests.
    OwnContainer,
}

impl Rights {
    fn is_confined(self) -> bool {
        matches!(self, Self::Container | Self::OwnContainer)
    }

    /// Whether commands run as another account than the tests.
    fn is_other_account(self) -> bool {
        matches!(self, Self::User | Self::Container) && rustix::process::geteuid().is_root()
    }

    /// Whether this machine grants them, apart from simulated disks. Otherwise the test is reported as skipped.
    pub(crate) fn are_available(self) -> bool {
        let namespaces = ["network namespaces", "user namespaces"];
        self.has("clock")
            && (self.is_confined() || namespaces.into_iter().all(|mechanism| self.has(mechanism)))
            && self.have_python()
    }

    /// The same for tests that need simulated disks, or show what happens without them in a container.
    pub(crate) fn are_available_with_disks(self) -> bool {
        self.are_available() && (self.is_confined() || self.has("disks (FUSE)"))
    }

    /// What root may use says nothing about another account: `/dev/fuse` has mode 600 on machines without udev.
    fn has(self, mechanism: &str) -> bool {
        static FINDINGS: LazyLock<String> = LazyLock::new(|| {
            let machine = Machine::without_server(Rights::User);
            let output = machine.command(machine.programs.join("shakedown")).arg("doctor").output().unwrap();
            String::from_utf8_lossy(&output.stdout).into_owned()
        });

        if !self.is_other_account() {
            return has(mechanism);
        }
        let found = FINDINGS.contains(&format!("yes  {mechanism}"));
        is_available(found, &format!("`shakedown doctor` finds no {mechanism} for an ordinary user"))
    }

    /// Another account cannot reach a Python in the home of root.
    fn have_python(self) -> bool {
        static IS_INSTALLED: LazyLock<bool> = LazyLock::new(|| {
            let machine = Machine::without_server(Rights::User);
            let is_recent = "import sys; sys.exit(sys.version_info < (3, 11))";
            let output = machine.command("python3").args(["-c", is_recent]).output().unwrap();
            output.status.success()
        });

        let missing = "an ordinary user finds no Python 3.11 in /usr/bin (install python3)";
        !self.is_other_account() || is_available(*IS_INSTALLED, missing)
    }
}

pub(crate) struct Machine {
    pub(crate) dir: Folder,
    /// Has a copy of shakedown, because the folders above a checkout are often closed to other accounts.
    programs: Folder,
    /// Replaces the user's folder of packages and unpacked images.
    data_home: Option<Folder>,
    rights: Rights,
}

impl Machine {
    /// `switches` are arguments of the store, and `keys` are added to its description.
    pub(crate) fn new(rights: Rights, switches: &str, keys: &str) -> Self {
        let switches: String = switches.split_whitespace().map(|switch| format!(", '{switch}'")).collect();
        let client = if keys.contains("client") { "" } else { CLIENT };
        let description = format!(
            "name = 'zoo'
             command = ['python3', 'store.py', '{{index}}', '{{ip}}', '{{peers}}', '--data={{data}}'{switches}]
             port = 8001
             peers.each = '{{peer.ip}}'
             election_timeout = '300ms'
             {keys}{client}"
        );

        let machine = Self::without_server(rights);
        machine.dir.write("store.toml", &description);
        machine.dir.write("store.py", include_str!("store.py"));
        machine
    }

    /// The same for a single node of `journal.py`, with the rights of the tests.
    pub(crate) fn with_journal(switches: &str, keys: &str) -> Self {
        let switches: String = switches.split_whitespace().map(|switch| format!(", '{switch}'")).collect();
        let client = if keys.contains("client") { "" } else { CLIENT };
        let description = format!(
            "name = 'zoo'
             command = ['python3', '-S', 'journal.py', '{{ip}}', '{{data}}'{switches}]
             path = ['/usr/bin']
             port = 8001
             nodes = 1
             election_timeout = '300ms'
             {keys}{client}"
        );

        let machine = Self::without_server(Rights::Own);
        machine.dir.write("store.toml", &description);
        machine.dir.write("journal.py", include_str!("journal.py"));
        machine
    }

    pub(crate) fn without_server(rights: Rights) -> Self {
        let dir = Folder::in_memory();
        dir.write("container.py", include_str!("container.py"));

        let programs = Folder::new();
        fs::set_permissions(programs.path(), fs::Permissions::from_mode(0o755)).unwrap();
        // A process that another test starts meanwhile would inherit a descriptor for writing, and the copy could
        // not be executed.
        assert!(Command::new("cp").arg(SHAKEDOWN).arg(programs.path()).status().unwrap().success());
        Self { dir, programs, data_home: None, rights }
    }

    /// The same with an empty cache of images on a real disk, and with engines that have no images.
    pub(crate) fn with_empty_cache(rights: Rights) -> Self {
        let data_home = Folder::new();
        if rights.is_other_account() {
            chown(data_home.path(), Some(ACCOUNT), Some(ACCOUNT)).unwrap();
        }

        // No test may ask the engines of the real machine.
        for engine in ["docker", "podman", "skopeo"] {
            data_home.write(&format!("bin/{engine}"), "#!/bin/sh\nexit 1\n");
        }
        Self { data_home: Some(data_home), ..Self::without_server(rights) }
    }

    /// A command that runs a program in the folder, with the rights of this machine.
    fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new("env");
        if self.rights.is_confined() {
            command.args(["python3", "container.py"]);
        }
        command.arg(program).current_dir(self.dir.path());

        let mut path = std::env::var("PATH").unwrap();
        if self.rights.is_other_account() {
            chown(self.dir.path(), Some(ACCOUNT), Some(ACCOUNT)).unwrap();
            command.uid(ACCOUNT).gid(ACCOUNT);
            command.env_clear().env("HOME", self.dir.path());
            path = "/usr/bin:/bin".to_owned();
        }
        if let Some(data_home) = &self.data_home {
            command.env("XDG_DATA_HOME", data_home.path());
            path = format!("{}:{path}", data_home.join("bin").display());
        }
        command.env("PATH", path);
        command
    }

    /// Runs shakedown, which must end with one of these codes. Returns what it printed.
    #[track_caller]
    pub(crate) fn run(&self, codes: &[i32], line: &str) -> String {
        let mut command = self.command(self.programs.join("shakedown"));
        command.args(line.split_whitespace());

        println!("{:?} $ {line}", self.rights);
        let output = command.output().unwrap();
        ended(output.status.code().filter(|code| codes.contains(code)).unwrap_or(codes[0]), &output)
    }

    /// The missing faults in `verdict.json` of the newest run. Its reason must name them too.
    #[track_caller]
    pub(crate) fn missing_faults(&self) -> Vec<String> {
        let verdict: Value = serde_json::from_str(&self.dir.read("store/latest/verdict.json")).unwrap();
        let missing = verdict["missing_faults"].as_array().into_iter().flatten();
        let names: Vec<String> =
            missing.map(|missing| missing["fault"].as_str().unwrap().to_owned()).collect();

        let reason = self.dir.verdict().reason;
        assert!(names.iter().all(|name| reason.contains(&format!("`{name}`"))), "{reason}");
        names
    }
}
