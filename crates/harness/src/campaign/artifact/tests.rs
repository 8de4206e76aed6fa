//! The copies of runs that are made of a few files.

use std::io::Read;

use serde_json::json;

use super::*;

const SECRET: &str = "Open-5esame";

fn copied(copy: &Path) -> Vec<String> {
    let entries = tree::entries(copy).unwrap();
    let all =
        entries.iter().filter(|(_, metadata)| !metadata.is_dir()).map(|(path, _)| path.display().to_string());
    all.filter(|name| name != "written.json").collect()
}

#[test]
fn logs_are_renamed_and_the_data_of_findings_is_packed() {
    let folder = tempfile::tempdir().unwrap();
    let [run, copy, work] = ["run", "copy", "work"].map(|name| folder.path().join(name));
    for name in ["nodes/n1/07:34.log", "findings/F1/nodes/n1/data/a:b/c", "findings/F1/nodes/n1/data/plain"] {
        files::write(&run.join(name), name).unwrap();
    }
    files::write(&run.join("findings/F1/state/count"), "3").unwrap();
    files::write(&run.join("state/token"), "of init").unwrap();
    files::create_folder(&run.join("findings/F1/target")).unwrap();
    for (target, link) in
        [("plain", "nodes/n1/data/current"), ("count", "state/latest"), ("../../..", "target/lib")]
    {
        symlink(target, run.join("findings/F1").join(link)).unwrap();
    }

    copy_run(&run, &copy, &[]).unwrap();
    assert_eq!(
        copied(&copy),
        [
            "findings/F1/files.tar",
            "findings/F1/nodes/n1/data/plain",
            "findings/F1/state/count",
            "nodes/n1/07%3A34.log",
            "withheld.json"
        ]
    );

    tar::Archive::new(File::open(copy.join("findings/F1/files.tar")).unwrap()).unpack(&work).unwrap();
    assert_eq!(
        fs::read_to_string(work.join("nodes/n1/data/a:b/c")).unwrap(),
        "findings/F1/nodes/n1/data/a:b/c"
    );
    assert_eq!(fs::read_link(work.join("nodes/n1/data/current")).unwrap(), Path::new("plain"));
    assert_eq!(fs::read_link(work.join("state/latest")).unwrap(), Path::new("count"));
    assert!(!work.join("target").exists());
}

#[test]
fn data_of_a_finding_is_withheld_whole() {
    let cases: [(&str, &[u8], Reason); 6] = [
        ("nodes/n2/data/users", b"\0adminOpen-5esame\0", Reason::Secret),
        ("nodes/n2/data/Open-5esame/a", b"", Reason::Secret),
        ("nodes/n2/data/link", b"", Reason::Secret),
        ("nodes/n2/data/old.xz", b"\xfd7zXZ\0", Reason::Unsearchable),
        ("state/tls/server.key", b"", Reason::PrivateKey),
        ("state/key", b"\xff\xee\xdd\xcc", Reason::Secret),
    ];
    for (name, bytes, reason) in cases {
        let folder = tempfile::tempdir().unwrap();
        let [run, copy] = ["run", "copy"].map(|name| folder.path().join(name));
        for other in ["F1/nodes/n1/data/plain", "F1/start.sh", "F2/nodes/n1/data/plain"] {
            files::write(&run.join(FINDINGS).join(other), "plain").unwrap();
        }

        let file = run.join("findings/F1").join(name);
        files::create_folder(file.parent().unwrap()).unwrap();
        if name.ends_with("link") { symlink(SECRET, file) } else { fs::write(file, bytes) }.unwrap();

        copy_run(&run, &copy, &[SECRET.to_owned()]).unwrap();
        assert_eq!(
            copied(&copy),
            ["findings/F1/start.sh", "findings/F2/nodes/n1/data/plain", "withheld.json"],
            "{name}"
        );
        assert_eq!(fs::read_to_string(copy.join("findings/F1/start.sh")).unwrap(), NO_START);

        let first = Cause::from(reason).of("findings/F1/nodes/n1/data".to_owned());
        assert_eq!(withheld::read(&copy).unwrap()[0], first, "{name}");
    }
}

#[test]
fn record_keeps_its_keywords_and_numbers() {
    let folder = tempfile::tempdir().unwrap();
    let [from, to] = ["a.jsonl", "b.jsonl"].map(|name| folder.path().join(name));
    let line =
        r#"{"detail":"kill \"4815","event":"fault","kind":"kill","time":4815,"value":{"Open-5esame":1}}"#;
    fs::write(&from, format!("{line}\n{{\"detail\":\"{SECRET}")).unwrap();

    let private = PrivateValues::named(["kill", "fault", "4815", SECRET].map(str::to_owned).into());
    hiding::copy_record(&from, &to, &private).unwrap();

    let line = r#"{"detail":"[removed] \"[removed]","event":"fault","kind":"kill","time":4815,"value":{"[removed]":1}}"#;
    assert_eq!(fs::read_to_string(to).unwrap(), format!("{line}\n{{\"detail\":\"[removed]"));
}

#[test]
fn run_is_withheld_if_a_variable_that_it_had_is_unknown() {
    let folder = tempfile::tempdir().unwrap();
    let [run, copy] = ["run", "copy"].map(|name| folder.path().join(name));
    let survey =
        r#"{"schema":1,"unsearched":["UNSET_TOKEN"],"had_values":false,"values":[],"files":[],"names":[]}"#;
    files::write(&run.join(survey::FILE), survey).unwrap();
    files::write(&run.join("nodes/n1/stdout.log"), SECRET).unwrap();

    copy_run(&run, &copy, &[]).unwrap();
    assert_eq!(copied(&copy), ["report.html", "withheld.json"]);
    assert!(fs::read_to_string(copy.join("report.html")).unwrap().contains("The run is withheld"));
}

const HEADER: &str = r#"{"shakedown_history":1,"claim":"linearizable"}"#;

/// The fate of a history whose run has found these values, and its copy.
fn published_history(lines: &[&str], values: &[&str]) -> Option<String> {
    let folder = tempfile::tempdir().unwrap();
    let [run, copy] = ["run", "copy"].map(|name| RunPaths::new(folder.path().join(name)));
    files::write(&run.history_plain(), &(lines.join("\n") + "\n")).unwrap();
    crate::store::compress(&run, &[]).unwrap();

    let values = Vec::from_iter(values.iter().map(|value| (*value).to_owned()));
    let rules = Rules::new(&run.dir, &values).unwrap();
    let [(_, fate)] = &rules.fates().unwrap()[..] else { panic!("the run has one file") };

    files::create_folder(&copy.dir).unwrap();
    operations::copy(&run.history(), &copy.history_compressed(), &rules.private_with(Vec::new())).unwrap();
    let mut text = String::new();
    history::open_input(&copy.history()).unwrap().read_to_string(&mut text).unwrap();
    (!matches!(fate, Fate::Withheld(_))).then_some(text)
}

#[test]
fn history_is_withheld_only_for_a_secret_that_a_check_compares() {
    let read = r#"{"time":481516,"type":"ok","f":"read","key":"k1","value":"read"}"#;
    let words = ["read", "time", "shakedown", "linearizable", "481516"];
    assert_eq!(published_history(&[HEADER, read], &words), Some(format!("{HEADER}\n{read}\n")));

    let error = r#"{"error":"no login with Open-5esame","type":"fail"}"#;
    let output = r#"{"type":"ok","value":"PW=Open-5esame"}"#;
    let of_commands = HEADER.replace("linearizable", "commands");
    for lines in [[HEADER, error], [&of_commands, output]] {
        let expected = lines.join("\n").replace(SECRET, "[removed]") + "\n";
        assert_eq!(published_history(&lines, &[SECRET]), Some(expected));
    }

    assert_eq!(published_history(&[HEADER, output], &[SECRET]), None);
    assert_eq!(published_history(&[HEADER, r#"{"value":481516234248}"#], &["481516234248"]), None);
}

#[test]
fn long_number_is_hidden_in_a_record() {
    let folder = tempfile::tempdir().unwrap();
    let [from, to] = ["a.json", "b.json"].map(|name| folder.path().join(name));
    fs::write(&from, r#"{"read":481516234248,"value":[481516234248,7]}"#).unwrap();

    hiding::copy_record(&from, &to, &PrivateValues::named(vec!["481516234248".into()])).unwrap();
    assert_eq!(fs::read_to_string(to).unwrap(), "{\"read\":0,\"value\":[\"[removed]\",7]}\n");
}

#[test]
fn quotations_from_a_withheld_log_are_found_unless_a_published_one_has_them() {
    let folder = tempfile::tempdir().unwrap();
    let run = folder.path();
    let key = "-----BEGIN PRIVATE KEY-----\nKqzv\n-----END PRIVATE KEY-----";
    let log = format!(
        "{key}\n12:00:01 \x1b[31mpanic: key 17 is wvzqK-7\x1b[0m\nthe connection of n2 broke at once\nlistening on port 8001\n"
    );
    files::write(&run.join("nodes/n1/stderr.log"), &log).unwrap();
    files::write(&run.join("nodes/n2/stderr.log"), "listening on port 8001\n").unwrap();

    let verdict = json!({
        "explanation": "n1 logged `panic: key 17 is wvzqK-7`, and lost the connection to its client",
        "log": ["Kqzv", "the connection of n2…", "listening on port 8001"],
        "name": checker::symptom::name_of_line("panic: key 17 is wvzqK-7"),
    });
    files::write(&run.join("verdict.json"), &verdict.to_string()).unwrap();

    let rules = Rules::new(run, &[]).unwrap();
    let hidden = rules.private_with(rules.quotations(&rules.fates().unwrap()));
    let verdict = reports::published::hidden(&verdict, &|text| hidden.hide(text));
    assert_eq!(
        verdict,
        json!({
            "explanation": "n1 logged `[removed]`, and lost the connection to its client",
            "log": ["[removed]", "[removed]…", "listening on port 8001"],
            "name": "[removed]",
        })
    );
}

#[test]
fn data_of_nodes_that_got_a_secret_is_withheld_whatever_it_contains() {
    let folder = tempfile::tempdir().unwrap();
    let [run, copy] = ["run", "copy"].map(|name| folder.path().join(name));
    let survey = json!({
        "schema": 1, "unsearched": null, "passed": { "only": {} }, "secrets_of_nodes": ["ADMIN_PW"],
        "had_values": true, "values": [], "files": [], "names": [],
    });
    files::write(&run.join(survey::FILE), &survey.to_string()).unwrap();
    files::write(&run.join("findings/F1/nodes/n1/data/page"), "compressed").unwrap();

    copy_run(&run, &copy, &[]).unwrap();
    assert_eq!(copied(&copy), ["findings/F1/start.sh", "withheld.json"]);
    assert_eq!(
        withheld::read(&copy).unwrap()[0].to_string(),
        "`findings/F1/nodes/n1/data` is withheld, because the nodes got a secret from `ADMIN_PW`"
    );
}

#[test]
fn killed_run_is_withheld_if_a_variable_has_another_value_here() {
    let folder = tempfile::tempdir().unwrap();
    let [run, copy] = ["run", "copy"].map(|name| folder.path().join(name));
    let survey = json!({
        "schema": 1, "unsearched": ["PATH"], "passed": { "only": { "PATH": "0123" } },
        "had_values": false, "values": [], "files": [], "names": [],
    });
    files::write(&run.join(survey::FILE), &survey.to_string()).unwrap();
    files::write(&run.join("nodes/n1/stdout.log"), SECRET).unwrap();

    copy_run(&run, &copy, &[]).unwrap();
    assert_eq!(copied(&copy), ["report.html", "withheld.json"]);
}
