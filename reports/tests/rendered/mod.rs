//! A simulated run and its rendered files.

use std::fs;

use checker::{RunOutcome, Verdict};
use history::RunPaths;
use serde_json::Value;
use tempfile::TempDir;

use crate::fixture::{Scenario, write};

/// Long enough for a fault that changes the leader, and for the anomaly at 19 s.
pub(crate) const SECONDS: u64 = 34;

pub(crate) struct TestRun {
    _directory: TempDir,
    pub(crate) dir: RunPaths,
}

impl TestRun {
    pub(crate) fn new(outcome: RunOutcome) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let dir =
            write(&directory.path().join("run"), &Scenario { outcome, seconds: SECONDS, per_worker: 4 });
        Self { _directory: directory, dir }
    }

    pub(crate) fn render(&self) -> Vec<String> {
        reports::render(&self.dir, None).unwrap()
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.dir.dir.join(name)).unwrap()
    }

    /// Changes every JSON value of a file. Those that become `null` are removed.
    pub(crate) fn edit(&self, name: &str, change: &dyn Fn(&mut Value)) -> &Self {
        let text = self.read(name);
        let lines = serde_json::Deserializer::from_str(&text).into_iter().map(|value| {
            let mut value = value.unwrap();
            change(&mut value);
            if value.is_null() { String::new() } else { format!("{value}\n") }
        });
        fs::write(self.dir.dir.join(name), lines.collect::<String>()).unwrap();
        self
    }

    pub(crate) fn html(&self) -> String {
        self.read("report.html")
    }

    pub(crate) fn junit(&self) -> String {
        self.read("junit.xml")
    }

    pub(crate) fn verdict(&self) -> Verdict {
        serde_json::from_slice(&fs::read(self.dir.verdict()).unwrap()).unwrap()
    }

    /// The names and contents of all generated files.
    pub(crate) fn outputs(&self) -> Vec<(String, String)> {
        let plots =
            ["timeline", "latency-raw", "latency-quantiles", "rate"].map(|name| format!("plots/{name}.svg"));
        let others = ["report.html", "junit.xml", "metrics.json"].map(str::to_owned);
        others.into_iter().chain(plots).map(|name| (name.clone(), self.read(&name))).collect()
    }
}

pub(crate) fn rendered(outcome: RunOutcome) -> TestRun {
    let run = TestRun::new(outcome);
    run.render();
    run
}

/// A page without its style sheet, and with only the title and the description of each drawing.
pub(crate) fn without_drawings(html: &str) -> String {
    let (head, rest) = html.split_once("<style>").unwrap();
    let mut parts = rest.split_once("</style>").unwrap().1.split("<svg ");
    let mut page = [head, parts.next().unwrap()].concat();
    for part in parts {
        let (drawing, after) = part.split_once("</svg>").unwrap();
        let described = drawing.find("<title").zip(drawing.find("</desc>"));
        page.extend([described.map_or("", |(start, end)| &drawing[start..end + "</desc>".len()]), after]);
    }
    page
}

/// Checks that no input is interpreted as markup.
pub(crate) fn assert_escaped(text: &str, what: &str) {
    let lower = text.to_lowercase();
    let tags = ["<script", "<img", "<link", "<iframe", "<b on"];
    for forbidden in tags.into_iter().chain(["javascript:", " onerror=alert(1)>\"", "src=\"", "@import"]) {
        let found = lower.find(forbidden);
        assert!(found.is_none(), "{what} contains {forbidden}: {:?}", found.map(|at| lower.get(at..at + 80)));
    }
    let invisible = text.chars().find(|c| (c.is_control() && !"\n\t".contains(*c)) || *c == '\u{202e}');
    assert_eq!(invisible, None, "{what} contains an invisible character");
}

/// Checks that the page loads no other files.
pub(crate) fn assert_no_request(html: &str) {
    assert!(html.contains("default-src 'none'; style-src 'unsafe-inline'; img-src data:"));
    for target in ["href=\"", "url("].into_iter().flat_map(|attribute| html.split(attribute).skip(1)) {
        assert!(target.starts_with('#') || target.starts_with("./"), "refers to another file: {target:.40}");
    }
}
