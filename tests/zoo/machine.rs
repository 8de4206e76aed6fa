//! A folder with a description of `store.py`, in which commands run with the rights of some machine.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::{LazyLock, Mutex, PoisonError};

use serde_json::Value;

use crate::common::{Folder, ROOT, SHAKEDOWN, ended, has, is_available, output_of, search_path};

/// An account that owns nothing.
const ACCOUNT: u32 = 65_534;

/// A short load, which lasts longer on a busy machine.
pub(crate) const RUN: &str = "run store.toml --time-limit 2s --extend 90s --rate 120 --seed 1";
/// For tests that are about the start and the end of a run.
pub(crate) const WITHOUT_FAULTS: &str = "--faults none --time-limit 500ms --extend 90s --rate 100 --seed 1";
/// A run with faults goes on until enough reads and writes have overlapped. With slow responses a low rate is enough for
/// that, also on an idle machine. `journal.py` has the switch `batches` for it.
pub(crate) const SLOW_STORE: &str = "--delay=0.04";
/// With this key, partitions work without namespaces.
pub(crate) const PROXIES: &str = "peer_ports = [8002]";

pub(crate) const CLIENT: &str = r#"
[client.http]
read  = { send = "GET /{key}", absent = 404 }
write = { send = "GET /{key}={value}", fail = [307, 503] }
"#;

/// The real program behind `python3`, and whether the other account can run it. It cannot reach one in the home of root.
static PYTHON: LazyLock<(PathBuf, bool)> = LazyLock::new(|| {
    let mut files = std::env::split_paths(search_path()).map(|folder| folder.join("python3"));
    let python = files.find_map(|file| file.canonicalize().ok()).unwrap_or_default();

    let status = Command::new(&python).args(["-c", ""]).uid(ACCOUNT).gid(ACCOUNT).current_dir("/").status();
    (python, status.is_ok_and(|status| status.success()))
});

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
        let namespaces = ["network namespaces (switch)", "user namespaces"];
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
            let output = Machine::without_server(Rights::User).shakedown("doctor").output().unwrap();
            String::from_utf8_lossy(&output.stdout).into_owned()
        });

        if !self.is_other_account() {
            return has(mechanism);
        }
        let found = crate::common::doctor_confirms(&FINDINGS, mechanism);
        is_available(found, &format!("`shakedown doctor` finds no {mechanism} for an ordinary user"))
    }

    fn have_python(self) -> bool {
        let missing = "an ordinary user cannot run `python3` (install it outside the home of root)";
        !self.is_other_account() || is_available(PYTHON.1, missing)
    }
}

pub(crate) struct Machine {
    pub(crate) dir: Folder,
    /// Has a copy of shakedown for another account, to which the folders above a checkout are often closed.
    programs: Option<Folder>,
    /// Replaces the user's folder of packages and unpacked images.
    data_home: Option<Folder>,
    rights: Rights,
}

impl Machine {
    /// `switches` are arguments of the store, and `keys` are added to its description.
    pub(crate) fn new(rights: Rights, switches: &str, keys: &str) -> Self {
        let switches = list_entries(&format!("{SLOW_STORE} {switches}"));
        let client = if keys.contains("client") { "" } else { CLIENT };
        let description = format!(
            "name = 'zoo'
             command = ['python3', '-S', 'store.py', '{{index}}', '{{ip}}', '{{peers}}', '--data={{data}}'{switches}]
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
        let switches = list_entries(switches);
        let client = if keys.contains("client") { "" } else { CLIENT };
        let description = format!(
            "name = 'zoo'
             command = ['python3', '-S', 'journal.py', '{{ip}}', '{{data}}'{switches}]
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

        let programs = rights.is_other_account().then(copy_of_shakedown);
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

    /// Writes an image of `examples/images/build.py`. Each file is another image, because its name is in the environment.
    pub(crate) fn add_image(&self, name: &str, file: &str) {
        // Building an image costs more than a short run with it.
        static BUILT: Mutex<BTreeMap<String, Vec<u8>>> = Mutex::new(BTreeMap::new());

        let mut built = BUILT.lock().unwrap_or_else(PoisonError::into_inner);
        let archive = built.entry(format!("{name} {file}")).or_insert_with(|| build_image(name, file));
        fs::write(self.dir.join(file), archive).unwrap();
    }

    /// A command line of shakedown that is not started yet. It has the rights of this machine, and pipes for its output.
    pub(crate) fn shakedown(&self, line: &str) -> Command {
        let program =
            self.programs.as_ref().map_or(PathBuf::from(SHAKEDOWN), |folder| folder.join("shakedown"));

        let mut command = Command::new("env");
        if self.rights.is_confined() {
            command.args(["python3", "-S", "container.py"]);
        }
        command.arg(program).args(words(line)).current_dir(self.dir.path());
        command.stdout(Stdio::piped()).stderr(Stdio::piped());

        let mut path = search_path().display().to_string();
        if self.rights.is_other_account() {
            chown(self.dir.path(), Some(ACCOUNT), Some(ACCOUNT)).unwrap();
            command.uid(ACCOUNT).gid(ACCOUNT);
            command.env_clear().env("HOME", self.dir.path());
            path = format!("{}:/usr/bin:/bin", PYTHON.0.parent().unwrap().display());
        }
        if let Some(data_home) = &self.data_home {
            command.env("XDG_DATA_HOME", data_home.path());
            path = format!("{}:{path}", data_home.join("bin").display());
        }
        command.env("PATH", path);
        command
    }

    /// Runs shakedown, which must end with this code. Returns what it printed.
    #[track_caller]
    pub(crate) fn run(&self, code: i32, line: &str) -> String {
        println!("{:?} $ {line}", self.rights);
        ended(code, &output_of(&mut self.shakedown(line)))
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

/// More entries of a list in TOML.
pub(crate) fn list_entries(switches: &str) -> String {
    switches.split_whitespace().map(|switch| format!(", '{switch}'")).collect()
}

/// Splits a line at blanks that are not between single quotes.
fn words(line: &str) -> Vec<String> {
    let mut is_quoted = false;
    let is_separator = |character: char| {
        is_quoted ^= character == '\'';
        character == ' ' && !is_quoted
    };
    line.split(is_separator).filter(|word| !word.is_empty()).map(|word| word.replace('\'', "")).collect()
}

fn copy_of_shakedown() -> Folder {
    let folder = Folder::new();
    fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o755)).unwrap();
    folder.copy(SHAKEDOWN);
    folder
}

fn build_image(name: &str, file: &str) -> Vec<u8> {
    let script = format!(
        "import build; image = build.{name}(); image.env['FILE'] = '{file}'; image.save('{file}', '{name}:local')"
    );
    let folder = Folder::in_memory();

    let mut python = Command::new("python3");
    python.args(["-B", "-c", &script]).current_dir(folder.path());
    python.env("PATH", search_path()).env("PYTHONPATH", format!("{ROOT}/examples/images"));
    ended(0, &python.output().unwrap());
    fs::read(folder.join(file)).unwrap()
}
