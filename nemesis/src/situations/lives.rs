//! Situations in the life of a node: it falls behind, restarts, is maintained, hands over, and is replaced.

use std::slice::from_ref;

use super::means::{Means, Sides};
use super::{Cases, Obstacle, Situation, product};
use crate::Kind;

/// Many systems take a snapshot after 1,000 entries, and many others after at most 10,000.
pub(super) const ABSENCE: &str = "write 1100 times within 3s";
const LONG_ABSENCE: &str = "write 11000 times within 5s";

pub(super) const BEHIND: Situation = Situation {
    name: "behind",
    summary: "a node misses few or many writes, catches up by log or snapshot, and has to serve",
    needs: "`partition`, `kill`, `power` or `pause`; 3 to 10 nodes",
    scripts: behind,
};

pub(super) const LATE_RESTART: Situation = Situation {
    name: "late-restart",
    summary: "all nodes restart, some late, and these form a majority with one that was early",
    needs: "`kill` or `power`; 3 to 10 nodes",
    scripts: late_restart,
};

pub(super) const FAILED_WRITES: Situation = Situation {
    name: "failed-writes",
    summary: "the disks of a majority fail during writes or maintenance, and these nodes have to serve",
    needs: "`disk-error`, and `kill` or `power`; one node, or 3 to 10",
    scripts: failed_writes,
};

pub(super) const MAINTENANCE: Situation = Situation {
    name: "maintenance",
    summary: "a node runs a maintenance operation, restarts from its result, and has to serve",
    needs: "`operation`, and `kill`, `power` or `term`",
    scripts: maintenance,
};

pub(super) const HANDOVER: Situation = Situation {
    name: "handover",
    summary: "a leader hands over to a node that lags, and takes over again",
    needs: "`transfer` and `partition`; 3 to 10 nodes with a known leader",
    scripts: handover,
};

pub(super) const MEMBER_REPLACED: Situation = Situation {
    name: "member-replaced",
    summary: "a member is removed, joins again without data, and has to serve",
    needs: "`membership`; 3 to 10 nodes",
    scripts: member_replaced,
};

pub(super) const MEMBER_CHANGE_CUT: Situation = Situation {
    name: "member-change-cut",
    summary: "a leader is cut off from the old majority while members are added or removed",
    needs: "`membership` and `partition`; 3 to 10 nodes with a known leader",
    scripts: member_change_cut,
};

fn behind(means: &Means) -> Cases {
    let sides = means.sides()?;

    // A node that keeps running has to replace its state. One that restarts builds it anew.
    let mut absences = Vec::new();
    if means.has(Kind::Partition) {
        absences.push(("isolate F".to_owned(), format!("{}; heal links", means.lose_held("F", "L"))));
    }
    absences.extend(means.crashes("F").pop().map(|crash| (crash, "start F".to_owned())));
    absences.extend(means.has(Kind::Pause).then(|| ("pause F".to_owned(), "resume F".to_owned())));
    if absences.is_empty() {
        return Err(Obstacle::Fault(Kind::Partition));
    }

    // The sleep before the change lets the first request to F get stuck, so that the change is not among those that a
    // link holds. No system says how many writes it keeps in its log, so there are several lengths.
    let compaction = means.tried_operations("L").join("; ");
    let away = |length: &str| format!("sleep 0.4 units; change keys; {length}; {compaction}");

    let exposures = means.exposures_around_restart("F", &sides);
    let cases = absences.into_iter().enumerate().flat_map(|(position, (leave, comeback))| {
        // After few writes the leader keeps its log, so that F catches up without a snapshot.
        let maintained = if leave.starts_with("isolate") { "F" } else { "V" };
        let mut missed =
            vec![format!("change keys; operate at {maintained}"), away("sleep 600ms"), away(ABSENCE)];
        missed.extend((position == 0).then(|| away(LONG_ABSENCE)));
        product(&[from_ref(&sides.opening), &[leave], &missed, &[comeback], from_ref(&exposures)])
    });
    Ok(cases.collect())
}

fn late_restart(means: &Means) -> Cases {
    let Sides { opening, near, far } = means.sides()?;
    let crashes = means.crashes(&format!("{near} {far} V"));
    if crashes.is_empty() {
        return Err(Obstacle::Fault(Kind::Kill));
    }

    // Only V knows what the early nodes did: from its memory, or from its disk.
    let mut sequels = Vec::new();
    for (early, late) in [(&far, &near), (&near, &far)] {
        // Over slow links, the first leader has clients before it has applied its log again.
        let start = match means.has_leader && means.has(Kind::Partition) {
            true => format!(
                "slow {early} <-> V by 0.2 units; start {early} V; wait leader as N; try ask N; heal links"
            ),
            false => format!("start {early} V"),
        };
        let first = format!("{start}; change keys; operate at V");
        let stops = [means.crashes(early).pop(), means.crashes(&format!("{early} V")).pop()];
        sequels.extend(
            stops.iter().flatten().map(|stop| format!("{first}; {stop}; start {late} V; ask {late} V")),
        );
    }
    Ok(product(&[&[opening], &crashes, &sequels]))
}

fn failed_writes(means: &Means) -> Cases {
    // The other nodes must not get a copy.
    let (opening, majority, absence) = if means.nodes() == 1 {
        (means.opening().to_owned(), "L".to_owned(), String::new())
    } else {
        let Sides { opening, near, far } = means.sides()?;
        (opening, format!("{near} V"), means.with(Kind::Partition, &format!("cut {near} V <-> {far}")))
    };
    means.need(Kind::DiskError)?;
    let restart = means.restart(&majority).ok_or(Obstacle::Fault(Kind::Kill))?;

    // Clients wait until all disks fail, because the first error may end a node.
    let errors = format!("{opening}; pause clients; {absence}; inject disk-error at {majority}");
    let writes = "resume clients; try change keys at L; sleep 0.5 units; heal injected";

    // A node that ignores the errors may leave a gap in its log, which only later entries make visible.
    let ask = format!("ask {majority}");
    let mut failures = vec![writes.to_owned(), format!("{writes}; {ask}")];

    // An operation that fails may keep a lock, which the restart would release.
    for operation in means.tried_operations("L") {
        failures.push(format!("{operation}; heal injected; resume clients; {ask}"));
        failures.push(format!("{operation}; {writes}; {ask}"));
    }

    let comeback = if absence.is_empty() { "" } else { "heal links" };
    Ok(product(&[&[errors], &failures, &[format!("{restart}; {ask}; {comeback}")]]))
}

fn maintenance(means: &Means) -> Cases {
    let operations = means.operations("L");
    if operations.is_empty() {
        return Err(Obstacle::Fault(Kind::Operation));
    }

    let mut restarts = Vec::from_iter(means.crashes("L").iter().map(|crash| format!("{crash}; start L")));
    restarts.extend(means.has(Kind::Term).then(|| "term L; start L".to_owned()));
    if restarts.is_empty() {
        return Err(Obstacle::Fault(Kind::Kill));
    }

    let ask = if means.nodes() == 1 { "ask L" } else { "ask L V" };
    let (opening, exposure) = match means.sides() {
        Ok(sides) => (sides.opening.clone(), means.exposure("L", &sides)),
        Err(_) if means.nodes() == 1 => (means.opening().to_owned(), ask.to_owned()),
        Err(_) => (format!("{}; others as V", means.opening()), ask.to_owned()),
    };

    // The changes are in the result of the operation, or are the first ones after it. What the operation has done to
    // the memory of the node shows only before the restart.
    let orders =
        |operation| [format!("change keys; {operation}"), format!("{operation}; change keys; {ask}")];
    let steps = Vec::from_iter(operations.iter().flat_map(orders));
    Ok(product(&[&[opening], &steps, &restarts, &[exposure]]))
}

fn handover(means: &Means) -> Cases {
    means.need(Kind::Transfer)?;
    let Sides { opening, near, far } = means.sides_of_election()?;
    let rest = format!("{near} {far} V").replacen("L ", "", 1);

    // Either the successor lags, or the old leader learns late that it has one.
    let handovers = [
        "slow L -> F by 0.25 units; change keys at L; transfer to F; ask F".to_owned(),
        format!("slow {rest} -> L by 0.4 units; transfer to F"),
        format!("slow {rest} -> L by 0.6 units; transfer to F"),
    ];
    let sequel = "change keys at F; try ask L; operate at L F; heal links; transfer to L; ask L";
    Ok(product(&[&[opening], &handovers, &[sequel.to_owned()]]))
}

fn member_replaced(means: &Means) -> Cases {
    let sides = means.sides()?;
    means.need(Kind::Membership)?;

    let mut cases = Vec::new();
    for (node, other) in [("F", "L"), ("L", "F")] {
        let removal = format!("{}; remove {node}; change keys; try ask {node}", sides.opening);

        // After a compaction the new member may need a snapshot.
        let compaction = means.tried_operations(other).join("; ");
        let exposures = means.exposures_around_restart(node, &sides);
        cases.push(format!("{removal}; {compaction}; add {node}; {exposures}"));
    }

    // A follower restarts from the result of an operation that is older than the last change of the members.
    if let Some(restart) = means.restart("V") {
        let removal = format!("{}; remove F; change keys", sides.opening);
        let sequel = format!("add F; change keys; {restart}; ask V {} {}", sides.far, sides.near);
        cases.extend(product(&[&[removal], &means.tried_operations("V"), &[sequel]]));
    }

    // An isolated new member must not serve its empty state. The first node has often bootstrapped the cluster, and
    // is configured differently.
    if means.has(Kind::Partition) {
        let alone = "remove F; change keys; isolate F; try start F; sleep 3 units; try ask F; operate at V; heal links; add F";
        let promotion = means.promotion("F").unwrap_or_default();
        let case = |node| format!("write keys; pick {node} as F; others as V; {alone}; {promotion}; ask F V");
        cases.extend(means.role.nodes.iter().take(2).map(case));
    }
    Ok(cases)
}

fn member_change_cut(means: &Means) -> Cases {
    means.need(Kind::Membership)?;
    let Sides { opening, near, far } = means.sides_of_election()?;
    let each = |step: &dyn Fn(&str) -> String| Vec::from_iter(far.split(' ').map(step)).join("; ");
    let succession =
        "wait new leader as N; ask N; change keys at N; try ask L; sleep 1 unit; operate at L N; heal links";

    // Without the far side, the near one would be a majority.
    let removals = each(&|node| format!("try remove {node} at L"));
    let mut cases = vec![format!("cut {near} <-> {far} V; {removals}; {succession}")];

    // So would L with nodes that are not voters yet. The others need a majority without L.
    if means.nodes() > 3 {
        let removed = each(&|node| format!("remove {node}"));
        let added = each(&|node| format!("try add {node} at L; sleep 2 units"));
        let voters = near.replacen('L', "V", 1);
        cases.push(format!(
            "{removed}; {added}; cut L {far} <-> {voters}; try change keys at L; {succession}"
        ));
    }
    Ok(product(&[&[opening], &cases]))
}
