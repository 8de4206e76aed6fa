//! Processes that ended by themselves while they were traced for sites, and what has followed from that.
//!
//! Breakpoints and held threads can end a correct server: it checks its code, has a watchdog, or runs in a sandbox. So such an end
//! needs a confirmation. Wrong results never do.

use history::{Caveat, Nanos, NodeId, RunEvent, StartControl, TracedPeriod};
use internal::exit_status;

use super::Proof;
use crate::incident::Standing;
use crate::reason::followed_by;
use crate::run_health::show;
use crate::{Evidence, Fact, Seen, Sign, Span, Timeline, excuses};

/// The lines within this time before the end of a process are part of it.
const DYING_TIME: Nanos = Nanos::from_millis(250);
const ADVICE: &str =
    "To run without tracing, name the faults and leave out `@code`, as in `--faults kill,pause`.";

/// The time from an unconfirmed end until the process was replaced.
struct Absence {
    node: NodeId,
    span: Span,
    /// Whether the whole server was gone, and not only a child.
    is_of_server: bool,
}

pub(crate) fn periods(caveats: &[Caveat]) -> impl Iterator<Item = &TracedPeriod> {
    caveats.iter().filter_map(|caveat| match caveat {
        Caveat::Traced(period) => Some(period),
        _ => None,
    })
}

/// Gives each unconfirmed end and each of its consequences its fact. An excuse stays one.
pub(crate) fn mark(all: &mut [Seen], evidence: &Evidence<'_>, timeline: &Timeline) {
    let is_excused = |seen: &Seen| excuses::standing(seen, timeline).is_excused();
    let (suspects, others): (Vec<_>, Vec<_>) =
        (0..all.len()).partition(|at| is_unconfirmed(&all[*at], evidence));

    let mut absences = Vec::new();
    for at in suspects {
        let is_repeated = others.iter().map(|other| &all[*other]).any(|other| {
            is_same_end(other, &all[at]) && excuses::standing(other, timeline) == Standing::Violation
        });
        if is_repeated || is_excused(&all[at]) {
            continue;
        }
        let Some(absence) = Absence::after(&all[at], evidence) else { continue };

        let cause =
            format!("{} while it was traced for sites, and nothing confirms a crash", absence.began());
        add(&mut all[at], Fact::Traced, &cause);
        absences.push(absence);
    }

    for at in others {
        let absence = absences.iter().find(|absence| absence.explains(&all[at], evidence));
        if let Some(absence) = absence.filter(|_| !is_excused(&all[at])) {
            let cause =
                format!("{} while it was traced for sites, which can explain this failure", absence.began());
            add(&mut all[at], Fact::AfterTracedEnd, &cause);
        }
    }
}

fn add(seen: &mut Seen, fact: Fact, cause: &str) {
    seen.explanation =
        followed_by(&format!("Tracing may be the cause: {cause}. {ADVICE}"), &seen.explanation);
    seen.facts.push(fact);
}

/// Whether a failure is the end of a traced process, and neither its status, its log nor the walk shows a bug.
pub(super) fn is_unconfirmed(seen: &Seen, evidence: &Evidence<'_>) -> bool {
    let Some((node, Span { to: time, .. })) = seen.node.as_ref().zip(seen.span) else { return false };
    let period = || {
        periods(evidence.caveats)
            .find(|period| period.node == *node && (period.from..=period.to).contains(&time))
    };

    // A run that is still going on, or was killed, has no periods.
    let was_traced = match seen.sign {
        Sign::Exit => evidence.entries.iter().filter(|entry| entry.was_traced).any(|entry| {
            matches!(&entry.event, RunEvent::Exited { time: at, node: of, .. } if *at == time && of == node)
        }),
        Sign::HiddenExit | Sign::ChildCrash | Sign::ChildAbort | Sign::ChildTimeout => period().is_some(),
        _ => false,
    };
    was_traced
        && period().is_none_or(|period| period.control != Some(StartControl::InterruptedStart))
        && !is_confirmed(seen, evidence)
}

fn is_confirmed(seen: &Seen, evidence: &Evidence<'_>) -> bool {
    let has_line = evidence.caveats.iter().any(|caveat| {
        matches!(caveat, Caveat::Confirmation { time, node, .. }
            if Some(node) == seen.node.as_ref() && Some(Span::at(*time)) == seen.span)
    });
    has_line || status(seen).is_some_and(exit_status::is_memory_fault)
}

fn status(seen: &Seen) -> Option<&str> {
    match &seen.proof {
        Proof::Exit { status, .. } => Some(status),
        _ => None,
    }
}

fn is_same_end(one: &Seen, other: &Seen) -> bool {
    one.sign == other.sign && one.symptom == other.symptom && status(one) == status(other)
}

impl Absence {
    fn after(end: &Seen, evidence: &Evidence<'_>) -> Option<Self> {
        let node = end.node.clone()?;
        let from = end.span?.to;

        let starts = evidence.events.iter().filter_map(|event| match event {
            RunEvent::Started { time, node: started, .. } if *started == node && *time > from => Some(*time),
            _ => None,
        });
        let replacements = evidence.caveats.iter().filter_map(|caveat| match caveat {
            Caveat::ServerExit(exit) if exit.node == node && exit.time == from => exit.replaced,
            _ => None,
        });
        let to = starts.chain(replacements).min().unwrap_or(Span::END);

        let is_of_server = matches!(end.sign, Sign::Exit | Sign::HiddenExit);
        Some(Self { node, span: Span { from, to }, is_of_server })
    }

    fn began(&self) -> String {
        format!("a process of {} ended at {}", self.node, show(self.span.from))
    }

    fn explains(&self, seen: &Seen, evidence: &Evidence<'_>) -> bool {
        let is_own = seen.node.as_ref() == Some(&self.node);
        let is_meanwhile = seen.span.is_none_or(|span| span.overlaps(self.span));

        match seen.sign {
            Sign::ForbiddenLine => {
                let dying = Span { from: self.span.from.saturating_sub(DYING_TIME), to: self.span.from };
                is_own && seen.span.is_some_and(|span| dying.contains(span.to))
            }
            Sign::Exit => is_meanwhile && self.is_needed_by(seen, evidence) && !is_confirmed(seen, evidence),
            Sign::FailedRestart | Sign::Silence | Sign::Refusal => {
                is_meanwhile && (is_own || self.is_needed_by(seen, evidence))
            }
            Sign::FailedReplica => is_meanwhile && is_own && seen.symptom.kind == "replica-stuck",
            Sign::WrongResult => is_meanwhile && self.is_of_server && seen.check == "availability",
            Sign::Outage
            | Sign::PartialOutage
            | Sign::MissingMember
            | Sign::UnansweredChange
            | Sign::FailedTest => is_meanwhile,
            _ => false,
        }
    }

    /// Whether the node of a failure has lacked this server.
    fn is_needed_by(&self, seen: &Seen, evidence: &Evidence<'_>) -> bool {
        let role =
            seen.node.as_ref().filter(|node| **node != self.node).and_then(|node| evidence.roles.of(node));
        let needed = role.map(|role| evidence.roles.needed_by(role)).unwrap_or_default();
        self.is_of_server && needed.iter().any(|role| role.nodes.contains(&self.node))
    }
}

#[cfg(test)]
mod tests {
    use checker::RunOutcome;
    use history::{Role, Roles};
    use serde_json::{Value, json};

    use super::*;
    use crate::incident::{Doubt, Excuse};
    use crate::made_run::{Run, event};

    const TRACED: Standing = Standing::Doubt(Doubt::Traced);
    const VIOLATION: Standing = Standing::Violation;

    fn ms(millis: u64) -> Nanos {
        Nanos::from_millis(millis)
    }

    fn exit(millis: u64, node: &str, status: &str, was_traced: bool) -> Value {
        let fields =
            json!({"node": node, "pid": 7, "status": status, "licensed": false, "was_traced": was_traced});
        event(millis, "exited", fields)
    }

    fn start(millis: u64) -> Value {
        event(millis, "started", json!({"node": "n2", "pid": 8, "generation": 1}))
    }

    fn confirmation(millis: u64, node: &str) -> Value {
        json!({"kind": "confirmation", "time": ms(millis), "node": node, "file": "log", "line": 1, "text": "panic: x"})
    }

    fn aborted() -> Run {
        Run::new().with([exit(6000, "n2", "signal 6", true)])
    }

    fn standings(run: Run) -> Vec<Standing> {
        run.failures().iter().map(|one| one.standing).collect()
    }

    #[test]
    fn traced_exit_is_a_doubt_unless_its_status_its_log_or_a_repeat_confirms_it() {
        assert_eq!(standings(aborted()), [TRACED]);
        assert_eq!(standings(aborted().with_caveat(confirmation(6000, "n2"))), [VIOLATION]);
        assert_eq!(standings(aborted().with_caveat(confirmation(6000, "n1"))), [TRACED]);

        for status in ["signal 11", "signal 7", "exit status 139"] {
            assert_eq!(standings(Run::new().with([exit(6000, "n2", status, true)])), [VIOLATION], "{status}");
        }

        let before = |status, was_traced| standings(aborted().with([exit(8000, "n1", status, was_traced)]));
        assert_eq!(before("signal 6", false), [VIOLATION, VIOLATION]);
        assert_eq!(before("signal 6", true), [TRACED, TRACED]);
        assert_eq!(before("exit status 1", false), [TRACED, VIOLATION]);
    }

    #[test]
    fn node_that_stays_down_after_a_traced_exit_leaves_the_run_unknown() {
        let failed = json!({"fault": 1, "kind": "kill@code", "phase": "failed", "detail": "n2 has ended"});
        let run = aborted().failing(Sign::FailedRestart, 6001, "ended").failing(Sign::Outage, 9000, "");

        let decision = run.with([event(6002, "fault", failed)]).decision();
        assert_eq!(decision.outcome, RunOutcome::Unknown);
        assert!(decision.reason().starts_with("Tracing may be the cause"), "{}", decision.reason());
    }

    #[test]
    fn wrong_results_and_failures_after_the_next_start_stay_violations() {
        for sign in [Sign::WrongResult, Sign::BrokenInvariant, Sign::FailedReplica, Sign::ForbiddenLine] {
            assert!(standings(aborted().failing(sign, 7000, "index")).contains(&VIOLATION), "{sign}");
        }
        for sign in [Sign::FailedRestart, Sign::Outage, Sign::Silence] {
            let run = aborted().with([start(6500)]).failing(sign, 7000, "index");
            assert_eq!(standings(run), [TRACED, VIOLATION], "{sign}");
        }
    }

    #[test]
    fn exit_of_a_role_that_needs_the_node_is_a_consequence_unless_it_is_confirmed() {
        let mut app = Role::new("app", vec![NodeId::numbered(1)]);
        app.needs = vec!["db".to_owned()];
        let roles = Roles::new(vec![Role::new("db", vec![NodeId::numbered(2)]), app]);
        let run = || {
            aborted()
                .with([exit(7000, "n1", "exit status 1", false)])
                .changed(|run| run.roles = roles.clone())
        };

        assert_eq!(standings(run()), [TRACED, TRACED]);
        assert_eq!(standings(run().with_caveat(confirmation(7000, "n1"))), [TRACED, VIOLATION]);
    }

    #[test]
    fn control_of_the_walk_decides_a_failed_start() {
        let controlled = |control| {
            let period =
                json!({"kind": "traced", "node": "n2", "from": ms(5900), "to": ms(6000), "control": control});
            aborted().with([start(6100)]).with_caveat(period)
        };
        assert_eq!(standings(controlled("interrupted-start")), [VIOLATION]);

        let blamed = || controlled("breakpoints").with_caveat(confirmation(6000, "n2"));
        assert_eq!(standings(blamed()), [Standing::Excused(Excuse::Breakpoints)]);
        assert_eq!(blamed().decision().outcome, RunOutcome::Valid);
    }

    #[test]
    fn abort_of_a_child_after_a_failed_assertion_is_a_crash_under_any_fault() {
        let pause = json!({"fault": 1, "kind": "pause", "phase": "injected", "nodes": ["n2"]});
        let period = json!({"kind": "traced", "node": "n2", "from": ms(6000), "to": ms(8000)});
        let run = || {
            Run::new().with([event(5500, "fault", pause.clone())]).failing(Sign::ChildAbort, 7000, "index")
        };

        assert_eq!(standings(run()), [Standing::Doubt(Doubt::Watchdog)]);
        assert_eq!(standings(run().with_caveat(period.clone())), [TRACED]);
        assert_eq!(standings(run().with_caveat(period).with_caveat(confirmation(7000, "n2"))), [VIOLATION]);
    }
}
