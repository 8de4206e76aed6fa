//! The long outage of a default run.
//!
//! Other faults last a few election timeouts, which means nothing to an application and its one database. Its retries, heartbeats
//! and leases end after seconds. So one fault takes away what commands and roles use for longer than that.

use std::time::Duration;

use history::{NodeId, Role};
use judge::requirement::Requirement;
use nemesis::queue::Quorum;
use nemesis::{Kind, Nemesis};
use workloads::commands::Commands;

use super::{Plan, missing};

const LENGTH: Duration = Duration::from_secs(20);
/// The first of these that the run has. A server that is gone refuses connections, which uses up retries fastest.
const KINDS: [Kind; 5] = [Kind::Kill, Kind::Term, Kind::Power, Kind::Pause, Kind::Partition];

impl Plan {
    /// The outage among its faults, unless the user has chosen that.
    pub(crate) fn own_outage(&self) -> Option<&Nemesis> {
        self.nemesis.iter().find(|fault| {
            fault.length() == Some(LENGTH)
                && self.chosen_faults.contains(&fault.to_string())
                && !missing::is_named_by_user(self, fault)
                && !self.taken_away_by(fault).is_empty()
        })
    }

    /// Adds the outage to the default faults, if the system has users and the options leave room for it.
    pub(super) fn add_outage(&mut self, has_open_time: bool) -> anyhow::Result<()> {
        let Some(outage) = self.possible_outage().filter(|_| self.obstacle_of_outage().is_none()) else {
            return Ok(());
        };

        let extended = self.with_outage(outage);
        if has_open_time || extended.needed_time()? <= self.time_limit() {
            *self = extended;
        }
        Ok(())
    }

    fn with_outage(&self, outage: Nemesis) -> Self {
        let mut plan = self.clone();
        plan.chosen_faults.push(outage.to_string());
        plan.nemesis.push(outage);
        plan
    }

    /// A sentence on why a run with default faults lacks it.
    pub(super) fn outage_note(&self) -> Option<String> {
        let is_explored = self.labels.campaign.as_ref().is_some_and(|campaign| campaign.explores);
        if !self.options.as_defaults || is_explored {
            return None;
        }

        // With that option, the faults of which it could be one may be missing too.
        let is_forbidden = self.fault_timing().quorum == Quorum::Never && self.starts_nodes();
        let kill =
            Some(Kind::Kill.into()).filter(|kill| is_forbidden && !self.taken_away_by(kill).is_empty());
        let outage = self.possible_outage().or(kill)?;

        let why = match self.obstacle_of_outage() {
            Some(why) => why.to_owned(),
            None => {
                let needed =
                    self.with_outage(outage).needed_time().ok().filter(|time| *time > self.time_limit())?;
                format!("it needs --time-limit {}s", needed.as_secs())
            }
        };
        Some(format!("Left out: the outage of {} s, because {why}.", LENGTH.as_secs()))
    }

    fn possible_outage(&self) -> Option<Nemesis> {
        let has_one = self.nemesis.iter().any(|fault| fault.length() >= Some(LENGTH));
        if has_one || self.sweep.is_some() || !self.starts_nodes() {
            return None;
        }

        // Patterns and events name special moments.
        let is_possible = |fault: &&Nemesis| {
            fault.argument().is_none() && fault.trigger().is_none() && !self.taken_away_by(fault).is_empty()
        };
        let of_kind = |kind| {
            let same = self.nemesis.iter().filter(|fault| fault.kind() == kind);
            same.filter(is_possible).min_by_key(|fault| fault.aim().is_some())
        };
        KINDS.into_iter().find_map(of_kind).map(|fault| fault.with_size(Some(LENGTH)))
    }

    fn obstacle_of_outage(&self) -> Option<&'static str> {
        let timing = self.fault_timing();
        match timing.quiet {
            _ if timing.quorum == Quorum::Never => Some("of --quorum never"),
            _ if self.options.availability.is_some() => {
                Some("clients that back off would spoil --availability")
            }
            Some(quiet) if quiet.period - quiet.quiet < LENGTH => Some("the period of --quiet is too short"),
            _ => None,
        }
    }

    /// The nodes that are used, as far as the aim of a fault has them. None if no user would be left to come back.
    fn taken_away_by(&self, fault: &Nemesis) -> Vec<NodeId> {
        let roles = self.roles();
        let has_commands = self.commands.as_ref().is_some_and(Commands::are_clients);

        let is_used = |role: &Role| {
            roles.is_needed(role) || has_commands && (role.serves_clients || role.needs.is_empty())
        };
        let is_aimed_at = |role: &Role| match fault.aim() {
            None => true,
            Some(_) if fault.concerns_only_clients() => has_commands && role.serves_clients,
            Some(aim) => aim.names() == [&role.name],
        };
        let can_be_hit = |role: &Role| {
            let is_left_alone = role.is_spared || roles.is_dependent(role) && !fault.concerns_only_clients();
            !is_left_alone && (role.keeps_data || !fault.needs_disks())
        };

        let (taken, left): (Vec<&Role>, Vec<&Role>) =
            roles.all().iter().partition(|role| is_used(role) && is_aimed_at(role) && can_be_hit(role));
        let has_user = has_commands
            || left.iter().any(|role| roles.needed_by(role).iter().any(|used| taken.contains(used)));
        taken.into_iter().filter(|_| has_user).flat_map(|role| role.nodes.clone()).collect()
    }

    /// One for each fault that has a length. A load that ends during it has not tested that length.
    pub(super) fn of_outages(&self) -> Vec<Requirement> {
        let own = self.own_outage();
        let of_fault = |fault: &Nemesis| {
            Some(Requirement::Outage {
                length_ms: fault.length()?.as_millis() as u64,
                chosen_nodes: if own == Some(fault) { self.taken_away_by(fault) } else { Vec::new() },
                fault: Some(fault.to_string()).filter(|name| !self.rotated_out.contains(name))?,
            })
        };
        self.nemesis.iter().filter_map(of_fault).collect()
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use nemesis::queue::restarts_dependent;

    use super::*;
    use crate::plan::arguments::tests::plan_of;

    const QUEUE: &str = "role.db = { command = ['true', '{data}'], port = 1 }
        role.worker = { command = ['true', '{db.ip}'] }
        workload.jobs.run = ['true']";

    fn plan_with(keys: &str, options: &str) -> (Plan, tempfile::TempDir) {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("jobs.toml");
        std::fs::write(&file, format!("name = 'jobs'\n{keys}\n{QUEUE}")).unwrap();
        (plan_of(&format!("{} --net links {options}", file.display())).unwrap(), dir)
    }

    #[test]
    fn default_run_has_one_outage_that_the_system_survives_or_says_why_not() {
        let outage = |(keys, options): (&str, &str)| {
            let (plan, _dir) = plan_with(keys, &format!("--seed 1 {options}"));
            let again = plan_of(plan.repro().trim_start_matches("shakedown run")).ok();
            assert!(again.is_none_or(|again| again.schedule == plan.schedule), "{keys} {options}");

            let name = plan.own_outage().map(Nemesis::to_string);
            let faults = plan.schedule.iter().filter(|fault| Some(&fault.kind) == name.as_ref());
            let faults =
                faults.map(|fault| format!("{}, {}, {}", fault.kind, fault.selector, fault.duration));
            format!("{keys}{options}: {}\n", Vec::from_iter(faults.chain(plan.outage_note())).join("; "))
        };
        let cases = [
            ("", ""),
            ("", "--time-limit 10m"),
            ("faults = ['pause']", ""),
            ("faults = ['partition']", ""),
            ("faults = ['kill worker', 'term db']", ""),
            ("faults = ['lost-reply']", ""),
            ("", "--faults kill"),
            ("", "--time-limit 30s"),
            ("", "--quorum never"),
            ("", "--quiet 2s/10s"),
        ];
        expect![[r#"
            : kill 20s, nodes db1, 20.000 s
            --time-limit 10m: kill 20s, nodes db1, 20.000 s
            faults = ['pause']: pause 20s, nodes db1, 20.000 s
            faults = ['partition']: partition 20s, links db1→worker1 worker1→db1 db1→clients clients→db1, 20.000 s
            faults = ['kill worker', 'term db']: term db 20s, nodes db1, 20.000 s
            faults = ['lost-reply']: 
            --faults kill: 
            --time-limit 30s: Left out: the outage of 20 s, because it needs --time-limit 42s.
            --quorum never: Left out: the outage of 20 s, because of --quorum never.
            --quiet 2s/10s: Left out: the outage of 20 s, because the period of --quiet is too short.
        "#]].assert_eq(&cases.map(outage).concat());
    }

    #[test]
    fn systems_without_users_have_none() {
        for target in ["raft", "etcd", "postgres"] {
            let plan = plan_of(target).unwrap();
            assert_eq!((plan.own_outage(), plan.outage_note()), (None, None));
        }
    }

    #[test]
    fn no_restart_of_a_worker_follows_a_fault_of_what_it_uses() {
        for options in ["", "--time-limit 5m", "--faults kill,term,lost-reply", "--faults all"] {
            for seed in 1..=10 {
                let (plan, _dir) = plan_with("", &format!("{options} --seed {seed}"));
                let restarts = |fault: &history::ScheduledFault| {
                    restarts_dependent(&fault.kind, &fault.selector, &plan.roles())
                };
                assert!(
                    plan.schedule.is_sorted_by_key(|fault| !restarts(fault)),
                    "{options} {:?}",
                    plan.schedule
                );
            }
        }
    }

    #[test]
    fn typed_length_is_kept_and_required_and_leaves_the_last_restart() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("jobs.toml");
        std::fs::write(&file, format!("name = 'jobs'\n{QUEUE}")).unwrap();
        let planned = |limit: &str| {
            let words = [file.to_str().unwrap(), "--net=links", "--faults=kill 20s,pause", limit];
            crate::plan::arguments::tests::planned(&words.map(String::from))
        };

        let plan = planned("--seed=1").unwrap();
        let kills = Vec::from_iter(plan.schedule.iter().filter(|fault| fault.kind == "kill 20s"));
        assert!(!kills.is_empty() && kills.iter().all(|fault| fault.duration == LENGTH.into()));
        assert_eq!((plan.own_outage(), plan.of_outages().len()), (None, 1));
        assert_eq!(plan.last_restart(Duration::ZERO).unwrap().kind, "kill");

        assert!(planned("--time-limit=5s").unwrap_err().to_string().contains("use a longer --time-limit"));
    }
}
