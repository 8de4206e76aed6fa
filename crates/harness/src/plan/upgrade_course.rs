//! When the upgrade of a run begins, and which restarts it consists of.

use std::path::Path;
use std::time::Duration;

use history::{Role, ScheduledFault};
use machine::process::Age;
use nemesis::queue::Quorum;
use nemesis::{Kind, Nemesis, UpgradePasses};

use super::upgrade::BuildOptions;
use super::{Plan, faults};

/// The baseline gets this part of the time limit for itself, but not more than this time.
const WRITING_SHARE: u32 = 4;
const LONGEST_WRITING: Duration = Duration::from_secs(15);
/// What the restart of one node and the pause after it usually take, in election timeouts.
const NODE_UNITS: u32 = 3;
/// What the start of a node may add to that.
const START_TIME: Duration = Duration::from_secs(2);

impl Plan {
    /// Whether the upgrade is the course of the run.
    pub(crate) fn upgrades_once(&self) -> bool {
        self.options.baseline.is_some() && self.nemesis.contains(&Kind::Upgrade.into())
    }

    /// Whether a campaign repeats an upgrade from the baseline to itself, to see what fails without the new build.
    pub(crate) fn repeats_baseline(&self) -> bool {
        let own = BuildOptions { binary: self.binary.clone(), image: self.options.image.clone() };
        let is_own =
            |named: &Path| self.build_options(named, "--baseline").is_ok_and(|baseline| baseline == own);
        self.labels.campaign.is_some() && self.options.baseline.as_deref().is_some_and(is_own)
    }

    /// The faults whose times the seed chooses.
    pub(super) fn drawn_faults(&self) -> Vec<Nemesis> {
        let is_drawn = |fault: &&Nemesis| !self.upgrades_once() || fault.kind() != Kind::Upgrade;
        self.nemesis.iter().filter(is_drawn).cloned().collect()
    }

    /// How long the baseline has the load for itself. The load is longer by that time.
    pub(crate) fn time_before_upgrade(&self) -> Duration {
        let writing =
            Duration::from_millis(self.time_limit_ms / u64::from(WRITING_SHARE)).min(LONGEST_WRITING);
        if self.upgrades_once() { writing } else { Duration::ZERO }
    }

    pub(super) fn upgrade_fault(&self) -> Option<ScheduledFault> {
        let usual = self.target.election_timeout() * NODE_UNITS * self.nodes.len() as u32;
        self.upgrades_once().then(|| ScheduledFault {
            at: Duration::ZERO.into(),
            duration: usual.min(self.time_before_upgrade() * 2).into(),
            kind: Kind::Upgrade.to_string(),
            selector: "all".to_owned(),
            seed: self.seed,
        })
    }

    /// What the default extension has for the upgrade, and for a function that fails after it.
    pub(super) fn extension_for_upgrade(&self) -> Duration {
        if !self.upgrades_once() {
            return Duration::ZERO;
        }

        let units = if self.rests_clients() { 2 * NODE_UNITS } else { NODE_UNITS };
        let restarts = self.nodes.len() * self.upgrade_passes().while_active.len();
        let for_functions = if self.commands.is_none() { self.recovery_limit() } else { Duration::ZERO };
        (self.target.election_timeout() * units + START_TIME) * restarts as u32 + for_functions
    }

    /// Whether clients rest around the restarts of an upgrade, because the description's faults never restart some leader.
    pub(crate) fn rests_clients(&self) -> bool {
        let policy = self.target.faults();
        if policy.survived.is_none() || !self.has_faults(|kind| kind == Kind::Upgrade) {
            return false;
        }

        let roles = self.roles();
        let survived = faults::in_full(&policy.listed(), &*self.target).unwrap_or_default();
        let restarted = Vec::from_iter(survived.iter().flat_map(|fault| fault.restarted_nodes(&roles)));

        // A primary can be a role of its own, beside that of its replicas.
        let has_leader = |role: &&Role| {
            let has_followers = role.nodes.len() > 1 || role.serves_clients && self.nodes.len() > 1;
            has_followers && (role.keeps_data || self.target.control_of(&role.name).reports().leader)
        };
        roles
            .all()
            .iter()
            .filter(has_leader)
            .flat_map(|role| &role.nodes)
            .any(|node| !restarted.contains(node))
    }

    pub(crate) fn upgrade_passes(&self) -> UpgradePasses {
        let properties = self.target.properties();
        let is_whole = self.options.baseline.is_some();

        // A new build has to start from its own files too. After the load of a run with a baseline, all nodes restart anyway.
        let (while_active, at_heal) = match (is_whole, properties.rollback) {
            (false, Some(false)) => (vec![Age::New], vec![Age::New]),
            (false, _) => (vec![Age::New], vec![Age::New, Age::Old]),
            (true, rollback) => {
                let mut passes = vec![Age::New];
                passes.extend((rollback == Some(true)).then_some([Age::Old, Age::New]).into_iter().flatten());
                passes.extend((self.fault_timing().quorum == Quorum::Never).then_some(Age::New));
                (passes, Vec::new())
            }
        };
        UpgradePasses { while_active, at_heal, is_whole, mixes_versions: properties.mixes_versions }
    }
}

#[cfg(test)]
mod tests {
    use judge::requirement::Requirement;

    use super::*;
    use crate::plan::arguments::tests::{description, plan_of};

    #[test]
    fn run_with_a_baseline_has_one_upgrade_before_all_other_faults() {
        for faults in ["", "--faults=none", "--faults=pause", "--faults=upgrade,kill --nodes=1"] {
            let plan = plan_of(&format!("--baseline=/bin/sh --seed=1 {faults}")).unwrap();
            let upgrades =
                Vec::from_iter((0..).zip(&plan.schedule).filter(|(_, fault)| fault.kind == "upgrade"));

            assert!(matches!(upgrades[..], [(0, _)]), "{faults}: {upgrades:?}");
            assert!(plan.last_restart(Duration::ZERO).is_some(), "{faults}");
            let again = plan_of(plan.repro().trim_start_matches("shakedown run")).unwrap();
            assert_eq!(again.schedule, plan.schedule, "{faults}");
        }
    }

    #[test]
    fn description_decides_whether_nodes_go_back() {
        use Age::{New, Old};
        let dir = tempfile::tempdir().unwrap();
        let passes = |key: &str, option: &str| {
            let file = description(dir.path(), &format!("command = ['true']\nport = 8001\n{key}"));
            let plan = plan_of(&format!("{} --net=links --faults=upgrade {option}=/bin/sh", file.display()));
            let passes = plan.unwrap().upgrade_passes();
            [passes.while_active, passes.at_heal].concat()
        };

        assert_eq!(passes("", "--upgrade-to"), [New, New, Old]);
        assert_eq!(passes("rollback = false", "--upgrade-to"), [New, New]);
        assert_eq!(passes("", "--baseline"), [New]);
        assert_eq!(passes("", "--quorum=never --baseline"), [New, New]);
        assert_eq!(passes("rollback = true", "--baseline"), [New, Old, New]);
    }

    #[test]
    fn clients_rest_unless_the_faults_of_the_description_restart_the_leader() {
        let dir = tempfile::tempdir().unwrap();
        let rests = |keys: &str| {
            let file =
                description(dir.path(), &format!("command = ['true', '{{data}}']\nport = 8001\n{keys}"));
            let line = format!("{} --net=links --faults=none --baseline=/bin/sh", file.display());
            plan_of(&line).unwrap().rests_clients()
        };

        for faults in ["[]", "['pause']", "['kill n2', 'kill n3']"] {
            assert!(rests(&format!("nodes = 3\nfaults = {faults}")), "{faults}");
        }
        for faults in ["['kill']", "['pause', 'term']", "['kill leader']", "[]\nextra_faults = ['kill']"] {
            assert!(!rests(&format!("nodes = 3\nfaults = {faults}")), "{faults}");
        }
        assert!(!rests("nodes = 3") && !rests("nodes = 1\nfaults = []"));
    }

    #[test]
    fn each_command_of_a_template_has_to_pass_after_the_upgrade() {
        let dir = tempfile::tempdir().unwrap();
        let driver = dir.path().join("template/parallel_driver_put");
        std::fs::create_dir(dir.path().join("template")).unwrap();
        std::os::unix::fs::symlink("/bin/true", driver).unwrap();
        let file = dir.path().join("kv.toml");
        let keys = "name = 'kv'\ncommand = ['true']\nport = 8001\nworkload.all.commands = 'template'";
        std::fs::write(&file, keys).unwrap();

        let plan =
            plan_of(&format!("{} --net=links --faults=none --baseline=/bin/sh", file.display())).unwrap();
        assert!(plan.requirements().iter().any(|one| matches!(one, Requirement::ServedAfterUpgrade { .. })));
    }

    #[test]
    fn upgrade_in_a_campaign_goes_on_after_a_violation() {
        let goes_on = |options: &str| {
            let plan = plan_of(&format!("--baseline=/bin/sh --fail-fast {options}")).unwrap();
            !plan.fails_fast() && !plan.is_decided_by_violation()
        };
        assert!(goes_on(r#"--campaign={"name":"night","page":"index.html"}"#));
        assert!(!goes_on(""));
    }

    #[test]
    fn upgrade_in_a_campaign_has_the_long_outage_and_alone_waits_for_one_execution() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("jobs.toml");
        let roles =
            "role.db = { command = ['true', '{data}'], port = 1 }\nrole.worker.command = ['true', '{db.ip}']";
        std::fs::write(&file, format!("name = 'jobs'\n{roles}\nworkload.jobs.run = ['true']")).unwrap();
        let plan = |options: &str| {
            let link = r#"--campaign={"name":"night","page":"index.html"}"#;
            plan_of(&format!("{} --net=links --baseline=worker=/bin/sh {link} {options}", file.display()))
                .unwrap()
        };

        let outage = plan("").schedule.into_iter().find(|fault| fault.kind == "kill 20s");
        assert_eq!(outage.unwrap().duration, Duration::from_secs(20).into());
        assert_eq!([plan("").wanted_executions(), plan("--faults=upgrade").wanted_executions()], [3, 1]);
    }
}
