//! A default run sends all that a client offers, and demands what its description promises.

use checker::RunOutcome::{Unknown, Valid, Violation};
use history::Nanos;

use crate::common::{Folder, assert_has};
use crate::promises::described;

const ALL: &str = "read,write,acquire,release,generate,increment,sum,enqueue,dequeue,publish,receive,requeue";
const RUN: &str = "run store.toml --time-limit 2s --rate 400 --seed 1";

pub(crate) fn store(functions: &str, bug: &str, keys: &str) -> Folder {
    let client = format!("client = ['python3', 'families.py', '{functions}', '{bug}', '{{name}}']");
    let nodes = if bug == "follower" { 2 } else { 1 };
    let dir = described("none", &format!("nodes = {nodes}\nfaults = []\n{client}\n{keys}"));
    dir.write("families.py", include_str!("../clients/families.py"));
    dir
}

fn failed_checks(dir: &Folder, options: &str) -> Vec<String> {
    let checks = dir.judged(Violation, format!("{RUN} {options}").trim_end()).checks.into_iter();
    checks.filter(|check| check.outcome == checker::CheckOutcome::Violation).map(|check| check.name).collect()
}

#[test]
fn correct_client_passes_all_families_and_all_promises() {
    let claim = "claim = ['message-order', 'exclusive-locks', 'fencing-tokens', 'growing-ids']";
    let dir = store(ALL, "none", claim);

    let reason = dir.judged(Valid, RUN).reason;
    assert_has(&reason, &["linearizable of queue", "linearizable of counter", "growing-ids", "lock"]);
    dir.run(0, &format!("check {}", dir.latest().history().display()));

    // Its only bug is that it has no server.
    let tried = dir.run(1, "try store.toml");
    assert_has(&tried, &["acquire →", "generate →", "sum →", "Address BUG", "Found a bug"]);
}

#[test]
fn default_run_finds_a_bug_in_each_family() {
    for (bug, check) in [
        ("same-id", "unique-ids"),
        ("double-increment", "linearizable of counter"),
        ("lost-enqueue", "linearizable of queue"),
    ] {
        assert_eq!(failed_checks(&store(ALL, bug, ""), ""), [check]);
    }
}

#[test]
fn exclusion_is_demanded_only_if_it_is_claimed_or_named() {
    let unclaimed = store(ALL, "two-holders", "");
    assert_has(&unclaimed.run(0, RUN), &["no such `claim`", "`exclusive-locks`"]);
    assert_eq!(failed_checks(&unclaimed, "--workload lock"), ["lock"]);

    assert_eq!(failed_checks(&store(ALL, "two-holders", "claim = 'exclusive-locks'"), ""), ["lock"]);
    assert_has(&store("acquire,release", "none", "").run(2, RUN), &["nothing is promised"]);
}

#[test]
fn rerun_also_waits_for_the_operations_of_each_part() {
    let dir = store("read,write,generate", "none", "");
    dir.run(0, "run store.toml --time-limit 500ms --extend 90s --rate 100 --seed 1");
    dir.edit_run(|run| run["load_ms"] = 500.into());

    dir.run(0, "rerun store/latest");
    let generated = dir.history().operations.iter().filter(|operation| operation.f == "generate").count();
    assert!(generated >= 50, "{generated}");
}

#[test]
fn claim_without_its_functions_is_named() {
    let dir = store("acquire,generate", "none", "claim = 'exclusive-locks'");
    assert_has(&dir.run(0, RUN), &["Claimed and not tested", "`exclusive-locks`"]);
}

#[test]
fn weak_claim_leaves_the_identifiers_to_test() {
    let dir = store("acquire,release,generate", "same-id", "claim = 'sequential'");
    assert_eq!(failed_checks(&dir, ""), ["unique-ids"]);
}

#[test]
fn own_workload_keeps_the_meaning_of_its_function() {
    let workload = "[workload.ids]\nabout = 'any'\ncheck = ['true']\noperations = [{ f = 'generate' }]";
    let dir = store("read,write,generate", "same-id", workload);

    assert_has(&dir.run(2, &format!("{RUN} --workload unique-ids")), &["nor identifiers instead"]);
}

#[test]
fn family_that_runs_alone_gets_its_own_run_in_a_campaign() {
    let dir = store("read,write,generate,enqueue,dequeue", "lost-enqueue", "alone = ['queue']");
    assert_has(&dir.run(0, RUN), &["Offered and not sent: queues (--workload queue)"]);

    let printed = dir.run(1, "campaign --target store.toml --time-limit 2s --seed 1");
    assert_has(&printed, &["store/queue"]);
}

#[test]
fn answer_after_the_timeout_is_recorded() {
    let dir = Folder::new();
    dir.write("late.py", include_str!("../clients/late.py"));
    dir.write(
        "store.toml",
        "name = 'late'\nnodes = 1\nport = 8001\ncommand = ['python3', 'late.py', '{ip}']\nfaults = []\n\
         request_timeout = '400ms'\n[client.http]\nread = { send = 'GET /{key}', absent = 404 }\n\
         write = { send = 'PUT /{key}', body = '{value}' }",
    );
    dir.judged(Violation, "run store.toml --time-limit 4s --rate 200 --seed 1");

    // The other half of the connections hang up.
    let history = history::read_history(&dir.latest().history()).unwrap().0;
    let is_early_timeout = |read: history::Operation| {
        read.error.is_some() && read.ret < Some(read.call + Nanos::from_millis(1000))
    };
    assert!(history.operations.iter().any(is_early_timeout));
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn tokens_and_growth_are_demanded_only_if_they_are_claimed() {
        for (bug, claim, check) in
            [("same-token", "fencing-tokens", "lock"), ("falling-id", "growing-ids", "growing-ids")]
        {
            store(ALL, bug, "claim = 'exclusive-locks'").judged(Valid, RUN);
            assert_eq!(failed_checks(&store(ALL, bug, &format!("claim = '{claim}'")), ""), [check]);
        }
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn part_that_does_not_work_at_the_end_is_not_valid() {
        assert_has(&store(ALL, "no-final-lock", "").judged(Unknown, RUN).reason, &["No final `acquire`"]);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn followers_may_refuse_locks_and_identifiers() {
        let dir = store("acquire,release,generate", "follower", "claim = 'fencing-tokens'");
        for workload in ["mixed", "lock", "unique-ids"] {
            dir.judged(Valid, &format!("{RUN} --workload {workload}"));
        }
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn default_run_finds_a_lost_message() {
        assert_eq!(failed_checks(&store(ALL, "lost-publish", ""), ""), ["message-queue"]);
    }
}
