//! Gives the faults that the requirements of a plan need their place in the schedule, and their time in the load.

use std::collections::BTreeMap;
use std::time::Duration;

use judge::requirement::{Requirement, Victim};
use nemesis::queue::{self, CaseQuota, Obstacle, RequiredFault, Setting};

use super::{Plan, ScheduleKind};

/// The other faults get half of the time limit, but need no more than this time.
const OTHERS_TIME: Duration = Duration::from_secs(15);

/// A time limit grows up to this time, in steps of that length.
const LONGEST_LOAD: Duration = Duration::from_hours(24);
const TIME_STEP: Duration = Duration::from_secs(5);

/// The fault that the planner has to place for a requirement. Random faults are enough for the others.
pub(super) fn required_fault(requirement: &Requirement) -> Option<RequiredFault> {
    match requirement {
        Requirement::Failover => Some(RequiredFault::Failover),
        Requirement::LongFault { faults, victim, limit_ms } => {
            let victim = match victim {
                Victim::Any => queue::Victim::Any,
                Victim::Leader => queue::Victim::Leader,
                Victim::Node(node) => queue::Victim::Node(node.clone()),
            };
            Some(RequiredFault::Long {
                faults: faults.clone(),
                victim,
                limit: Duration::from_millis(*limit_ms),
            })
        }
        Requirement::Outage { fault, chosen_nodes, .. } if !chosen_nodes.is_empty() => {
            Some(RequiredFault::Outage { fault: fault.parse().ok()?, nodes: chosen_nodes.clone() })
        }
        _ => None,
    }
}

impl Plan {
    pub(super) fn required_faults(&self) -> Vec<RequiredFault> {
        self.requirements().iter().filter_map(required_fault).collect()
    }

    pub(super) fn case_quota(&self) -> CaseQuota {
        CaseQuota {
            case_share: self.options.situations.unwrap_or(0),
            min_cases: self.options.min_cases.unwrap_or(0),
            only: super::situations::names()
                .find(|name| self.options.only_situation.as_deref() == Some(name)),
        }
    }

    /// The load that has room for the required faults and the others, in whole seconds, if the plan has this time limit.
    fn needed_load(&self, setting: &Setting, time_limit: Duration) -> Duration {
        let required = queue::required_time(&self.drawn_faults(), setting, &self.required_faults());
        if required.is_zero() {
            return required;
        }

        let others = OTHERS_TIME.min(time_limit / 2);
        Duration::from_secs((required + others).as_secs_f64().ceil() as u64)
    }

    /// The shortest time limit with room for the required faults and the others.
    pub(super) fn needed_time(&self) -> anyhow::Result<Duration> {
        Ok(self.needed_load(&self.setting()?, Duration::MAX))
    }

    /// Raises a time limit that the user has left open to what the requirements and the dependent roles need.
    pub(super) fn take_needed_time(&mut self) -> anyhow::Result<()> {
        let setting = self.setting()?;
        let for_dependents = queue::dependents_time(&self.drawn_faults(), &setting);
        let for_others = self.needed_load(&setting, Duration::MAX).max(OTHERS_TIME.min(self.time_limit()));

        if self.needed_load(&setting, self.time_limit()) > self.time_limit() || !for_dependents.is_zero() {
            let needed_s = (for_dependents + for_others).as_secs_f64().ceil() as u64;
            self.time_limit_ms = self.time_limit_ms.max(needed_s * 1000);
        }
        Ok(())
    }

    /// The shortest time limit, from the present one on, with room for every kind of fault. A load that waits for generated
    /// scenarios has its extension for that too.
    pub(super) fn time_for_all_faults(&self) -> anyhow::Result<Duration> {
        let extend_ms = if self.min_cases() > 0 { self.extend_ms } else { 0 };
        let mut plan = Self { extend_ms, extended_ms: 0, ..self.clone() };
        loop {
            let lacking = plan.forecast(&plan.setting()?).lacking;
            if lacking.is_zero() || plan.time_limit() >= LONGEST_LOAD {
                return Ok(plan.time_limit());
            }
            let steps = lacking.div_duration_f64(TIME_STEP).ceil() as u32;
            plan.time_limit_ms += (TIME_STEP * steps).as_millis() as u64;
        }
    }

    /// A sentence on these faults, which the load has no time for.
    pub(crate) fn rotation_note(&self, faults: &[String]) -> Option<String> {
        if faults.is_empty() {
            return None;
        }
        let names = Vec::from_iter(faults.iter().map(|name| format!("`{name}`"))).join(", ");
        let needed = self.time_for_all_faults().ok().filter(|needed| *needed > self.time_limit());
        let cure = match needed {
            Some(needed) => format!("--time-limit {}s has room for all", needed.as_secs_f64().ceil()),
            None => "a longer --time-limit has room for more".to_owned(),
        };
        Some(format!("for lack of time: {names}. Other seeds leave out other faults, and {cure}."))
    }

    /// The part of the extension that the required faults take in any case.
    pub(super) fn borrowed_time(&self, setting: &Setting) -> Duration {
        let lacking = self.needed_load(setting, self.time_limit()).saturating_sub(self.time_limit());
        let borrowed = lacking.min(Duration::from_millis(self.extend_ms));

        let is_in_vain = self.obstacles(setting, borrowed).len() == self.required_faults().len();
        if is_in_vain { Duration::ZERO } else { borrowed }
    }

    fn obstacles(&self, setting: &Setting, borrowed: Duration) -> BTreeMap<usize, Obstacle> {
        let setting = Setting { time_limit: self.time_limit() + borrowed, ..setting.clone() };
        queue::unplaced(&self.drawn_faults(), &setting, &self.required_faults())
    }

    /// The requirements for which the queue has no fault.
    pub(crate) fn unplaced(&self) -> Vec<(Requirement, Obstacle)> {
        let mut needing = self.requirements();
        needing.retain(|requirement| required_fault(requirement).is_some());

        let Some(Ok(setting)) = (!needing.is_empty()).then(|| self.setting()) else { return Vec::new() };
        let obstacles = self.obstacles(&setting, self.borrowed_time(&setting));
        obstacles.into_iter().map(|(position, obstacle)| (needing[position].clone(), obstacle)).collect()
    }

    /// What the user reads about the required faults before the run: lines with their first words.
    pub fn required_fault_notes(&self) -> Vec<(&'static str, String)> {
        let Ok(setting) = self.setting() else { return Vec::new() };
        let unplaced = self.unplaced();
        let mut notes = Vec::new();

        notes.extend(self.outage_note().map(|note| ("note:", note)));

        let outages = usize::from(self.own_outage().is_some());
        if let placed @ 1.. = self.required_faults().len().saturating_sub(unplaced.len() + outages) {
            let load = self.load_time().as_secs_f64();
            let faults = internal::text::count(placed, "fault");
            let source = if self.extended_ms > 0 { " (with a part of --extend)" } else { "" };
            notes.push((
                "note:",
                format!(
                    "the load lasts {load} s{source}, and begins with {faults} that the verdict requires"
                ),
            ));
        }

        let left_out = self.rotation_note(&self.rotated_out);
        notes.extend(left_out.map(|note| ("Warning", format!("Probably left out {note}"))));

        let is_drawn = self.sweep.is_none() && self.schedule_kind == ScheduleKind::Forecast;
        if !setting.rotates && is_drawn && !self.forecast(&setting).lacking.is_zero() {
            let needed = self.time_for_all_faults().unwrap_or_default().as_secs_f64().ceil();
            let note = format!(
                "faults are shortened so far that the system may not notice them; use --time-limit {needed}s"
            );
            notes.push(("note:", note));
        }

        for (requirement, obstacle) in unplaced {
            let warning = match obstacle {
                Obstacle::Kinds => format!(
                    "No fault of this run can be planned so that {requirement}; add `kill` or `pause` to --faults."
                ),
                Obstacle::Quiet => format!("The period of --quiet is too short to show that {requirement}."),
                Obstacle::Time => {
                    let needed = self.needed_load(&setting, Duration::MAX).as_secs();
                    format!("The time is too short to show that {requirement}; use --time-limit {needed}s.")
                }
            };
            notes.push(("Warning", warning));
        }
        notes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use crate::plan::arguments::tests::{description, plan_of};

    #[test]
    fn every_seed_stops_the_leader_for_longer_than_an_election() {
        let dir = tempfile::tempdir().unwrap();
        let keys = "needs_failover = true
            election_timeout = '20s'
            command = ['true', '{data}']
            port = 1
            status = { ask = ['true'], leader = 'yes' }
            role.locks = { nodes = 3 }
            role.db = { nodes = 3, after = ['locks'] }";
        let file = description(dir.path(), keys);

        for seed in 1..=10 {
            let plan =
                plan_of(&format!("{} --net links --time-limit 5m --seed {seed}", file.display())).unwrap();

            let of_leader = plan.schedule.iter().filter(|fault| fault.selector == "leader of db");
            let longest = of_leader.map(|fault| fault.duration).max();
            assert!(longest >= Some(Duration::from_secs(30).into()), "seed {seed}: {:?}", plan.schedule);
        }

        let single = plan_of(&format!("{} --net links --time-limit 5m --nodes 1", file.display())).unwrap();
        assert!(!single.needs_failover(), "no other node can take over");
    }

    const MANY: &str =
        "kill,pause,term,crash-loop,rolling-restart,starve,partition,black-hole,latency,reset,idle";

    fn plan_with(keys: &str, options: &str) -> (Plan, tempfile::TempDir) {
        let dir = tempfile::tempdir().unwrap();
        let usual = "command = ['true']\nport = 8001\npeers.each = '{peer.ip}:8002'\npeer_ports = [8002]";
        let file = description(dir.path(), &format!("{usual}\nelection_timeout = '2s'\n{keys}"));
        (plan_of(&format!("{} --net links --seed 1 {options}", file.display())).unwrap(), dir)
    }

    #[test]
    fn origin_of_the_faults_decides_whether_they_lengthen_the_load_or_rotate() {
        let listed = format!("faults = {:?}", Vec::from_iter(MANY.split(',')));
        let typed = format!("--faults {MANY}");
        for (keys, options, is_longer, rotates) in [
            (&*listed, "--situations 0", true, false),
            (&format!("extra_{listed}"), "--situations 0", true, false),
            // These loads are extended for their scenarios, and so also for every kind.
            (&listed, "", false, false),
            ("", "--faults all --situations 0", false, true),
            (&format!("options = ['--faults', '{MANY}']"), "", true, false),
            (&listed, "--time-limit 30s", false, true),
            ("", &typed, true, false),
            ("", &format!("{typed} --time-limit 30s"), false, false),
        ] {
            let (plan, _dir) = plan_with(keys, options);
            assert_eq!(
                (plan.time_limit_ms > 30_000, !plan.rotated_out.is_empty()),
                (is_longer, rotates),
                "{keys} {options}"
            );

            let mut left_out = plan.rotated_out.iter().cloned().map(|fault| Requirement::Effect { fault });
            assert!(left_out.all(|effect| !plan.requirements().contains(&effect)));

            let again = plan_of(plan.repro().trim_start_matches("shakedown run")).unwrap();
            assert_eq!(again.requirements(), plan.requirements(), "{keys} {options}");
            assert_eq!(again.schedule, plan.schedule, "{keys} {options}");
        }
    }

    #[test]
    fn extra_faults_need_an_effect_and_the_defaults_beside_them_do_not() {
        let (plan, _dir) = plan_with("extra_faults = ['term', 'kill']", "");
        assert_eq!(crate::plan::faults::joined(&plan.nemesis), "kill,pause,partition,term");
        assert_eq!(plan.chosen_faults, ["pause", "partition"]);
    }

    #[test]
    fn first_fault_outlasts_the_limit_alone() {
        for seed in 0..5 {
            let plan =
                plan_of(&format!("etcd --workload availability --faults kill,pause --seed {seed}")).unwrap();
            let (first, others) = plan.schedule.split_first().unwrap();
            assert!(first.duration > plan.target.availability().gap.into() && first.kind != "partition");

            assert!(others[0].at > first.at + first.duration);
            assert!(others.iter().all(|fault| fault.at + fault.duration < plan.time_limit().into()));
        }
    }

    #[test]
    fn default_run_takes_the_time_to_stop_each_node_if_no_leader_is_known() {
        let dir = tempfile::tempdir().unwrap();
        let file = description(dir.path(), "command = ['true']\nport = 8001\nnodes = 3");
        let line = format!("{} --net links --workload availability --faults pause --seed 1", file.display());
        let plan = plan_of(&line).unwrap();

        let limit = plan.target.availability().gap;
        let long = plan.schedule.iter().filter(|fault| fault.duration > limit.into());
        assert_eq!(Vec::from_iter(long.map(|fault| &fault.selector)), ["nodes n1", "nodes n2", "nodes n3"]);
        assert!(plan.time_limit() > 3 * limit && plan.extended_ms == 0);

        let repeated = plan_of(&format!("{line} --time-limit {}ms", plan.time_limit_ms)).unwrap();
        assert_eq!(repeated.schedule, plan.schedule);
    }

    #[test]
    fn typed_time_limit_grows_only_by_the_extension_and_the_user_reads_what_is_left_out() {
        let notes = |options: &str| {
            let plan = plan_of(&format!("etcd --availability 8s/8s {options}")).unwrap();
            assert!(plan.extended_ms <= plan.extend_ms);
            let lines =
                plan.required_fault_notes().into_iter().map(|(word, text)| format!("  {word} {text}\n"));
            format!("{options}\n{}", String::from_iter(lines))
        };
        let options = [
            "--faults kill,partition",
            "--faults kill --time-limit 12s",
            "--faults kill --time-limit 12s --extend 0",
            "--faults kill --quiet 1s/10s",
            "--faults kill --clients n1 --nodes 3",
            "--faults kill --nodes 2",
            "--faults latency",
            "--faults kill@acked",
        ];
        expect_test::expect![[r#"
            --faults kill,partition
              note: the load lasts 46 s, and begins with 2 faults that the verdict requires
            --faults kill --time-limit 12s
              note: the load lasts 23 s (with a part of --extend), and begins with 1 fault that the verdict requires
            --faults kill --time-limit 12s --extend 0
              Warning The time is too short to show that `kill` of the leader leaves a quorum and outlasts the limit of 8 s; use --time-limit 32s.
            --faults kill --quiet 1s/10s
              Warning The period of --quiet is too short to show that `kill` of the leader leaves a quorum and outlasts the limit of 8 s.
            --faults kill --clients n1 --nodes 3
              note: the load lasts 46 s, and begins with 2 faults that the verdict requires
            --faults kill --nodes 2
            --faults latency
              note: the load lasts 32 s, and begins with 1 fault that the verdict requires
            --faults kill@acked
              Warning No fault of this run can be planned so that `kill@acked` leaves a quorum and outlasts the limit of 8 s; add `kill` or `pause` to --faults.
        "#]].assert_eq(&options.map(notes).concat());
    }
}
