//! Whether a run with two builds has tested both.

use history::{Caveat, NodeId};
use judge::requirement::Step;
use machine::process::Age;
use nemesis::Kind;

use super::Run;

impl Run<'_> {
    /// The last restart is over.
    pub(super) fn examine_builds(&self) {
        let processes = &self.cluster.processes;
        let mut nodes = self.cluster.nodes.clone();
        nodes.retain(|node| processes.age(node).is_some());
        if !self.plan.has_faults(|kind| kind == Kind::Upgrade) {
            return;
        }

        if self.plan.rests_clients() {
            let detail = "The faults of the description include no restart of the leader, so the clients rested around each \
                          restart of the upgrade.";
            self.sink.caveat(Caveat::Remark { detail: detail.to_owned() });
        }

        nodes.iter().for_each(|node| processes.prove_build(node));
        let job = self
            .cluster
            .due_jobs()
            .first()
            .map(|job| format!("{} has not succeeded with the new build.", job.id));
        let lack = job.or_else(|| nodes.iter().find_map(|node| self.lack_of(node)));
        self.step_ended(Step::Upgrade, self.cluster.lack_of_builds().or(lack));
    }

    fn lack_of(&self, node: &NodeId) -> Option<String> {
        let processes = &self.cluster.processes;
        for age in [Age::Old, Age::New] {
            let used = processes.build_use(node, age);
            let name = processes.build_name(node, age)?;
            if let Some(file) = used.wrong_file {
                return Some(format!(
                    "{node} was to run the build {name}, but has used {} of the other one.",
                    file.display()
                ));
            }
            if used.starts > 0 && used.proof.is_none() {
                return Some(format!(
                    "Nothing shows that {node} has run the build {name}: no process uses a file in which the builds differ, \
                     and the log lacks its version. See that `command` starts `{{server}}`."
                ));
            }
        }

        // The last restart leaves out the roles that only use others.
        let roles = &self.cluster.roles;
        let is_restarted = roles.of(node).is_some_and(|role| !role.is_spared && !roles.is_dependent(role));
        match processes.build_use(node, Age::New).starts {
            _ if !self.plan.upgrades_once() => None,
            _ if processes.age(node) == Some(Age::Old) => Some(format!("{node} was not upgraded.")),
            0 | 1 if is_restarted => Some(format!("{node} was not restarted on the files of the new build.")),
            _ => None,
        }
    }
}
