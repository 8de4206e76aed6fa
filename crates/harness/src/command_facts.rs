//! The facts in the recorded end of a command. The [table of excuses](judge::excuses) says what they mean.
//!
//! The judge adds what later executions have shown. A run asks the same table, to know how to go on.

use checker::symptom::Symptom;
use judge::incident::{Doubt, Excuse, Standing};
use judge::{Fact, Seen, Sign, Timeline, excuses};
use workloads::commands::end::{Cause, End, Outcome};
use workloads::commands::{Commands, Step};

/// `None` if nothing has failed.
pub(crate) fn of(end: &End, commands: &Commands) -> Option<Vec<Fact>> {
    if !end.has_failed() && !end.is_unread() {
        return None;
    }

    let exit = &end.exit;
    let is_ordinary = commands.is_ordinary(exit.step);
    let is_disturbed = is_ordinary && !exit.is_undisturbed && !exit.is_before_faults;

    // A template has no execution without faults, so its first command is a test like the others.
    let only_prepares = exit.step == Step::Setup && !commands.is_template();
    let is_before_faults = exit.was_not_started() || only_prepares || is_ordinary && exit.is_before_faults;

    let is_inconclusive = commands.inconclusive.iter().any(|status| Some(i32::from(*status)) == exit.code);
    let of_cause = match end.cause() {
        Some(Cause::Connection) if exit.step == Step::Final => Some(Fact::StaleConnection),
        Some(Cause::Connection) => Some(Fact::BrokenConnection),
        Some(Cause::NotServing) => Some(Fact::NotServing),
        Some(Cause::LongOutage) => Some(Fact::LongOutage),
        Some(Cause::NotRecovered) => Some(Fact::NoPassSinceHeal),
        Some(Cause::Election | Cause::Fault | Cause::Unexplained) => None,
        None => is_disturbed.then_some(Fact::ActiveFault),
    };

    let others = [
        is_inconclusive.then_some(Fact::InconclusiveStatus),
        (is_before_faults && end.has_failed()).then_some(Fact::BeforeFaults),
        end.is_unread().then_some(Fact::UnreadResults),
        (is_disturbed || end.was_cut).then_some(Fact::Unconfirmed),
    ];
    Some(of_cause.into_iter().chain(others.into_iter().flatten()).collect())
}

/// What an end means as long as no later execution is known.
pub(crate) fn outcome(end: &End, commands: &Commands) -> Outcome {
    let Some(facts) = of(end, commands) else {
        let has_passed_none = end.tests.as_ref().is_some_and(|tests| tests.passed == Some(0));
        let is_test = end.exit.step != Step::Setup;
        return if has_passed_none && is_test { Outcome::NoTestPassed } else { Outcome::Success };
    };

    let failure = Seen::new(Sign::FailedTest, checker::commands::NAME, Symptom::default(), String::new());
    match excuses::standing(&failure.with(facts), &Timeline::default()) {
        Standing::Violation => Outcome::Failure,
        Standing::Excused(Excuse::Inconclusive) | Standing::Doubt(Doubt::NoAnswer) => Outcome::Inconclusive,
        Standing::Excused(_) => Outcome::Excused,
        Standing::Doubt(Doubt::NotStarted) if end.exit.was_not_started() => Outcome::NotStarted,
        Standing::Doubt(Doubt::NotStarted) => Outcome::FailedWithoutFault,
        Standing::Doubt(Doubt::Undecided) => Outcome::Unread,
        Standing::Doubt(_) => Outcome::Doubtful,
    }
}
