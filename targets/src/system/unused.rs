//! What a description leaves unused. `shakedown try` ends with it.
//!
//! It is advice: only the author knows what the system offers and promises.

use super::System;
use crate::{Configuration, Control, Server, Target, Unused};

/// With each of these options, a run has generated scenarios only if `--situations` asks for them.
const WITHOUT_SCENARIOS: [&str; 2] = ["--nemesis-interval", "--faults"];

impl System {
    /// Faults and scenarios come before checks, because no check finds what never happens.
    pub(super) fn unused_keys(&self) -> Vec<Unused> {
        // Few keys apply to an existing cluster, and a built-in server brings its own.
        if self.addresses().is_some() || self.description.role.built_in.is_some() {
            return Vec::new();
        }

        let is_cluster = self.is_replicated();
        let reports = self.reports();
        let has_health = self.description.status.as_ref().is_some_and(|status| status.healthy.is_some());
        let options = self.option_lists();
        let value = |name: &str| value_of(&options.usual, name);
        let faults = value("--faults");

        let lacks_scenarios = match value("--situations") {
            Some(share) => share == "0",
            None => WITHOUT_SCENARIOS.into_iter().filter_map(value).any(|given| given != "all"),
        };
        let has_fault = |name: &str| {
            faults.is_some_and(|faults| faults.contains(name))
                || self.faults().listed().iter().any(|fault| fault.starts_with(name))
        };
        let of_disks = match has_fault("disk-error") {
            true => "`power`, if acknowledged writes must be on disk",
            false => {
                "`power`, if acknowledged writes must be on disk; `disk-error`, if failed writes must lose none of them"
            }
        };
        let explored = self.explored();

        let all = [
            (is_cluster && lacks_scenarios, "options", "generated scenarios, with `--situations 35`"),
            (is_cluster && !reports.leader, "status.leader", "faults and scenarios that aim at the leader"),
            (is_cluster && !reports.progress, "status.applied", "a check that every node catches up"),
            (!has_fault("power"), "extra_faults", of_disks),
            (
                self.operations().is_empty(),
                "operations.NAME",
                "maintenance, such as a snapshot, under faults",
            ),
            (self.forbidden_log().is_empty(), "forbidden_log", "lines by which the server admits damage"),
            (is_cluster && !reports.digest, "status.digest", "a comparison of the data of all nodes"),
            (is_cluster && !has_health, "status.healthy", "a check that every node recovers"),
            (explored.values.is_empty(), "explore.values", "other thresholds and modes in explorations"),
            (is_cluster && !self.offers_transfer(), "operations.transfer", "leader transfers"),
            (is_cluster && self.membership().is_none(), "members.add", "changes of members"),
        ];
        all.into_iter()
            .filter(|(is_unused, ..)| *is_unused)
            .map(|(_, key, gain)| Unused { key, gain })
            .collect()
    }
}

/// The value of an option, in the next word or after `=`.
fn value_of<'a>(words: &'a [String], name: &str) -> Option<&'a str> {
    let mut parts = words.iter().flat_map(|word| word.splitn(2, '='));
    parts.find(|part| *part == name)?;
    parts.next()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::tests::read;

    fn keys(system: &System) -> Vec<&'static str> {
        system.unused().iter().map(|unused| unused.key).collect()
    }

    #[test]
    fn single_server_gets_no_advice_for_clusters_and_none_about_keys_that_it_has() {
        let with = |more: &str| {
            let client = "client.redis = { read = 'GET {key}', write = 'SET {key} {value}' }";
            keys(&read(&format!("name = 'kv'\ncommand = ['sh']\nport = 1\n{client}\n{more}")).1)
        };

        assert_eq!(with("")[..2], ["status.leader", "status.applied"]);
        for options in ["'--nemesis-interval=fixed:1s'", "'--faults', 'kill'", "'--situations', '0'"] {
            assert_eq!(with(&format!("options = [{options}]"))[0], "options");
        }
        let complete = with("options = ['--faults', 'kill,power', '--situations=35']");
        assert!(!complete.contains(&"options") && !complete.contains(&"extra_faults"));
        assert_eq!(
            with("nodes = 1\nextra_faults = ['power']\nforbidden_log = ['panic']"),
            ["operations.NAME", "explore.values"]
        );
    }

    #[test]
    fn advice_on_extra_faults_names_disk_errors_unless_the_system_has_them() {
        let advises = |more: &str| {
            let client = "client.redis = { read = 'GET {key}', write = 'SET {key} {value}' }";
            let system = read(&format!("name = 'kv'\ncommand = ['sh']\nport = 1\n{client}\n{more}")).1;
            system.unused().iter().any(|unused| unused.gain.contains("`disk-error`"))
        };
        assert_eq!(["", "extra_faults = ['disk-error']"].map(advises), [true, false]);
    }
}
