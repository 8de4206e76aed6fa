//! Fits a run with roles to the checkers, which know one group of nodes that all serve and share one log.

use checker::Finding;
use history::{Role, Roles, RunEntry, RunInfo};
use judge::run_health;

/// The run with only those nodes that have to answer final reads.
pub(super) fn with_serving_nodes(info: RunInfo, roles: &Roles) -> RunInfo {
    if roles.is_uniform() { info } else { RunInfo { nodes: roles.serving_nodes(), ..info } }
}

/// Compares the replicas within each role. The verdict does that itself for the followed role.
pub(super) fn other_replicas(roles: &Roles, entries: &[RunEntry]) -> Vec<Finding> {
    let compare = |role: &Role| {
        let mut finding = run_health::divergence(&RunEntry::events_of(entries, Some(&role.name)))?;
        finding.result.name += &format!("-{}", role.name);
        Some(finding)
    };
    roles.all().iter().filter_map(compare).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn replicas_are_compared_only_within_their_role() {
        let roles = Roles::new(["db", "pd"].map(|name| Role::new(name, Vec::new())).to_vec());
        let replica = |(node, digest): (&str, &str)| -> RunEntry {
            let mut line =
                json!({"event": "replica", "time": 1, "node": node, "applied": 7, "digest": digest});
            line["other_role"] = json!(node.starts_with("pd").then_some("pd"));
            serde_json::from_value(line).unwrap()
        };

        for (last_digest, anomalies) in [("b", 0), ("a", 1)] {
            let entries = [("db1", "a"), ("db2", "a"), ("pd1", "b"), ("pd2", last_digest)].map(replica);
            assert!(run_health::divergence(&RunEntry::events(&entries)).unwrap().anomalies.is_empty());

            let [finding] = &other_replicas(&roles, &entries)[..] else { panic!("one finding is expected") };
            assert_eq!(finding.result.name, "replicas-pd");
            assert_eq!(finding.anomalies.len(), anomalies);
        }
    }
}
