//! Whether the new build has read data of the baseline. A cause is given only if no longer run could show that.

use checker::commands::is_final_check;
use history::{Operation, Operations, Outcome};
use judge::Assessed;
use judge::requirement::Requirement;
use judge::requirements::{completed_upgrade, shown_if};
use workloads::Workload;
use workloads::commands::end::was_outlasted;
use workloads::commands::{Commands, Prefix, Source, Step};
use workloads::old_data::{self, Stored, UpgradeTime};
use workloads::own::Definition;

use super::Facts;

impl Facts<'_> {
    pub(super) fn old_data(&self) -> Assessed {
        let history = self.run.history;
        let commands = self.record.commands.as_ref();
        if let Some(cause) = commands.and_then(missing_command) {
            return unmet(cause);
        }

        let Some(span) = completed_upgrade(self.run.events) else {
            return shown_if(false, &Requirement::OldData);
        };
        let time = UpgradeTime { began: span.from, ended: span.to };
        let is_shown = match commands {
            Some(_) => was_checked(&history.operations, time),
            None => old_data::was_read(self.workload, history, time),
        };

        let own = self.record.own_workload.as_ref();
        match own.and_then(|own| missing_read(own, self.workload)) {
            Some(cause) if !is_shown => unmet(cause),
            _ if is_shown && self.workload.properties().stored == Stored::Nothing => {
                Assessed::Met("both builds serve the workload, which stores no data".to_owned())
            }
            _ => shown_if(is_shown, &Requirement::OldData),
        }
    }
}

fn unmet(advice: &str) -> Assessed {
    Assessed::Unmet(format!("Nothing reads the data of the baseline after the upgrade, so {advice}."))
}

/// What to add to commands that have no final check.
fn missing_command(commands: &Commands) -> Option<&'static str> {
    let advice = match commands.source {
        Source::Template { .. } => "add an `eventually_` command that does",
        Source::Keys(_) if !commands.only_waits => "add a `final` command that does",
        Source::Keys(_) | Source::Shell(_) => {
            "describe a workload with `run` and a `final` command that does"
        }
    };
    (!commands.functions().iter().any(|name| is_final_check(name))).then_some(advice)
}

/// What to add to a workload of the user that may overwrite all its data, or never return to it.
fn missing_read(own: &Definition, workload: &dyn Workload) -> Option<&'static str> {
    if workload.final_templates(0).is_empty() && workload.old_data_templates().is_empty() {
        return Some("give an operation that does `final = true`");
    }
    own.keys.is_none().then_some("give the workload `keys`")
}

/// A final check that fails does not say how much it has found, so only one that passes counts.
fn was_checked(executions: &Operations, time: UpgradeTime) -> bool {
    let is_test =
        |one: &Operation| one.f == Step::Run.to_string() || Prefix::of(&one.f).is_some_and(Prefix::is_load);
    let has_worked = |one: &Operation| one.outcome == Outcome::Ok || was_outlasted(one);

    let has_written = |one: Operation| is_test(&one) && one.call < time.began && has_worked(&one);
    let has_read =
        |one: Operation| is_final_check(&one.f) && one.call >= time.ended && one.outcome == Outcome::Ok;
    executions.iter().any(has_written) && executions.iter().any(has_read)
}

#[cfg(test)]
mod tests {
    use history::Nanos;
    use workloads::commands::end::Cut;

    use super::*;

    fn passed(name: &str, second: u64) -> Operation {
        let call = Nanos::from_millis(1000 * second);
        Operation { f: name.to_owned(), call, ret: Some(call), outcome: Outcome::Ok, ..Operation::default() }
    }

    #[test]
    fn final_check_has_to_pass_after_the_upgrade_and_a_test_to_work_before_it() {
        let time = UpgradeTime { began: Nanos::from_millis(2000), ended: Nanos::from_millis(4000) };
        let shows = |test, check| was_checked(&Operations::from_iter([test, check]), time);
        let ended = |outcome, status: String, one| Operation { outcome, error: Some(status), ..one };
        let failed = |one| ended(Outcome::Fail, "exit status 1".to_owned(), one);

        assert!(shows(passed("run", 1), passed("final", 5)));
        assert!(!shows(passed("run", 3), passed("final", 5)));
        assert!(!shows(passed("setup", 1), passed("final", 5)));
        assert!(!shows(passed("run", 1), passed("run", 5)));
        assert!(!shows(passed("run", 1), passed("final", 3)));
        assert!(!shows(failed(passed("run", 1)), passed("final", 5)));
        assert!(!shows(passed("run", 1), failed(passed("final", 5))));

        let endless = ended(Outcome::Info, Cut::ForEventually.to_string(), passed("parallel_driver_a", 1));
        assert!(shows(endless, passed("eventually_b", 5)));
    }

    #[test]
    fn commands_without_a_final_check_are_told_which_one_to_add() {
        let advice = |source| missing_command(&Commands { source, ..Commands::of_shell("", "/".into()) });
        let template = |names: [&str; 2]| Source::Template {
            folder: "/".into(),
            names: names.map(str::to_owned).into(),
        };

        assert_eq!(advice(Source::Keys(vec![Step::Run, Step::Final])), None);
        assert_eq!(advice(template(["finally_a", "serial_driver_b"])), None);
        assert!(advice(Source::Keys(vec![Step::Setup, Step::Run])).unwrap().contains("`final`"));
        assert!(advice(Source::Shell("pytest".to_owned())).unwrap().contains("`run` and a `final`"));
        assert!(advice(template(["anytime_a", "serial_driver_b"])).unwrap().contains("`eventually_`"));
    }
}
