//! `shakedown generate` and `export`: readable histories with the requested verdict, and the same bytes for the same arguments.

use checker::simulation::SimulatedModel;
use history::{HistoryReader, read_history};

use crate::common::{Folder, assert_has, stderr};

#[test]
fn history_of_every_model_is_readable() {
    let dir = Folder::new();
    for model in SimulatedModel::ALL {
        let line = format!("generate --model {model} --operations 500 --unknown 5 --keys 2 --out h.jsonl");
        let words = stderr(&dir.run(0, &line));
        assert!(words.contains(&format!("{model}: 500 operations")), "{words}");
        let path = dir.join("h.jsonl");
        let header = HistoryReader::open(&path).unwrap().header().cloned().unwrap();
        let claim = if model.has_transactions() { "strict-serializable" } else { "linearizable" };
        assert_eq!((header.workload.as_str(), header.claim.as_str()), (model.name(), claim));
        let (_history, torn) = read_history(&path).unwrap();
        assert_eq!(torn, None, "{model}");
        let lines = dir.read("h.jsonl").lines().count();
        assert_eq!(lines, 1001, "{model}: a header, and two events of each operation");
    }
}

#[test]
fn same_arguments_give_the_same_bytes_in_files_and_on_stdout() {
    let dir = Folder::new();
    let generate = |out: &str, seed: u64| {
        let line = format!("generate --model kv --operations 300 --violations 1 --seed {seed} --out {out}");
        dir.output(&line).stdout
    };
    let read = |name: &str| std::fs::read(dir.join(name)).unwrap();
    generate("a.jsonl", 3);
    generate("b.jsonl", 3);
    generate("other.jsonl", 4);
    generate("a.jsonl.gz", 3);
    generate("b.jsonl.gz", 3);
    assert_eq!(read("a.jsonl"), read("b.jsonl"));
    assert_eq!(read("a.jsonl"), generate("-", 3));
    assert_ne!(read("a.jsonl"), read("other.jsonl"));
    assert_eq!(read("a.jsonl.gz"), read("b.jsonl.gz"));
    let gzip = flate2::read::GzDecoder::new(std::fs::File::open(dir.join("a.jsonl.gz")).unwrap());
    assert_eq!(std::io::read_to_string(gzip).unwrap(), dir.read("a.jsonl"));
}

#[test]
fn simulated_databases_with_bugs_violate_their_claims() {
    let dir = Folder::new();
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
            let history = format!("--model {model} --isolation {isolation} --operations 4000");
            dir.run(0, &format!("generate {history} --out h.jsonl"));
            dir.run(code, "check h.jsonl");
        }
    }
}

#[test]
fn exported_history_has_the_verdict_of_the_original() {
    let models =
        ["register", "cas-register", "versioned-register", "kv", "set", "counter", "queue", "stack", "mutex"];
    for (model, violations) in models.iter().flat_map(|model| [(model, 0), (model, 1)]) {
        let dir = Folder::new();
        let size = "--operations 1000 --concurrency 4 --keys 7 --unknown 2";
        dir.run(0, &format!("generate --model {model} --violations {violations} {size} --out h.jsonl.gz"));
        assert_has(&dir.run(0, "export h.jsonl.gz --out h.edn"), &["exported: 1000 operations, 2000 events"]);
        dir.run(violations, "check h.jsonl.gz");
        dir.run(violations, &format!("check h.edn --model {model}"));
    }
}
