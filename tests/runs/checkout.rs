//! Upgrades whose baseline is the description in the old checkout.

use checker::RunOutcome;
use history::RunEvent;

use crate::common::{Folder, assert_has};
use crate::{tutorial, upgrade};

const RUN: &str =
    "run kv.toml --time-limit 2s --extend 60s --rate 100 --concurrency 4 --seed 1 --faults none";
const WORKER: &str = "import sys, time\nprint('works', flush=True)\ntime.sleep(3600)\n";

/// Two checkouts whose server is a module behind an equal script. Each description has further keys.
fn checkouts(old_keys: &str, new_keys: &str) -> Folder {
    let dir = Folder::in_memory();
    for (folder, format, keys) in [("old/", 1, old_keys), ("", 2, new_keys)] {
        dir.write(&format!("{folder}kv.py"), "import store\n");
        dir.write(&format!("{folder}store.py"), &upgrade::build(format, ""));
        dir.write(&format!("{folder}worker.py"), WORKER);
        dir.write(
            &format!("{folder}kv.toml"),
            &format!("{keys}\n{}", tutorial::file("kv.toml").replace("nodes   = 1", "")),
        );
    }
    dir
}

#[test]
fn each_build_starts_as_its_own_description_says() {
    let dir =
        checkouts("nodes = 1\nready = 'log: is old'", "nodes = 1\nready = 'log: is new'\nenv.AGE = 'new'");
    dir.write("node.conf", "new");
    dir.write("kv.toml", &format!("files = {{ 'data/node.conf' = 'node.conf' }}\n{}", dir.read("kv.toml")));
    for script in ["old/kv.py", "kv.py"] {
        dir.write(script, "import os\nprint('is', os.environ.get('AGE', 'old'))\nimport store\n");
    }
    dir.write("kv.py", &format!("import sys\nopen(sys.argv[3] + '/node.conf')\n{}", dir.read("kv.py")));
    dir.run(0, &format!("{RUN} --baseline old/kv.toml"));

    // A campaign runs the baseline alone in this way.
    dir.run(0, &format!("{RUN} --binary old/kv.toml"));
    dir.run(0, &format!("rerun {}", dir.latest().dir.display()));
    let log = std::fs::read_to_string(dir.latest().node(&history::NodeId::numbered(1)).join("stdout.log"));
    assert_eq!(log.unwrap().lines().next(), Some("is old"));
}

#[test]
fn equal_builds_decide_nothing() {
    let dir = checkouts("nodes = 1", "nodes = 1");
    dir.write("store.py", &dir.read("old/store.py"));

    let line = format!("{RUN} --baseline old/kv.toml");
    assert_has(&dir.run(0, &format!("{line} --dry-run")), &["both builds run the same code"]);
    assert_has(&dir.judged(RunOutcome::Unknown, &line).reason, &["both builds run the same code"]);
}

#[test]
fn role_of_one_build_starts_or_stops_at_the_upgrade() {
    let worker = |name: &str, keys: &str| {
        format!("role.{name} = {{ command = ['python3', 'worker.py'], port = false, {keys} }}")
    };
    let old = format!("rollback = true\nrole.kv = {{}}\n{}", worker("legacy", "ready = 'log: works'"));
    let new = format!(
        "rollback = true\nrole.kv = {{ after = ['migrate'] }}\n{}\n{}\n{}",
        worker("cache", "ready = 'log: works', init = ['true']"),
        worker("mailer", "ready = 'log: works', after = ['kv']"),
        "role.migrate = { command = ['true'], port = false, once = true, after = ['cache'] }",
    );
    let dir = checkouts(&old, &new);
    dir.run(0, &format!("{RUN} --baseline old/kv.toml"));

    let change = |event: RunEvent| match event {
        RunEvent::Started { node, .. } => Some(format!("+{node}")),
        RunEvent::Exited { node, .. } => Some(format!("-{node}")),
        _ => None,
    };
    let changes = Vec::from_iter(dir.events().into_iter().filter_map(change)).join(" ");
    let upgrade = "+cache1 -kv1 +kv1 +mailer1 -legacy1";
    assert_has(&changes, &[&format!("{upgrade} +legacy1 -kv1 +kv1 -mailer1 -cache1 {upgrade}")]);
}

const TESTS: &str = "run kv.toml --time-limit 2s --extend 60s --seed 1 --faults none --baseline old/kv.toml";

/// Each build has a path that the other one refuses, and a test that asks for it. `final` reads the first item of the tests.
fn with_tests(keys: &str) -> Folder {
    let dir = checkouts("nodes = 1", "nodes = 1");
    for (folder, own, other) in [("old/", "old", "new"), ("", "new", "old")] {
        let store = dir.read(&format!("{folder}store.py"));
        let refusal = format!(
            "def do_PUT(self) -> None:\n        if self.path.startswith('/{other}'): return self.respond(410, '')"
        );
        dir.write(&format!("{folder}store.py"), &store.replace("def do_PUT(self) -> None:", &refusal));

        let test = format!(
            "import os, sys, urllib.request as http
base, stored = 'http://' + os.environ['SHAKEDOWN_ADDRESSES'], os.environ['SHAKEDOWN_STATE'] + '/stored'
if sys.argv[1:]: sys.exit(http.urlopen(base + open(stored).readline().strip()).read() != b'1')
path = '/{own}' + os.environ['SHAKEDOWN_SEED']
http.urlopen(http.Request(base + path, b'1', method='PUT'))
print(path, file=open(stored, 'a'))
"
        );
        dir.write(&format!("{folder}test.py"), &test);

        let description = dir.read(&format!("{folder}kv.toml"));
        let workload = format!("[workload.suite]\nrun = ['python3', 'test.py']\n{keys}");
        dir.write(&format!("{folder}kv.toml"), &format!("{description}\n{workload}\n"));
    }
    dir
}

const FINAL: &str = "final = ['python3', 'test.py', 'final']";

#[test]
fn each_build_gets_the_tests_of_its_own_checkout() {
    let dir = with_tests(FINAL);
    dir.run(0, &format!("{TESTS} --workload suite"));

    let stored = dir.read("store/latest/state/stored");
    let mut builds = Vec::from_iter(stored.lines().map(|path| &path[..4]));
    builds.dedup();
    assert_eq!(builds, ["/old", "/new"]);
}

#[test]
fn tests_without_a_final_check_decide_no_upgrade() {
    let dir = with_tests("");
    dir.write("test", "#!/bin/sh\nexec python3 test.py\n");
    dir.write("old/test", &dir.read("test"));

    let verdict = dir.judged(RunOutcome::Unknown, &format!("{TESTS} --test ./test"));
    assert_has(&verdict.reason, &["Nothing reads the data of the baseline", "`final`"]);
}

#[test]
fn test_that_fails_on_its_own_baseline_names_the_baseline() {
    let dir = with_tests(FINAL);
    dir.write("old/test.py", &dir.read("test.py"));

    let verdict = dir.judged(RunOutcome::Infrastructure, &format!("{TESTS} --workload suite"));
    assert_has(&verdict.reason, &["baseline fails its own tests"]);
}

#[test]
#[ignore = "part of `cargo xtask ci`"]
fn old_driver_that_outlasts_its_build_and_a_rollback_is_no_violation() {
    let dir = with_tests(&format!("{FINAL}\nexpects_faults = true"));
    for folder in ["old/", ""] {
        let test = dir.read(&format!("{folder}test.py"));
        let put = "http.urlopen(http.Request(base + path, b'1', method='PUT'))";
        let patient = format!(
            "for _ in range(20):
    __import__('time').sleep(0.1)
    try: {put}
    except http.HTTPError: raise
    except OSError: pass"
        );
        dir.write(&format!("{folder}test.py"), &test.replace(put, &patient));
    }
    dir.write("kv.toml", &format!("rollback = true\n{}", dir.read("kv.toml")));

    let verdict = dir.judged(RunOutcome::Valid, &format!("{TESTS} --workload suite"));
    assert_has(&verdict.reason, &["`run` has failed during the upgrade"]);
}
