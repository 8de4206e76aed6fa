//! The checks that verdicts name, apart from consistency levels.

use super::CheckEntry;

/// The checks that a run makes beside those of its workload, as far as they apply.
pub const RUN_CHECKS: &[CheckEntry] = &[
    CheckEntry {
        name: "crash",
        rule: "No node exits unexpectedly, loses a child process by a fatal signal, or fails to restart. \
               Some faults and the key `restart` excuse exits. A node that cannot reach all nodes of its role, and of the \
               roles that it needs, may stay unresponsive until all faults are healed. The exits of one node \
               with the same last words count as one anomaly.",
    },
    CheckEntry {
        name: "forbidden-log",
        rule: "No node logs a panic, a failed assertion or a sanitizer report. A panic with which a node \
               crashed belongs to its `crash`. If all logs are empty, the check is not tested, which does \
               not change the outcome.",
    },
    CheckEntry {
        name: "recovery",
        rule: "After all faults were healed, a read and then a write succeed before the recovery deadline, \
               which is at least 15 s. Each function that worked before the faults is served again, on a sample \
               of new and old keys, and through each node if all served it. \
               Every member responds, and a request to add a removed member again gets a response within 30 \
               s.",
    },
    CheckEntry {
        name: "replicas",
        rule: "Nodes that applied the same part of the log hold the same data (`raft`, `etcd`). No voting \
               member stays behind the leader for 30 s without progress; for this rule a description needs \
               `applied`.",
    },
    CheckEntry {
        name: "availability",
        rule: "The system is as available as `--availability` or the target promises.",
    },
    CheckEntry {
        name: "terms",
        rule: "With `raft_terms` in the description: no term has two leaders, and no node falls back below \
               a term in which it led. Conflicts are not violations in a run that damaged data.",
    },
    CheckEntry {
        name: "bytes",
        rule: "With `--vary`: every value comes back with the bytes that were written.",
    },
    CheckEntry {
        name: "answers",
        rule: "Every response to a read is a value or a known error. Any other response may be corrupt \
               data, and makes the run `unknown`, never a violation. If the response is an error, name it \
               under `fail` in the description.",
    },
    CheckEntry { name: "commands", rule: "Every test command succeeds, unless a fault excuses its failure." },
    CheckEntry { name: "assertions", rule: "No node and no command reports a failed assertion." },
    CheckEntry { name: "protocol", rule: "A Maelstrom program writes only valid messages, to known names." },
    CheckEntry {
        name: "raft-trace",
        rule: "The event traces of the nodes satisfy the properties of Raft, whether or not a client could \
               notice. Only for the target `raft`.",
    },
    CheckEntry {
        name: "crash-states",
        rule: "In a crash test, the server starts from every crash state that is tried, and its data passes \
               the checks of the workload.",
    },
];

/// The checks of workloads and models that define a guarantee of their own.
pub const WORKLOAD_CHECKS: &[CheckEntry] = &[
    CheckEntry {
        name: "bank",
        rule: "The balances in every read add up to the same total, and none is negative. No account is \
               missing, unexpected or listed twice.",
    },
    CheckEntry {
        name: "broadcast",
        rule: "Every final read contains every acknowledged message, and no message that was never sent. \
               Earlier reads may lack any message.",
    },
    CheckEntry {
        name: "causal-reverse",
        rule: "A read that contains an insert also contains all inserts that were acknowledged before that \
               insert began.",
    },
    CheckEntry {
        name: "delivery-order",
        rule: "Each consumer receives the messages of a publisher in order. Only the first delivery of a \
               message counts.",
    },
    CheckEntry {
        name: "durability",
        rule: "In the end every node returns every acknowledged write. No read returns a failed write or a \
               wrong value.",
    },
    CheckEntry { name: "echo", rule: "Every response repeats its request." },
    CheckEntry {
        name: "etcd",
        rule: "All responses agree with one store of keys, revisions, versions and leases. The store must \
               be empty at the beginning. Compactions are not checked.",
    },
    CheckEntry {
        name: "fenced-mutex",
        rule: "One client at a time holds the lock, and only the holder releases it. Fencing tokens grow \
               from holder to holder.",
    },
    CheckEntry {
        name: "growing-ids",
        rule: "No identifier is issued twice, and later identifiers are larger.",
    },
    CheckEntry {
        name: "insert-order",
        rule: "A read that finds one part of an insert also finds all parts that were inserted earlier.",
    },
    CheckEntry {
        name: "lease",
        rule: "No lease ends before its time to live has passed, and no lease exists again after it ended.",
    },
    CheckEntry {
        name: "lock",
        rule: "One client at a time holds a lock of the system, and its fencing tokens grow, as far as the \
               workload demands these.",
    },
    CheckEntry {
        name: "log",
        rule: "Acknowledged messages are delivered once and in one order, and transactions as a whole, as \
               in Kafka.",
    },
    CheckEntry { name: "long-fork", rule: "No two reads see two inserts in opposite orders." },
    CheckEntry {
        name: "membership",
        rule: "Each term has one leader, and no node's term goes back. The members change in one order, and \
               all nodes agree on them in the end.",
    },
    CheckEntry {
        name: "message-queue",
        rule: "Every confirmed message is delivered at least once, and no message that was never published.",
    },
    CheckEntry {
        name: "pn-counter",
        rule: "The final reads include all acknowledged additions. Earlier reads may return any sum.",
    },
    CheckEntry {
        name: "reentrant-mutex",
        rule: "One client at a time holds the lock. The holder may acquire the lock again, and must release \
               it as often.",
    },
    CheckEntry {
        name: "semaphore",
        rule: "Clients together hold at most the given number of permits, and release only their own.",
    },
    CheckEntry {
        name: "set-full",
        rule: "An element that was acknowledged or read is in every later read. Reads contain only elements \
               that were added, and agree on one order.",
    },
    CheckEntry {
        name: "stale-reads",
        rule: "No read returns a value that was overwritten longer ago than a bound. Only the library \
               `checker` offers this check.",
    },
    CheckEntry {
        name: "total-queue",
        rule: "Every acknowledged value is dequeued in the end, in any order, and no value that was never \
               enqueued.",
    },
    CheckEntry { name: "unique-ids", rule: "No identifier is issued twice." },
    CheckEntry {
        name: "watch",
        rule: "Every watcher receives every change once, in the order of revisions. All watchers receive \
               the same changes.",
    },
    CheckEntry { name: "write-skew", rule: "At most one of the inserts that exclude each other succeeds." },
];
