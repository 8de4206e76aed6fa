//! Breakpoints in servers whose habits collide with a tracer, and under the kernel's rules for changes of code.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use expect_test::expect;
use internal::skip;
use machine::process::{Reached, SiteWatch};
use machine::{doctor, procfs};

use crate::common::cluster::{TestHost, guardian_command};
use crate::common::{LIMIT, eventually, n, within};

/// `None`, with a message, if this machine cannot compile that.
fn compile(folder: &Path, name: &str, source: &str, options: &[&str]) -> Option<PathBuf> {
    let file = folder.join(format!("{name}.c"));
    std::fs::write(&file, source).unwrap();

    let mut compiler = Command::new("cc");
    compiler.args(["-std=c2x", "-O1", "-pthread", "-o", name]).arg(file).args(options).current_dir(folder);
    let Ok(status) = compiler.status() else {
        skip::report("no C compiler here");
        return None;
    };
    assert!(status.success());
    Some(folder.join(name))
}

/// A guardian under a value of the kernel's parameter `proc_mem.force_override`.
fn strict_guardian(folder: &Path, rule: &str) -> Option<impl Fn() -> Command + Sync> {
    let library = compile(folder, "strict.so", include_str!("strict_kernel.c"), &["-shared", "-fPIC"])?;
    Some(move || {
        let mut guardian = guardian_command();
        guardian.env("LD_PRELOAD", &library).env("FORCE_OVERRIDE", rule);
        guardian
    })
}

struct Server {
    host: TestHost,
    watch: SiteWatch,
    /// The sites of the function `step`.
    steps: Vec<usize>,
}

impl Server {
    async fn with(habit: &str) -> Option<Self> {
        Self::start(TestHost::new(), &format!("exec ./server {habit}"), &[]).await
    }

    async fn start(host: TestHost, script: &str, options: &[&str]) -> Option<Self> {
        compile(host.directory.path(), "server", include_str!("server.c"), options)?;
        host.start_shell(&n(1), script).await;
        goes_on(&host).await;

        let mut watch = host.processes.watch_sites(&n(1)).await.unwrap();
        watch.hold_limit = LIMIT;
        let steps = watch.program.sites.select("step").unwrap();
        Some(Self { host, watch, steps })
    }

    async fn hold(&mut self) {
        assert_eq!(self.watch.arm(Vec::new(), self.steps.clone()).await, Ok(true));
        self.until_held().await;
    }

    async fn until_held(&mut self) {
        loop {
            match within(self.watch.next()).await {
                Reached::Held(_) => return,
                Reached::Passed(_) => {}
                Reached::Stuck(reason) => panic!("{reason}"),
            }
        }
    }

    /// Holds a thread of the running server, and then one of a start. The server has to work during and after the tracing.
    async fn survives_holds(mut self) {
        self.hold().await;
        self.watch.release();
        goes_on(&self.host).await;
        self.watch.disarm();
        goes_on(&self.host).await;

        self.host.kill(&n(1)).await;
        self.watch.arm_starts(Vec::new(), self.steps.clone());
        self.host.processes.launch(&n(1)).await.unwrap();
        self.until_held().await;
        self.watch.release();
        goes_on(&self.host).await;
        self.watch.disarm();
        goes_on(&self.host).await;
    }
}

/// Waits for three more rounds of the server.
async fn goes_on(host: &TestHost) {
    let rounds = || host.output(&n(1)).matches("round\n").count();
    let is_running = || host.processes.is_running(&n(1));

    let before = rounds();
    eventually("the server works or ends", || rounds() >= before + 3 || !is_running()).await;
    assert!(is_running(), "{}", host.output(&n(1)).replace("round\n", ""));
}

#[tokio::test]
async fn leak_checks_of_jobs_and_of_a_launch_script_do_not_meet_the_tracer() {
    let library = Command::new("cc").arg("-print-file-name=libasan.so").output().map(|said| said.stdout);
    let Ok(library) = Path::new(String::from_utf8_lossy(&library.unwrap_or_default()).trim()).canonicalize()
    else {
        return skip::report("no AddressSanitizer here");
    };
    let search_path = format!("-Wl,-rpath,{}", library.parent().unwrap().display());

    let script = "export LSAN_OPTIONS=print_suppressions=0; ./server && exec ./server jobs";
    let started = Server::start(TestHost::new(), script, &["-fsanitize=address", &search_path]).await;
    let Some(server) = started else { return };
    server.survives_holds().await;
}

#[tokio::test]
async fn handler_of_traps_survives_a_breakpoint_in_a_thread_that_blocks_them() {
    let Some(server) = Server::with("traps").await else { return };
    server.survives_holds().await;
}

#[tokio::test]
async fn tracer_makes_no_call_in_a_sandbox() {
    let Some(server) = Server::with("sandbox").await else { return };
    server.survives_holds().await;
}

#[tokio::test]
async fn server_whose_traps_cannot_be_kept_gets_no_breakpoint_and_the_reason() {
    let mut reasons = String::new();
    for habit in ["ignores", "traps,sandbox"] {
        let Some(server) = Server::with(habit).await else { return };
        reasons += &server.watch.arm(Vec::new(), server.steps.clone()).await.unwrap_err();
        reasons.push('\n');
        goes_on(&server.host).await;
    }
    expect![[r"
        its server ignores SIGTRAP, which a breakpoint would undo
        its server has a handler for SIGTRAP, which a breakpoint can reset, and a seccomp filter, which may forbid restoring it
    "]]
    .assert_eq(&reasons);
}

#[tokio::test]
async fn hold_ends_at_its_deadline_without_a_release() {
    let Some(mut server) = Server::with("plain").await else { return };
    server.watch.hold_limit = Duration::from_millis(20);
    server.hold().await;
    goes_on(&server.host).await;
}

#[tokio::test]
async fn sites_work_where_only_a_tracer_may_write_code_also_without_a_main_thread() {
    let folder = tempfile::tempdir().unwrap();
    let Some(guardian) = strict_guardian(folder.path(), "ptrace") else { return };
    let start = async |habit| Server::start(TestHost::with(guardian()), habit, &[]).await.unwrap();

    start("exec ./server jobs").await.survives_holds().await;
    start("exec ./server headless").await.survives_holds().await;

    let mut server = start("exec ./server retires").await;
    server.hold().await;
    std::fs::write(server.host.path("retire"), "").unwrap();
    let main = server.host.processes.identity(&n(1)).unwrap().pid;
    eventually("the main thread has exited", || procfs::status(main).unwrap().state.starts_with('Z')).await;

    server.watch.release();
    server.hold().await;
    server.watch.disarm();
    goes_on(&server.host).await;
}

#[tokio::test]
async fn doctor_names_a_kernel_that_forbids_changes_of_code() {
    let folder = tempfile::tempdir().unwrap();
    let Some(guardian) = strict_guardian(folder.path(), "never") else { return };

    let probes = within(doctor::examine(&guardian)).await;
    let sites = probes.iter().find(|probe| probe.mechanism == "sites").unwrap();
    expect!["a node would get none, because this kernel lets no tracer change the code of a process (proc_mem.force_override)"]
        .assert_eq(&sites.detail);
}
