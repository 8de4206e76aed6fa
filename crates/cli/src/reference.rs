//! Generates the reference pages of the manual from the command line and the registries that `shakedown list` reads.
//!
//! Each page is a test, which fails if the file in `docs/reference` is out of date. `UPDATE_EXPECT=1 cargo test --release -p cli reference`
//! rewrites the files. The pages contain nothing that depends on the machine, and this module lists no names: to change what a
//! page says about an entry, change the text where the entry is defined.

mod anomalies;
mod commands;
mod faults;
mod markdown;
mod models;
mod workloads;

use std::collections::BTreeSet;
use std::path::Path;

use self::markdown::Page;

fn assert_is_stored(name: &str, page: &Page) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference").join(name);
    expect_test::expect_file![path].assert_eq(page.text());
}

/// An entry that is defined as a variant of another one inherits its text without a warning from the compiler.
fn assert_own_details(entries: impl IntoIterator<Item = (&'static str, &'static str)>) {
    let mut seen = BTreeSet::new();
    for (name, details) in entries {
        assert!(!details.is_empty() && seen.insert(details), "`{name}` needs `details` of its own");
    }
}

#[test]
fn page_of_commands_is_up_to_date() {
    assert_is_stored("commands.md", &commands::page());
}

#[test]
fn page_of_faults_is_up_to_date() {
    assert_own_details(nemesis::Kind::ALL.map(|kind| (kind.name(), kind.details())));
    assert_is_stored("faults.md", &faults::page());
}

#[test]
fn page_of_workloads_is_up_to_date() {
    let all = ::workloads::all();
    assert_own_details(all.iter().map(|workload| (workload.name(), workload.properties().details)));
    assert_is_stored("workloads.md", &workloads::page());
}

#[test]
fn page_of_models_is_up_to_date() {
    assert_is_stored("models.md", &models::page());
}

#[test]
fn page_of_anomalies_is_up_to_date() {
    assert_is_stored("anomalies.md", &anomalies::page());
}
