//! Turns the operations of Jepsen's nemesis into the events of faults, for reports. No verdict depends on them.
//!
//! Jepsen records each such operation twice, both times as `info`: when it begins, and with its result. A file does not say which
//! operation heals which, so the names decide. They are those of `jepsen.nemesis.combined`, and the usual variants of them:
//!
//! | begins | heals |
//! |---|---|
//! | `start`, `start-partition`, `start-X` | `stop`, `stop-partition`, `stop-X` |
//! | `kill`, `kill-X`, `stop-node` | `start`, `start-X`, `start-node`, `restart` |
//! | `pause`, `pause-X` | `resume`, `resume-X` |
//! | `bump-clock` | `reset-clock` |
//! | `partition`, `isolate-X` | `stop-partition`, `heal` |
//!
//! The verb may also come last, as in `quorum-pause`. Any other operation, such as `bitflip` or `strobe-clock`, is a fault that lasts as long as the operation.

use rustc_hash::FxHashSet;
use serde_json::Value;

use crate::{FaultPhase, FaultScope, Nanos, NodeId, RunEntry, RunEvent};

/// What `start-X` and `stop-X` mean the other way round for: stopping it is the fault.
const PROCESSES: [&str; 8] = ["node", "nodes", "db", "server", "process", "master", "tserver", "leader"];
const VERBS: [&str; 14] = [
    "start",
    "stop",
    "kill",
    "crash",
    "restart",
    "pause",
    "resume",
    "unpause",
    "bump",
    "reset",
    "partition",
    "isolate",
    "heal",
    "check",
];
/// The kind of a fault that is only called `start`.
const UNNAMED: &str = "nemesis";
const PARTITION: &str = "partition";
/// The maximum number of nodes that a fault names.
const MAX_NODES: usize = 20;
/// The maximum number of kinds of faults. Operations of further kinds are left out.
const MAX_KINDS: usize = 32;

/// A record of the nemesis.
#[derive(Debug, Clone)]
pub(super) struct Action {
    pub(super) line: u64,
    /// `None` before the first timestamp of the file.
    pub(super) time: Option<Nanos>,
    pub(super) f: String,
    pub(super) value: Value,
}

/// What an operation does, with the kind of the fault.
enum Effect {
    Begins(String),
    Heals(String),
    HealsAll,
    Passes(String),
    None,
}

struct Active {
    id: u32,
    kind: String,
}

/// The injections and heals of the faults, in the order of the file. `time` says when a record happened.
pub(super) fn faults(actions: &[Action], time: impl Fn(&Action) -> Nanos) -> Vec<RunEntry> {
    let has_stop = actions.iter().any(|action| action.f == "stop");
    let kills =
        actions.iter().map(|action| words(&action.f)).filter(|(verb, _)| matches!(*verb, "kill" | "crash"));
    let killed = FxHashSet::from_iter(kills.map(|(_, subject)| subject));
    let has_kills = !killed.is_empty();

    let mut entries = Vec::new();
    let mut kinds = Vec::new();
    let mut active: Vec<Active> = Vec::new();
    for (id, operation) in (0..).zip(operations(actions)) {
        let [first, last] = [&operation[0], &operation[operation.len() - 1]];
        let is_killed = active.iter().any(|fault| fault.kind.starts_with("kill"));
        let restarts = has_kills && (!has_stop || is_killed && !is_partition(&last.value));

        let mut heal =
            |fault: Active| entries.push(event(&fault, FaultPhase::Healed, time(last), &Value::Null));
        let (kind, lasts) = match effect(&first.f, restarts, &killed) {
            Effect::Begins(kind) => (kind, true),
            Effect::Passes(kind) => (kind, false),
            Effect::Heals(kind) => {
                active.extract_if(.., |fault| is_healed_by(&fault.kind, &kind)).for_each(&mut heal);
                continue;
            }
            Effect::HealsAll => {
                active.drain(..).for_each(&mut heal);
                continue;
            }
            Effect::None => continue,
        };

        let kind = if kind == UNNAMED && is_partition(&last.value) { PARTITION.to_owned() } else { kind };
        if !kinds.contains(&kind) {
            if kinds.len() == MAX_KINDS {
                continue;
            }
            kinds.push(kind.clone());
        }

        let fault = Active { id, kind };
        entries.push(event(&fault, FaultPhase::Injected, time(first), &last.value));
        if lasts {
            active.push(fault);
        } else {
            entries.push(event(&fault, FaultPhase::Healed, time(last), &Value::Null));
        }
    }
    entries
}

/// The records of each operation: two, or one if a program records it only once.
fn operations(actions: &[Action]) -> impl Iterator<Item = &[Action]> {
    actions.chunk_by(|one, next| one.f == next.f).flat_map(|same| same.chunks(2))
}

/// The verb of a function and its subject: `start-partition` and `partition-start` have the same.
fn words(f: &str) -> (&str, &str) {
    let verb_first = f.split_once(['-', '_']).unwrap_or((f, ""));
    match f.rsplit_once(['-', '_']) {
        Some((subject, verb @ ("start" | "stop"))) => (verb, subject),
        Some((subject, verb)) if VERBS.contains(&verb) && !VERBS.contains(&verb_first.0) => (verb, subject),
        _ => verb_first,
    }
}

/// `restarts` says whether a plain `start` is that of killed nodes. `killed` has the subjects of all kills.
fn effect(f: &str, restarts: bool, killed: &FxHashSet<&str>) -> Effect {
    let (verb, subject) = words(f);
    let of_subject =
        |kind: &str| if subject.is_empty() { kind.to_owned() } else { format!("{kind}-{subject}") };
    let is_process = PROCESSES.contains(&subject) || killed.contains(subject);

    match (verb, subject) {
        ("start", "") if restarts => Effect::Heals("kill".into()),
        ("start", "") => Effect::Begins(UNNAMED.into()),
        ("stop", "") => Effect::Heals(UNNAMED.into()),
        ("start", _) if is_process => Effect::Heals(of_subject("kill")),
        ("stop", _) if is_process => Effect::Begins(of_subject("kill")),
        ("start", _) => Effect::Begins(subject.into()),
        ("stop", _) => Effect::Heals(subject.into()),
        ("kill" | "crash", _) => Effect::Begins(of_subject("kill")),
        ("restart", _) => Effect::Heals(of_subject("kill")),
        ("pause", _) => Effect::Begins(of_subject("pause")),
        ("resume" | "unpause", _) => Effect::Heals(of_subject("pause")),
        ("bump", _) => Effect::Begins("clock".into()),
        ("reset", "" | "clock") => Effect::Heals("clock".into()),
        ("partition" | "isolate", _) => Effect::Begins(PARTITION.into()),
        ("heal", "" | "all") => Effect::HealsAll,
        ("heal", _) => Effect::Heals(PARTITION.into()),
        ("check", _) => Effect::None,
        _ => Effect::Passes(f.into()),
    }
}

/// Whether the heal of one kind ends a fault. A name without a subject stands for all subjects.
fn is_healed_by(fault: &str, heal: &str) -> bool {
    fault == heal || words(fault).0 == heal || words(heal).0 == fault || heal == UNNAMED && fault == PARTITION
}

/// Whether a result is that of Jepsen's partitioner: `[:isolated grudge]`, or in early versions `Cut off …`.
fn is_partition(result: &Value) -> bool {
    result[0] == "isolated" || result.as_str().is_some_and(|text| text.starts_with("Cut off"))
}

/// The `result` of an injection maps each node to what happened there, or to the nodes whose packets it drops.
fn event(fault: &Active, phase: FaultPhase, time: Nanos, result: &Value) -> RunEntry {
    let grudge = result[1].as_object().filter(|_| is_partition(result));
    let by_node = grudge.or(result.as_object()).filter(|nodes| nodes.len() <= MAX_NODES);
    let nodes = by_node.into_iter().flatten().map(|(node, _)| NodeId(node.clone())).collect();

    let scope = grudge.and(by_node).map(|grudge| {
        let links = grudge.iter().flat_map(|(receiver, senders)| {
            let senders = senders.as_array().into_iter().flatten().filter_map(Value::as_str);
            senders.take(MAX_NODES).map(|sender| (sender.to_owned(), receiver.clone()))
        });
        FaultScope::Links { variant: None, links: links.collect() }
    });

    let event = RunEvent::Fault {
        time,
        fault: fault.id,
        kind: fault.kind.clone(),
        phase,
        nodes,
        leaves_quorum: None,
        detail: String::new(),
    };
    RunEntry::new(event, scope)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// The events of operations that are recorded twice: `+kind` or `-kind`, with the line.
    fn events(functions: &[&str]) -> Vec<String> {
        let records = functions.iter().flat_map(|f| [f, f]).zip(1..);
        let action =
            |(f, line): (&&str, u64)| Action { line, time: None, f: (*f).into(), value: Value::Null };
        let actions = Vec::from_iter(records.map(action));

        let shown = |entry: RunEntry| match entry.event {
            RunEvent::Fault { time, kind, phase: FaultPhase::Injected, .. } => format!("+{kind} {}", time.0),
            RunEvent::Fault { time, kind, .. } => format!("-{kind} {}", time.0),
            other => panic!("{other:?}"),
        };
        faults(&actions, |action| Nanos(action.line)).into_iter().map(shown).collect()
    }

    #[test]
    fn operations_are_paired_by_their_names() {
        for (functions, expected) in [
            ("start stop start", "+nemesis 1, -nemesis 4, +nemesis 5"),
            ("start-partition kill stop-partition start", "+partition 1, +kill 3, -partition 6, -kill 8"),
            ("start kill kill start start", "+kill 3, +kill 5, -kill 8, -kill 8"),
            ("pause kill resume start-node", "+pause 1, +kill 3, -pause 6, -kill 8"),
            ("stop-node start-node", "+kill-node 1, -kill-node 4"),
            ("kill-master kill-tserver start-master", "+kill-master 1, +kill-tserver 3, -kill-master 6"),
            ("check-clock-offsets bump-clock reset-clock", "+clock 3, -clock 6"),
            ("bitflip stop-packet", "+bitflip 1, -bitflip 2"),
            ("quorum-pause quorum-resume", "+pause-quorum 1, -pause-quorum 4"),
            (
                "quorum-kill quorum-start one_kill one_restart",
                "+kill-quorum 1, -kill-quorum 4, +kill-one 5, -kill-one 8",
            ),
            (
                "clock-bump clock-reset net-partition net-heal",
                "+clock 1, -clock 4, +partition 5, -partition 8",
            ),
            ("start-pause stop-pause", "+pause 1, -pause 4"),
            ("isolate-leader heal", "+partition 1, -partition 4"),
        ] {
            assert_eq!(events(&Vec::from_iter(functions.split(' '))).join(", "), expected, "{functions}");
        }
    }

    proptest! {
        #[test]
        fn no_fault_is_healed_before_it_began(
            functions in prop::collection::vec("(start|stop|kill|heal|pause|resume|é)?(-node|_start|-)?", 0..12),
        ) {
            let mut active = 0_u32;
            for event in events(&Vec::from_iter(functions.iter().map(String::as_str))) {
                prop_assert!(event.starts_with('+') || active > 0);
                active = if event.starts_with('+') { active + 1 } else { active - 1 };
            }
        }
    }
}
