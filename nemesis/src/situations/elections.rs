//! Situations around a change of the leader.
//!
//! On loopback an election takes a millisecond, so two hardly ever overlap, and no request meets one. These cases slow
//! the links down. That needs only the fault `partition`, which delays messages too.

use std::slice::from_ref;

use super::means::{Means, Sides};
use super::{Cases, Obstacle, Situation, product};
use crate::Kind;

pub(super) const RIVALS: Situation = Situation {
    name: "rivals",
    summary: "candidates with equal logs cannot hear each other, and compete for the same voter",
    needs: "`partition`, and `kill` or `power`; 3 to 10 nodes with a known leader",
    scripts: rivals,
};

pub(super) const LATE_VOTES: Situation = Situation {
    name: "late-votes",
    summary: "the replies to a candidate arrive after its election, when the voter has moved on",
    needs: "`partition`; 3 to 10 nodes with a known leader",
    scripts: late_votes,
};

pub(super) const MOVED_MAJORITY: Situation = Situation {
    name: "moved-majority",
    summary: "the majority moves to a new leader and back, and the node that is in both restarts",
    needs: "`partition`; 3 to 10 nodes with a known leader",
    scripts: moved_majority,
};

pub(super) const DEPOSED_LEADER: Situation = Situation {
    name: "deposed-leader",
    summary: "a leader that does not know of its successor is asked about newer writes",
    needs: "`partition`; 3 to 10 nodes with a known leader",
    scripts: deposed_leader,
};

pub(super) const SLOW_TAKEOVER: Situation = Situation {
    name: "slow-takeover",
    summary: "a new leader has clients before it knows what is committed",
    needs: "`partition`; 3 to 10 nodes with a known leader",
    scripts: slow_takeover,
};

pub(super) const UNCOMMITTED_TAIL: Situation = Situation {
    name: "uncommitted-tail",
    summary: "a leader collects writes that it cannot commit, has to drop them, and leads again",
    needs: "`partition`; 3 to 10 nodes with a known leader",
    scripts: uncommitted_tail,
};

pub(super) const STALE_CANDIDATE: Situation = Situation {
    name: "stale-candidate",
    summary: "a former leader with the longest log, but an outdated one, returns to an election",
    needs: "`partition`, and `kill` or `power`; 3 to 10 nodes with a known leader",
    scripts: stale_candidate,
};

pub(super) const UNKNOWN_OUTCOME: Situation = Situation {
    name: "unknown-outcome",
    summary: "a leader is cut off during a write, and has to agree with its successor on the outcome",
    needs: "`partition`; 3 to 10 nodes with a known leader",
    scripts: unknown_outcome,
};

/// One-way delays with which a round trip still ends within the election timeout.
fn delays(links: &str) -> [String; 2] {
    ["0.25", "0.33"].map(|units| format!("slow {links} by {units} units"))
}

fn rivals(means: &Means) -> Cases {
    let sides = means.sides_of_election()?;
    let Sides { opening, near, far } = &sides;

    // The voter is the old leader, so that the timers of all candidates begin together.
    let other = near.replacen('L', "V", 1);
    let (idle, busy) = means.idleness(&sides);

    let restarts = means.crashes("L").into_iter().map(|crash| format!("{crash}; try start L"));
    let abdications = Vec::from_iter(restarts);
    if abdications.is_empty() {
        return Err(Obstacle::Fault(Kind::Kill));
    }

    Ok(product(&[
        &[format!("{opening}; {idle}; cut {far} <-> {other}")],
        &delays(&format!("L <-> {far} {other}")),
        &abdications,
        &[format!("{busy}; sleep 4 units; operate at L V; heal links; change keys; ask {far} V {near}")],
    ]))
}

fn late_votes(means: &Means) -> Cases {
    let Sides { opening, near, far } = means.sides_of_election()?;

    // Without writes the logs stay equal, and F loses its leader first, so V votes for F. The reply comes one election
    // late, or is held for several: a system may drop a connection that is silent for so long.
    let idle = format!("{opening}; pause clients");
    let delays = [
        format!("slow V -> {far} by 2.5 units; cut {near} <-> {far}; cut {near} <-> V; sleep 1 unit"),
        format!("cut V -> {far}; cut {near} <-> {far}; sleep 0.5 units; cut {near} <-> V; sleep 1.5 units"),
    ];

    // V forms a majority with the other side, whose writes F must not undo.
    let succession = format!("cut {far} -> V; heal {near} <-> V; resume clients; change keys at V {near}");
    let exposure = format!(
        "heal V -> {far}; sleep 0.25 units; try ask F; operate at F V; heal links; ask {far} V {near}"
    );
    Ok(product(&[&[idle], &delays, &[succession], &[exposure]]))
}

fn moved_majority(means: &Means) -> Cases {
    let Sides { opening, near, far } = means.sides_of_election()?;

    // V falls behind, and F is the only other node that reaches a majority. An even cluster cannot commit without V.
    let writes = if means.is_odd() { "change keys at L" } else { "sleep 0.25 units" };
    let split = format!("{opening}; cut {near} {far} -> V; {writes}; cut {near} <-> {far} V");

    // V has only voted for F, or has also stored its writes.
    let mut moments = delays("F -> V").map(|delay| format!("{delay}; wait F leads")).to_vec();
    moments.push("heal F -> V; wait F leads; change keys at F".to_owned());

    let leave = format!("cut {far} <-> V; {}", means.lose_held(&format!("{near} {far}"), "V"));
    let mut moves =
        Vec::from_iter(means.crashes("V").iter().map(|crash| format!("{crash}; {leave}; try start V")));
    if moves.is_empty() {
        moves.push(leave);
    }

    let back = format!("heal {near} <-> V; ask {near} V; operate at V F; heal links");
    Ok(product(&[&[split], &moments, &moves, &[back]]))
}

fn deposed_leader(means: &Means) -> Cases {
    let Sides { opening, near, far } = means.sides_of_election()?;
    let all = format!("{near} {far} V");
    let rest = all.replacen("L ", "", 1);

    // The delay grows in steps, because a leader steps down when it hears nothing for an election timeout.
    let late = |steps: u32, to: &str, from: &str| {
        let delays =
            (1..=steps).map(|step| format!("slow {from} -> L by {:.1} units; ", 0.8 * f64::from(step)));
        format!("{} cut {to} -> {from}", String::from_iter(delays))
    };
    let succession = "wait new leader as N; change keys at N; try ask L";

    let majority = format!("{far} V");
    let mut cases = Vec::new();
    for steps in [3, 4] {
        cases.push(format!("{}; {succession}", late(steps, "L", &rest)));
        cases.push(format!("{}; {succession}", late(steps, &near, &majority)));
    }

    // A leader may refuse reads only while it has a write that it cannot commit.
    cases.push(format!(
        "pause clients; cut {near} <-> {majority}; wait new leader as N; change keys at N; try read keys at L"
    ));
    if means.has(Kind::Pause) {
        cases.push(format!("pause L; isolate L; {succession}; resume L"));
    }
    if means.has(Kind::Clock) {
        cases.push(format!("isolate L; inject clock at L; {succession}"));
    }
    Ok(product(&[&[opening], &cases, &["sleep 0.25 units; operate at L N; heal links".to_owned()]]))
}

fn slow_takeover(means: &Means) -> Cases {
    let Sides { opening, near, far } = means.sides_of_election()?;

    // Only L knows that the last writes are committed. Its successor needs longer to commit if it has to repair the logs
    // of the others first, or if their disks are slow.
    let mut lags = vec![format!("cut {near} <-> {far}"), format!("slow L -> {far} by 0.8 units")];
    if means.has(Kind::SlowDisk) {
        lags.push("inject slow-disk at F".to_owned());
    }

    let takeover =
        format!("slow L -> V by 0.15 units; change keys at L; isolate {near}; wait new leader as N");
    let exposure = format!("try ask N; sleep 1 unit; operate at N L; heal; ask N V {far} {near}");
    Ok(product(&[&[opening], &lags, &delays(&format!("V <-> {far}")), &[takeover], &[exposure]]))
}

fn uncommitted_tail(means: &Means) -> Cases {
    let sides = means.sides_of_election()?;
    let Sides { opening, near, far } = &sides;

    let mut cuts = vec![format!("cut {near} <-> {far} V")];
    if means.has(Kind::SlowDisk) {
        cuts.push("inject slow-disk at L; isolate L".to_owned());
    }

    // A busy successor gets so far ahead that the old leader may need a snapshot.
    let lost = means.lose_held(near, &format!("{far} V"));
    let compaction = means.tried_operations("N").join("; ");
    let succession = "wait new leader as N; change keys at N; try ask L; sleep 1s";
    let busy = format!("{succession}; {compaction}; operate at L; {lost}; heal");
    let exposures = means.exposures_around_restart("L", &sides);
    Ok(product(&[from_ref(opening), &cuts, &[busy], &[exposures]]))
}

fn stale_candidate(means: &Means) -> Cases {
    let sides = means.sides_of_election()?;
    let Sides { opening, near, far } = &sides;

    let deaths = means.crashes("N");
    if deaths.is_empty() {
        return Err(Obstacle::Fault(Kind::Kill));
    }

    // Busy successors would write over the whole tail of L, which repairs what L does wrong with it.
    let (idle, _) = means.idleness(&sides);
    let succession = format!("{opening}; cut {near} <-> {far} V; {idle}; wait new leader as N; operate at L");
    let lost = means.lose_held(near, &format!("{far} V"));
    let election = format!("{lost}; heal {near} <-> {far} V; sleep 2.5 units");
    let exposure = format!("start {near} N; heal links; {}", means.exposure("L", &sides));

    Ok(product(&[&[succession], &deaths, &[election], &means.crashes(near), &[exposure]]))
}

fn unknown_outcome(means: &Means) -> Cases {
    let sides = means.sides_of_election()?;
    let Sides { opening, near, far } = &sides;

    // Either the write does not reach the majority, or the acknowledgements of the first or the second come too late.
    let cut = format!("cut {near} <-> {far} V");
    let late = format!("slow {far} V -> L by 0.4 units; try change keys at L");
    let writes = [
        format!("{cut}; try change keys at L"),
        format!("{late}; {cut}"),
        format!("{late}; sleep 0.4 units; {cut}"),
    ];

    // L learns the outcome from the log. After many more writes it would get a snapshot, which repairs its state.
    let (idle, busy) = means.idleness(&sides);
    let exposure = match means.promotion("L") {
        Some(promotion) => format!("{idle}; heal {near} <-> {far} V; {promotion}; {busy}; ask L"),
        None => format!("heal links; {}", means.exposure("L", &sides)),
    };
    let comparison = [format!("wait new leader as N; ask N; operate at L; {exposure}")];
    let mut cases = product(&[from_ref(opening), &writes, &comparison]);

    // A restart must not take a write for committed because it is in the log.
    let restart = Vec::from_iter(means.crashes("L").first().map(|crash| format!("{crash}; try start L")));
    cases.extend(product(&[from_ref(opening), &writes[..1], &restart, &comparison]));
    Ok(cases)
}
