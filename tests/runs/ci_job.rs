//! The jobs of `shakedown new --ci`, in a repository with the store of the tutorial.

use std::fs;

use crate::common::{Folder, SHAKEDOWN, assert_has};
use crate::{tutorial, upgrade};

const STEP: &str = "sh ci/shakedown.sh ";
const GITHUB: &str = ".github/workflows/shakedown.yml";
const GITLAB: &str = ".gitlab-ci.yml";

/// A name that the shell must leave alone.
const ARCHIVE: &str = "it's $(touch hacked).tar.gz";

fn repository(service: &str) -> Folder {
    let dir = Folder::in_memory();
    let light_load = r#"options = ["--rate", "100", "--concurrency", "4", "#;
    dir.write("kv.toml", &tutorial::file("kv.toml").replace("options = [", light_load));
    dir.write("release/shakedown", &format!("#!/bin/sh\nexec '{SHAKEDOWN}' \"$@\"\n"));

    let sum = dir.bash(0, "tar -czf a release && sha256sum a");
    let sum = sum.split_whitespace().find(|word| word.len() == 64).unwrap();
    fs::rename(dir.join("a"), dir.join(ARCHIVE)).unwrap();

    let mut new = dir.command(&format!("new --ci {service} --target kv.toml --sha256 {sum}"));
    crate::common::ended(
        0,
        &new.args(["--archive", ARCHIVE, "--build", "cp source.py kv.py"]).output().unwrap(),
    );
    dir
}

/// Runs the steps of a job as its service does, with only the cache left of the last one. Returns the job summary.
fn job(dir: &Folder, file: &str, campaign: &str, day: u32, code: i32) -> String {
    let text = dir.read(file);
    let named = Vec::from_iter(text.lines().filter_map(|line| Some(line.split_once(STEP)?.1)));
    assert_eq!(named[..3], ["install", "allow", "doctor"]);
    let later = ["build", campaign.split(' ').next().unwrap(), "report"];
    assert!(later.iter().all(|step| named.contains(step)), "{named:?}");

    let cache = Folder::new();
    let variables = match file {
        GITHUB => format!("export GITHUB_ACTIONS=true GITHUB_STEP_SUMMARY=summary GITHUB_SHA=c{day}"),
        _ => format!("unset GITHUB_ACTIONS GITHUB_STEP_SUMMARY; export GITLAB_CI=true CI_COMMIT_SHA=c{day}"),
    };
    let variables = format!("{variables} XDG_CACHE_HOME={}", cache.path().display());
    let campaign = format!("{campaign} --date 2027-01-0{day} --time-limit 2s --jobs 3");

    // `allow` would change the machine.
    let steps =
        ["install", "doctor kill", "build", &campaign].map(|step| format!("{STEP}{step}")).join(" && ");
    dir.bash(code, &format!("rm -rf summary shakedown-out/{{campaign,report}}; {variables}; {steps}"));

    let printed = dir.bash(0, &format!("{variables}; {STEP}report"));
    if file == GITHUB { dir.read("summary") } else { printed }
}

fn fixed_store() -> String {
    tutorial::file("kv.py").replace("os.fsync(", "self.log.flush(); os.fsync(")
}

#[test]
fn merge_request_gets_one_run() {
    let dir = repository("gitlab");
    dir.write("source.py", &fixed_store());
    assert_has(&job(&dir, GITLAB, "short", 1, 0), &["No bugs in 1 run"]);
}

#[test]
fn archive_with_another_checksum_is_not_unpacked() {
    let dir = repository("github");
    dir.write(ARCHIVE, "something else");

    assert_has(&dir.bash(2, &format!("{STEP}install")), &["the checksum of the archive is"]);
    assert!(!dir.join("shakedown-out/bin/shakedown").exists());
}

#[test]
fn pinned_commit_is_built_and_not_the_newest() {
    let source = Folder::new();
    source.write("Cargo.toml", "[package]\nname = 'shakedown'\nedition = '2024'\n");
    source.write("src/main.rs", "fn main() { println!(\"pinned build\") }");
    let commit = "git add . && git -c user.name=a -c user.email=a@example.org commit -qm m";
    source.bash(
        0,
        &format!("git init -q && cargo generate-lockfile --offline && {commit} && git rev-parse HEAD >pin"),
    );
    source.bash(0, &format!("sed -i s/pinned/newest/ src/main.rs && {commit}"));

    let dir = Folder::new();
    let address = format!("--git file://{} --commit {}", source.path().display(), source.read("pin").trim());
    dir.run(0, &format!("new mykv --ci gitlab {address}"));

    assert_has(&dir.bash(0, &format!("{STEP}install")), &["pinned build"]);
    assert_has(&dir.read(GITLAB), &["image: python:3.14"]);
    assert_has(&dir.read("campaign.toml"), &["\ntarget = \"mykv/mykv.toml\""]);

    // That image has no Rust. This `curl` stands for the installer, and its `cargo` for the build.
    let installer = r#"mkdir -p $CARGO_HOME/bin target/release && cd $CARGO_HOME/bin && ln -s /bin/true rustup && ln -s /bin/true cargo
        cd - && printf '#!/bin/sh\necho downloaded toolchain' >target/release/shakedown && chmod +x target/release/shakedown"#;
    dir.write("installer", installer);
    dir.write("tools/curl", &format!("#!/bin/sh\ncp {} rustup-init.sh", dir.join("installer").display()));

    let tools =
        "chmod +x tools/curl && ln -s $(which sh git cat cp rm mv ln chmod mkdir mktemp uname) tools/";
    let install = format!("{tools} && rm -r shakedown-out && PATH=$PWD/tools sh ci/shakedown.sh install");
    assert_has(&dir.bash(0, &install), &["downloaded toolchain"]);
}

#[test]
fn github_job_has_the_python_and_the_java_of_a_shipped_system() {
    let dir = Folder::new();
    dir.run(0, "new --ci github --target cassandra");
    assert_has(&dir.read(GITHUB), &["ubuntu-26.04"]);

    dir.write("shakedown-out/bin/shakedown", "#!/bin/sh\necho \"$PATH\"");
    let build =
        format!("chmod +x shakedown-out/bin/shakedown; export JAVA_HOME_21_X64=/java-21; {STEP}build");
    assert_has(&dir.bash(0, &build), &["/java-21/bin:"]);
}

#[test]
fn files_of_the_user_are_kept_and_no_address_is_invented() {
    let dir = Folder::new();
    dir.write("campaign.toml", "mine");
    dir.write(GITLAB, "mine");

    assert_has(
        &dir.run(0, "new --ci gitlab --target raft"),
        &["include: ci/shakedown.yml", "set the address"],
    );
    assert_eq!([dir.read("campaign.toml"), dir.read(GITLAB)], ["mine", "mine"]);
    assert_has(&dir.bash(2, &format!("{STEP}install")), &["set archive and sha256"]);

    assert_has(&dir.run(2, "new --ci github --target raft --build make"), &["ci/shakedown.sh exists"]);
    assert!(!dir.join(GITHUB).exists());
    dir.run(0, "new --ci github --target raft");
}

#[test]
fn job_installs_a_shipped_system_and_says_what_it_costs() {
    let dir = Folder::new();
    let printed = dir.run(0, "new --ci github --target redis");
    assert_has(
        &printed.split_whitespace().collect::<Vec<_>>().join(" "),
        &["20 minutes a night: 600 minutes a month"],
    );

    dir.write("shakedown-out/bin/shakedown", "#!/bin/sh\necho \"called with $*\"");
    let built = dir.bash(0, &format!("chmod +x shakedown-out/bin/shakedown && {STEP}build"));
    assert_has(&built, &["called with install redis --yes --sudo"]);
}

#[test]
fn job_that_could_not_work_is_refused() {
    let dir = Folder::new();
    for (options, reason) in [
        ("--target ../kv.toml", "inside it"),
        ("--target missing.toml", "missing.toml"),
        ("kv --archive a.tar.gz", "--sha256"),
        ("kv --git ../shakedown --commit main", "40 hexadecimal digits"),
        ("kv --archive https://token@example.org/a.tar.gz", "credentials"),
    ] {
        assert_has(&dir.run(2, &format!("new --ci github {options}")), &[reason]);
    }
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);

    assert_has(
        &dir.bash(2, "mkdir .git sub && cd sub && $0 new kv --ci github"),
        &["root of the repository"],
    );
}

#[test]
fn plan_gives_github_its_matrix_and_a_night_without_shards_is_red() {
    let dir = Folder::in_memory();
    dir.bash(
        0,
        "$0 new --ci github --target raft && mkdir -p shakedown-out/bin && ln -s $0 shakedown-out/bin/",
    );

    let steps = |code: i32, shards: &str, line: &str| {
        let variables =
            format!("unset GITHUB_ACTIONS; export GITHUB_OUTPUT=output SHAKEDOWN_SHARDS={shards}");
        dir.bash(code, &format!("{variables}; {STEP}{line}"))
    };
    assert_has(&steps(2, "four", "plan"), &["found 'four'"]);

    steps(0, "3", "plan --budget 10s");
    assert_eq!(dir.read("output"), "shards=[1,2,3]\n");

    // No run fits into this budget.
    assert_has(&steps(5, "3", "shard 1 --budget 1s"), &["no run has ended"]);
    steps(0, "3", "pack 1");
    assert_has(&steps(0, "3", "pack 2"), &["Shard 2 did not start"]);
    assert_has(&steps(5, "3", "merge"), &["these shards have not ended: 1/3, 2/3, 3/3"]);
}

mod long {
    use campaign::{Status, Summary};

    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn next_night_continues_from_the_merged_shards() {
        let dir = repository("gitlab");
        dir.write("source.py", &fixed_store().replace("\"a+b\"", "\"w+b\""));
        dir.bash(0, &format!("{STEP}install && {STEP}build"));

        let step = |code: i32, line: &str| {
            dir.bash(code, &format!("unset GITHUB_ACTIONS; SHAKEDOWN_SHARDS=2 {STEP}{line}"))
        };
        let night = |day: u32, shards: &[u32]| -> Summary {
            // The first violation ends a shard long before its budget.
            step(0, &format!("plan --budget 5m --time-limit 3s --fail-fast --date 2027-01-0{day}"));
            for shard in shards {
                step(1, &format!("shard {shard} --jobs 1"));
                step(0, &format!("pack {shard}"));
            }

            // The merge is on another machine.
            dir.bash(0, "rm -r shakedown-out/shard-*");
            step(1, "merge");
            step(0, "report");
            serde_json::from_str(&dir.read("shakedown-out/last/summary.json")).unwrap()
        };

        let first = night(1, &[1, 2]);
        let failed = Vec::from_iter(first.with(Status::Failed));
        assert!(failed.len() >= 2 && first.missing_shards.is_empty());
        for row in failed {
            assert!(dir.join("shakedown-out/report").join(row.report().unwrap()).is_file());
        }

        let second = night(2, &[1]);
        assert_eq!(second.missing_shards, ["2/2"]);
        assert_eq!(second.plan.nights.len(), 2);
        assert!(second.plan.past.bugs.iter().any(|bug| bug.id == first.plan.past.bugs[0].id));
    }

    #[test]
    #[ignore = "part of `cargo xtask nightly`"]
    fn tag_that_cannot_read_the_files_of_the_last_one_is_a_regression() {
        let dir = repository("github");
        dir.write("kv.toml", &upgrade::description("kv.py"));
        dir.write("ci/shakedown.sh", &dir.read("ci/shakedown.sh").replace("release --explore", "release"));

        let commit = "git add source.py && git -c user.name=a -c user.email=a@example.org commit -qm m";
        dir.write("source.py", &upgrade::build(1, ""));
        dir.bash(0, &format!("git init -q && {commit} && git tag v1"));
        dir.write("source.py", &upgrade::build(2, "1"));
        dir.bash(0, &format!("{commit} && git tag v2"));

        let summary = job(&dir, GITHUB, "release", 1, 1);
        assert_has(
            summary.lines().next().unwrap(),
            &["## Answer: do not release: ", "regression", "the upgrade failed"],
        );

        // The number of repeats varies with the load of the machine.
        assert_has(
            &summary,
            &["a regression at the 1 % level", " here, 0 of ", "(new build)", "pairs of runs: latency"],
        );
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn nights_report_a_new_failure_and_its_fix_across_a_broken_build() {
        let dir = repository("github");
        let night = |day, code| job(&dir, GITHUB, "nightly --seeds 3", day, code);

        // An exploration would use all its time.
        let script = dir.read("ci/shakedown.sh");
        assert_has(&script, &["\nbudget=20m\n", "nightly) campaign --explore --budget $budget"]);
        dir.write("ci/shakedown.sh", &script.replace("--explore ", ""));

        dir.write("source.py", &fixed_store());
        assert_eq!(night(1, 0).matches("No bugs in 3 runs").count(), 1);
        assert!(!dir.join("hacked").exists());

        // The program is in the cache.
        fs::remove_file(dir.join(ARCHIVE)).unwrap();
        dir.write("source.py", &fixed_store().replace("\"a+b\"", "\"w+b\""));
        assert_has(&night(2, 1), &["1 new bug: "]);
        assert_has(&dir.read("shakedown-out/report/junit.xml"), &["[[ATTACHMENT|shakedown-out/report/runs/"]);

        fs::remove_file(dir.join("source.py")).unwrap();
        assert_has(&night(3, 1), &["did not start"]);

        dir.write("source.py", &fixed_store());
        assert_has(&night(4, 0), &["1 fixed bug: "]);
    }
}
