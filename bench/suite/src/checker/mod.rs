//! `cargo xtask bench checker`: our checker and Porcupine judge the same histories.
//!
//! Each checker runs on each history as a process of its own, in turn with the other, under the same limits; reading is
//! timed apart from checking, and peak memory is that of the process. A verdict that contradicts the other checker or the
//! generator ends the run with an error that names the history and keeps its file. Without Go on the machine ours is
//! measured alone. It does not measure how good explanations are.
//!
//! Start reading at [`run`]; Porcupine is called by the Go program in `bench/porcupine/`.

mod histories;

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use checker::{Budget, CheckOutcome, Spec};
use history::read_history;
use serde::{Deserialize, Serialize};

use super::report::{Bound, Report, median};
use super::system::{memory, version};
use super::work_folder;
use histories::Subject;
use xtask::bounded::watched;

/// What either checker may spend on one history: time without reading, and resident memory of the process.
const LIMITS: Budget = Budget { time: Duration::from_secs(60), memory_bytes: 8 << 30, progress: None };

/// Histories count for the goal of reading and checking if Porcupine needs longer for them, in seconds.
const WHOLE_SECONDS: f64 = 0.05;

/// How often a checker judges a history that it decides fast, and what is fast, in seconds of checking.
const ROUNDS: usize = 3;
const FAST_SECONDS: f64 = 1.0;

/// The models whose histories need the general search.
const SEARCHED_MODELS: [&str; 2] = ["kv", "cas-register"];

const CHECKERS: [&str; 2] = ["shakedown", "Porcupine"];

const HISTORIES: &str = "Histories";
const SUMS: &str = "Histories that both decided";

/// How often a process is looked at. At several GiB a second, memory overshoots its limit by a few per cent.
const WATCH_INTERVAL: Duration = Duration::from_millis(10);
/// What it may need for reading its history, beside the time limit for checking.
const READING_LIMIT: Duration = Duration::from_secs(120);
/// How long a check that ends sooner is repeated.
const REPEAT_UNTIL: Duration = Duration::from_millis(50);

/// The word after which this program judges one history with our checker, as a child of itself.
pub(crate) const CHILD: &str = "bench-child";

#[derive(Debug, Default, PartialEq, Eq, clap::Args)]
pub(crate) struct Arguments {
    /// Only the dozen small histories, which take two minutes
    #[arg(long)]
    quick: bool,
    /// Only the generated histories whose name contains this; files are always measured
    #[arg(long, value_name = "SUBSTRING")]
    only: Option<String>,
    /// The command that writes a history, instead of `shakedown generate` of this checkout
    #[arg(long, value_name = "COMMAND")]
    generator: Option<String>,
    /// The model of the files, where they do not name it
    #[arg(long)]
    model: Option<String>,
    /// Histories to measure
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
}

/// Runs the benchmark. What is wrong with a history does not keep the others from being measured.
pub(crate) fn run(root: &Path, arguments: &Arguments) -> anyhow::Result<()> {
    let work = work_folder(root)?;
    let subjects = histories::selected(arguments, &work)?;

    let generator: Vec<String> = match &arguments.generator {
        Some(command) => command.split_whitespace().map(str::to_owned).collect(),
        None => vec![xtask::cargo::build(&work)?.display().to_string(), "generate".to_owned()],
    };
    let mut programs = vec![(env::current_exe()?, vec![CHILD])];
    let peer = match go_version() {
        Some(go) => {
            let (porcupine, version) = build_porcupine(root, &work)?;
            programs.push((porcupine, Vec::new()));
            format!("beside {version}, {go}")
        }
        None => "alone: Go was not found on this machine (install golang-go)".to_owned(),
    };
    let method = format!(
        "shakedown is measured {peer}. Limits for each checker: {} s of checking, {} GiB of resident memory. One that has no time did \
         not decide the history. Ratios are Porcupine's time over shakedown's.",
        LIMITS.time.as_secs(),
        LIMITS.memory_bytes >> 30
    );
    let mut report = Report::new("checker", "The checker, measured", &method);
    let mut complaints = Vec::new();
    for subject in &subjects {
        subject.prepare(&generator)?;
        let wrong = measure(&mut report, subject, programs.len(), |checker| {
            let (program, words) = &programs[checker];
            ask(Command::new(program).args(words), &subject.path, &subject.model, &LIMITS)
        })?;
        if wrong.is_empty() {
            subject.discard()?;
        }
        complaints.extend(wrong);
    }
    compare(&mut report, &subjects);
    report.publish(root)?;
    ensure!(complaints.is_empty(), "something is wrong:\n{}", complaints.join("\n"));
    Ok(())
}

/// Judges one history with our checker and prints the answer.
pub(crate) fn child(words: &[String]) -> anyhow::Result<()> {
    let [file, model, seconds, bytes] = words else { bail!("usage: {CHILD} FILE MODEL SECONDS BYTES") };
    let time = Duration::from_secs(seconds.parse()?);
    let budget = Budget { time, memory_bytes: bytes.parse()?, progress: None };
    println!("{}", serde_json::to_string(&check(Path::new(file), model, &budget)?)?);
    Ok(())
}

/// Lets the checkers judge a history in turn, so that whatever else the machine does meets both; those that are slow or give up
/// only once. Returns what must not be: checkers that fail, that contradict the generator or each other, or that read different
/// operations.
fn measure(
    report: &mut Report,
    subject: &Subject,
    checkers: usize,
    mut ask: impl FnMut(usize) -> anyhow::Result<Answer>,
) -> anyhow::Result<Vec<String>> {
    let (mut answers, mut complaints) = (Vec::<Answer>::new(), Vec::new());
    // The first answers of all checkers come first.
    for turn in 0..ROUNDS * checkers {
        let (checker, name) = (turn % checkers, CHECKERS[turn % checkers]);
        let is_fast = |first: &Answer| first.is_definite() && first.check_seconds < FAST_SECONDS;
        if !answers.get(checker).is_none_or(is_fast) {
            continue;
        }
        let answer = ask(checker)?;
        let decided = |figure: f64| if answer.is_definite() { figure } else { f64::NAN };
        let figures = [
            ("operations".to_owned(), decided(answer.operations as f64), ""),
            (format!("{name}: check"), decided(answer.check_seconds), "s"),
            (format!("{name}: with reading"), decided(answer.parse_seconds + answer.check_seconds), "s"),
            (format!("{name}: memory"), answer.peak_bytes as f64, "B"),
        ];
        report.add(HISTORIES, &subject.name, &figures);
        if turn == 0 && !answer.is_definite() {
            report.method += &format!("\n\nshakedown does not decide {}: {}.", subject.name, answer.note);
        }
        if let Some(complaint) = complaint(&answer, subject.expected(), answers.first()) {
            println!("  wrong: {name} {complaint}");
            complaints.push(format!("{name} {complaint}; the history is {}", subject.path.display()));
        }
        answers.push(answer);
    }
    Ok(complaints)
}

/// What is wrong with an answer, beside what the generator built in and the first answer of our checker.
fn complaint(answer: &Answer, expected: Option<Verdict>, ours: Option<&Answer>) -> Option<String> {
    let ours = ours.filter(|ours| ours.is_definite() && answer.is_definite());
    let expected = expected.or(ours.map(|ours| ours.verdict));
    match (expected, ours) {
        _ if answer.verdict == Verdict::Failed => Some(format!("failed: {}", answer.note)),
        (Some(expected), _) if answer.is_definite() && answer.verdict != expected => {
            Some(format!("says {:?}, not {expected:?}", answer.verdict))
        }
        (_, Some(Answer { operations, .. })) if answer.operations != *operations => {
            Some(format!("reads {} operations, not {operations}", answer.operations))
        }
        _ => None,
    }
}

/// Compares the times of histories that both decided, and the figures with the goals.
fn compare(report: &mut Report, subjects: &[Subject]) {
    for (column, least_seconds) in [("check", 0.0), ("with reading", WHOLE_SECONDS)] {
        let (mut sums, mut ratios) = ([0.0, 0.0], Vec::new());
        for Subject { name, .. } in subjects {
            let times =
                CHECKERS.map(|checker| report.median(HISTORIES, name, &format!("{checker}: {column}")));
            let ratio = times[1] / times[0];
            report.add(HISTORIES, name, &[(format!("ratio: {column}"), ratio, "")]);
            if ratio.is_finite() && times[1] > least_seconds {
                sums = [sums[0] + times[0], sums[1] + times[1]];
                ratios.push(ratio);
            }
        }
        let mean = (ratios.iter().copied().map(f64::ln).sum::<f64>() / ratios.len() as f64).exp();
        let figures = [
            ("histories", ratios.len() as f64, ""),
            (CHECKERS[0], sums[0], "s"),
            (CHECKERS[1], sums[1], "s"),
            ("median ratio", median(&ratios), ""),
            ("mean ratio", mean, ""),
            ("least ratio", ratios.into_iter().fold(f64::NAN, f64::min), ""),
        ];
        report.add(SUMS, column, &figures);
    }
    for (name, column, figure, least) in [
        ("median_ratio", "check", "median ratio", 12.0),
        ("min_ratio", "check", "least ratio", 1.0),
        ("min_whole_ratio", "with reading", "least ratio", 5.0),
    ] {
        let value = report.median(SUMS, column, figure);
        report.goal(name, &format!("{figure}, {column}"), value, "", Bound::AtLeast(least));
    }

    let searched = subjects.iter().filter(|subject| SEARCHED_MODELS.contains(&subject.model.as_str()));
    let ratios = searched.map(|subject| report.median(HISTORIES, &subject.name, "ratio: check"));
    let least = ratios.fold(f64::NAN, f64::min);
    report.goal(
        "min_search_ratio",
        "least ratio, check of kv and cas-register",
        least,
        "",
        Bound::AtLeast(3.0),
    );

    for subject in subjects {
        for (column, most, unit) in subject.goals() {
            let value = report.median(HISTORIES, &subject.name, &format!("shakedown: {column}"));
            let name = format!("{}/{column}", subject.name);
            report.goal(&name, "by shakedown", value, unit, Bound::AtMost(most));
        }
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Verdict {
    /// The history is linearizable.
    Ok,
    /// It is not.
    Illegal,
    /// The checker gave up, was stopped at a limit, or has no such model, as the note says.
    #[default]
    #[serde(alias = "unsupported")]
    Unknown,
    /// Its process failed, as the note says.
    Failed,
}

/// The answer of one checker, with what it cost. What is 0 was not measured.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
struct Answer {
    verdict: Verdict,
    /// The operations of the file, also those that need no checking.
    operations: u64,
    parse_seconds: f64,
    check_seconds: f64,
    /// The peak of resident memory, reading included.
    peak_bytes: u64,
    #[serde(default)]
    note: String,
}

impl Answer {
    /// Whether it says something of the history.
    fn is_definite(&self) -> bool {
        matches!(self.verdict, Verdict::Ok | Verdict::Illegal)
    }
}

/// Whether a checker decides a history in this time.
pub(crate) fn decides(program: &Path, file: &Path, model: &str, time: Duration) -> anyhow::Result<bool> {
    let answer = ask(&mut Command::new(program), file, model, &Budget { time, ..LIMITS })?;
    ensure!(answer.verdict != Verdict::Failed, "{}: {}", program.display(), answer.note);
    Ok(answer.is_definite())
}

/// Runs `program` with `FILE MODEL SECONDS BYTES` after its own arguments.
fn ask(program: &mut Command, file: &Path, model: &str, limits: &Budget) -> anyhow::Result<Answer> {
    let (seconds, bytes) = (limits.time.as_secs(), limits.memory_bytes);
    program.arg(file).arg(model).arg(seconds.to_string()).arg(bytes.to_string());
    let deadline = Instant::now() + READING_LIMIT + limits.time;
    let mut peak_bytes = 0;
    let output = watched(program, WATCH_INTERVAL, &mut |process| {
        // A process that has just ended has no memory; its answer contains the peak.
        peak_bytes = memory(process, |status| status.vmhwm).unwrap_or(peak_bytes);
        peak_bytes > bytes || Instant::now() > deadline
    })?;
    if output.is_stopped {
        let note = format!("stopped after {seconds} s or at {} GiB", bytes >> 30);
        return Ok(Answer { peak_bytes, note, ..Answer::default() });
    }
    match serde_json::from_str(&output.stdout) {
        Ok(answer) if output.status.success() => Ok(answer),
        _ => {
            let note = format!("{}: {}", output.status, output.stderr.lines().next().unwrap_or_default());
            Ok(Answer { verdict: Verdict::Failed, note, ..Answer::default() })
        }
    }
}

/// Reads a history and judges it with our checker, repeatedly when that is fast; the least time counts.
fn check(path: &Path, model: &str, budget: &Budget) -> anyhow::Result<Answer> {
    let Ok(spec) = model.parse::<Spec>() else {
        return Ok(Answer { note: format!("no model {model}"), ..Answer::default() });
    };
    let start = Instant::now();
    let (history, _torn) = read_history(path)?;
    let parse_seconds = start.elapsed().as_secs_f64();
    let judge = || {
        let start = Instant::now();
        (checker::linearizable(spec, &history, budget), start.elapsed())
    };
    let (finding, mut least) = judge();
    let peak_bytes = memory(std::process::id(), |status| status.vmhwm)?;
    let mut spent = least;
    while spent < REPEAT_UNTIL {
        let (_, took) = judge();
        (spent, least) = (spent + took, least.min(took));
    }
    let result = finding.with_context(|| path.display().to_string())?.result;
    let verdict = match result.outcome {
        CheckOutcome::Valid => Verdict::Ok,
        CheckOutcome::Violation => Verdict::Illegal,
        CheckOutcome::Unknown => Verdict::Unknown,
    };
    let (operations, note) = (history.operations.len() as u64, result.note.unwrap_or_default());
    Ok(Answer { verdict, operations, parse_seconds, check_seconds: least.as_secs_f64(), peak_bytes, note })
}

/// The Go compiler of this machine, if there is one.
fn go_version() -> Option<String> {
    version(Command::new("go").arg("version"))
}

/// Builds the Go program into `work`, an absolute path, and says which version of Porcupine it pins. Go fetches that when it is
/// not there yet.
pub(crate) fn build_porcupine(root: &Path, work: &Path) -> anyhow::Result<(PathBuf, String)> {
    let program = work.join("porcupine");
    xtask::process::execute(go(root, "build").arg("-o").arg(&program).arg("."))?;
    let version = version(go(root, "list").args(["-m", "github.com/anishathalye/porcupine"]));
    Ok((program, version.context("bench/porcupine/go.mod does not name a version")?))
}

fn go(root: &Path, verb: &str) -> Command {
    let mut command = Command::new("go");
    command.args([verb, "-mod=readonly"]).current_dir(root.join("bench/porcupine"));
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(verdict: Verdict, check_seconds: f64) -> Answer {
        Answer { verdict, operations: 7, parse_seconds: 0.5, check_seconds, ..Answer::default() }
    }

    #[test]
    fn ratios_are_of_medians_and_of_histories_that_both_decided() {
        let arguments = Arguments { only: Some("n1M".to_owned()), ..Arguments::default() };
        let subjects = histories::selected(&arguments, Path::new("w")).unwrap();
        let mut report = Report::new("c", "C", "");
        let answers = [
            [answer(Verdict::Ok, 0.01), answer(Verdict::Ok, 2.0)],
            [answer(Verdict::Ok, 0.03), answer(Verdict::Ok, 0.06)],
            [answer(Verdict::Ok, 5.0), answer(Verdict::Unknown, 60.0)],
            [answer(Verdict::Unknown, 60.0), answer(Verdict::Ok, 7.0)],
        ];
        let mut turns = String::new();
        for (subject, answers) in subjects.iter().zip(&answers) {
            let ask = |checker: usize| {
                turns += ["a", "b"][checker];
                Ok(answers[checker].clone())
            };
            measure(&mut report, subject, 2, ask).unwrap();
            turns += " ";
        }
        assert_eq!(turns, "abaa ababab ab ab ", "those that are slow or give up are asked once");
        compare(&mut report, &subjects);
        let sums = |column| report.median(SUMS, "check", column);
        assert_eq!((sums("histories"), sums("least ratio")), (2.0, 2.0));
        assert!((sums("median ratio") - 200.0).abs() < 1e-9 && (sums("mean ratio") - 20.0).abs() < 1e-9);
        let whole = report.median(HISTORIES, &subjects[0].name, "ratio: with reading");
        assert!((whole - 2.5 / 0.51).abs() < 1e-9);
        assert!(report.median(HISTORIES, &subjects[2].name, "ratio: check").is_nan());
    }

    #[test]
    fn goal_of_the_search_leaves_out_other_models() {
        let arguments = Arguments { only: Some("c5-n1k-k1-u0-v0".to_owned()), ..Arguments::default() };
        let subjects = histories::selected(&arguments, Path::new("w")).unwrap();
        let mut report = Report::new("c", "C", "");
        for subject in &subjects {
            let porcupine = match subject.model.as_str() {
                "kv" => 5.0,
                "cas-register" => 4.0,
                _ => 2.0,
            };
            measure(&mut report, subject, 2, |checker| Ok(answer(Verdict::Ok, [1.0, porcupine][checker])))
                .unwrap();
        }

        compare(&mut report, &subjects);
        assert!(report.goals().contains("cas-register | 4 | at least 3 | met |"), "{}", report.goals());
    }

    #[test]
    fn wrong_answers_are_complaints() {
        let (ok, illegal) = (answer(Verdict::Ok, 1.0), answer(Verdict::Illegal, 1.0));
        let beside =
            |answer: &Answer, expected, ours| complaint(answer, expected, Some(ours)).unwrap_or_default();
        let complaint = |answer: &Answer| beside(answer, Some(Verdict::Ok), &ok);
        assert_eq!([complaint(&ok), complaint(&answer(Verdict::Unknown, 60.0))], ["", ""]);
        assert_eq!(complaint(&illegal), "says Illegal, not Ok");
        assert_eq!(beside(&illegal, Some(Verdict::Illegal), &ok), "", "the generator knows it");
        assert_eq!(beside(&illegal, None, &ok), "says Illegal, not Ok", "without a generator ours counts");
        assert_eq!(complaint(&Answer { operations: 6, ..ok.clone() }), "reads 6 operations, not 7");
        assert_eq!(complaint(&answer(Verdict::Failed, 0.0)), "failed: ");
    }

    /// An answer of the shell, whose `$0` is the history and `$1` the model.
    fn shell(script: &str, memory_bytes: u64) -> Answer {
        let limits = Budget { memory_bytes, ..Budget::default() };
        ask(Command::new("sh").args(["-c", script]), Path::new("/a history"), "kv", &limits).unwrap()
    }

    #[test]
    fn line_of_a_process_is_its_answer() {
        let line = r#"{"verdict":"unsupported","operations":3,"parse_seconds":0.25,"check_seconds":1e-05,"repetitions":7,
            "peak_bytes":5,"note":"'"$0 $1 $2 $3"'"}"#;
        let answer = shell(&format!("echo '{line}'"), 1 << 30);
        assert_eq!((answer.verdict, answer.operations, answer.peak_bytes), (Verdict::Unknown, 3, 5));
        assert_eq!((answer.parse_seconds, answer.check_seconds), (0.25, 1e-5));
        assert_eq!(answer.note, "/a history kv 60 1073741824");
    }

    #[test]
    fn process_that_fails_is_quoted() {
        let answer = shell("echo no such file >&2; exit 3", 1 << 30);
        assert_eq!((answer.verdict, answer.note.as_str()), (Verdict::Failed, "exit status: 3: no such file"));
        assert_eq!(shell("echo nonsense", 1 << 30).verdict, Verdict::Failed);
    }

    #[test]
    fn process_that_needs_too_much_memory_is_stopped() {
        let answer = shell("exec sleep 600", 64 << 10);
        assert!(answer.verdict == Verdict::Unknown && answer.peak_bytes > 64 << 10, "{answer:?}");
    }

    #[test]
    fn our_checker_judges_and_measures() {
        let judge = |model, observed| {
            let text = format!(
                r#"{{"index":0,"time":10,"type":"invoke","process":1,"f":"write","value":5}}
{{"index":1,"time":20,"type":"ok","process":1,"f":"write"}}
{{"index":2,"time":30,"type":"invoke","process":2,"f":"read"}}
{{"index":3,"time":40,"type":"ok","process":2,"f":"read","value":{observed}}}
"#
            );
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(file.path(), text).unwrap();
            check(file.path(), model, &Budget::default()).unwrap()
        };
        let valid = judge("register", 5);
        assert_eq!((valid.verdict, valid.operations), (Verdict::Ok, 2));
        assert!(valid.check_seconds > 0.0 && valid.check_seconds < 10.0 && valid.peak_bytes > 0);
        assert_eq!(judge("register", 6).verdict, Verdict::Illegal);
        assert_eq!(judge("abacus", 5), Answer { note: "no model abacus".to_owned(), ..Answer::default() });
    }
}
