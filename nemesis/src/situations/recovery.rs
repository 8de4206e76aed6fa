//! A second fault inside the recovery from the first.
//!
//! The steps of a recovery are rare and take milliseconds, so these cases wait for them as [events](crate::Event). Only a
//! run with `power` has simulated disks, on which file operations can be seen.

use std::iter::repeat_n;

use super::lives::ABSENCE;
use super::means::{Means, Sides};
use super::{Cases, Obstacle, Situation};
use crate::Kind;

/// Enough to get past the replacement of a file: create, truncate, fsync, rename, fsync of the directory.
const FIRST_CRASHES: usize = 6;
const LAST_CRASHES: usize = 2;

pub const INTERRUPTED_RECOVERY: Situation = Situation {
    name: "interrupted-recovery",
    summary: "a node or its peer fails at a rare step of a start, a catch-up, a repair of the log or a vote",
    needs: "`partition`, and `kill` or `power`; `power` for steps on the disk; 3 to 10 nodes",
    scripts: interrupted_recovery,
};

fn interrupted_recovery(means: &Means) -> Cases {
    let sides = means.sides()?;
    means.need(Kind::Partition)?;
    let crash = [Kind::Power, Kind::Kill]
        .into_iter()
        .find(|kind| means.has(*kind))
        .ok_or(Obstacle::Fault(Kind::Kill))?;

    let mut cases = vec![transfer(means, &sides, crash)];
    if means.has_leader {
        cases.extend(votes(&sides, crash));
    }
    if means.has(Kind::Power) {
        cases.push(installation(means, &sides));
        cases.extend(means.has_leader.then(|| repair(means, &sides)));

        // In an even cluster, the nodes that are left for the writes would be no majority.
        cases.extend((means.nodes() % 2 == 1).then(|| start(means, &sides)));
    } else {
        cases.push(format!(
            "{}; wait bulk on F; kill F; start F; {}",
            absence(means, None),
            means.exposure("F", &sides)
        ));
    }
    Ok(cases.iter().map(|steps| format!("{}; {steps}", sides.opening)).collect())
}

/// Crashes F at one unusual step after the other, which costs far less than a case for each. `resumption` leads to the next.
fn interruptions(means: &Means, [first, last]: [Kind; 2], resumption: &str) -> String {
    let crashes = repeat_n(first, FIRST_CRASHES).chain(repeat_n(last, LAST_CRASHES));
    let promised = crashes.map(|crash| if means.has(crash) { crash } else { Kind::Power });
    let steps = Vec::from_iter(promised.map(|crash| format!("wait unusual on F; {crash} F")));
    steps.join(&format!("; {resumption}; try "))
}

/// F misses so much that it probably needs a snapshot, and returns.
fn absence(means: &Means, crash: Option<Kind>) -> String {
    let away = format!("change keys; {ABSENCE}; {}", means.operations("L").join("; "));
    match crash {
        Some(crash) => format!("{crash} F; {away}; try start F"),
        None => format!("isolate F; sleep 0.5 units; {away}; {}; heal links", means.lose_held("F", "L")),
    }
}

/// The link of a transfer is cut, and the sender of the next attempt crashes.
fn transfer(means: &Means, sides: &Sides, crash: Kind) -> String {
    let cut = format!("wait bulk on F; isolate F; sleep 1 unit; {}; heal links", means.lose_held("F", "L"));
    format!(
        "{}; {cut}; try wait bulk on F; {crash} L; start L; {}",
        absence(means, Some(crash)),
        means.exposure("F", sides)
    )
}

/// F crashes while it stores what it was sent, and so is sent it again. A catch-up by the log may have no unusual step.
fn installation(means: &Means, sides: &Sides) -> String {
    // A power failure undoes the steps so far, while a kill may complete the installation.
    let crashes = interruptions(means, [Kind::Power, Kind::Kill], "try start F; try wait bulk on F");
    format!(
        "{}; wait bulk on F; try {crashes}; start F; {}",
        absence(means, None),
        means.exposure("F", sides)
    )
}

/// F crashes while it starts. No peer can repair what it loses: it is then the only node of a majority that had the last writes.
fn start(means: &Means, Sides { near, far, .. }: &Sides) -> String {
    let behind = far.replacen('F', "V", 1);
    let writes = format!("cut {near} F <-> {behind}; change keys at {near} F; power F; cut {near} <-> F");

    // Every start repeats its steps, and a kill keeps the half-done ones.
    let crashes = interruptions(means, [Kind::Kill, Kind::Power], "try start F");
    format!("{writes}; try start F; {crashes}; heal F <-> {behind}; start F; ask F {behind}; heal links")
}

/// L crashes while it drops writes that it could not commit, and again afterwards. Its successor writes past them, but
/// too little for a snapshot, which would replace the log.
fn repair(means: &Means, sides: &Sides) -> String {
    let Sides { near, far, .. } = sides;
    let tail = format!("cut {near} <-> {far} V; try change keys at L; pause clients");
    let succession = "wait new leader as N; change keys at N; write 32 times within 1s";
    let crashes = "try wait unusual on L; power L; start L; sleep 2 units; power L; start L";
    format!("{tail}; {succession}; heal links; {crashes}; {}", means.exposure("L", sides))
}

/// L restarts, votes for one side, crashes, and is then asked by the other side. Without writes their logs stay equal.
/// In many systems the first answer is only that of a pre-vote.
fn votes(Sides { near, far, .. }: &Sides, crash: Kind) -> [String; 2] {
    let other = near.replacen('L', "V", 1);
    let election = format!("pause clients; cut L {far} <-> {other}; {crash} L; try start L");
    let rival = format!("{crash} L; cut {far} -> L; heal L <-> {other}; try start L");
    let exposure = format!("resume clients; ask {other} L; heal links");
    ["answer", "answer:2"].map(|event| format!("{election}; wait {event} on L; {rival}; {exposure}"))
}
