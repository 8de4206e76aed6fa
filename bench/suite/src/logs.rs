//! `cargo xtask bench logs`: what a large log adds to a run, compared with `md5sum` of the same file.
//!
//! Whole runs are measured, so the time includes the pipe, the search, the removal of secrets and the report.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::ensure;

use super::report::{Bound, Report};
use super::system::processor_time_of_children;
use super::work_folder;

const LOG_BYTES: usize = 200_000_000;
const ROUNDS: usize = 3;
/// The goal, in multiples of the time of `md5sum`.
const MOST_RATIO: f64 = 3.0;
const TABLE: &str = "CPU time";

const PLAIN: &str =
    "2026-01-01 12:00:00.125 TRACE raft: sent entries to=n2 term=7 index=1234 status=\"ok\"\n";
const COLOURED: &str = "\x1b[2m2026-01-01 12:00:00.125\x1b[0m \x1b[35mTRACE\x1b[0m \x1b[2mraft:\x1b[0m \
                        sent entries \x1b[3mto\x1b[0m=n2 \x1b[3mterm\x1b[0m=7 \x1b[3mindex\x1b[0m=1234\n";
const FORBIDDEN: &str = "forbidden_log = ['ERROR', 'FATAL', 'panic:', 'Traceback', 'assertion', 'corrupt', \
                         'checksum', 'out of range']";
const PRINT: &str = "cat \"$3\"";

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// Measure this build of shakedown instead of building one
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
}

struct Case {
    name: &'static str,
    line: &'static str,
    /// Keys of the description.
    keys: &'static str,
    /// What the node does before it serves. `$3` is the file with the lines.
    script: &'static str,
    exit_codes: &'static [i32],
}

const USUAL: Case =
    Case { name: "8 forbidden strings", line: PLAIN, keys: FORBIDDEN, script: PRINT, exit_codes: &[0, 3] };
const CASES: [Case; 7] = [
    Case { name: "no forbidden strings", keys: "", ..USUAL },
    USUAL,
    Case { name: "coloured", line: COLOURED, ..USUAL },
    Case { name: "every line allowed", keys: "forbidden_log = ['raft']\nallowed_log = ['entries']", ..USUAL },
    Case { name: "with a secret", keys: "env = { TOKEN = '{env.BENCH_TOKEN}' }", ..USUAL },
    Case { name: "a file of the server", keys: "logs = ['{dir}/own']", script: "cat \"$3\" >own", ..USUAL },
    Case {
        name: "after a crash",
        script: "cat \"$3\"; \
                 { until grep -q first-ack ../../nemesis.jsonl; do sleep 0.1; done; kill -9 $$; } &",
        exit_codes: &[1],
        ..USUAL
    },
];

pub(crate) fn run(root: &Path, arguments: &Arguments) -> anyhow::Result<()> {
    let work = work_folder(root)?;
    let shakedown = super::given_or_built(arguments.binary.as_deref(), &work)?;
    let method = format!(
        "User and system time that a log of {} MB adds to a run, including the node that prints it.",
        LOG_BYTES / 1_000_000
    );
    let mut report = Report::new("logs", "What a large log costs", &method);

    let folder = work.join("logs");
    let log = folder.join("lines");
    xtask::files::empty_folder(&folder)?;
    for case in &CASES {
        fs::write(&log, case.line.repeat(LOG_BYTES / case.line.len()))?;
        for _ in 0..ROUNDS {
            let quiet = run_seconds(&shakedown, &folder, case, Path::new("/dev/null"))?;
            let added = run_seconds(&shakedown, &folder, case, &log)? - quiet;
            let md5sum = seconds(Command::new("md5sum").arg(&log), &[0])?;
            let figures = [("run", added, "s"), ("md5sum", md5sum, "s"), ("ratio", added / md5sum, "×")];
            report.add(TABLE, case.name, &figures);
        }

        let ratio = report.median(TABLE, case.name, "ratio");
        report.goal(case.name, "time compared with `md5sum`", ratio, "×", Bound::AtMost(MOST_RATIO));
    }

    fs::remove_dir_all(&folder)?;
    report.publish(root)
}

fn run_seconds(shakedown: &Path, folder: &Path, case: &Case, log: &Path) -> anyhow::Result<f64> {
    let Case { keys, script, .. } = case;
    let server = xtask::files::root().join("examples/python-kv/mykv.py");
    let serve = format!("exec python3 {server:?} --id 1 --listen $2 --peers $2 --data \"$1\" --copies sync");
    // A file that the command names would be hashed as a part of the build.
    fs::write(folder.join("node.sh"), format!("set -- \"$@\" {log:?}\n{script}\n{serve}\n"))?;

    let description = format!(
        "name = 'kv'
        nodes = 1
        port = 8001
        command = ['sh', 'node.sh', '{{data}}', '{{ip}}:8001']
        {keys}
        [client.http]
        read = {{ send = 'GET /kv/{{key}}', absent = 404 }}
        write = {{ send = 'PUT /kv/{{key}}', body = '{{value}}' }}"
    );
    fs::write(folder.join("kv.toml"), description)?;
    xtask::files::empty_folder(&folder.join("store"))?;

    let mut run = Command::new(shakedown);
    run.args("run kv.toml --faults none --time-limit 1s --extend 0 --rate 20 --seed 1".split(' '));
    run.current_dir(folder).env("BENCH_TOKEN", "sesame-0123456789");
    seconds(&mut run, case.exit_codes)
}

/// The CPU time of a command that must end with one of the codes.
fn seconds(command: &mut Command, codes: &[i32]) -> anyhow::Result<f64> {
    let before = processor_time_of_children()?;
    let output = command.output()?;
    ensure!(output.status.code().is_some_and(|code| codes.contains(&code)), "{command:?}: {output:?}");
    Ok((processor_time_of_children()? - before).as_secs_f64())
}
