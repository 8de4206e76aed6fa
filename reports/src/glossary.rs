//! What the names of anomalies mean. A report is read where the manual is not at hand, so it explains them itself.

use checker::verdict::anchor;

/// `None` for names that a user's check has chosen.
pub(crate) fn meaning(name: &str) -> Option<&'static str> {
    let anchor = anchor(name);
    let entry = MEANINGS.iter().find(|(anchors, _)| anchors.contains(&anchor.as_str()));
    entry.map(|(_, meaning)| *meaning)
}

/// Names, as their anchors in `docs/verdicts.md`, and their meaning.
const MEANINGS: &[(&[&str], &str)] = &[
    (&["stale-read"], "a read lacks a write that had been acknowledged, or read, before it began."),
    (&["lost-write"], "an acknowledged write is gone from at least one node, or never reached it."),
    (
        &["missing-write"],
        "a message or change was acknowledged, but is not among all those that were delivered in the \
         end.",
    ),
    (&["nodes-disagree"], "one node returns a write, and another still lacks it after the time to settle."),
    (&["garbage-read"], "something was read that no operation had written."),
    (&["wrong-bytes"], "a value came back with other bytes than those that were written."),
    (&["aborted-read"], "something was read whose write had failed."),
    (&["future-read"], "something was read before it was written."),
    (&["lost-update"], "two clients replaced the same value, each without seeing the other."),
    (&["duplicate"], "something was delivered, returned or issued twice."),
    (
        &["wrong-order", "wrongly-empty"],
        "a queue or stack returned an element before its turn, or nothing although it had elements.",
    ),
    (
        &["impossible-result"],
        "no order of the operations, each between its start and end, explains all results.",
    ),
    (
        &["no-common-order"],
        "no order of the operations that keeps the order of each process explains all results.",
    ),
    (
        &["nonmonotonic-read", "own-write-missed", "writes-out-of-order", "cause-missed"],
        "the session guarantee of this name is broken.",
    ),
    (&["long-fork"], "two reads saw two writes in opposite orders."),
    (&["causal-reverse", "missing-part"], "a read has a write, but lacks an earlier, acknowledged one."),
    (
        &["write-skew"],
        "transactions succeeded that exclude each other, because each missed what the other wrote.",
    ),
    (&["two-holders"], "two clients held a lock at once."),
    (
        &["old-token", "nonmonotonic-token", "duplicate-token"],
        "fencing tokens did not increase, or an old one was accepted.",
    ),
    (
        &["wrong-refusal", "release-of-a-free-lock"],
        "a lock was refused although it was free, or released although no client held it.",
    ),
    (
        &["early-expiry", "revived-lease"],
        "a lease was gone before its time to live had passed since the last acknowledged renewal, or \
         existed again after it was gone.",
    ),
    (
        &[
            "wrong-total",
            "negative-balance",
            "no-balance",
            "missing-account",
            "unexpected-account",
            "duplicated-account",
        ],
        "money appeared or vanished; an account is overdrawn, missing, or there twice.",
    ),
    (&["wrong-sum"], "the final sum of a counter lacks acknowledged additions or contains unknown ones."),
    (&["wrong-echo"], "a response does not repeat its request."),
    (&["nonmonotonic"], "a later identifier is smaller."),
    (
        &[
            "missed-change",
            "nonmonotonic-watch",
            "nonmonotonic-write",
            "conflicting-revision",
            "wrong-snapshot",
        ],
        "a watcher missed a change or went back; revisions contradict each other.",
    ),
    (
        &["precommitted-read", "inconsistent-offsets", "nonmonotonic-send", "nonmonotonic-poll", "poll-skip"],
        "a message was delivered too early; offsets moved or are out of order; a consumer went back or \
         skipped a message.",
    ),
    (
        &[
            "old-revision",
            "duplicate-revision",
            "skipped-revision",
            "wrong-compare",
            "wrong-delete",
            "wrong-count",
        ],
        "a response contradicts the revisions of the store.",
    ),
    (
        &[
            "two-leaders",
            "term-went-back",
            "conflicting-members",
            "members-went-back",
            "no-members",
            "not-converged",
        ],
        "nodes disagree about leader or members.",
    ),
    (
        &["unavailable", "slow-recovery"],
        "no operation succeeded for longer than allowed, during a fault that left a majority or after \
         one; fewer operations succeeded than --availability demands; a removed member could not be added \
         again; or a message queue answered no client after a fault.",
    ),
    (&["crash", "restart-failed"], "a node exited although no fault asked for it, or did not start again."),
    (
        &["torn-write-refusal"],
        "a node refused to start after a power failure had torn a write that was never acknowledged.",
    ),
    (
        &["unreadable"],
        "after a crash, reads kept getting a response that is neither a value nor a known error.",
    ),
    (&["command-failed"], "a test command ended with another status than 0."),
    (&["failed-assertion"], "a node or a command reported that one of its assertions does not hold."),
    (&["forbidden-log"], "a node logged a panic or a failed assertion."),
    (
        &["protocol"],
        "a program that speaks Maelstrom's protocol wrote something else than a message, sent one to an \
         unknown name, or answered without in_reply_to.",
    ),
    (&["not-recovered"], "the system did not answer after all faults were healed, or after a crash."),
    (&["unresponsive"], "a member ran, but did not respond after all faults were healed."),
    (&["replicas-diverged", "replica-stuck"], "nodes hold different data, or one does not catch up."),
    (
        &[
            "log-mismatch",
            "leader-incomplete",
            "leader-truncates",
            "second-vote",
            "promise-broken",
            "term-regressed",
            "elected-early",
            "committed-early",
            "committed-truncated",
            "commit-differs",
            "applied-differs",
            "acknowledged-another",
            "acknowledged-early",
            "read-early",
            "members-unsafe",
            "out-of-order",
        ],
        "a property of the Raft paper is broken.",
    ),
    (&["dirty-write"], "transactions overwrite each other in opposite orders."),
    (&["duplicate-elements"], "an element that was appended once is in a list twice."),
    (&["intermediate-read"], "a value was read that the writing transaction replaced itself."),
    (&["circular-information-flow"], "two transactions each read from the other, perhaps through others."),
    (&["dirty-update"], "a write builds on a version of a failed transaction."),
    (&["incompatible-order"], "two reads of a list disagree about its order."),
    (&["cyclic-versions"], "the versions of a key have no order."),
    (&["internal-contradiction"], "a transaction contradicts its own reads and writes."),
    (&["fractured-read"], "a transaction saw a part of another one."),
    (&["causality-violation"], "a transaction missed a write, but saw something that depends on it."),
    (&["read-skew"], "a transaction missed a write, but saw something later."),
    (&["no-order"], "no order of all transactions explains every read of registers."),
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn only_known_names_have_a_meaning() {
        assert_eq!(meaning("future read"), Some("something was read before it was written."));
        assert_eq!(meaning("<script>"), None);
    }

    #[test]
    fn reports_and_manual_explain_the_same_names() {
        let manual = std::fs::read_to_string("../docs/verdicts.md").unwrap();
        let rows = manual.lines().filter(|line| line.starts_with('|'));
        let anchors = rows.flat_map(|row| row.split("<a id=\"").skip(1));
        let documented: BTreeSet<&str> = anchors.filter_map(|rest| rest.split('"').next()).collect();

        let explained: BTreeSet<&str> = MEANINGS.iter().flat_map(|(anchors, _)| *anchors).copied().collect();
        assert_eq!(explained, documented);
    }
}
