//! Pages of each kind in Chromium, on a phone and on a screen: no labels overlap, and no text is cut or too small.

use std::collections::BTreeMap;
use std::fs::File;
use std::process::Command;

use expect_test::expect;
use flate2::read::GzDecoder;

use crate::common::{Folder, ROOT, has_server, said};
use crate::released_nights::unpacked;

/// Valid, violated, undecided and broken runs, with and without commands, and crash tests.
const RECORDINGS: [&str; 14] = [
    "correct-cluster",
    "lost-write",
    "lost-update",
    "two-leaders",
    "two-panics",
    "hung-follower",
    "unavailable",
    "failed-assertion",
    "final-fails",
    "stale-pool",
    "too-few-operations",
    "setup-fails",
    "crash-test-late-fsync",
    "crash-test-torn-write",
];

fn flaws(pages: &BTreeMap<&str, String>) -> String {
    let dir = Folder::new();
    let json = serde_json::to_string(pages).unwrap().replace('<', r"\u003c");
    dir.write("layout.html", &include_str!("layout.html").replace("PAGES", &json));

    let output = Command::new("timeout")
        .args([
            "600",
            "chromium",
            "--headless",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-background-networking",
        ])
        .args(["--hide-scrollbars", "--user-data-dir=profile", "--dump-dom", "layout.html"])
        .env("HOME", dir.path())
        .current_dir(dir.path())
        .output()
        .unwrap();

    let page = String::from_utf8_lossy(&output.stdout);
    let found = page.split_once("<pre id=\"found\">").and_then(|(_, rest)| rest.split_once("end\n</pre>"));
    found.unwrap_or_else(|| panic!("the script has not ended: {:.2000}", said(&output))).0.to_owned()
}

#[test]
fn pages_of_each_kind_can_be_read_at_both_widths() {
    if !has_server("chromium", "chromium") {
        return;
    }

    let mut pages = BTreeMap::new();
    for name in RECORDINGS {
        let dir = Folder::new();
        let archive = File::open(format!("{ROOT}/tests/recordings/runs/{name}.tar.gz")).unwrap();
        tar::Archive::new(GzDecoder::new(archive)).unpack(dir.join("run")).unwrap();
        dir.output("report run");
        pages.insert(name, dir.read("run/report.html"));
    }
    for (name, archive) in [("night", "bugs"), ("passed night", "campaign"), ("release check", "release")] {
        let dir = unpacked("32d13dd", archive);
        dir.output("campaign merge night --out report");
        pages.insert(name, dir.read("report/index.html"));
    }

    let dir = Folder::new();
    for model in ["register", "counter"] {
        dir.run(
            0,
            &format!("generate --model {model} --operations 500 --violations 1 --seed 1 --out {model}"),
        );
        dir.run(0, &format!("report {model} --out {model}.html"));
        pages.insert(model, dir.read(&format!("{model}.html")));
    }
    assert_eq!(flaws(&pages), "");
}

#[test]
fn each_kind_of_flaw_is_found() {
    if !has_server("chromium", "chromium") {
        return;
    }

    let page = r#"<svg width="100" height="60"><text x="5" y="20">n2</text><text x="9" y="20">n3</text>
        <text x="90" y="20">far right</text><text x="5" y="50" font-size="7">tiny</text></svg>
        <pre style="height:1em;overflow:auto">one<br>two<br>three</pre><p style="width:600px">wide</p>"#;
    expect![[r#"
        page at 375: wider than 375
        page at 375: overlap: "n2" and "n3"
        page at 375: cut: "far right"
        page at 375: small: 7.0 px
        page at 375: cut: "onetwothree"
        page at 1280: overlap: "n2" and "n3"
        page at 1280: cut: "far right"
        page at 1280: small: 7.0 px
        page at 1280: cut: "onetwothree"
    "#]]
    .assert_eq(&flaws(&BTreeMap::from([("page", page.to_owned())])));
}
