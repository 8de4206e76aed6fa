//! The page of checks and anomalies.

use checker::Isolation;
use checker::glossary::{self, ANOMALIES, AnomalyEntry, CheckEntry, RUN_CHECKS, WORKLOAD_CHECKS};
use checker::transactions::Phenomenon;
use checker::verdict::anchor;
use judge::run_health;

use super::markdown::{Page, code, codes, escaped, sentence};

pub(super) fn page() -> Page {
    let mut page = Page::new("Checks and anomalies");
    page.paragraph(
        "A verdict lists the checks that ran. A check that fails reports anomalies, each with its proof. \
         [Results](../results.md) explains how to get from a verdict to its cause.",
    );

    add_checks(&mut page);
    add_anomalies(&mut page);
    add_forbidden(&mut page);
    page
}

fn add_checks(page: &mut Page) {
    let row = |check: &CheckEntry| [code(check.name), escaped(check.rule)];

    page.heading(2, "Checks");
    page.paragraph("A run makes these checks beside the checks of its workload, as far as they apply:");
    page.table(["check", "what must hold"], RUN_CHECKS.iter().map(row));

    page.paragraph(
        "The check of a [workload](workloads.md) or a [model](models.md#models) is named after a \
         [consistency level](models.md#consistency-levels), or is one of the following. If a check runs for several \
         workloads of one run, the verdict adds the workload, as in `strict-serializable of list-append`.",
    );
    page.table(["check", "what must hold"], WORKLOAD_CHECKS.iter().map(row));
}

fn add_anomalies(page: &mut Page) {
    page.heading(2, "Anomalies");
    page.paragraph(
        "Reports show the *name* of an anomaly. JSON files contain its *kind*, which `--expect` takes too, as in \
         `--expect violation:lost-update`.",
    );

    let row = |entry: &AnomalyEntry| {
        let name = format!(r#"<a id="{}"></a>{}"#, anchor(entry.name), entry.name);
        [name, codes(entry.kinds()), format!("{} {}", sentence(entry.meaning), escaped(entry.details))]
    };
    for group in ANOMALIES {
        page.heading(3, group.heading);
        page.paragraph(&escaped(group.introduction));
        page.table(["name", "kinds", "meaning"], group.entries.iter().map(row));
    }
}

fn add_forbidden(page: &mut Page) {
    page.heading(2, "Forbidden by consistency levels");
    page.paragraph(
        "Each row lists the kinds of transaction anomalies that a [level](models.md#consistency-levels) is the weakest to \
         forbid. A level also forbids everything that the levels it implies forbid.",
    );

    let row = |level: Isolation| {
        let forbidden = Phenomenon::all().filter(|kind| kind.weakest_forbidding().contains(&level));
        [code(level), codes(forbidden.map(Phenomenon::name))]
    };
    let rows = Isolation::ALL.map(row).into_iter().filter(|[_, kinds]| !kinds.is_empty());
    page.table(["level", "kinds"], rows);
}

#[test]
fn checks_of_every_run_are_explained() {
    for name in run_health::NAMES {
        assert!(glossary::check(name).is_some(), "{name}");
    }
}
