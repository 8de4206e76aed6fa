//! `shakedown generate`: readable histories, and the same bytes for the same arguments.

use std::path::Path;
use std::process::Output;

use crate::common::{said, shakedown, typed};
use checker::simulation::SimulatedModel;
use history::{HistoryReader, read_history};

/// Runs `shakedown generate` with these arguments.
fn generate(dir: &Path, arguments: &str) -> Output {
    typed(dir, &format!("generate {arguments}"))
}

/// Generates successfully; returns what was said.
fn generated(dir: &Path, arguments: &str) -> String {
    let output = generate(dir, arguments);
    assert_eq!(output.status.code(), Some(0), "{arguments}: {}", said(&output));
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn history_of_every_model_is_readable() {
    let dir = tempfile::tempdir().unwrap();
    for model in SimulatedModel::ALL {
        let arguments = format!("--model {model} --operations 500 --unknown 5 --keys 2 --out h.jsonl");
        let words = generated(dir.path(), &arguments);
        assert!(words.contains(&format!("{model}: 500 operations")), "{words}");
        let path = dir.path().join("h.jsonl");
        let header = HistoryReader::open(&path).unwrap().header().cloned().unwrap();
        let claim = if model.has_transactions() { "strict-serializable" } else { "linearizable" };
        assert_eq!((header.workload.as_str(), header.claim.as_str()), (model.name(), claim));
        let (_history, torn) = read_history(&path).unwrap();
        assert_eq!(torn, None, "{model}");
        let lines = std::fs::read_to_string(&path).unwrap().lines().count();
        assert_eq!(lines, 1001, "{model}: a header, and two events of each operation");
    }
}

#[test]
fn same_arguments_give_the_same_bytes_in_files_and_on_stdout() {
    let dir = tempfile::tempdir().unwrap();
    let generate = |out: &str, seed: u64| {
        let arguments = format!("--model kv --operations 300 --violations 1 --seed {seed} --out {out}");
        generate(dir.path(), &arguments).stdout
    };
    let read = |name: &str| std::fs::read(dir.path().join(name)).unwrap();
    generate("a.jsonl", 3);
    generate("b.jsonl", 3);
    generate("other.jsonl", 4);
    generate("a.jsonl.gz", 3);
    generate("b.jsonl.gz", 3);
    assert_eq!(read("a.jsonl"), read("b.jsonl"));
    assert_eq!(read("a.jsonl"), generate("-", 3));
    assert_ne!(read("a.jsonl"), read("other.jsonl"));
    assert_eq!(read("a.jsonl.gz"), read("b.jsonl.gz"));
    let mut plain = Vec::new();
    let compressed = read("a.jsonl.gz");
    std::io::copy(&mut flate2::read::GzDecoder::new(compressed.as_slice()), &mut plain).unwrap();
    assert_eq!(plain, read("a.jsonl"));
}

#[test]
fn register_has_a_violation_only_on_request() {
    let dir = tempfile::tempdir().unwrap();
    for (violations, code) in [("0", 0), ("1", 1)] {
        let out = format!("{violations}.jsonl.gz");
        let arguments =
            format!("--model register --operations 3000 --unknown 2 --violations {violations} --out {out}");
        let words = generated(dir.path(), &arguments);
        assert_eq!(words.matches("violation: a read returns").count(), code, "{words}");
        let judged = shakedown(dir.path(), &["check", &out]);
        assert_eq!(judged.status.code(), i32::try_from(code).ok(), "{}", said(&judged));
    }
}

#[test]
fn simulated_databases_with_bugs_violate_their_claims() {
    let dir = tempfile::tempdir().unwrap();
    for model in ["list-append", "rw-register"] {
        for (isolation, code) in [
            ("strict-serializable", 0),
            ("strong-session-serializable", 0),
            ("serializable", 0),
            ("strong-snapshot-isolation", 0),
            ("strong-session-snapshot-isolation", 0),
            ("snapshot-isolation", 0),
            ("causal", 0),
            ("read-committed", 0),
            ("lost-update", 1),
            ("stale-replica", 1),
        ] {
            let made =
                format!("generate --model {model} --isolation {isolation} --operations 4000 --out h.jsonl");
            let output = typed(dir.path(), &made);
            assert_eq!(output.status.code(), Some(0), "{model} {isolation}: {}", said(&output));
            let output = shakedown(dir.path(), &["check", "h.jsonl"]);
            assert_eq!(output.status.code(), Some(code), "{model} {isolation}: {}", said(&output));
        }
    }
}
