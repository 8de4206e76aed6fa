//! Which baseline the step `release` builds, where, and in which order. A script stands in for most campaigns.

use crate::common::{Folder, assert_has};
use crate::upgrade;

/// `tag NAME` makes a commit with that tag. The file `VERSION` says which commit a build has.
const SHELL: &str = r#"unset BASELINE_REF CI_COMMIT_TAG GITHUB_REF_NAME GITHUB_STEP_SUMMARY
    export XDG_CACHE_HOME=$PWD.cache
    commit() { echo "$1" >VERSION && git add -A && git -c user.name=a -c user.email=a@example.org commit -qm m; }
    tag() { for name; do commit "$name" && git tag "$name"; done; }"#;

/// It exits with `STATUS`, or for the release before the baseline with `EARLIER`, whose plan has the role `CHANGE`.
const CAMPAIGN: &str = r#"#!/bin/sh
    echo "called with $*"
    case $* in
      *release-earlier*)
        mkdir shakedown-out/earlier
        echo "{\"differences\":{\"roles\":{\"\":\"${CHANGE:-changed}\"}}}" >shakedown-out/earlier/plan.jsonl
        exit "${EARLIER:-0}" ;;
    esac
    exit "${STATUS:-0}""#;

/// A folder whose `project` is a repository with the job, after these commands of the shell.
fn repository(history: &str) -> Folder {
    let dir = Folder::in_memory();
    dir.bash(0, "git init -qb main project");
    shell(&dir, 0, &format!("$0 new kv --ci github --build 'cat VERSION >>'$PWD.built; {history}"));

    dir.write("project/shakedown-out/bin/shakedown", CAMPAIGN);
    shell(&dir, 0, "chmod +x shakedown-out/bin/shakedown");
    dir
}

fn shell(dir: &Folder, code: i32, line: &str) -> String {
    dir.bash(code, &format!("cd project; {SHELL}; {line}"))
}

fn release(dir: &Folder, variables: &str, code: i32) -> String {
    shell(dir, code, &format!("rm -f $PWD.built; {variables} sh ci/shakedown.sh release"))
}

/// The versions that the last release has built.
fn built(dir: &Folder) -> String {
    dir.read("project.built").trim().replace('\n', " ")
}

#[test]
fn baseline_is_the_highest_lower_final_version_of_the_series() {
    for (history, expected) in [
        ("tag v1.9.0 v1.10.0 v1.11.0-rc1 v1.11.0rc2 v1.11.0", "v1.10.0"),
        ("tag v1.4.0 v1.5.0-rc1 v1.5.0-rc2", "v1.4.0"),
        ("tag v1.0.0 chart-1.0.5 nightly-2027-01-04 latest v1.1.0", "v1.0.0"),
        ("tag v0.1.0; git checkout -qb old; tag v1.0.0 v1.0.1; git checkout -q main; tag v1.1.0", "v1.0.1"),
        ("tag v1.0.0 v2.0.0; git checkout -qb old v1.0.0; tag v1.0.1", "v1.0.0"),
        ("tag v1.4.0; git tag v1.4; tag v1.5.0; git tag v1", "v1.4.0"),
        ("tag s3/v0.9.0 v0.9.5 s3/v1.0.0", "s3/v0.9.0"),
        ("tag release-3.9.2 release-3.9.3-0 release-3.9.3", "release-3.9.2"),
        ("tag REL_16_9 REL_17_BETA1 REL_17_0", "REL_16_9"),
        ("tag 4.1.0.Final 4.2.0.CR1 4.2.0.Final", "4.1.0.Final"),
        ("tag v9 v10", "v9"),
        ("tag 1.3.0 1.4.0 1.4.0.post1", "1.4.0"),
        ("tag 1.4.0 1.4.0.post1 1.4.0.post2.dev1 1.5.0", "1.4.0.post1"),
        ("git config column.ui always; tag v1 v2 v3", "v2"),
        ("tag v24.7.6.8-stable v24.8.4.13-lts v24.8.5.115-lts", "v24.8.4.13-lts"),
        (
            "tag v24.3.1.1-lts v24.7.6.8-stable v24.8.1.1-new v24.8.2.1-testing v24.8.4.13-lts",
            "v24.7.6.8-stable",
        ),
        ("tag v17.0.0-ee v17.0.0 v17.0.1-ce v17.1.0-rc42-ee v17.1.0-ee", "v17.0.0-ee"),
        ("tag v17.0.0-ee v17.1.0-rc1-ee v17.1.0-rc2-ee", "v17.0.0-ee"),
        ("tag v1.0.0 v1.0.1-ee v1.1.0", "v1.0.0"),
        ("tag v1.0.0-fork.9 v1.0.0-fork.10 v1.0.0-fork.11", "v1.0.0-fork.10"),
        ("tag 3.9.2-0 3.9.2 3.9.3-0 3.9.3-1", "3.9.2"),
        ("tag 1.2.0-1 1.3.0-1", "1.2.0-1"),
        ("tag OpenSSL_1_1_1 OpenSSL_1_1_1a", "OpenSSL_1_1_1"),
        ("tag OpenSSL_1_0_2y OpenSSL_1_0_2z OpenSSL_1_0_2za OpenSSL_1_0_2zb", "OpenSSL_1_0_2za"),
        ("tag 2026-12-31 2027-01-04 2027-01-08", "2027-01-04"),
        ("tag 1.3.0 1.4.0a1 1.4.0b1 1.4.0.dev2 1.4.0-M1 1.4.0-beta 1.4.1-beta", "1.3.0"),
        // These commits have no version.
        ("tag v1.0.0 v1.1.0 v1.2.0-rc1; commit work", "v1.1.0"),
        ("tag v1.0.0 v2.0.0; git checkout -qb old v1.0.0; tag v1.0.1; commit work", "v1.0.1"),
        ("commit first; git checkout -qb old; tag v1.0.0 v1.0.1; git checkout -q main; tag latest", "v1.0.1"),
    ] {
        let printed = release(&repository(history), "", 0);
        assert!(printed.contains(&format!("/{expected}/kv/kv.toml")), "{history}: {printed}");
    }
}

#[test]
fn baseline_is_not_guessed() {
    for (history, reason) in [
        ("tag v1.0.0-rc1 v1.0.0", "no tag of an earlier final version"),
        ("tag v1.0.0 chart-0.3.0", "no tag of an earlier final version"),
        ("tag v1.0.0 chart-0.3.0; commit work", "several series"),
    ] {
        assert_has(&release(&repository(history), "", 2), &[reason, "set BASELINE_REF"]);
    }

    let dir = repository("tag v1.0.0 chart-0.3.0 v1.1.0; git tag chart-0.4.0");
    assert_has(&release(&dir, "", 2), &["several series"]);
    assert_has(&release(&dir, "CI_COMMIT_TAG=v1.1.0", 0), &["The baseline is v1.0.0."]);
}

#[test]
fn baseline_is_built_first_and_can_be_named_in_the_script() {
    let dir = repository("tag v1 v2 v3 v4");
    release(&dir, "", 0);
    assert_eq!(built(&dir), "v3 v2 v4");

    release(&dir, "sed -i \"s/^BASELINE_REF=''/BASELINE_REF=v2/\" ci/shakedown.sh;", 0);
    assert_eq!(built(&dir), "v2 v4");
    release(&dir, "BASELINE_REF=HEAD~3", 0);
    assert_eq!(built(&dir), "v1 v4");
}

#[test]
fn red_answer_says_how_to_keep_the_baseline() {
    let dir = repository("tag v1 v2");
    assert_has(
        &release(&dir, "STATUS=1", 1),
        &["delete the tag", "set BASELINE_REF to the last good build, v1"],
    );
    assert!(!release(&dir, "", 0).contains("delete the tag"));
}

#[test]
fn baseline_has_its_own_description_or_else_a_copy() {
    for (history, comparison) in [
        ("tag v1; echo '# new' >>kv/kv.toml; tag v2", "git show v1:kv/kv.toml | cmp - $old/kv.toml"),
        ("mv kv .git/kv; tag v1; mv .git/kv kv; tag v2", "diff -r -x .shakedown-built kv $old"),
        (
            "mv kv/kv.toml .git; tag v1; mv .git/kv.toml kv; touch kv/new.sql; tag v2",
            "cmp kv/kv.toml $old/kv.toml && [ ! -e $old/new.sql ]",
        ),
    ] {
        let dir = repository(history);
        release(&dir, "", 0);
        shell(
            &dir,
            0,
            &format!("old=$(echo $XDG_CACHE_HOME/shakedown-baselines/project-*/v1/kv); {comparison}"),
        );
    }
}

#[test]
fn project_keeps_no_checkout_and_git_only_the_last_ones() {
    let dir = repository(
        "tag v1 v2; git worktree add -q shakedown-out/baseline/v0 v1; echo '*' >shakedown-out/.gitignore",
    );
    release(&dir, "", 0);
    release(&dir, "tag v3 v4;", 0);

    shell(&dir, 0, r#"[ "$(find . -name kv.toml)" = ./kv/kv.toml ]"#);
    shell(&dir, 0, r#"[ "$(git worktree list | sed 's|.*/||; s/ .*//' | xargs)" = 'project v2 v3' ]"#);
}

#[test]
fn baseline_is_in_no_folder_of_the_project_or_of_other_users() {
    let dir = repository("tag v1 v2");
    for cache in ["XDG_CACHE_HOME=$PWD/.cache", "mkdir -m 777 $PWD.open; XDG_CACHE_HOME=$PWD.open"] {
        assert_has(
            &release(&dir, &format!("{cache} HOME=$PWD.home"), 0),
            &["project.home/.cache/shakedown-baselines/project-"],
        );
    }
    assert_has(&release(&dir, "XDG_CACHE_HOME= HOME=$PWD", 2), &["set XDG_CACHE_HOME"]);
}

#[test]
fn release_is_not_decided_if_only_the_upgrade_from_the_one_before_its_baseline_does_not_pass() {
    let dir = repository("tag v1 v2 v3");
    for (variables, result) in
        [("EARLIER=1", "failed"), ("EARLIER=3", "decided nothing"), ("EARLIER=5", "could not")]
    {
        let printed = release(&dir, variables, 3);
        assert_has(
            &printed,
            &[&format!("answer: not decided: the upgrade from v1 {result}"), "BASELINE_REF=v2"],
        );
        assert!(!printed.contains("--name release --explore"), "{printed}");
    }

    assert_has(&release(&dir, "EARLIER=1 STATUS=1", 1), &["--name release --explore"]);
    release(&dir, "EARLIER=3 CHANGE=unchanged", 0);
    release(&dir, "EARLIER=1 BASELINE_REF=v2", 0);
    shell(&dir, 0, "EARLIER=1 sh ci/shakedown.sh release --accept-missing upgrade");
}

#[test]
fn release_before_the_baseline_that_does_not_build_approves_nothing() {
    let dir = repository(
        "git add -A; git -c user.name=a -c user.email=a@example.org commit -qm m; git tag v1; tag v2 v3",
    );
    assert_has(
        &release(&dir, "", 3),
        &["the upgrade from v1 was not tested, because that release does not build"],
    );
}

#[test]
fn earlier_upgrade_gets_the_options_but_no_limit() {
    let dir = repository("tag v1 v2 v3");
    shell(&dir, 0, "sh ci/shakedown.sh release --limit latency=5% --jobs 2 -- --rate 9");
    assert_has(
        &dir.read("project/shakedown-out/earlier.log"),
        &["--fail-fast --jobs 2 -- --rate 9 --faults upgrade\n"],
    );
}

#[test]
#[ignore = "part of `cargo xtask ci`"]
fn tag_after_a_rejected_one_is_not_decided_and_one_after_a_good_one_passes() {
    let dir = repository("true");
    dir.write("project/kv/kv.toml", &upgrade::description("kv.py"));
    dir.write(
        "project/campaign.toml",
        "[[cells]]\ntarget = 'kv/kv.toml'\nfaults = 'kill'\noptions.rate = 100",
    );
    shell(&dir, 0, "ln -sf $0 shakedown-out/bin/shakedown; echo '*' >shakedown-out/.gitignore");

    // An exploration would use all its time.
    shell(&dir, 0, "sed -i 's/release --explore/release/' ci/shakedown.sh");
    let tag = |name: &str, format, refused| {
        dir.write("project/kv/kv.py", &format!("{}\n# {name}", upgrade::build(format, refused)));
        shell(&dir, 0, &format!("tag {name}"));
    };
    let release = |code| shell(&dir, code, "sh ci/shakedown.sh release --time-limit 2s --jobs 2");

    tag("v1", 1, "");
    tag("v2", 2, "1");
    tag("v3", 2, "1");
    assert!(!release(3).contains("prevents a release"));

    let summary = shell(&dir, 0, "sh ci/shakedown.sh report");
    assert_has(
        &summary,
        &["## Answer: not decided: the upgrade from v1 failed\n", "cannot read this format"],
    );
    assert_has(&dir.read("project/shakedown-out/report/index.html"), &["not decided", "BASELINE_REF=v2"]);

    tag("v4", 2, "1");
    assert_has(&release(0), &["The release before it is v2."]);
}
