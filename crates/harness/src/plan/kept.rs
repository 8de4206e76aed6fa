//! What a load adds to its workload: kept keys with their clients and operations, meetings, and late answers.

use checker::Claim;
use workloads::availability::Availability;
use workloads::kept::{self, KeptSetting};
use workloads::{Feature, Variation, Workload, shape};

use super::Plan;

/// Enough for about ten minutes, and few enough for the final reads.
const USUAL_KEYS: u32 = 10_000;
const KEEPERS_PER_NODE: u32 = 3;
/// The busy keys need so many clients for their races.
const LEAST_WORKERS: u32 = 3;

impl Plan {
    /// The default of `--kept-keys`. The data of a run stays on an existing cluster.
    fn usual_kept_keys(&self) -> u32 {
        if self.starts_nodes() && self.kept_keys_obstacle().is_none() { USUAL_KEYS } else { 0 }
    }

    pub(crate) fn kept_keys(&self) -> u32 {
        let given = self.options.kept_keys.filter(|_| self.kept_keys_obstacle().is_none());
        given.unwrap_or_else(|| self.usual_kept_keys())
    }

    /// A plan that names the default is the same as one that does not.
    pub(crate) fn forget_usual_kept_keys(&mut self) {
        if self.kept_keys() == self.usual_kept_keys() {
            self.options.kept_keys = None;
        }
    }

    /// Why the load cannot have kept keys, if that is so.
    pub(super) fn kept_keys_obstacle(&self) -> Option<String> {
        let size = kept::size(self.workload.properties().reads_back);
        let of_limits = || self.exceeded_limit(size).map(|limit| format!("they exceed {limit}"));
        self.other_kept_keys_obstacle().map(str::to_owned).or_else(of_limits)
    }

    /// The same, whatever the limits are.
    pub(super) fn other_kept_keys_obstacle(&self) -> Option<&'static str> {
        let properties = self.workload.properties();
        let shapes = [Variation::HotKey, Variation::SplitClients, Variation::Bursts];

        if self.sweep.is_some() || !(properties.checks_any_register || properties.reads_back) {
            Some("only runs of `register`, `mixed` and `durability` have them")
        } else if self.options.availability.is_some() {
            Some("their reads through every node would distort the measured availability")
        } else if !self.options.keys.is_empty() || shapes.into_iter().any(|shape| self.varies(shape)) {
            Some("--keys or --vary already says what the clients do")
        } else {
            None
        }
    }

    /// Meetings need what kept keys need. The checks of claims without real time would have to search the long history of their key.
    pub(crate) fn has_meetings(&self) -> bool {
        let fits = |size| self.exceeded_limit(size).is_none();

        self.workload.properties().checks_any_register
            && self.other_kept_keys_obstacle().is_none()
            && self.options.vary.is_empty()
            && self.has_current_reads()
            && shape::added_size(Variation::HotKey).is_some_and(fits)
    }

    fn has_current_reads(&self) -> bool {
        [Claim::Linearizable, Claim::Regular].map(Claim::name).contains(&self.claim())
    }

    /// A late answer must not count as available, and the recording of a crash test has to end.
    pub(crate) fn has_late_answers(&self) -> bool {
        self.target.properties().clients.can_wait_longer
            && self.sweep.is_none()
            && self.options.availability.is_none()
            && self.workload.name() != Availability.name()
    }

    /// The clients that a default `--concurrency` has for kept keys.
    pub(super) fn most_keepers(&self) -> u32 {
        if self.kept_keys() == 0 { 0 } else { KEEPERS_PER_NODE * self.client_nodes().len() as u32 }
    }

    pub(crate) fn keepers(&self) -> u32 {
        self.most_keepers().min(self.concurrency / 2).min(self.concurrency.saturating_sub(LEAST_WORKERS))
    }

    /// A load without keepers has one too, for its scenarios, lists and sets.
    pub(crate) fn kept_setting(&self) -> KeptSetting {
        let properties = self.workload.properties();
        let offers = self.target.offers();
        let nodes = self.client_nodes().len();
        let has_keepers = self.keepers() > 0;

        KeptSetting {
            seed: self.seed,
            nodes,
            rate: if has_keepers { kept::keepers_rate(self.rate, nodes) } else { 0.0 },
            most_keys: if has_keepers { self.kept_keys() } else { USUAL_KEYS },
            election_timeout: self.target.election_timeout(),
            writes_once: properties.reads_back,
            creates: offers.contains(&Feature::Creates),
            // The checks of claims without real time need every state of a key to be unique.
            deletes: offers.contains(&Feature::Deletes) && self.has_current_reads(),
            reads_absent: !self.target.properties().clients.lacks_absent,
            only_leader_serves: false,
            has_collections: properties.has_collections && self.sweep.is_none(),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::plan::arguments::tests::{description, plan_of};

    #[test]
    fn keepers_are_among_the_clients_where_the_load_may_have_more_keys() {
        let existing = "etcd --at 127.0.0.1:1,127.0.0.1:2,127.0.0.1:3";
        for (line, clients, keepers) in [
            ("raft", 30, 15),
            ("raft --workload durability --concurrency 10", 10, 5),
            ("raft --concurrency 3", 3, 0),
            ("raft --kept-keys 0", 15, 0),
            ("raft --workload set", 15, 0),
            ("raft --vary bursts", 15, 0),
            (existing, 9, 0),
            (&format!("{existing} --kept-keys 100"), 18, 9),
        ] {
            let plan = plan_of(line).unwrap();
            assert_eq!((plan.concurrency, plan.keepers()), (clients, keepers), "{line}");
        }
    }

    #[test]
    fn names_stay_within_the_limits() {
        let dir = tempfile::tempdir().unwrap();
        let file = description(dir.path(), "command = ['true']\nport = 8001\nlimits.key_bytes = 6");
        let line = format!("{} --net links", file.display());

        assert_eq!(plan_of(&line).unwrap().keepers(), 0);
        let error = plan_of(&format!("{line} --kept-keys 9")).unwrap_err();
        assert_eq!(error.to_string(), "--kept-keys: they exceed `key_bytes` of [limits]");
    }
}
