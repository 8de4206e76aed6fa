//! The histories that are measured: generated ones, made just before they are needed and deleted after, and files that the user
//! names.
//!
//! The name of a generated history says everything about it: `kv-c10-n10k-k100-u2-v1` has 10 clients, 10,000 operations, 100
//! keys, 2 % unknown outcomes and 1 violation. There is not the full product of these dimensions, which would take days, but every
//! value of every dimension, the histories that the goals speak of, and some that are hard for either checker: one key with many
//! clients, unknown outcomes that accumulate, values that repeat.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, bail};
use history::HistoryReader;

use super::{Arguments, Verdict};

/// The histories of `--quick`.
const SMALL: [&str; 13] = [
    "register-c5-n1k-k1-u0-v0",
    "register-c5-n1k-k1-u2-v1",
    "register-c10-n100k-k100-u2-v0",
    "cas-register-c5-n1k-k1-u0-v0",
    "cas-register-c10-n1k-k1-u2-v0",
    "cas-register-c20-n10k-k100-u2-v0",
    "kv-c5-n1k-k1-u0-v0",
    "kv-c10-n10k-k100-u2-v1",
    "queue-c20-n10k-k100-u0-v1",
    "set-c5-n1k-k1-u0-v0",
    "set-c10-n100k-k100-u5-v1",
    "append-list-c5-n1k-k1-u0-v0",
    "append-list-c10-n10k-k100-u0-v1",
];

const OTHERS: [&str; 45] = [
    "register-c20-n1k-k1-u0-v0",
    "register-c5-n10k-k1-u0-v0",
    "register-c10-n10k-k1-u0-v1",
    "register-c50-n10k-k1-u5-v0",
    "register-c5-n100k-k1-u0-v0",
    "register-c20-n1M-k100-u2-v0",
    "register-c50-n1M-k10k-u5-v1",
    "register-c20-n1M-k1-u0-v0",
    "register-c50-n1M-k1-u2-v1",
    "cas-register-c5-n1k-k1-u2-v1",
    "cas-register-c20-n1k-k1-u0-v1",
    "cas-register-c5-n10k-k1-u0-v0",
    "cas-register-c10-n10k-k1-u0-v1",
    "cas-register-c50-n10k-k1-u0-v0",
    "cas-register-c5-n100k-k1-u0-v0",
    "cas-register-c10-n100k-k100-u5-v1",
    "cas-register-c5-n100k-k1-u5-v0",
    "cas-register-c20-n100k-k1-u5-v0",
    "cas-register-c50-n1M-k10k-u2-v0",
    "cas-register-c20-n1M-k1-u0-v0",
    "kv-c20-n1k-k1-u0-v0",
    "kv-c5-n10k-k1-u2-v0",
    "kv-c10-n100k-k1-u0-v0",
    "kv-c50-n100k-k100-u0-v0",
    "kv-c50-n100k-k10k-u5-v1",
    "kv-c20-n1M-k1-u0-v0",
    "kv-c10-n1M-k10k-u2-v0",
    "queue-c5-n1k-k1-u0-v0",
    "queue-c5-n1k-k1-u0-v1",
    "queue-c5-n10k-k1-u0-v0",
    "queue-c10-n10k-k1-u2-v0",
    "queue-c20-n100k-k1-u5-v0",
    "queue-c50-n100k-k10k-u0-v0",
    "queue-c20-n1M-k1-u0-v0",
    "queue-c50-n1M-k100-u0-v1",
    "unordered-queue-c10-n10k-k1-u0-v0",
    "unordered-queue-c20-n1M-k1-u2-v1",
    "set-c50-n1k-k1-u5-v0",
    "set-c10-n10k-k1-u2-v1",
    "set-c20-n1M-k1-u0-v0",
    "set-c50-n1M-k10k-u2-v1",
    "append-list-c20-n1k-k1-u0-v0",
    "append-list-c5-n10k-k1-u2-v0",
    "append-list-c50-n100k-k1-u5-v1",
    "append-list-c10-n1M-k10k-u0-v0",
];

/// Every generated history begins from this seed.
const SEED: &str = "42";

/// One history to be measured.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Subject {
    pub(crate) name: String,
    pub(crate) model: String,
    pub(crate) path: PathBuf,
    /// Files of the user are not.
    is_generated: bool,
}

/// Everything that a command line asks for, generated histories first.
pub(crate) fn selected(arguments: &Arguments, work: &Path) -> anyhow::Result<Vec<Subject>> {
    let Arguments { quick, only, files, model, .. } = arguments;
    let names = SMALL.iter().chain(OTHERS.iter().filter(|_| !quick));
    let names = names.filter(|name| only.as_ref().is_none_or(|part| name.contains(part.as_str())));
    let mut subjects: Vec<Subject> = names.map(|name| generated(name, work)).collect();
    for file in files {
        subjects.push(given(file, model.as_deref())?);
    }
    if subjects.is_empty() {
        bail!("no history is selected; there are:\n  {}", [&SMALL[..], &OTHERS].concat().join("\n  "));
    }
    Ok(subjects)
}

fn generated(name: &str, work: &Path) -> Subject {
    let model = name.rsplitn(6, '-').last().unwrap_or(name).to_owned();
    Subject { name: name.to_owned(), model, path: work.join(format!("{name}.jsonl")), is_generated: true }
}

fn given(file: &Path, model: Option<&str>) -> anyhow::Result<Subject> {
    let reader = HistoryReader::open(file)?;
    let named = reader.header().map(|header| header.workload.clone());
    let model = named.or_else(|| model.map(str::to_owned)).with_context(|| {
        format!("{} does not say what it is a history of; say it with --model", file.display())
    })?;
    Ok(Subject { name: file.display().to_string(), model, path: file.to_owned(), is_generated: false })
}

impl Subject {
    /// The verdict that the generator built in.
    pub(crate) fn expected(&self) -> Option<Verdict> {
        let verdict = if self.name.ends_with("-v0") { Verdict::Ok } else { Verdict::Illegal };
        self.is_generated.then_some(verdict)
    }

    /// What our checker is meant to need at most: column, value and unit.
    pub(crate) fn goals(&self) -> Vec<(&'static str, f64, &'static str)> {
        let has = |part: &str| self.is_generated && self.name.contains(part);
        match self.model.as_str() {
            "register" | "kv" | "set" | "queue" if has("-n1M-") => {
                vec![("check", 1.0, "s"), ("memory", (256 << 20) as f64, "B")]
            }
            "cas-register" if has("-c20-n1M-") || has("-n100k-") && has("-u5-") => {
                vec![("check", 10.0, "s")]
            }
            _ => Vec::new(),
        }
    }

    /// Writes the history, unless it is the user's own.
    pub(crate) fn prepare(&self, generator: &[String]) -> anyhow::Result<()> {
        if !self.is_generated {
            return Ok(());
        }
        let (program, first) = generator.split_first().context("--generator needs a command")?;
        let mut command = Command::new(program);
        command.args(first).args(["--model", &self.model, "--seed", SEED]).args(options(&self.name));
        let output = crate::output(command.arg("--out").arg(&self.path), |_| {});
        output.map(drop).with_context(|| format!("cannot generate {}", self.name))
    }

    /// Deletes the history, unless it is the user's own.
    pub(crate) fn discard(&self) -> anyhow::Result<()> {
        if self.is_generated {
            fs::remove_file(&self.path).with_context(|| self.path.display().to_string())?;
        }
        Ok(())
    }
}

/// The options of the generator that the name of a history stands for.
fn options(name: &str) -> impl Iterator<Item = String> {
    let options = ["--violations", "--unknown", "--keys", "--operations", "--concurrency"];
    options.into_iter().zip(name.rsplit('-')).flat_map(|(option, part)| {
        // A letter for the dimension comes first.
        let number = part[1..].replace('k', "000").replace('M', "000000");
        [option.to_owned(), number]
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn names(only: &str, quick: bool) -> anyhow::Result<Vec<String>> {
        let arguments = Arguments { only: Some(only.to_owned()), quick, ..Arguments::default() };
        let subjects = selected(&arguments, Path::new("w"))?;
        Ok(subjects.into_iter().map(|subject| subject.name).collect())
    }

    #[test]
    fn quick_and_only_both_have_to_match() {
        assert_eq!(names("queue-c5-n1k", false).unwrap(), ["queue-c5-n1k-k1-u0-v0", "queue-c5-n1k-k1-u0-v1"]);
        assert_eq!(names("cas-register-c5", true).unwrap(), ["cas-register-c5-n1k-k1-u0-v0"]);
        let error = names("abacus", false).unwrap_err().to_string();
        assert!(error.contains("no history is selected") && error.contains("kv-c5-n1k-k1-u0-v0"), "{error}");
    }

    #[test]
    fn every_value_of_every_dimension_occurs() {
        let names: BTreeSet<&str> = SMALL.iter().chain(&OTHERS).copied().collect();
        assert_eq!(names.len(), SMALL.len() + OTHERS.len(), "no name occurs twice");
        let parts: BTreeSet<&str> = names.iter().flat_map(|name| name.rsplitn(6, '-')).collect();
        let models = ["append-list", "cas-register", "kv", "queue", "register", "set", "unordered-queue"];
        let numbers = "c5 c10 c20 c50 n1k n10k n100k n1M k1 k100 k10k u0 u2 u5 v0 v1".split(' ');
        assert_eq!(parts, models.into_iter().chain(numbers).collect());
    }

    #[test]
    fn goals_and_verdicts_follow_from_the_name() {
        let subject = |name| generated(name, Path::new("w"));
        assert_eq!(subject("register-c50-n1M-k1-u2-v1").expected(), Some(Verdict::Illegal));
        let goals = |model: &str| {
            let names = SMALL.iter().chain(&OTHERS).filter(|name| subject(name).model == model);
            names.flat_map(|name| subject(name).goals()).count()
        };
        let models = ["register", "kv", "set", "queue", "cas-register", "append-list"];
        assert_eq!(models.map(goals), [8, 4, 4, 4, 4, 0]);
    }

    #[test]
    fn model_of_a_file_is_its_header_or_the_users_word() {
        let dir = tempfile::tempdir().unwrap();
        let (with, without) = (dir.path().join("with.jsonl"), dir.path().join("without.jsonl"));
        let header = r#"{"shakedown_history":1,"claim":"linearizable","workload":"kv","clock":"simulated"}"#;
        fs::write(&with, format!("{header}\n")).unwrap();
        fs::write(&without, "").unwrap();
        assert_eq!(given(&with, Some("queue")).unwrap().model, "kv");
        assert_eq!(given(&without, Some("queue")).unwrap().model, "queue");
        assert!(given(&without, None).unwrap_err().to_string().contains("--model"));
        given(&with, None).unwrap().discard().unwrap();
        assert!(with.exists(), "files of the user are never deleted");
    }

    #[test]
    fn generator_gets_what_the_name_says_and_its_failure_is_quoted() {
        let dir = tempfile::tempdir().unwrap();
        let subject = generated("cas-register-c50-n1M-k10k-u2-v0", dir.path());
        let command = |script: &str| ["sh", "-c", script, "generator"].map(str::to_owned).to_vec();
        let script = r#"while [ "$1" != --out ]; do line="$line $1"; shift; done; echo $line > "$2""#;
        subject.prepare(&command(script)).unwrap();
        assert_eq!(
            fs::read_to_string(&subject.path).unwrap().trim(),
            "--model cas-register --seed 42 --violations 0 --unknown 2 --keys 10000 --operations 1000000 \
             --concurrency 50"
        );
        subject.discard().unwrap();
        assert!(!subject.path.exists());
        let error = format!("{:#}", subject.prepare(&command("echo no such model >&2; exit 2")).unwrap_err());
        assert!(error.contains(&subject.name) && error.contains("no such model"), "{error}");
    }
}
