//! A reviewer has the moved report of a campaign and a fresh build. The project that made it is gone.

use std::fs;
use std::path::PathBuf;
use std::process::Stdio;

use campaign::Summary;

use crate::common::{Folder, SHAKEDOWN, assert_has, has, wait_for};
use crate::tutorial;

const SECRET: &str = "the-token-7f3a9c51";

/// The tutorial's store as a program that git does not track, and that needs a secret. It forgets everything at a start.
fn server(forgets: bool) -> String {
    let records = if forgets { "records = []" } else { "" };
    let code = tutorial::file("kv.py")
        .replace("        self.log.truncate", &format!("        {records}\n        self.log.truncate"))
        .replace("            os.fsync", "            self.log.flush()\n            os.fsync");
    format!("#!/usr/bin/env python3\nimport os\nassert os.environ['TOKEN']\n{code}")
}

/// Runs a campaign in a project, and moves its published report to a folder that also has the builds `fresh` and `old`.
fn downloaded(options: &str) -> (Folder, Summary) {
    let project = Folder::in_memory();
    let description = tutorial::file("kv.toml")
        .replace(r#"["python3", "kv.py","#, r#"["./kv","#)
        .replace("[client.http]", "env = { TOKEN = \"{env.TOKEN}\" }\n[client.http]");

    // The data of nodes that got a secret is withheld.
    let public = if options.contains("crashes") { "public_env = ['TOKEN']\n" } else { "" };
    let description = format!("{public}{description}");
    for (folder, forgets) in [("new", true), ("old", false)] {
        project.write(&format!("{folder}/kv.toml"), &description);
        project.write(&format!("{folder}/kv"), &server(forgets));
    }

    project.write(
        "new/crashes.toml",
        "[[cells]]\ntarget = 'kv.toml'\nworkload = 'register'\ncrashes = true\nbudget = '5s'\n",
    );

    let place = project.path().to_str().unwrap().to_owned();
    let campaign =
        format!("\"$0\" campaign {} --about commit=4f1c22a --out night", options.replace("PROJECT", &place));
    project.bash(
        1,
        &format!("cd new && export TOKEN={SECRET} && {campaign}; \"$0\" campaign merge night --out report"),
    );

    // Archives of CI systems lose the modes of files.
    let reviewer = Folder::in_memory();
    reviewer.bash(0, &format!("cp -R --no-preserve=mode {place}/new/report ."));
    for (folder, build) in [("new", "fresh"), ("old", "old")] {
        reviewer
            .bash(0, &format!("mkdir {build} && cp -p {place}/{folder}/kv {place}/{folder}/kv.toml {build}"));
    }
    drop(project);

    if public.is_empty() {
        reviewer.bash(1, &format!("grep -r {SECRET} report"));
    }
    let texts = "--include='*.html' --include='*.md' --include=README.txt";
    reviewer.bash(
        1,
        &format!(
            "grep -rE {texts} 'shakedown (<span>)?(run|rerun|crashes|campaign|logs) [^`]*{place}' report"
        ),
    );

    let summary = campaign::stored::read_summary(&reviewer.join("report/summary.json")).unwrap();
    (reviewer, summary)
}

/// The command below a title of a Markdown file, with the sentences between them.
fn instruction(reviewer: &Folder, file: &str, title: &str) -> (String, String) {
    let text = reviewer.read(file);
    let (advice, rest) = text.split_once(title).unwrap().1.split_once("```\n").unwrap();
    (advice.to_owned(), rest.lines().next().unwrap().to_owned())
}

/// A line of bash that runs a command in a folder, with this shakedown and the secret.
fn typed(folder: &str, command: &str) -> String {
    let programs = PathBuf::from(SHAKEDOWN).parent().unwrap().display().to_string();
    format!("cd {folder} && export TOKEN=another-token-12 PATH={programs}:\"$PATH\" && {command}")
}

/// Does in the fresh build what `git bisect` would do for one commit.
fn bisected(reviewer: &Folder, summary: &Summary) -> String {
    let bug = format!("report/bugs/{}.md", summary.plan.past.bugs[0].id);
    let (_, command) = instruction(reviewer, &bug, "To find the commit");

    let step = command.split_once("git bisect run ").unwrap().1.replace("make ||", "true ||");
    let step = step.replace("PATH/TO/summary", "../report/summary").replace("PATH/TO/OLD", "../old");
    reviewer.bash(1, &typed("fresh", &step.replace("PATH/TO", ".")))
}

fn failed_run(summary: &Summary) -> String {
    let mut failed = summary.results().filter(|(_, result)| result.code == 1);
    format!("report/{}", failed.next().unwrap().1.directory.as_ref().unwrap())
}

#[test]
fn failed_run_is_repeated_with_the_commands_of_its_files() {
    let (reviewer, summary) = downloaded("--target PROJECT/new/kv.toml --workload register --time-limit 3s");
    let run = failed_run(&summary);
    let bug = format!("report/bugs/{}.md", summary.plan.past.bugs[0].id);
    let fresh = reviewer.join("fresh").display().to_string();

    for (file, folder) in [(&format!("{run}/failure.md"), &*run), (&bug, "report")] {
        let (advice, command) = instruction(&reviewer, file, "To repeat the test");
        assert_has(&advice, &["`kv` that belongs to commit `4f1c22a`", "`TOKEN`"]);
        assert_has(
            &reviewer.bash(1, &typed(folder, &command.replace("PATH/TO", &fresh))),
            &["1 of 1 reproduced"],
        );
    }

    let (_, logs) = instruction(&reviewer, &format!("{run}/failure.md"), "To see more");
    assert_has(&reviewer.bash(0, &typed(&run, &logs)), &["A1 contradiction"]);
    assert_has(&bisected(&reviewer, &summary), &["this build has the bug"]);

    let page = reviewer.read(&format!("{run}/report.html"));
    let links = Vec::from_iter(page.split("href=\"./").skip(1).map(|rest| rest.split('"').next().unwrap()));
    assert!(links.contains(&"run.json"), "{links:?}");
    for link in links.iter().filter(|link| !link.starts_with("target/")) {
        assert!(reviewer.join(&run).join(link).exists(), "{link}");
    }
}

#[test]
fn finding_of_a_crash_test_starts_and_is_repeated() {
    if !has("disks (FUSE)") {
        return;
    }

    let (reviewer, summary) = downloaded("--config crashes.toml");
    let run = failed_run(&summary);
    let file = format!("{run}/failure.md");
    assert_has(&reviewer.read(&file), &["No file was damaged"]);

    let fresh = "../../../../fresh";
    let (_, repeat) = instruction(&reviewer, &file, "To repeat the test");
    assert_has(&reviewer.bash(1, &typed(&run, &repeat.replace("PATH/TO", fresh))), &["1 of 1 reproduced"]);

    let (_, start) = instruction(&reviewer, &file, "To start the server");
    let line = typed(&run, &format!("exec env {} >../../../../started", start.replace("PATH/TO", fresh)));
    let mut bash = std::process::Command::new("bash");
    let mut script =
        bash.args(["-c", &line]).current_dir(reviewer.path()).stdin(Stdio::null()).spawn().unwrap();

    wait_for("the start of the server", || {
        assert_eq!(script.try_wait().unwrap(), None);
        fs::read_to_string(reviewer.join("started")).ok().filter(|said| said.contains("recovered"))
    });
    crate::common::signal(&script, rustix::process::Signal::TERM);
    script.wait().unwrap();
}

#[test]
fn release_check_links_every_run_and_its_upgrade_is_repeated_in_a_checkout() {
    let (reviewer, summary) = downloaded(
        "--target PROJECT/new/kv.toml --workload register --baseline PROJECT/old/kv.toml --time-limit 3s",
    );

    let compared = &summary.comparison.as_ref().unwrap().runs;
    let of_baseline = compared.iter().find(|row| row.planned.on_baseline).unwrap().report().unwrap();
    assert_has(
        &reviewer.read(&format!("report/{of_baseline}")),
        &["PATH/TO/OLD/kv.toml", "not that of the commit"],
    );
    for report in summary.runs.iter().chain(compared).filter_map(|row| row.report()) {
        assert_has(&reviewer.read("report/index.html"), &[&format!("href=\"./{report}\"")]);
        assert!(reviewer.join("report").join(&report).is_file(), "{report}");
    }

    let upgrade = summary.results().find(|(row, _)| row.planned.cell.nemesis == ["upgrade"]).unwrap().1;
    let file = format!("report/{}/failure.md", upgrade.directory.as_ref().unwrap());
    let (advice, command) = instruction(&reviewer, &file, "To repeat the test");
    assert_has(&advice, &["a checkout of commit `4f1c22a`", "the old build"]);

    let command = command.replace("PATH/TO/OLD", "../old").replace("PATH/TO", ".");
    assert_has(&reviewer.bash(1, &typed("fresh", &command)), &["VIOLATION"]);
    assert_has(&bisected(&reviewer, &summary), &["this build has the bug"]);
    assert_has(&reviewer.read("report/index.html"), &["repeat, baseline", "repeat, new build"]);
}
