//! The records of a run: one for each symptom that is a violation or a doubt.

use std::collections::HashSet;

use campaign::ProofFact;
use checker::symptom::Symptom;
use checker::{Anomaly, Sighting};
use history::{Nanos, Operation, RunPaths};
use internal::lists::{Order, distinct};
use judge::failure::{Commands, Event, Failure, Period};
use judge::incident::{Doubt, Incident, Standing};
use judge::text::fault_name;

use super::cause::{self, Circumstances};
use super::fault_parts::{self, Migration};
use super::{NAME_CHARACTERS, examined, log, outage, proof};
use crate::builds::Builds;
use crate::evidence::Evidence;
use crate::faults::{Fault, active};
use crate::load::Run;
use crate::proof::MAX_ANOMALIES;
use crate::text::{prefixed, shortened};
use crate::{commands, conclusion};

/// The maximum length of an event, in characters.
const EVENT_CHARACTERS: usize = 72;
/// From this share of a run on, a note says that other processes held the CPUs.
const NOTABLE_STARVATION: f64 = 0.1;

pub(super) fn of_all(dir: &RunPaths, run: &Run) -> Vec<Failure> {
    let counted = &run.incidents.counted;
    let mut symptoms = HashSet::new();
    let mut failures = Vec::new();

    for anomaly in &run.verdict.anomalies {
        let mut own = counted.iter().filter(|incident| incident.id == anomaly.id);
        let first = own.next();
        let symptom = first.map_or_else(|| Symptom::of(anomaly), |incident| incident.symptom.clone());

        // An anomaly without an incident repeats a symptom.
        let is_listed = first.is_some() || failures.is_empty();
        if is_listed && symptoms.insert(symptom.clone()) {
            let mut failure = Failure { symptom, ..of_anomaly(run, anomaly) };
            failure.notes.extend(first.iter().flat_map(|incident| incident.hints.clone()));
            failures.push(failure);
        }

        // All failed tests of one command have the same anomaly.
        let further = own.filter(|incident| symptoms.insert(incident.symptom.clone()));
        failures.extend(further.map(|incident| of_incident(run, incident)));
    }

    let mut symptoms = HashSet::new();
    let doubts = run.incidents.doubts.iter().filter(|doubt| symptoms.insert(&doubt.symptom));
    for doubt in doubts {
        let mut failure = of_incident(run, doubt);
        failure.notes.extend(on_other_nodes(run, doubt));
        failure.notes.extend(about_deadline(run, doubt));
        failures.push(failure);
    }

    let count = failures.len().min(MAX_ANOMALIES);
    let (first, rest) = failures.split_at_mut(count);
    log::add_lines(dir, run, first);
    rest.iter_mut().for_each(|failure| failure.log.clear());
    failures
}

/// A doubt has one record for all nodes that have its symptom.
fn on_other_nodes(run: &Run, doubt: &Incident) -> Option<String> {
    let alike = run.incidents.doubts.iter().filter(|other| other.symptom == doubt.symptom);
    let others = alike.filter(|other| other.node != doubt.node).filter_map(|other| other.node.as_ref());
    let names = distinct(others.map(|node| shortened(&node.0, NAME_CHARACTERS)));
    (!names.is_empty()).then(|| format!("The same was seen on {}.", names.join(", ")))
}

/// Says why a command that has failed again and again is no violation.
fn about_deadline(run: &Run, doubt: &Incident) -> Option<String> {
    let is_unconfirmed = doubt.standing == Standing::Doubt(Doubt::Unconfirmed);
    if !is_unconfirmed || doubt.operation.is_none() || doubt.count < 2 {
        return None;
    }

    let starved = run.starved_share.filter(|share| *share >= NOTABLE_STARVATION).map(|share| {
        let percent = 100.0 * share;
        format!(
            " Other processes held the CPUs for {percent:.0} % of the run, which lengthens that deadline."
        )
    });
    Some(format!(
        "It failed {} times in all. After a heal, such a failure is a violation only after the recovery deadline.{}",
        doubt.count,
        starved.unwrap_or_default()
    ))
}

/// Without the lines of the server.
pub(crate) fn of_anomaly(run: &Run, anomaly: &Anomaly) -> Failure {
    let operations = run.operations(anomaly);
    let evidence = Evidence::of(anomaly, &operations);

    let mut failure = proof::record(&evidence, proof::level(&run.verdict, anomaly, &run.info.claim));
    failure.extent = proof::extent(&run.verdict, anomaly, "the report has");
    failure.commands.logs = Some(crate::merged::logs_command(".", Some(anomaly)));

    match seen(run, &evidence, failure.period) {
        Some(seen) => place(&mut failure, run, &evidence, seen),
        None => {
            let faults = shortened(&conclusion::by_kind(run), 2 * NAME_CHARACTERS);
            failure.headline += &prefixed(" in a run with ", &faults);
        }
    }
    failure.headline += &proof::about_level(&failure);
    in_run(failure, run)
}

/// A doubt, or a violation that shares its anomaly with another symptom.
fn of_incident(run: &Run, incident: &Incident) -> Failure {
    let anomaly = Anomaly {
        kind: incident.symptom.kind.clone(),
        title: incident.symptom.title.clone(),
        operations: Vec::from_iter(incident.operation),
        ..Anomaly::default()
    };
    let operations = run.operations(&anomaly);
    let evidence = Evidence::of(&anomaly, &operations);
    let mut failure = with_incident(proof::record(&evidence, None), incident);

    if commands::has_failed(&anomaly) && !incident.symptom.name.is_empty() {
        failure.headline += &format!(" ({})", shortened(&incident.symptom.name, NAME_CHARACTERS));
    }
    match incident.first() {
        Some(first) => {
            let sighting = Sighting { node: incident.node.clone(), from: first.from, to: first.to };
            let event = operations.is_empty().then(|| stated_event(run, &anomaly, &sighting));
            place(&mut failure, run, &evidence, Seen { sighting, event });
            failure.commands.logs = Some(crate::merged::logs_around(".", &incident.symptom.kind));
        }
        None => failure.headline.clone_from(&incident.explanation),
    }
    in_run(failure, run)
}

pub(super) fn with_incident(mut failure: Failure, incident: &Incident) -> Failure {
    failure.notes.extend_from_slice(&incident.hints);
    if let Standing::Doubt(why) = incident.standing
        && incident.first().is_some()
    {
        failure.notes.push(format!("This is a doubt, and no proven violation: {why}."));
    }

    Failure {
        id: incident.id.clone(),
        symptom: incident.symptom.clone(),
        standing: incident.standing,
        explanation: incident.explanation.clone(),
        node: incident.node.clone(),
        ..failure
    }
}

/// Adds what all records of a run have in common.
pub(super) fn in_run(failure: Failure, run: &Run) -> Failure {
    Failure {
        system: conclusion::system(run),
        promise: run.origin.promise.clone(),
        commands: Commands {
            repeat: run.verdict.repro.clone(),
            needs: run.origin.needs.clone(),
            ..failure.commands
        },
        ..failure
    }
}

/// When and where a failure was seen.
struct Seen {
    sighting: Sighting,
    /// What happened at its beginning, unless operations show that.
    event: Option<String>,
}

/// Adds the node, the period and the faults, and says them in the headline.
fn place(failure: &mut Failure, run: &Run, evidence: &Evidence<'_>, Seen { sighting, event }: Seen) {
    // Behind a gateway, the node that responded need not have the data.
    let relation = if run.origin.roles.is_uniform() || evidence.failing.is_none() { "on" } else { "through" };
    let builds = Builds::at(sighting.to, &run.entries);
    let node = sighting.node.as_ref().map(|node| builds.named(node, shortened(&node.0, NAME_CHARACTERS)));
    failure.headline.extend(node.map(|node| format!(" {relation} {node}")));
    failure.notes.extend(builds_at(run, sighting.to));

    let mut period = Period { began: sighting.from, seen: sighting.to, lasts: false };
    let kind = &evidence.anomaly.kind;
    let passed = examined::last_success(kind, &sighting, &run.caveats);

    // The history does not have the requests of an examination, which may have succeeded later.
    let outage = outage::of(evidence, &sighting, &run.history.operations, &run.events);

    // Other requests went on succeeding beside a function that failed, so the history does not show when that began.
    let functions = examined::failed_functions(kind, &sighting, &run.caveats);
    failure
        .headline
        .extend((!functions.is_empty()).then(|| format!(": `{}` kept failing", functions.join("`, `"))));
    let outage = outage.filter(|_| functions.is_empty());

    let mut circumstances = match outage.filter(|outage| passed <= Some(outage.last_success)) {
        Some(outage) => {
            period = Period { began: outage.last_success, lasts: true, ..period };
            if outage.last_success != sighting.from {
                failure.events.push(last_success(outage.last_success));
            }
            cause::of_outage(&run.faults, &outage, evidence.failing)
        }
        None if examined::shows(kind) || !functions.is_empty() => {
            period = Period { began: passed.unwrap_or(run.load.0).min(sighting.from), lasts: true, ..period };
            failure.events.extend(passed.map(last_success));
            cause::of_window(&run.faults, sighting.node.as_ref(), (period.began, sighting.from))
        }
        None => cause::of_final_check(&run.faults, evidence)
            .or_else(|| cause::of_proof(&run.faults, &run.events, evidence, period))
            .unwrap_or_else(|| without_faults(run)),
    };

    // A final check examines what the whole load has left.
    let is_final_check = evidence.failing.is_some_and(|failing| commands::is_final_check(&failing.f));
    let since = if is_final_check { Nanos(0) } else { period.began };

    // The lines of the server are chosen around the first fault. That of an outage is the one at its beginning.
    let has_migration = |fault: &Fault| {
        let mut migrations = Migration::all(&run.caveats);
        fault.is_upgrade()
            && migrations.any(|one| one.overlaps(since, period.seen) && fault.is_active_at(one.began))
    };
    if !period.lasts {
        circumstances.faults.order_by_key(|fault| !has_migration(fault));
    }

    failure.headline += &circumstances.words;
    failure.faults = circumstances.named(period.seen);
    let proof = Vec::from_iter(evidence.contradicted.into_iter().chain(evidence.failing));
    failure.events.extend(circumstances.held_operations(&run.events, &proof, period.seen));

    let mut steps = failure.faults.iter().flat_map(|fault| &fault.steps);
    if steps.any(|step| step.split(' ').any(|word| word == "unit" || word == "units")) {
        failure
            .notes
            .push("In the steps of a scenario, a unit is the election timeout of the system.".to_owned());
    }

    failure.events.extend(event.map(|text| Event { time: sighting.from, text }));
    failure.log = evidence.failing.map(log::of_command).unwrap_or_default();
    failure.period = Some(period);
    failure.node = sighting.node;
    fault_parts::add(failure, &run.caveats, &run.entries, since);
}

fn last_success(time: Nanos) -> Event {
    Event { time, text: "the last success".to_owned() }
}

fn without_faults(run: &Run) -> Circumstances<'static> {
    let words =
        if run.verdict.nemesis.is_empty() { ", in a run without faults" } else { ", before the first fault" };
    Circumstances { faults: Vec::new(), words: words.to_owned() }
}

/// As the check has stated it, or as the operations show it in their `period`, or as an event does.
fn seen(run: &Run, evidence: &Evidence<'_>, period: Option<Period>) -> Option<Seen> {
    let anomaly = evidence.anomaly;
    let at =
        |time, node, event| Seen { sighting: Sighting { node, from: time, to: time }, event: Some(event) };

    if let Some(sighting) = run.sightings.get(&anomaly.id) {
        return Some(Seen { sighting: sighting.clone(), event: Some(stated_event(run, anomaly, sighting)) });
    }
    if let Some((failing, period)) = evidence.failing.zip(period) {
        let sighting = Sighting { node: failing.node.clone(), from: period.began, to: period.seen };
        return Some(Seen { sighting, event: None });
    }
    if anomaly.kind == examined::DIVERGED {
        return Some(at(examined::first_difference(&run.events)?, None, proof::name(anomaly)));
    }
    if let Some(failure) = run.assertions.failure(anomaly) {
        return Some(at(failure.time, None, format!("the assertion failed in {}", failure.reporter)));
    }
    if let Some(incident) = evidence.incident(&run.events, &run.sightings) {
        return Some(at(incident.time, incident.node.cloned(), event_at(run, incident.time, anomaly)));
    }

    let traced = run.traced.moments(anomaly, &run.events, run.wall_origin_ms);
    let last = traced.iter().map(|moment| moment.time).max()?;
    Some(at(last, None, proof::name(anomaly)))
}

fn stated_event(run: &Run, anomaly: &Anomaly, Sighting { from, to, .. }: &Sighting) -> String {
    if from < to { format!("{} until {to}", proof::name(anomaly)) } else { event_at(run, *from, anomaly) }
}

fn event_at(run: &Run, time: Nanos, anomaly: &Anomaly) -> String {
    let events = run.events.iter().filter(|event| event.time() == time);

    // One search of a log finds several lines at the same time, and each can have its own anomaly.
    match &distinct(events.filter_map(crate::events::incident))[..] {
        [only] => shortened(only, EVENT_CHARACTERS),
        _ => proof::name(anomaly),
    }
}

/// The builds of the nodes when an anomaly was seen, in a run with an upgrade.
pub(crate) fn builds(run: &Run, anomaly: &Anomaly, operations: &[Operation]) -> Option<String> {
    let evidence = Evidence::of(anomaly, operations);
    builds_at(run, seen(run, &evidence, proof::period(&evidence))?.sighting.to)
}

fn builds_at(run: &Run, time: Nanos) -> Option<String> {
    const ROLLBACK: &str = " The upgrade had been rolled back. If the system does not promise that, write \
                            `rollback = false` in its description.";

    let builds = Builds::at(time, &run.entries);
    let advice = if builds.has_rollback { ROLLBACK } else { "" };
    Some(format!("At {time}, {}.{advice}", builds.sentence()?))
}

/// What other proofs of the same symptom may have too.
pub(crate) fn facts(run: &Run, anomaly: &Anomaly, failure: &Failure) -> Vec<ProofFact> {
    let operations = run.operations(anomaly);
    let evidence = Evidence::of(anomaly, &operations);
    let function = |operation: &Operation| shortened(&operation.f, NAME_CHARACTERS);

    // With only two functions, every proof has the same ones.
    let all = &run.history.operations;
    let functions: HashSet<_> = (0..all.len()).map(|at| all.function(at)).collect();
    let mut facts = Vec::new();
    if functions.len() > 2 {
        facts.extend(evidence.contradicted.map(function).map(ProofFact::Contradicts));
        facts.extend(evidence.failing.map(function).map(ProofFact::SeenBy));
    }

    // The faults that came later in an outage say nothing about it.
    let kinds = match failure.period {
        Some(period) if period.lasts => Vec::from_iter(failure.faults.iter().take(1).filter_map(|fault| {
            fault.healed.is_none_or(|healed| healed >= period.began).then_some(&fault.kind)
        })),
        Some(period) => {
            active(&run.faults, period.began, period.seen).iter().map(|(fault, _)| &fault.kind).collect()
        }
        None => Vec::new(),
    };
    facts.extend(
        kinds.into_iter().map(|kind| ProofFact::During(shortened(fault_name(kind), NAME_CHARACTERS))),
    );
    distinct(facts)
}
