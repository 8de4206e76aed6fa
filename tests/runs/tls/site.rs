//! A folder with new certificates, and the servers that a test starts in it.

use std::fs::{self, File};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Output};
use std::sync::atomic::{AtomicU16, Ordering};

use rustix::process::{Pid, Signal, kill_process};

use crate::common::{Folder, ROOT, SHAKEDOWN, assert_has, ended, search_path, stdout, wait_for};

/// With characters that URLs have to escape.
pub(super) const PASSWORD: &str = "s3cr3t/p@ss";
/// A short load that goes on until it has covered enough.
pub(super) const SHORT: &str = "--time-limit 1s --extend 120s --rate 200 --concurrency 4";

pub(super) struct Site {
    pub(super) folder: Folder,
    servers: Vec<Child>,
}

impl Site {
    pub(super) fn new() -> Self {
        let site = Self { folder: Folder::in_memory(), servers: Vec::new() };
        site.shell("sh $FILES/certificates.sh");
        site
    }

    /// A line of bash, in which `$0` is shakedown. The machine seems to have no CA certificates.
    fn command(&self, line: &str) -> Command {
        let mut command = Command::new("bash");
        command.args(["-ec", line, SHAKEDOWN]).current_dir(self.folder.path());
        command.env("PASSWORD", PASSWORD).env("FILES", Path::new(ROOT).join("tests/runs/tls"));
        command.env("SSL_CERT_FILE", "missing").env("SSL_CERT_DIR", "missing").env("PATH", search_path());
        command
    }

    pub(super) fn output(&self, line: &str) -> Output {
        println!("$ {line}");
        self.command(line).output().unwrap()
    }

    /// What a line prints that has to succeed.
    #[track_caller]
    pub(super) fn shell(&self, line: &str) -> String {
        stdout(&ended(0, &self.output(line)))
    }

    /// Starts a server, and waits until it listens.
    pub(super) fn serve(&mut self, address: (&str, u16), line: &str) {
        let log = File::create(self.folder.join("server.log")).unwrap();
        let mut command = self.command(&format!("exec {line}"));
        self.servers.push(command.stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap());

        wait_for(line, || {
            let ended = self.servers.last_mut().unwrap().try_wait().unwrap();
            assert_eq!(ended, None, "{}", self.folder.read("server.log"));
            TcpStream::connect(address).ok()
        });
    }

    /// The run ends with this cause, and not because its start has timed out.
    #[track_caller]
    pub(super) fn assert_refused(&self, arguments: &str, cause: &str) {
        ended(5, &self.output(&format!("$0 run {arguments} {SHORT}")));

        let reason = self.folder.verdict().reason;
        assert_has(&reason, &["n1 at ", cause]);
    }

    /// No file below a folder has the password, a private key, or one of these strings.
    #[track_caller]
    pub(super) fn assert_not_stored(&self, folder: &str, more: &[&str]) {
        let key = |name| self.folder.read(name).lines().nth(2).unwrap().to_owned();
        let keys = ["client.key", "server.key"].map(key).join("\n");
        fs::write(self.folder.join("secrets"), [&["s3cr3t", &keys], more].concat().join("\n")).unwrap();

        // Histories are compressed.
        self.shell(&format!("find -L {folder} -type f -exec gzip -cdf {{}} + > stored"));
        assert_eq!(ended(1, &self.output("grep -aF -f secrets stored")), "");
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        for server in &mut self.servers {
            // PostgreSQL has to end its children.
            if server.try_wait().is_ok_and(|ended| ended.is_none()) {
                let _may_have_ended = kill_process(Pid::from_child(server), Signal::TERM);
                let _ended = server.wait();
            }
        }
    }
}

/// Below the ephemeral ports, so that no connection takes it before the server does.
pub(super) fn free_port() -> u16 {
    static TRIED: AtomicU16 = AtomicU16::new(0);

    let first = 22_000 + (std::process::id() % 100) as u16 * 100;
    let is_free = |port: &u16| TcpListener::bind(("127.0.0.1", *port)).is_ok();
    wait_for("a free port", || Some(first + TRIED.fetch_add(1, Ordering::Relaxed)).filter(is_free))
}
