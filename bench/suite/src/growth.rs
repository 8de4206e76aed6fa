//! `cargo xtask bench growth`: what each command needs for a usual input, and for ten times that.
//!
//! It fails if a shape that is not known to be hard grows too fast. Both figures are of the same run, so their ratio does not depend
//! on the machine.

mod inputs;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::ensure;

use self::inputs::Input::{self, BySession, Generated, Night, Nothing, Run, Table};
use super::checker::{build_porcupine, decides};
use super::report::{Bound, Report};
use super::system::{Usage, usage};
use super::work_folder;

const FACTOR: u64 = 10;
const MOST_CPU_GROWTH: f64 = 20.0;
const MOST_MEMORY_GROWTH: f64 = 12.0;
const LEAST_OVER_PORCUPINE: f64 = 8.0;
const ROUNDS: usize = 3;

const USUAL: &str = "Usual shapes";
const HARD: &str = "Hard shapes";
const REGISTERS: &str = "Registers beside Porcupine";
const TIMES: [&str; 2] = ["CPU", "CPU, tenfold"];
const MEMORIES: [&str; 2] = ["memory", "memory, tenfold"];

/// In a command, `IN` is the input, `OUT` a new path, and `SIZE` the size.
struct Shape {
    name: &'static str,
    input: Input,
    size: u64,
    command: &'static str,
}

const fn shape(name: &'static str, input: Input, size: u64, command: &'static str) -> Shape {
    Shape { name, input, size, command }
}

const CHECK: &str = "check IN --jobs 1";
const MANY_KEYS: Input = Generated("register --keys 1000 --unknown 2");
const VIOLATED: Input = Generated("register --violations 1");

const USUAL_SHAPES: &[Shape] = &[
    shape("registers, many keys", MANY_KEYS, 30_000, CHECK),
    shape("register, one hot key", Generated("register --concurrency 50"), 30_000, CHECK),
    shape("register, 500 clients", Generated("register --concurrency 500 --unknown 1"), 20_000, CHECK),
    shape("register, 30 % unknown", Generated("register --unknown 30"), 20_000, CHECK),
    shape("register, one violation", VIOLATED, 20_000, CHECK),
    shape("sessions, one violation", VIOLATED, 8_000, "check IN --jobs 1 --consistency sessions"),
    shape("sequential", Generated("register --keys 5"), 8_000, "check IN --jobs 1 --consistency sequential"),
    shape("regular", MANY_KEYS, 30_000, "check IN --jobs 1 --consistency regular"),
    shape("cas-register, 5 % unknown", Generated("cas-register --unknown 5"), 8_000, CHECK),
    shape("versioned-register, 15 % unknown", Generated("versioned-register --unknown 15"), 12_000, CHECK),
    shape(
        "versioned-register, a violation",
        Generated("versioned-register --unknown 5 --violations 1"),
        12_000,
        CHECK,
    ),
    shape("mutex, 3 % unknown", Generated("mutex --unknown 3"), 12_000, CHECK),
    shape("mutex, a violation", Generated("mutex --unknown 3 --violations 1"), 5_000, CHECK),
    shape("kv, 4 % unknown", Generated("kv --unknown 4"), 1_500, CHECK),
    shape("kv, a violation", Generated("kv --keys 10 --unknown 2 --violations 1"), 5_000, CHECK),
    shape("kv, one key, a violation", Generated("kv --unknown 3 --violations 1"), 1_000, CHECK),
    shape("set, 5 % unknown", Generated("set --unknown 5"), 20_000, CHECK),
    shape("counter", Generated("counter"), 5_000, CHECK),
    shape("queue, 5 % unknown", Generated("queue --unknown 5"), 20_000, CHECK),
    shape("stack, 2 % unknown", Generated("stack --unknown 2"), 10_000, CHECK),
    shape("append-list, 5 % unknown", Generated("append-list --unknown 5"), 10_000, CHECK),
    shape("list-append, 100 clients", Generated("list-append --concurrency 100 --unknown 2"), 10_000, CHECK),
    shape("list-append, lost updates", Generated("list-append --isolation lost-update"), 10_000, CHECK),
    shape("rw-register, 5 % unknown", Generated("rw-register --unknown 5"), 10_000, CHECK),
    shape("rw-register, listed by session", BySession, 4_000, CHECK),
    shape("a table of operations", Table, 10_000, CHECK),
    shape("`generate`", Nothing, 30_000, "generate --model kv --operations SIZE --out OUT"),
    shape("`export` of a history", MANY_KEYS, 20_000, "export IN --out OUT"),
    shape("`report` of a history", VIOLATED, 10_000, "report IN --out OUT"),
    shape("`check` of a run", Run, 3_000, CHECK),
    shape("`report` of a run", Run, 3_000, "report IN"),
    shape("`logs` of a run", Run, 3_000, "logs IN"),
    shape("`export` of a trace", Run, 3_000, "export IN --format trace --out OUT"),
    shape("`campaign plan`", Nothing, 500, "campaign plan --target raft --seeds SIZE --out OUT"),
    shape("`campaign merge`, each failure another symptom", Night, 400, "campaign merge IN"),
    shape("`compare`", Night, 400, "compare IN IN"),
];

const HARD_TIME: Duration = Duration::from_secs(5);
const CHECK_HARD: &str = "check IN --jobs 1 --check-time-limit 5s";

/// docs/design/checkers.md says why. They have to end within their limit.
const HARD_SHAPES: &[Shape] = &[
    shape("counter, 20 % unknown", Generated("counter --unknown 20"), 1_000, CHECK_HARD),
    shape("kv, 100 clients", Generated("kv --concurrency 100"), 1_000, CHECK_HARD),
    shape(
        "cas-register, a violation beside 10 % unknown",
        Generated("cas-register --unknown 10 --violations 1"),
        3_000,
        CHECK_HARD,
    ),
];

/// Porcupine decides these. Both checkers use all cores.
const REGISTER_SHAPES: &[Shape] = &[
    shape("100 keys, 2 % unknown", Generated("register --keys 100 --unknown 2"), 50_000, "check IN"),
    shape("1,000 keys, 20 clients", Generated("register --keys 1000 --concurrency 20"), 50_000, "check IN"),
    shape("one key, 5 clients", Generated("register --concurrency 5"), 5_000, "check IN"),
];

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// Measure this build of shakedown instead of building one
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
}

pub(crate) fn run(root: &Path, arguments: &Arguments) -> anyhow::Result<()> {
    let work = work_folder(root)?;
    let shakedown = super::given_or_built(arguments.binary.as_deref(), &work)?;
    let method = format!(
        "Each command gets an input of the given size in operations or runs, and one {FACTOR} times as large. The figures are those of the \
         whole process. Histories come from `shakedown generate`, and are checked with one thread, apart from the last table. \
         `unknown` counts the two inputs that were not decided, for hard shapes within 5 s."
    );
    let mut report = Report::new("growth", "How the cost of commands grows", &method);

    let folder = work.join("growth");
    xtask::files::empty_folder(&folder)?;
    for (table, shapes, rounds) in [(USUAL, USUAL_SHAPES, ROUNDS), (HARD, HARD_SHAPES, 1)] {
        for shape in shapes {
            for _ in 0..rounds {
                let [small, large] = [1, FACTOR].map(|factor| shape.measure(&shakedown, factor, &folder));
                add(&mut report, table, shape, [small?, large?]);
            }
        }
    }
    let (porcupine, version) = build_porcupine(root, &work)?;
    report.method += &format!(" Porcupine is {version}.");
    compare(&mut report, &shakedown, &porcupine, &folder)?;
    std::fs::remove_dir_all(&folder)?;

    let [cpu, memory] = [TIMES, MEMORIES].map(|[small, large]| {
        let growth =
            |shape: &Shape| report.median(USUAL, shape.name, large) / report.median(USUAL, shape.name, small);
        USUAL_SHAPES.iter().map(growth).fold(0.0, f64::max)
    });
    report.goal("cpu", "the largest growth of a usual shape", cpu, "×", Bound::AtMost(MOST_CPU_GROWTH));
    report.goal("memory", "the same", memory, "×", Bound::AtMost(MOST_MEMORY_GROWTH));
    report.publish(root)?;

    let is_undecided = |shape: &&Shape| report.median(USUAL, shape.name, "unknown") > 0.0;
    let undecided = Vec::from_iter(USUAL_SHAPES.iter().filter(is_undecided).map(|shape| shape.name));
    ensure!(undecided.is_empty(), "these were not decided: {}", undecided.join("; "));
    ensure!(
        cpu <= MOST_CPU_GROWTH && memory <= MOST_MEMORY_GROWTH,
        "a command grows too fast; see bench/growth.md"
    );
    Ok(())
}

/// Gives Porcupine the hard shapes and the registers.
fn compare(report: &mut Report, shakedown: &Path, porcupine: &Path, folder: &Path) -> anyhow::Result<()> {
    for shape in HARD_SHAPES {
        let mut unknown = 0.0;
        for factor in [1, FACTOR] {
            let input = shape.input.made(shakedown, shape.size * factor, folder)?;
            unknown += f64::from(!decides(porcupine, &input, shape.input.model(), HARD_TIME)?);
        }
        report.add(HARD, shape.name, &[("unknown, Porcupine", unknown, "")]);
    }

    for shape in REGISTER_SHAPES {
        let size = shape.size * FACTOR;
        let input = shape.input.made(shakedown, size, folder)?;
        for _ in 0..ROUNDS {
            let ours = shape.measure(shakedown, FACTOR, folder)?;
            let theirs =
                usage(Command::new(porcupine).arg(&input).args([shape.input.model(), "60", "8000000000"]))?;
            ensure!(ours.code == 0 && theirs.code == 0, "a checker has failed on {}", shape.name);

            let figures = [
                ("size", size as f64, ""),
                ("CPU", ours.seconds, "s"),
                ("CPU, Porcupine", theirs.seconds, "s"),
                ("ratio", theirs.seconds / ours.seconds, "×"),
            ];
            report.add(REGISTERS, shape.name, &figures);
        }
    }

    let ratios = REGISTER_SHAPES.iter().map(|shape| report.median(REGISTERS, shape.name, "ratio"));
    let least = ratios.fold(f64::INFINITY, f64::min);
    report.goal(
        "porcupine",
        "its CPU time over ours, at least",
        least,
        "×",
        Bound::AtLeast(LEAST_OVER_PORCUPINE),
    );
    Ok(())
}

fn add(report: &mut Report, table: &str, shape: &Shape, [small, large]: [Usage; 2]) {
    let unknown = [&small, &large]
        .into_iter()
        .filter(|one| shape.command.starts_with("check") && one.code == 3)
        .count();
    let figures = [
        ("size", shape.size as f64, ""),
        (TIMES[0], small.seconds, "s"),
        (TIMES[1], large.seconds, "s"),
        ("growth", large.seconds / small.seconds, "×"),
        (MEMORIES[0], small.bytes, "B"),
        (MEMORIES[1], large.bytes, "B"),
        ("unknown", unknown as f64, ""),
    ];
    report.add(table, shape.name, &figures);
}

impl Shape {
    fn measure(&self, shakedown: &Path, factor: u64, folder: &Path) -> anyhow::Result<Usage> {
        let size = self.size * factor;
        let input = self.input.made(shakedown, size, folder)?;
        let out = tempfile::tempdir_in(folder)?;

        let mut command = Command::new(shakedown);
        for word in self.command.split(' ') {
            match word {
                "IN" => command.arg(&input),
                "OUT" => command.arg(out.path().join("out")),
                "SIZE" => command.arg(size.to_string()),
                word => command.arg(word),
            };
        }

        let used = usage(&mut command)?;
        ensure!(matches!(used.code, 0 | 1 | 3), "{command:?} has ended with {}", used.code);
        Ok(used)
    }
}
