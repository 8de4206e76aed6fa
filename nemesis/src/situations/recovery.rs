//! A second fault inside the recovery from the first.
//!
//! The steps of a recovery are rare and take milliseconds, so these cases wait for them as [events](crate::Event). Only a
//! run with `power` has simulated disks, on which file operations can be seen.

use super::lives::ABSENCE;
use super::means::{Means, Sides};
use super::{Cases, Obstacle, Situation};
use crate::Kind;

pub const INTERRUPTED_RECOVERY: Situation = Situation {
    name: "interrupted-recovery",
    summary: "a node or its peer fails at a rare step of a start, a catch-up, a repair of the log or a vote",
    needs: "`partition`, and `kill` or `power`; `power` for steps on the disk; 3 to 10 nodes",
    scripts: interrupted_recovery,
};

/// How often one case interrupts a node again. Each time it gets to another step, at far less cost than a new case.
const FURTHER_STARTS: usize = 4;
const FURTHER_CATCH_UPS: usize = 4;

fn interrupted_recovery(means: &Means) -> Cases {
    let sides = means.sides()?;
    means.need(Kind::Partition)?;
    let crashes = Vec::from_iter([Kind::Kill, Kind::Power].into_iter().filter(|kind| means.has(*kind)));
    let hardest = *crashes.last().ok_or(Obstacle::Fault(Kind::Kill))?;

    let mut cases = transfers(means, &sides, hardest);
    if means.has_leader {
        cases.extend(votes(&sides, hardest));
    }

    // A run has time for few steps. So one kind of crash takes them in their order, and the other one skips some.
    let events = ["unusual", "unusual:3"].into_iter().filter(|_| means.has(Kind::Power));
    for (event, crash) in events.zip([crashes[0], hardest]) {
        cases.push(installation(means, &sides, event, crash));
        // In an even cluster, the nodes that are left for the writes would be no majority.
        cases.extend((means.nodes() % 2 == 1).then(|| start(&sides, event, crash)));
        cases.extend(means.has_leader.then(|| repair(means, &sides, event, crash)));
    }
    Ok(cases.iter().map(|steps| format!("{}; {steps}", sides.opening)).collect())
}

/// F misses so much that it probably needs a snapshot, and returns.
fn absence(means: &Means, crash: Option<Kind>) -> String {
    let away = format!("change keys; {ABSENCE}; {}", means.operations("L").join("; "));
    match crash {
        Some(crash) => format!("{crash} F; {away}; try start F"),
        None => format!("isolate F; sleep 0.5 units; {away}; {}; heal links", means.lose_held("F", "L")),
    }
}

/// The sender of a transfer crashes, or its link is cut, or its receiver crashes.
fn transfers(means: &Means, sides: &Sides, crash: Kind) -> Vec<String> {
    let cut = format!("isolate F; sleep 2 units; {}", means.lose_held("F", "L"));
    let mut faults = vec![format!("{crash} L"), cut];

    // With disks, the receiver crashes during the installation instead.
    faults.extend((!means.has(Kind::Power)).then(|| format!("{crash} F")));

    let absence = absence(means, Some(crash));
    let exposure = means.exposure("F", sides);
    faults.iter().map(|fault| format!("{absence}; wait bulk on F; {fault}; heal; {exposure}")).collect()
}

/// F crashes while it stores what it was sent, and so is sent it again.
fn installation(means: &Means, sides: &Sides, event: &str, crash: Kind) -> String {
    let interruption = format!("try wait {event} on F; {crash} F");
    let further = format!("try start F; try wait bulk on F; {interruption}; ").repeat(FURTHER_CATCH_UPS);
    format!(
        "{}; wait bulk on F; {interruption}; {further} start F; {}",
        absence(means, None),
        means.exposure("F", sides)
    )
}

/// F crashes while it starts. No peer can repair what it loses: it is then the only node of a majority that had the last writes.
fn start(Sides { near, far, .. }: &Sides, event: &str, crash: Kind) -> String {
    let behind = far.replacen('F', "V", 1);
    let writes = format!("cut {near} F <-> {behind}; change keys at {near} F; {crash} F; cut {near} <-> F");

    let further = format!("try start F; try wait {event} on F; {crash} F; ").repeat(FURTHER_STARTS);
    let starts = format!("try start F; wait {event} on F; {crash} F; {further}");
    format!("{writes}; {starts} heal F <-> {behind}; start F; ask F {behind}; heal links")
}

/// L crashes while it drops writes that it could not commit, and again afterwards. Without other clients, no snapshot
/// replaces its log meanwhile.
fn repair(means: &Means, sides: &Sides, event: &str, crash: Kind) -> String {
    let Sides { near, far, .. } = sides;
    let conflict = format!(
        "cut {near} <-> {far} V; try change keys at L; pause clients; wait new leader as N; change keys at N"
    );
    let crashes = format!("try wait {event} on L; {crash} L; start L; sleep 2 units; {crash} L; start L");
    format!("{conflict}; heal links; {crashes}; {}", means.exposure("L", sides))
}

/// L restarts, answers one of two sides that cannot hear each other, and crashes. It then hears only one side. The
/// first answer to each is often that of a pre-vote.
fn votes(Sides { near, far, .. }: &Sides, crash: Kind) -> [String; 2] {
    let other = near.replacen('L', "V", 1);
    let election = format!(
        "pause clients; cut {far} <-> {other}; slow L -> {far} {other} by 0.25 units; {crash} L; try start L"
    );
    let sequel = format!(
        "{crash} L; cut {far} -> L; try start L; resume clients; ask {other} L; heal links; change keys"
    );
    ["answer", "answer:3"].map(|event| format!("{election}; wait {event} on L; {sequel}"))
}
