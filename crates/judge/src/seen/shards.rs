//! Stuck replicas in a role that may have shards. The index of a leader says nothing about a node of another shard.

use checker::text::joined;
use history::{Caveat, NodeId};

use super::Proof;
use crate::run_health::{REPLICA_STUCK, REPLICAS, show};
use crate::{Evidence, Fact, Seen};

/// Adds the fact to a stuck replica, if its role had several leaders.
pub(crate) fn mark(seen: &mut Seen, evidence: &Evidence<'_>) {
    if seen.symptom.kind != REPLICA_STUCK {
        return;
    }

    let role_of = |node: &NodeId| evidence.roles.of(node).map(|role| &role.name);
    let is_own_role = |leader: &NodeId| match &seen.node {
        Some(node) => role_of(node) == role_of(leader),
        None => role_of(leader).is_some_and(|role| seen.check == format!("{REPLICAS}-{role}")),
    };
    let several = evidence.caveats.iter().find_map(|caveat| match caveat {
        Caveat::SeveralLeaders { time, nodes } if nodes.iter().any(is_own_role) => Some((time, nodes)),
        _ => None,
    });
    let Some((time, leaders)) = several else { return };

    seen.explanation = format!(
        "{} led together at {}, outside faults and their time to recover. If the system has shards, add `shards = true` to its description; with \
         `shards = false` this is a violation. {}",
        joined(leaders, ", "),
        show(*time),
        seen.explanation
    );
    seen.facts.push(Fact::SeveralLeaders);
    seen.proof = Proof::Explanation;
}

#[cfg(test)]
mod tests {
    use checker::symptom::Symptom;
    use history::{History, Nanos, Role, Roles, RunInfo};

    use super::*;
    use crate::incident::{Doubt, Standing};
    use crate::{Sign, Timeline, excuses};

    #[test]
    fn several_leaders_put_only_the_stuck_replicas_of_their_role_in_doubt() {
        let nodes = |names: [&str; 2]| names.map(|name| NodeId(name.to_owned())).to_vec();
        let roles =
            Roles::new(vec![Role::new("db", nodes(["db1", "db2"])), Role::new("pd", nodes(["pd1", "pd2"]))]);
        let caveats = [Caveat::SeveralLeaders { time: Nanos(1), nodes: nodes(["db1", "db2"]) }];

        let info = RunInfo::default();
        let history = History::default();
        let evidence = Evidence { roles: &roles, caveats: &caveats, ..Evidence::new(&info, &history, &[]) };

        let doubt = Standing::Doubt(Doubt::Shards);
        for (kind, check, node, expected) in [
            (REPLICA_STUCK, "replicas", Some("db2"), doubt),
            (REPLICA_STUCK, "replicas-db", None, doubt),
            (REPLICA_STUCK, "replicas", Some("pd2"), Standing::Violation),
            (REPLICA_STUCK, "replicas-pd", None, Standing::Violation),
            ("replicas-diverged", "replicas", Some("db2"), Standing::Violation),
        ] {
            let sign = if node.is_some() { Sign::FailedReplica } else { Sign::BrokenInvariant };
            let mut seen = Seen::new(sign, check, Symptom::of_kind(kind), String::new());
            seen.node = node.map(|name| NodeId(name.to_owned()));

            mark(&mut seen, &evidence);
            assert_eq!(excuses::standing(&seen, &Timeline::default()), expected, "{kind} {check} {node:?}");
        }
    }
}
