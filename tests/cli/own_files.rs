//! No command replaces or deletes a file that shakedown did not write.

use std::fs;
use std::os::unix::fs::symlink;

use crate::common::{Folder, assert_has, has, said};

const MINE: &str = "written by hand\n";
/// The default workload would extend each load until it has seen all its rare operations.
const LIAR: &str = "--workload counter --faults none --time-limit 1s --rate 50";
const CAMPAIGN: &str = "--target liar --workload counter --faults none --time-limit 1s --date 2027-01-05";

/// Names that shakedown also uses, or could take for its own.
const NAMES: [&str; 17] = [
    "array.sh",
    "bugs/17.md",
    "h.jsonl.html",
    "index.html",
    "index.html.new",
    "junit.xml",
    "latest",
    "merge.sh",
    "output",
    "plan.jsonl",
    "results.jsonl",
    "runs/2026-notes/output.log",
    "runs/notes.txt",
    "shard",
    "summary.json",
    "summary.md",
    "unfinished",
];

const REFUSED: &str = "that shakedown wrote";
const KEPT: &str = "shakedown did not write it";

/// The commands that have `--out`. The manual pages are generated from the definition of the command line.
fn commands_with_out(dir: &Folder) -> Vec<String> {
    dir.run(0, "manual-pages man");
    let pages = fs::read_dir(dir.join("man")).unwrap().map(|entry| entry.unwrap().path());
    let with_out = pages.filter(|page| fs::read_to_string(page).unwrap().contains(r"\fB\-\-out\fR"));
    with_out.map(|page| page.file_stem().unwrap().to_str().unwrap().replace("shakedown-", "")).collect()
}

/// A line that writes to `site`, and what it says about the files there.
fn attempt(command: &str) -> (String, &'static str) {
    let (line, words) = match command {
        "run" => (&*format!("run liar {LIAR} --out site"), KEPT),
        "rerun" => ("rerun store/latest --out site", KEPT),
        "crashes" => ("crashes raft --nodes 1 --time-limit 500ms --jobs 1 --states 1 --out site", KEPT),
        "campaign" => (&*format!("campaign {CAMPAIGN} --out site --replace"), "plan.jsonl"),
        "campaign-plan" => ("campaign plan --out site/output", "is not this plan"),
        "campaign-run" => ("campaign run night/plan.jsonl --out site", REFUSED),
        "campaign-merge" => ("campaign merge night --out site", REFUSED),
        "campaign-submit" => ("campaign submit night/plan.jsonl --engine slurm --out site", REFUSED),
        "generate" => ("generate --model register --out site/output", REFUSED),
        "export" => ("export h.jsonl --out site/output", "is not overwritten"),
        "report" => ("report h.jsonl --out site", REFUSED),
        // It makes a folder of its own.
        "selftest" => ("selftest --time-limit 1s --out site", ""),
        other => panic!("`{other}` has --out; add a line that tries it on the user's files"),
    };
    (line.to_owned(), words)
}

#[track_caller]
fn assert_kept(dir: &Folder, folder: &str, names: &[&str]) {
    for name in names {
        assert_eq!(dir.read(&format!("{folder}/{name}")), MINE, "{name}");
    }
}

#[test]
fn every_command_with_out_keeps_the_files_of_the_user() {
    let dir = Folder::new();
    dir.run(0, "generate --model register --operations 50 --out h.jsonl");
    dir.run(0, &format!("run liar {LIAR}"));
    dir.run(0, &format!("campaign plan {CAMPAIGN} --out night/plan.jsonl"));
    for name in NAMES {
        dir.write(&format!("site/{name}"), MINE);
    }

    let commands = commands_with_out(&dir);
    assert!(commands.iter().any(|command| command == "campaign-merge"), "{commands:?}");
    for command in commands.iter().filter(|command| *command != "crashes" || has("disks (FUSE)")) {
        // Some refuse and some run, and a crash test of one state decides nothing. So the exit code does not matter.
        let (line, words) = attempt(command);
        assert_has(&said(&dir.output(&line)), &[words]);
        assert_kept(&dir, "site", &NAMES);
    }
}

#[test]
fn each_file_of_the_user_stops_a_campaign_that_would_replace_it() {
    let dir = Folder::new();
    dir.run(0, &format!("campaign plan {CAMPAIGN}"));

    for name in
        ["index.html", "junit.xml", "summary.md", "summary.json", "results.jsonl", "unfinished", "shard"]
    {
        // A plan beside it does not make it a file of the campaign.
        let folder = format!("with-{name}");
        dir.write(&format!("{folder}/plan.jsonl"), &dir.read("plan.jsonl"));
        dir.write(&format!("{folder}/{name}"), MINE);

        let text = dir.run(2, &format!("campaign {CAMPAIGN} --out {folder} --replace"));
        assert_has(&text, &[name, REFUSED]);
        assert_kept(&dir, &folder, &[name]);
    }
}

#[test]
fn files_that_were_added_to_a_campaign_survive_replace_and_prune() {
    let dir = Folder::new();
    let campaign = format!("campaign {CAMPAIGN} --seeds 2 --out night --replace -- --rate 50 --extend 60s");
    let runs = || {
        let results = dir.read("night/results.jsonl");
        let results = results.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
        Vec::from_iter(results.map(|result| result["directory"].as_str().unwrap().to_owned()))
    };
    let add_to = |runs: &[String]| {
        let inside = ["notes.md", "nodes/n1/notes.md", "../notes.md"];
        let mut added =
            Vec::from_iter(runs.iter().flat_map(|run| inside.map(|name| format!("{run}/{name}"))));
        added.extend(["bugs/17.md", "runs/notes.txt", "runs/2026-notes/output.log"].map(str::to_owned));
        for name in &added {
            dir.write(&format!("night/{name}"), MINE);
        }
        added
    };
    let has_history = |run: &&String| dir.join(&format!("night/{run}/history.jsonl.gz")).exists();

    dir.run(0, &campaign);
    let first = runs();
    let mut added = add_to(&first);
    dir.run(0, &campaign);
    assert_eq!(first.iter().filter(has_history).count(), 0);

    let second = runs();
    added.extend(add_to(&second));
    assert_has(&dir.run(0, "prune night --keep 1"), &["kept:", "removed: 1 run"]);
    assert_eq!(second.iter().filter(has_history).count(), 1);
    assert_kept(&dir, "night", &Vec::from_iter(added.iter().map(String::as_str)));
}

#[test]
fn generated_histories_and_drawings_replace_only_their_like() {
    let dir = Folder::new();
    let generate = "generate --model list-append --isolation lost-update --operations 300 --out h.jsonl.gz";
    for _ in 0..2 {
        dir.run(0, generate);
        dir.run(1, "check h.jsonl.gz --draw cycles");
    }

    dir.write("mine", MINE);
    let drawing = fs::read_dir(dir.join("cycles")).unwrap().next().unwrap().unwrap().path();
    fs::remove_file(&drawing).unwrap();
    symlink("../mine", &drawing).unwrap();
    assert_has(&dir.run(2, "check h.jsonl.gz --draw cycles"), &[REFUSED]);
    assert_kept(&dir, ".", &["mine"]);
}

#[test]
fn refusal_to_continue_a_campaign_names_what_changed() {
    let dir = Folder::new();
    let client = "[client.http]\nread = { send = 'GET /{key}', absent = 404 }\nwrite = { send = 'PUT /{key}', body = '{value}' }";
    dir.write(
        "kv.toml",
        &format!("name = 'kv'\nnodes = 1\nport = 8001\ncommand = ['sh', 'start.sh']\n{client}"),
    );
    dir.write("start.sh", "exec ./server > log");
    dir.write("server", "#!/bin/sh\n");

    let options = "--target kv.toml --faults none --date 2027-01-05";
    let plan = format!("campaign plan {options} --out night/plan.jsonl");
    dir.run(0, &plan);
    dir.write("log", "output");
    dir.run(0, &plan);

    let refusal = |more: &str| dir.run(2, &format!("campaign {options} --out night {more}"));
    assert_has(&refusal("--seed 5"), &["its seed is `20270105` instead of `5`"]);
    assert_has(&refusal("--time-limit 7s"), &["only the new runs have --time-limit=7s"]);

    dir.write("server", "#!/bin/sh\nexit\n");
    assert_has(&refusal("--jobs 1"), &["the build of `kv` has changed", "/server"]);
}
