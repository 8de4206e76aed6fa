//! Writes a simulated run directory for every outcome, and the pages of campaigns of several sizes, to examine their design
//! without a cluster:
//! `cargo run -p reports --example demo -- <directory>`

use std::path::PathBuf;

use checker::{RunOutcome, Verdict};

#[path = "../tests/outputs/campaigns/mod.rs"]
mod campaigns;
#[path = "../tests/outputs/fixture/mod.rs"]
mod fixture;

fn main() {
    let directory = PathBuf::from(std::env::args().nth(1).expect("usage: demo <directory>"));
    for (name, outcome) in [
        ("valid", RunOutcome::Valid),
        ("violation", RunOutcome::Violation),
        ("unknown", RunOutcome::Unknown),
        ("infrastructure", RunOutcome::Infrastructure),
    ] {
        let dir = fixture::write(
            &directory.join(name),
            &fixture::Scenario { outcome, seconds: 58, per_worker: 52 },
        );
        let problems = reports::render(&dir, None).expect("the demo renders");
        let verdict: Verdict =
            serde_json::from_slice(&std::fs::read(dir.verdict()).expect("it was just written"))
                .expect("it was just written");
        println!("{}{:?}\n", reports::summary(&verdict, Some(&dir), &reports::Layout::default()), problems);
    }
    for runs in [1, 50, 1000] {
        let (header, planned, results) = campaigns::campaign(runs);
        let summary = campaign::summarize(&header, &planned, results);
        let files = reports::campaign::render(&summary, "campaign").expect("the demo renders");
        std::fs::write(directory.join(format!("campaign-{runs}.html")), files.html)
            .expect("it can be written");
    }
}
