//! The doctor on the machine that runs the tests, which supports all mechanisms.

use std::process::Command;

use machine::doctor::{Probe, examine};
use machine::guardian::{Account, Guardian, SpawnCommand};

use crate::common::cluster::{guardian_behind, guardian_command};
use crate::common::{n, within};

/// What the doctor finds of one mechanism.
async fn probe(mechanism: &str, guardian: &(dyn Fn() -> Command + Sync)) -> Probe {
    within(examine(guardian)).await.into_iter().find(|probe| probe.mechanism == mechanism).unwrap()
}

#[tokio::test]
async fn all_mechanisms_work_on_this_machine() {
    let probes = within(examine(&guardian_command)).await;
    for needed in
        ["kernel", "guardian", "pause", "parent-death signal", "clock", "sites", "loopback", "sock_diag"]
    {
        let probe = probes.iter().find(|probe| probe.mechanism == needed).unwrap();
        assert!(probe.available, "{probe:?}");
    }
}

#[tokio::test]
async fn invalid_guardian_is_reported_with_the_reason() {
    let guardian = probe("guardian", &|| Command::new("/bin/true")).await;
    assert!(!guardian.available && guardian.detail.contains("guardian has exited"), "{guardian:?}");
    assert!(!guardian.remedy.is_empty());
}

/// A guardian that runs as root in a namespace without further namespaces, as in many containers. `None`, with a
/// message, when this machine has no user namespaces itself.
fn confined_guardian() -> Option<Command> {
    const CONFINE: &str = "echo 0 > /proc/sys/user/max_user_namespaces && exec \"$0\" \"$@\"";
    let confined = || {
        let mut command = Command::new("unshare");
        command.args(["--user", "--map-root-user", "sh", "-c", CONFINE]);
        command
    };
    if !confined().arg("true").status().is_ok_and(|status| status.success()) {
        internal::skip::report("no user namespaces here");
        return None;
    }
    Some(guardian_behind(confined()))
}

#[tokio::test]
async fn user_namespaces_are_tested_by_creating_one() {
    if confined_guardian().is_none() {
        return;
    }
    let here = probe("user namespaces", &guardian_command).await;
    assert!(here.available && here.hides_root(), "{here:?}");
    let confined = probe("user namespaces", &|| confined_guardian().expect("it worked before")).await;
    assert!(!confined.available && !confined.hides_root(), "{confined:?}");
    assert!(confined.remedy.contains("as an ordinary user"), "{confined:?}");
}

#[tokio::test]
async fn root_refusing_server_without_user_namespaces_is_an_error_with_a_remedy() {
    let Some(confined) = confined_guardian() else { return };
    let (guardian, _events) = Guardian::start(confined).unwrap();
    let executable = guardian.open("/bin/true".as_ref()).await.unwrap();
    let command = SpawnCommand::new(executable, vec!["true".into()]);
    let refuses_root = SpawnCommand { account: Some(Account::Disguised), ..command };
    let refused = guardian.spawn(&n(1), refuses_root).await.unwrap_err().to_string();
    assert!(refused.contains("run shakedown as an ordinary user, or allow user namespaces"), "{refused}");
    guardian.shutdown().await.unwrap();
}
