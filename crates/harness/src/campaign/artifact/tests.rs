//! The copies of runs that are made of a few files.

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

        let first = Withheld { path: "findings/F1/nodes/n1/data".to_owned(), reason };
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
