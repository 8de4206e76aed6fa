//! Each row of the table covers a failure inside it, and not one just outside.

use checker::symptom::Symptom;
use history::{Caveat, LineSort, Nanos, NodeId, Role, Roles};
use serde_json::{Value, json};
use strum::VariantArray;

use super::*;
use crate::made_run::{Run, event, exit, kill};

/// When the failure of n2 is proven. The kill of n2 has been healed at 5 s.
const AT: u64 = 7000;

fn ms(millis: u64) -> Nanos {
    Nanos::from_millis(millis)
}

fn failing(sign: Sign) -> Run {
    Run::new().failing(sign, AT, "index")
}

/// An exit that the run has expected.
fn exit_with(field: &str, value: Value) -> Run {
    let mut exit = exit(AT);
    exit["licensed"] = true.into();
    exit[field] = value;
    Run::new().with([exit])
}

fn logged(sort: LineSort) -> Run {
    let node = NodeId::numbered(2);
    let line = Caveat::Logged {
        node,
        file: "log".to_owned(),
        sort,
        text: "BUG".to_owned(),
        lines: vec![(ms(AT), 1)],
    };
    Run::new().changed(|run| run.caveats.push(line))
}

fn errors_after_fault(node: &str, anomaly: &str) -> Value {
    json!({"kind": "errors-after-fault", "time": ms(AT), "node": node, "anomaly": anomaly, "error": "500"})
}

#[test]
fn chosen_data_excuses_no_function_of_a_system_that_serves() {
    let chosen = Circumstance::new(Fact::ChosenData, Span::ALWAYS);
    let failures = failing(PartialOutage).changed(|run| run.circumstances.push(chosen)).failures();
    assert_eq!(failures[0].standing, Doubted(Doubt::Unsteady));
}

/// The first run is inside a row, and all others are just outside.
///
/// The match has no wildcard, so that a new fact does not compile without its cases.
#[expect(clippy::too_many_lines, reason = "one match has the cases of all facts")]
fn sides(row: &Row, sign: Sign) -> Vec<Run> {
    let machine = |millis, node: &str| {
        failing(sign).with_caveat(
            json!({"kind": "machine-failure", "time": ms(millis), "node": node, "detail": "No memory."}),
        )
    };
    let shortage = |millis| {
        failing(sign).with([event(
            millis,
            "infrastructure",
            json!({"detail": "No descriptors.", "explains_failures": true}),
        )])
    };
    let starved = |millis| failing(sign).with_caveat(json!({"kind": "starved", "time": ms(millis)}));
    let recorded =
        |run: Run| run.changed(|run| run.seen.iter_mut().for_each(|seen| seen.facts.push(row.fact)));

    match row.fact {
        Fact::MachineFailure if row.covers == Covers::ItsNodes => {
            vec![machine(AT, "n2"), machine(AT + 1, "n2"), machine(AT, "n1")]
        }
        Fact::MachineFailure => vec![machine(AT, "n1"), machine(AT + 1, "n1")],
        Fact::Shortage => vec![shortage(AT), shortage(AT + 1)],
        Fact::RoleNotStarted => {
            // The first success is at 20 ms.
            let ended = |millis, node: &str| {
                let mut exit = exit(millis);
                exit["node"] = node.into();
                let starts = [0, 30]
                    .map(|millis| event(millis, "started", json!({"node": node, "pid": 7, "generation": 0})));
                let roles = (1..=3).map(|n| Role::new(format!("role{n}"), vec![NodeId::numbered(n)]));
                failing(sign)
                    .without(&["fault"])
                    .with([exit])
                    .with(starts)
                    .changed(|run| run.roles = Roles::new(roles.collect()))
            };
            match row.covers {
                Covers::ItsNodes => vec![ended(19, "n2"), ended(20, "n2"), ended(19, "n1")],
                _ => vec![ended(19, "n1"), ended(20, "n1")],
            }
        }
        Fact::BeforeFirstWrite => {
            let first = |millis| {
                failing(sign).without(&["first-acknowledged"]).with([event(
                    millis,
                    "first-acknowledged",
                    json!({}),
                )])
            };
            vec![first(AT + 1), first(AT)]
        }
        Fact::NeverBegan => {
            let broken =
                || failing(sign).with([event(9000, "infrastructure", json!({"detail": "No answer."}))]);
            vec![broken().without(&["first-acknowledged"]), broken()]
        }
        Fact::CrashedQuorum => {
            let crashed = |nodes: &[&str], millis| {
                let exit = |node: &&str| {
                    let mut exit = exit(millis);
                    exit["node"] = (*node).into();
                    exit
                };
                failing(sign).with(nodes.iter().map(exit))
            };
            let start = event(AT - 1, "started", json!({"node": "n3", "pid": 8, "generation": 1}));
            vec![
                crashed(&["n2", "n3"], AT),
                crashed(&["n2", "n3"], AT + 1),
                crashed(&["n2"], AT),
                crashed(&["n2", "n3"], AT - 2).with([start]),
            ]
        }
        Fact::Delay | Fact::DelayBeforeHolds => {
            let after = |kind: &str, node: &str, millis| {
                let phase = |millis, phase| {
                    let mut fault = kill(millis, phase, "");
                    fault["kind"] = kind.into();
                    fault["nodes"] = json!([node]);
                    fault
                };
                let fault = [phase(2, "injected"), phase(5000, "healed")];
                Run::new().without(&["fault"]).with(fault).failing(sign, millis, "index")
            };
            let mut holds = kill(6000, "injected", "");
            holds["kind"] = "hold@code".into();
            holds["fault"] = 1.into();
            if row.fact == Fact::DelayBeforeHolds {
                let runs =
                    [after("pause", "n2", 40_000), after("pause", "n2", 40_001), after("kill", "n2", AT)];
                return runs.map(|run| run.with([holds.clone()])).into();
            }
            vec![
                after("pause", "n2", 40_000),
                after("pause", "n2", 40_001),
                after("kill", "n2", AT),
                after("pause", "n2", 1),
                after("hold@code", "n2", AT),
            ]
        }
        Fact::Breakpoints => {
            let start = |node: &str, to| {
                let period = json!({"kind": "traced", "node": node, "from": 0, "to": ms(to), "control": "breakpoints"});
                failing(sign).with_caveat(period)
            };
            vec![start("n2", AT), start("n2", AT - 1), start("n1", AT)]
        }
        Fact::Traced if sign == Exit => {
            let mut traced = exit(AT);
            traced["was_traced"] = true.into();
            vec![Run::new().with([traced]), failing(sign)]
        }
        Fact::Traced => {
            let traced = |node: &str, to| {
                failing(sign).with_caveat(json!({"kind": "traced", "node": node, "from": 0, "to": ms(to)}))
            };
            vec![traced("n2", AT), traced("n2", AT - 1), traced("n1", AT)]
        }
        Fact::Starvation => {
            let late = Run::new()
                .failing(sign, 11_001, "index")
                .with_caveat(json!({"kind": "starved", "time": ms(1000)}));
            vec![starved(AT), starved(AT + 1), late]
        }
        Fact::Unsteady | Fact::ChosenData => {
            let unsteady = Circumstance::new(row.fact, Span::ALWAYS);
            vec![failing(sign).changed(|run| run.circumstances.push(unsteady)), failing(sign)]
        }
        Fact::ToleratedFault => match sign {
            Exit => vec![exit_with("failed_at", "fault".into()), failing(sign)],
            Refusal => vec![Run::new().with_caveat(errors_after_fault("n2", "unhealthy")), failing(sign)],
            _ => vec![logged(LineSort::DuringFault), failing(sign)],
        },
        Fact::AllowedLine => vec![logged(LineSort::Allowed), failing(sign)],
        Fact::NeededNode => {
            let function = (sign == PartialOutage).then_some("cas");
            let failure = json!({"kind": "not-served", "since": 0, "time": ms(AT), "function": function, "detail": "It failed."});
            let beside = || {
                Run::new().with_caveat(errors_after_fault("n2", "not-recovered")).with_caveat(failure.clone())
            };
            let without = |millis, others_served: bool| {
                beside().with_caveat(
                    json!({"kind": "without-nodes", "time": ms(millis), "nodes": ["n2"], "others_served": others_served}),
                )
            };
            vec![without(AT, false), without(AT, true), without(AT - 1, false), beside()]
        }
        Fact::RecentFault | Fact::RestartPolicy if sign == HiddenExit => {
            let exit = json!({
                "kind": "server-exit", "time": ms(AT), "node": "n2",
                "is_tolerated": row.fact == Fact::RecentFault, "always_restarts": row.fact == Fact::RestartPolicy,
            });
            let excused = || Run::new().with_caveat(exit.clone());
            vec![excused(), excused().failing(sign, AT, "other")]
        }
        Fact::RecentFault => unreachable!("it has no other sign"),
        Fact::RestartPolicy => vec![exit_with("excused_by", 0.into()), failing(sign)],
        Fact::LostConnection => {
            let late = || exit_with("failed_at", "lost-connection".into());
            vec![late(), late().failing(Panic, AT - 1, "index"), failing(sign)]
        }
        Fact::ActiveFault if sign == FailedMigration => {
            let job = json!({"kind": "job-failed", "time": ms(AT), "node": "n2", "text": "", "detail": "", "is_beside_faults": true});
            vec![Run::new().with_caveat(job), failing(sign)]
        }
        Fact::StopSignal => vec![exit_with("failed_at", "stop-signal".into()), failing(sign)],
        Fact::LongOutage if sign == Exit => vec![exit_with("failed_at", "long-outage".into()), failing(sign)],
        Fact::Backlog => {
            let shrinking = |kind: &str| {
                failing(sign).with_caveat(json!({"kind": "backlog", "waited": 1, "anomalies": [kind]}))
            };
            vec![shrinking("history-index"), shrinking("history-other")]
        }
        Fact::UnseenSync => {
            let undone = |millis, node: &str| {
                let start = json!({"node": node, "pid": 7, "generation": 1, "undone_sync": ms(100)});
                failing(sign).with([event(millis, "started", start)])
            };

            // The reads of the run go through no particular node. The last one before the failure begins at 6,910 ms.
            let mut runs = vec![undone(AT - 50, "n2"), undone(AT + 50, "n2"), failing(sign)];
            match sign {
                Exit | FailedRestart | ForbiddenLine | Silence | Refusal => runs.push(undone(AT - 50, "n1")),
                Outage => runs.push(undone(AT - 100, "n2")),
                FailedTest => {
                    let before_load = json!({"node": "n2", "pid": 7, "generation": 1, "undone_sync": ms(9)});
                    runs.push(failing(sign).with([event(AT - 50, "started", before_load)]));
                }
                _ => {}
            }
            runs
        }
        Fact::DamagedData
        | Fact::AfterTracedEnd
        | Fact::UnusualResponse
        | Fact::SeveralLeaders
        | Fact::PidTaken
        | Fact::AllowedTornWrite
        | Fact::BareMajority
        | Fact::FirstStart
        | Fact::AcceptedFirstStart
        | Fact::StrictDisk
        | Fact::StarvedTrial
        | Fact::SetBack
        | Fact::ChangedBySetUp
        | Fact::Habit
        | Fact::NotTriedAgain
        | Fact::PassedSecondTry => {
            // Another failure at the same time does not share the fact.
            let seen = |kind| Seen::new(sign, "states", Symptom::of_kind(kind), String::new());
            let with = |all: Vec<Seen>| Run::new().changed(|run| run.seen = all);
            vec![with(vec![seen("a").with([row.fact])]), with(vec![seen("a").with([row.fact]), seen("b")])]
        }
        Fact::LongOutage
        | Fact::ActiveFault
        | Fact::NotServing
        | Fact::BrokenConnection
        | Fact::StaleConnection
        | Fact::InconclusiveStatus
        | Fact::NoPassSinceHeal
        | Fact::BeforeFaults
        | Fact::UnreadResults
        | Fact::Leftovers
        | Fact::PassedLater
        | Fact::Unconfirmed => {
            // Another execution at the same time does not share the fact.
            vec![recorded(failing(sign)), recorded(failing(sign)).failing(sign, AT, "other")]
        }
    }
}

#[test]
fn each_row_covers_a_failure_inside_it_and_none_just_outside() {
    for row in TABLE {
        for sign in row.signs {
            let standing = |run: Run| {
                let mut failures = run.failures();
                failures.retain(|one| {
                    one.seen.sign == *sign
                        && one.seen.span.is_none_or(|span| span.to != ms(19) && span.to != ms(20))
                });
                failures.last().map(|one| one.standing)
            };
            let standings = Vec::from_iter(sides(row, *sign).into_iter().map(standing));

            let case = format!("{:?} for {sign}: {standings:?}", row.fact);
            assert_eq!(standings[0], Some(row.standing), "{case}");
            assert!(
                standings.len() > 1 && standings[1..].iter().all(|one| *one == Some(sign.standing())),
                "{case}"
            );
        }
    }
}

#[test]
fn each_fact_has_a_row() {
    for fact in Fact::VARIANTS {
        assert!(TABLE.iter().any(|row| row.fact == *fact), "{fact:?}");
    }
}

#[test]
fn starvation_and_failures_of_the_machine_never_excuse_a_wrong_answer() {
    let facts = [Fact::Starvation, Fact::MachineFailure, Fact::Shortage];
    for sign in [WrongResult, BrokenInvariant, FailedReplica] {
        let always = facts.map(|fact| Circumstance::new(fact, Span::ALWAYS));
        let run = failing(sign).changed(|run| run.circumstances.extend(always));
        assert_eq!(run.failures()[0].standing, Standing::Violation, "{sign}");
    }
}

#[test]
fn page_of_the_manual_has_the_table() {
    let line = |row: &Row| {
        let signs =
            Vec::from_iter(row.signs.iter().map(|sign| sign.to_string().replace('-', " "))).join(", ");
        let standing = json!(row.standing);
        let [standing, because] =
            ["standing", "because"].map(|field| standing[field].as_str().unwrap().to_owned());
        format!("| {signs} | {} | {standing}: `{because}` |\n", row.when)
    };
    let page = format!(
        "<!-- Generated from crates/judge/src/excuses.rs. -->\n# Excuses\n\n\
         A failure that a run has seen is a violation or a [doubt](../design/incidents.md#doubts), unless a recorded fact excuses it. This table \
         has all such facts.\nThe first row that covers a failure decides. `verdict.json` and the report list excused failures too.\n\n\
         | failures | nodes and time | standing |\n|---|---|---|\n{}",
        String::from_iter(TABLE.iter().map(line))
    );
    expect_test::expect_file!["../../../../docs/reference/excuses.md"].assert_eq(&page);
}
