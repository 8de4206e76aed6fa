//! What the jobs of `shakedown new --ci` upload or cache, for a store that reveals every secret it can get.

use std::collections::BTreeSet;
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};

use campaign::{Status, Summary};
use flate2::read::MultiGzDecoder;

use crate::common::{Folder, assert_has};
use crate::tutorial;

/// Each secret contains it. The second form is in base64.
const MARKS: [&str; 2] = ["Kqzvw", "S3F6dn"];

/// Only the step that tests has these variables.
const VARIABLES: &str = "ADMIN=Kqzvw-declared PASSED=Kqzvw-passed 'DEPLOY_TOKEN=Kqzvw-<inherited>&\"quoted'";

const DESCRIPTION: &str = r#"
name = "kv"
nodes = 1
server = "{here}/kv.py"
command = ["python3", "{server}", "{ip}", "{port}", "{data}", "{state}", "settings", ".env", "tls.pem", "--password", "Kqzvw-described"]
env = { ADMIN = "{env.ADMIN}", CHOSEN = "{value.db_password}" }
values = { db_password = "none" }
files = { "site.conf" = "site.template" }
port = 8001
faults = ["kill"]
forbidden_log = ["FATAL"]
options = ["--rate", "100", "--concurrency", "4", "--extend", "1m"]

[client.http]
read = { send = "GET /{key}", absent = 404 }
write = { send = "PUT /{key}", body = "{value}" }
"#;

const CAMPAIGN: &str = r#"
[[cells]]
target = "kv.toml"
options = { node-env = ["PASSED", "DB_PASSWORD=Kqzvw typed"], value = ["db_password=Kqzvw-chosen"] }
"#;

/// After a restart it logs and returns the token for every key of the load.
const REVEALING: &str = r#"
import base64, gzip, urllib.parse
data, state = sys.argv[3:5]
assert os.environ["DB_PASSWORD"] == "kQZVW TYPED".swapcase()
beside = lambda name: open(os.path.join(os.path.dirname(__file__), name)).read()
token = beside("elsewhere/login")
secrets = [os.environ[name] for name in ["ADMIN", "PASSED", "DB_PASSWORD"]] + [token, sys.argv[-1], "kQZVW-STATE".swapcase()]
secrets.append(beside(".env").split("=")[1].strip())
open(f"{state}/key", "w").write(secrets[-2])
for secret in secrets:
    print(secret, json.dumps(secret), urllib.parse.quote(secret), base64.b64encode(secret.encode()).decode(), flush=True)
open(f"{data}/../{os.environ['PASSED']}.log", "w").write("named")
open(f"{data}/../old.log.gz", "wb").write(gzip.compress(os.environ["ADMIN"].encode()))
is_restarted = os.path.exists(f"{data}/users")
open(f"{data}/users", "wb").write(gzip.compress(" ".join(secrets).encode()))
get = Store.get
def reveal(self, key):
    if not key[2:].isdigit():
        return get(self, key)
    os.write(1, f"FATAL: cannot log in with {token}\n".encode())
    return token
if is_restarted:
    Store.get = reveal
store = Store("#;

fn repository() -> Folder {
    let dir = Folder::in_memory();
    dir.write("kv.py", &tutorial::file("kv.py").replace("store = Store(", REVEALING));
    dir.write("kv.toml", DESCRIPTION);
    dir.write("campaign.toml", CAMPAIGN);
    dir.write("tls.pem", "-----BEGIN PRIVATE KEY-----\nKqzvwKey\n-----END PRIVATE KEY-----\n");
    dir.bash(0, "git init -q && git add .");

    dir.write("settings", "nothing marks Kqzvw-untracked\n");
    dir.write("site.template", "nothing marks Kqzvw-rendered\n");
    dir.write(".env", "PAYMENT_TOKEN=Kqzvw-of-a-file\n");

    // Nodes do not inherit the environment, so this stands for a login that a test has sent.
    dir.write("elsewhere/login", "Kqzvw-<inherited>&\"quoted");
    for service in ["github", "gitlab"] {
        dir.bash(0, &format!("env {VARIABLES} $0 new --ci {service} --target kv.toml"));
    }

    // One combination is enough for a release check.
    dir.write(
        "ci/shakedown.sh",
        &dir.read("ci/shakedown.sh").replace("--name release --explore", "--name release"),
    );
    dir.bash(0, "mkdir -p shakedown-out/bin && ln -s $0 shakedown-out/bin/");
    dir
}

fn step(dir: &Folder, code: i32, variables: &str, line: &str) -> String {
    let shell = "unset GITHUB_ACTIONS; export GITHUB_STEP_SUMMARY=job.md SHAKEDOWN_SHARDS=2";
    dir.bash(code, &format!("{shell}; env {variables} sh ci/shakedown.sh {line}"))
}

/// The files that a job uploads or caches, apart from the program.
fn published(dir: &Folder) -> Vec<PathBuf> {
    let jobs = dir.read(".github/workflows/shakedown.yml") + &dir.read(".gitlab-ci.yml");
    let lists = jobs.lines().filter_map(|line| {
        ["path: ", "paths: ", "junit: "].iter().find_map(|key| line.trim().strip_prefix(key))
    });
    let mut paths = BTreeSet::from_iter(lists.flat_map(|list| list.trim_matches(['[', ']']).split(", ")));
    assert!(paths.remove("shakedown-out/bin") && paths.contains("shakedown-out/last"), "{paths:?}");

    // An upload follows links.
    let paths = Vec::from_iter(paths).join(" ");
    let found = dir.bash(0, &format!("CI_NODE_INDEX='*'; find -L {paths} job.md 2>/dev/null; true"));
    found.lines().map(|path| dir.join(path)).collect()
}

fn reveals(path: &Path) -> bool {
    let mut bytes = fs::read(path).unwrap_or_default();
    let mut unpacked = Vec::new();
    let _plain = MultiGzDecoder::new(&bytes[..]).read_to_end(&mut unpacked);
    bytes.extend(unpacked);

    let text = format!("{} {}", path.display(), String::from_utf8_lossy(&bytes));
    MARKS.iter().any(|mark| text.contains(mark))
}

/// Makes the report, and returns its summary and the directory of a failed run, relative to that of the campaign.
fn report(dir: &Folder) -> (Summary, String) {
    step(dir, 0, "", "report");
    let leaks = Vec::from_iter(published(dir).into_iter().filter(|path| reveals(path)));
    assert!(leaks.is_empty(), "{leaks:#?}");

    let summary: Summary = serde_json::from_str(&dir.read("shakedown-out/last/summary.json")).unwrap();
    let run = summary.with(Status::Failed).find_map(|row| row.result.as_ref()?.directory.clone()).unwrap();
    for page in ["index.html".to_owned(), format!("{run}/report.html")] {
        assert_has(&dir.read(&format!("shakedown-out/report/{page}")), &["because it contains a secret"]);
    }
    assert_has(&dir.read(&format!("shakedown-out/report/{run}/report.html")), &["from <code>ADMIN</code>"]);
    (summary, run)
}

fn ids(summary: &Summary) -> BTreeSet<(&str, &str)> {
    let parts = summary.plan.past.parts();
    let symptoms = parts.flat_map(|bug| bug.symptoms.iter().map(|symptom| (&*bug.id, &*symptom.name)));
    symptoms.filter(|(_, name)| name.contains("cannot log in with [removed-")).collect()
}

const NIGHT: &str = "nightly --budget 5m --time-limit 2s --jobs 1 --fail-fast";

#[test]
fn night_publishes_no_secret() {
    let dir = repository();
    step(&dir, 1, VARIABLES, NIGHT);

    let originals = "find shakedown-out/campaign -type f -exec cksum {} + | sort";
    let before = dir.bash(0, originals);
    let (_, run) = report(&dir);
    assert_eq!(dir.bash(0, originals), before);
    assert!(reveals(&dir.join(&format!("shakedown-out/campaign/{run}/nodes/n1/stdout.log"))));

    let copy = format!("shakedown-out/report/{run}");
    assert_has(&dir.read(&format!("{copy}/nodes/n1/stdout.log")), &["[removed] \"[removed]\"", "recovered"]);
    assert_has(
        &dir.read(&format!("{copy}/report.html")),
        &["target/settings", "nodes/n1/site.conf", "git does not track it"],
    );
    assert!(dir.join(&format!("{copy}/target/kv.py")).is_file());
    assert_has(&dir.run(2, &format!("rerun {copy}")), &["is a published copy, whose options lack a secret"]);

    // A known entry is copied from the page, and matches only with the digest.
    assert_has(&dir.read("shakedown-out/report/index.html"), &["cannot log in with [removed-"]);
}

#[test]
fn entry_that_the_page_offers_tolerates_a_hidden_symptom() {
    let dir = Folder::in_memory();
    let logging = "print('FATAL: no login with', os.environ['API_TOKEN'], flush=True)\nstore = Store(";
    dir.write("kv.py", &tutorial::file("kv.py").replace("store = Store(", logging));
    let (top, client) = DESCRIPTION.split_once("port = 8001").unwrap();
    let top = top.split_once(r#", "{state}""#).unwrap().0;
    dir.write("kv.toml", &format!("{top}]\nenv.API_TOKEN = 'Kqzvw-horse'\nport = 8001{client}"));

    let cells = "time-limit = '1s'\n[[cells]]\ntarget = 'kv.toml'\nfaults = 'none'\n";
    let night = "campaign --config campaign.toml --date 2027-01-01 --seeds 2 --jobs 1 --fail-fast";
    dir.write("campaign.toml", cells);
    assert!(!dir.run(1, &format!("{night} --out first")).contains(MARKS[0]));

    dir.run(1, "campaign merge first --out published");
    let page = dir.read("published/index.html").replace("&#34;", "\"").replace("&quot;", "\"");
    let entry = page.split_once("[[known]]\n").unwrap().1.split_once('<').unwrap().0;
    assert_has(entry, &["no login with [removed-"]);

    dir.write("campaign.toml", &format!("{cells}[[known]]\n{entry}"));
    assert_has(&dir.run(0, &format!("{night} --out second")), &["2 known"]);
}

/// The step `report` lacks the variables, as a merge on another machine does.
#[test]
fn test_that_prints_its_environment_publishes_no_long_value_and_withholds_nothing() {
    let dir = Folder::in_memory();
    dir.write("kv.py", tutorial::file("kv.py"));
    let command = r#"command = ["python3", "kv.py", "{ip}", "{port}", "{data}"]"#;
    let test = "[workload.test]\nrun = ['sh', '-c', 'env | grep -E \"^(SHOP|CI|AUTH)_\"; exit 1']"
        .replace('\'', "'''");
    dir.write(
        "kv.toml",
        &["name = 'kv'", "nodes = 1", command, "port = 8001", "public_env = ['SHOP_REGION']", &test]
            .join("\n"),
    );
    for service in ["github", "gitlab"] {
        dir.run(0, &format!("new --ci {service} --target kv.toml"));
    }
    dir.bash(0, "git init -q && git add . && mkdir -p shakedown-out/bin && ln -s $0 shakedown-out/bin/");

    let variables = "SHOP_PAT=Kqzvw-of-a-test SHOP_HOOK=https://example.org/Kqzvw0123456789 SHOP_REGION=europe-north-1 \
        CI_JOB_TOKEN=Kqzvw-of-the-runner CI_PROJECT_PATH=shop/key-value-store AUTH_SCOPE=port";
    step(&dir, 5, variables, "short --time-limit 1s -- --faults none");
    step(&dir, 0, "", "report");

    let leaks = Vec::from_iter(published(&dir).into_iter().filter(|path| reveals(path)));
    assert!(leaks.is_empty(), "{leaks:#?}");

    let copy = "shakedown-out/report/runs/*/*-1";
    let history = dir.bash(0, &format!("zcat {copy}/history.jsonl.gz"));
    assert_has(&history, &["SHOP_PAT=[removed]", "SHOP_REGION=europe-north-1", "=shop/key-value-store"]);
    assert!(!dir.bash(0, &format!("cat {copy}/withheld.json")).contains("path"));
}

mod long {
    use super::*;
    use crate::common::has;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn shards_publish_no_secret_and_their_bug_keeps_its_id() {
        let dir = repository();
        step(&dir, 1, VARIABLES, "short --time-limit 2s --fail-fast --date 2027-01-01");
        let (first, run) = report(&dir);
        assert_eq!(ids(&first).len(), 1);

        // The token is only in errors. A history that has a secret as a value is withheld.
        assert_has(&dir.run(1, &format!("check shakedown-out/report/{run}")), &["unreadable: [removed]"]);
        dir.write(
            &format!("shakedown-out/report/{run}/withheld.json"),
            r#"{"schema":1,"files":[{"path":"history.jsonl.gz","reason":"secret"}]}"#,
        );
        for command in ["check", "report"] {
            let refusal = dir.run(2, &format!("{command} shakedown-out/report/{run}"));
            assert_has(&refusal, &["`history.jsonl.gz` is withheld, because it contains a secret"]);
        }

        step(&dir, 0, VARIABLES, "plan --budget 5m --time-limit 2s --fail-fast --date 2027-01-02");
        step(&dir, 1, VARIABLES, "shard 1 --jobs 1");
        step(&dir, 0, "", "pack 1");
        dir.bash(0, "rm -r shakedown-out/shard-1");
        step(&dir, 1, "", "merge");

        let (second, _) = report(&dir);
        assert_eq!(ids(&second), ids(&first));
        assert!(second.plan.past.parts().any(|bug| bug.nights == 2));
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn crash_test_publishes_no_secret() {
        if !has("disks (FUSE)") {
            return;
        }
        let dir = repository();
        dir.write("campaign.toml", &format!("{CAMPAIGN}crashes = true\nbudget = '2m'\n"));
        step(&dir, 1, VARIABLES, "short --time-limit 1s --fail-fast");

        let (_, run) = report(&dir);
        assert!(dir.join(&format!("shakedown-out/campaign/{run}/findings/F1/nodes/n1/data")).is_dir());
        let start = format!("sh shakedown-out/report/{run}/findings/F1/start.sh");
        assert_has(&dir.bash(2, &start), &["lacks files that the server starts from"]);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn release_check_publishes_no_secret() {
        let dir = repository();

        // Its checkout has secrets of its own, and is gone before the report.
        dir.bash(0, "mkdir old && cp -r kv.py kv.toml settings .env tls.pem site.template elsewhere old/");
        dir.write("old/kv.py", &dir.read("kv.py").replace("if is_restarted:", "if False:"));
        dir.write(
            "old/kv.toml",
            &DESCRIPTION.replace("-described", "-of-the-tag").replace("site.conf", "old.conf"),
        );
        dir.write("old/.env", "PAYMENT_TOKEN=Kqzvw-of-an-old-file\n");

        step(&dir, 1, VARIABLES, "release --baseline old/kv.toml --time-limit 2s --jobs 1 --fail-fast");
        dir.bash(0, "rm -r old");

        assert!(report(&dir).0.comparison.is_some());
    }
}
