//! `cargo xtask bench images`: the first unpacking of an image compared with `tar -x`, and how much later a node starts from it.
//!
//! Both are measured from the start of shakedown, so they include all that it does for an image before the node runs.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, ensure};

use super::report::{Bound, Report};
use super::{output, system, work_folder};
use xtask::bounded::watched;
use xtask::process::execute;

const UNPACKING_ROUNDS: usize = 5;
const START_ROUNDS: usize = 9;
/// The goal for unpacking, in multiples of the time of `tar -x`.
const MOST_RATIO: f64 = 1.5;
const MOST_DELAY_SECONDS: f64 = 0.1;
const POLL_INTERVAL: Duration = Duration::from_millis(5);

const UNPACKING: &str = "First unpacking";
const START: &str = "Time until the program of a node runs";

/// The forms of the layers: the name of the row and of the archive, and the ending of the layers.
const FORMS: [(&str, &str); 3] = [("plain", "tar"), ("gzip", "tar.gz"), ("zstd", "tar.zst")];
const RUN: &str = "--faults none --net switch --time-limit 1s --extend 0 --out store";

/// The node prints the time, and then becomes the server.
const DESCRIPTION: &str = r#"
name    = "start"
nodes   = 1
port    = 6379
command = ["bash", "-c", "echo started at $EPOCHREALTIME; exec redis-server --protected-mode no --save ''"]
client.redis = { read = "GET {key}", write = "SET {key} {value}" }
"#;

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// Measure this build of shakedown instead of building one
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// The size of the unpacked image
    #[arg(long, default_value_t = 500, value_name = "N")]
    megabytes: u64,
}

struct Bench {
    shakedown: PathBuf,
    /// Has the images, the cache and the runs.
    folder: tempfile::TempDir,
}

pub(crate) fn run(root: &Path, arguments: &Arguments) -> anyhow::Result<()> {
    let work = work_folder(root)?;
    let shakedown = super::given_or_built(arguments.binary.as_deref(), &work)?;
    let bench = Bench { shakedown, folder: tempfile::tempdir_in(&work)? };

    let mut python = bench.command("python3");
    python.arg("-B").arg(root.join("bench/images/build_large.py")).arg(arguments.megabytes.to_string());
    let contents = output(python.env("PYTHONPATH", root.join("examples/images")), |_| {})?;
    fs::write(bench.path("program.toml"), DESCRIPTION)?;
    fs::write(bench.path("image.toml"), format!("image = 'plain.tar'{DESCRIPTION}"))?;

    let method = format!(
        "An image of Redis and of files from `/usr`, with {}. shakedown verifies the SHA-256 digest of each layer, which \
         `tar -x` does not; `sha256sum` of the plain layers shows what that costs on this processor. Files are in the \
         page cache, and are not synced.",
        contents.trim()
    );
    let mut report = Report::new("images", "What an image costs", &method);
    bench.compare_unpacking(&mut report)?;
    bench.compare_starts(&mut report)?;
    report.publish(root)
}

impl Bench {
    fn compare_unpacking(&self, report: &mut Report) -> anyhow::Result<()> {
        for (form, ending) in FORMS {
            for _ in 0..UNPACKING_ROUNDS {
                let script = format!(
                    "mkdir extracted; for layer in layer-*.{ending}; do tar -xf $layer -C extracted; done"
                );
                let tar = self.script_seconds(&script)?;
                let digest = self.script_seconds("sha256sum layer-*.tar > digests")?;
                let (ours, peak_bytes) = self.unpack(form)?;
                execute(self.command("rm").args(["-rf", "extracted", "data"]))?;

                let times = [("shakedown", ours, "s"), ("tar -x", tar, "s"), ("sha256sum", digest, "s")];
                report.add(UNPACKING, form, &times);
                report.add(UNPACKING, form, &[("ratio", ours / tar, "×"), ("peak memory", peak_bytes, "B")]);
            }

            let ratio = report.median(UNPACKING, form, "ratio");
            report.goal(form, "layers, compared with `tar -x`", ratio, "×", Bound::AtMost(MOST_RATIO));
        }
        Ok(())
    }

    fn compare_starts(&self, report: &mut Report) -> anyhow::Result<()> {
        // The first run fills the cache.
        self.start_seconds("image.toml")?;
        execute(&mut self.command("sync"))?;

        for _ in 0..START_ROUNDS {
            let program = self.start_seconds("program.toml")?;
            let image = self.start_seconds("image.toml")?;
            let figures =
                [("program", program, "s"), ("cached image", image, "s"), ("later", image - program, "s")];
            report.add(START, "Redis", &figures);
        }

        let delay = report.median(START, "Redis", "later");
        report.goal(
            "start",
            "from a cached image is later by",
            delay,
            "s",
            Bound::AtMost(MOST_DELAY_SECONDS),
        );
        Ok(())
    }

    /// The seconds until the cache has the image, and the peak memory until then.
    fn unpack(&self, form: &str) -> anyhow::Result<(f64, f64)> {
        // What the previous measurement wrote must not be flushed during this one.
        execute(&mut self.command("sync"))?;
        let mut run = self.run("image.toml");
        run.arg(format!("--image={form}.tar"));

        let start = Instant::now();
        let mut measured = None;
        let output = watched(&mut run, POLL_INTERVAL, &mut |process| {
            if measured.is_none() && self.has_cached_image() {
                let peak_bytes = system::memory(process, |status| status.vmhwm);
                measured =
                    Some((start.elapsed().as_secs_f64(), peak_bytes.map_or(f64::NAN, |bytes| bytes as f64)));
            }
            false
        })?;
        measured.with_context(|| format!("{run:?} unpacked no image: {}", output.stderr))
    }

    fn has_cached_image(&self) -> bool {
        let mut entries = fs::read_dir(self.path("data/shakedown/images")).into_iter().flatten().flatten();
        entries.any(|entry| entry.path().join("root").exists())
    }

    fn start_seconds(&self, description: &str) -> anyhow::Result<f64> {
        let start = SystemTime::UNIX_EPOCH.elapsed()?;
        let mut run = self.run(description);
        let output = watched(&mut run, POLL_INTERVAL, &mut |_| false)?;
        ensure!(output.status.success(), "{run:?}: {}{}", output.stdout, output.stderr);

        let logs = super::output(self.command(&self.shakedown).args(["logs", "store/latest"]), |_| {})?;
        let time = logs.lines().find_map(|line| line.split_once("started at "));
        let (_, time) = time.with_context(|| format!("the node printed no time: {logs}"))?;
        Ok(time.trim().parse::<f64>()? - start.as_secs_f64())
    }

    fn script_seconds(&self, script: &str) -> anyhow::Result<f64> {
        execute(&mut self.command("sync"))?;
        let start = Instant::now();
        execute(self.command("sh").args(["-ec", script]))?;
        Ok(start.elapsed().as_secs_f64())
    }

    fn run(&self, description: &str) -> Command {
        let mut command = self.command(&self.shakedown);
        command.args(["run", description]).args(RUN.split(' '));
        command
    }

    fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = Command::new(program);
        command.current_dir(self.folder.path()).env("XDG_DATA_HOME", self.path("data")).env("LC_ALL", "C");
        command
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }
}
