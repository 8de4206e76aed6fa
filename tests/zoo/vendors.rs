//! `--image` for the shipped systems whose servers no package registry has.
//!
//! The images of `stand_ins/vendor_images.py` have the layout of the vendors' images, and the servers of the twins. They refuse to
//! start if reports to the vendor are not switched off.

use checker::RunOutcome;

use crate::common::{Folder, ROOT, has_server};
use crate::machine::Rights;

/// The load goes on after its time limit until it has covered its faults.
const SHORT: &str = "--time-limit 20s --extend 5m --seed 1";
/// Bursts let the operations of a fast server overlap.
const DENSE: &str = "--vary bursts --nemesis-interval fixed:5s";
/// A server in Java can need a minute to start on a busy machine, and has to serve before the next kill.
const SPARSE: &str = "--nemesis-interval fixed:3m";

/// Runs a line of bash that has to succeed. Packages and unpacked images are removed with the folder.
#[track_caller]
fn succeed(dir: &Folder, line: &str) {
    println!("$ {line}");
    dir.bash(0, &format!("XDG_DATA_HOME=\"$PWD/data\" {line}"));
}

/// A folder with `IMAGE.tar` for each of `images`, unless the test has to be skipped. `twin` is the system that provides their
/// server, and has the same client packages.
fn with_images(programs: &[(&str, &str)], twin: &str, images: &str) -> Option<Folder> {
    let is_installed = programs.iter().all(|(name, package)| has_server(name, package));
    if !is_installed || !Rights::Own.are_available() {
        return None;
    }

    let dir = Folder::new();
    succeed(&dir, &format!("\"$0\" install --yes '{twin}'"));
    succeed(&dir, &format!("python3 -B '{ROOT}/tests/zoo/stand_ins/vendor_images.py' . {images}"));
    Some(dir)
}

fn with_java_image(twin: &str, image: &str) -> Option<Folder> {
    with_images(&[("java", "default-jre-headless"), ("mvn", "maven")], twin, image)
}

#[track_caller]
fn survives(dir: &Folder, arguments: &str, faults: &str) {
    succeed(dir, &format!("\"$0\" run {arguments} {SHORT} --faults {faults}"));

    let verdict = dir.verdict();
    assert_eq!(verdict.outcome, RunOutcome::Valid, "{}", verdict.reason);
    for fault in faults.split(',') {
        let is_verified = verdict.faults.iter().any(|tally| tally.kind == fault && tally.evidenced > 0);
        assert!(is_verified, "{fault} is not verified in {:?}", verdict.faults);
    }
}

#[test]
#[ignore = "part of `cargo xtask nightly`"]
fn cockroachdb_is_initialized_and_compacted_inside_its_image() {
    let programs = [("postgres", "postgresql"), ("unshare", "util-linux")];
    let twin = format!("{ROOT}/targets/systems/cockroachdb/twin.toml");
    let Some(dir) = with_images(&programs, &twin, "cockroachdb") else { return };
    survives(
        &dir,
        &format!("cockroachdb --image cockroachdb.tar --nodes 1 {DENSE}"),
        "kill,operation:compact",
    );
}

#[test]
#[ignore = "part of `cargo xtask nightly`"]
fn redpanda_starts_through_the_wrapper_of_its_image() {
    let Some(dir) = with_java_image("kafka", "redpanda") else { return };
    survives(&dir, &format!("redpanda --image redpanda.tar --nodes 1 {SPARSE}"), "kill");
}

#[test]
#[ignore = "part of `cargo xtask nightly`"]
fn scylladb_starts_through_the_wrapper_of_its_image() {
    let Some(dir) = with_java_image("cassandra", "scylladb") else { return };
    survives(&dir, &format!("scylladb --image scylladb.tar --nodes 1 --vary bursts {SPARSE}"), "kill");
}

#[test]
#[ignore = "part of `cargo xtask nightly`"]
fn each_role_of_tidb_starts_from_its_own_image() {
    let programs = [("mariadbd", "mariadb-server-core"), ("my_print_defaults", "mariadb-client-core")];
    let twin = format!("{ROOT}/targets/systems/tidb/twin.toml");
    let Some(dir) = with_images(&programs, &twin, "pd tikv tidb") else { return };

    let images = "pd=pd.tar,tikv=tikv.tar,tidb=tidb.tar";
    survives(&dir, &format!("tidb --image {images} --nodes pd=1,tikv=1,tidb=1 {DENSE}"), "kill");
}
