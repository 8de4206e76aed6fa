//! Several workloads in one run. Clients perform their operations in turns, and each is checked as if it had run alone.

use checker::verdict::Unchecked;
use checker::{Budget, CheckError, CheckName, Claim, Finding, Isolation, Spec};
use history::{History, Operation};
use internal::lists::{Order, distinct};

use crate::families::{self, possible_parts};
use crate::workload::only_reads;
use crate::{Feature, Properties, Template, Workload};

/// A workload that consists of others.
#[derive(Clone)]
pub(crate) struct Parts {
    properties: Properties,
    /// The workloads that take turns.
    parts: Vec<&'static dyn Workload>,
    /// What is checked instead of the claims of the parts.
    claim: Option<Claim>,
    /// What is checked instead of the claims of the transactions.
    isolation: Option<Isolation>,
}

impl Parts {
    pub(crate) fn new(properties: Properties, parts: Vec<&'static dyn Workload>) -> Self {
        Self { properties, parts, claim: None, isolation: None }
    }

    /// One part for each [family](families) of its features, as far as a target offers the optional ones.
    pub(crate) fn of_families(properties: Properties) -> Self {
        let optional = properties.optional.iter().map(|(_, feature)| *feature);
        let features = Vec::from_iter(properties.needs.iter().copied().chain(optional));
        Self::new(properties, families::parts(&features))
    }

    fn parts_for(&self, offers: &[Feature]) -> Vec<&'static dyn Workload> {
        if self.properties.optional.is_empty() {
            self.parts.clone()
        } else {
            families::parts(&self.used(offers))
        }
    }

    fn check_part(
        &self,
        part: &dyn Workload,
        history: &History,
        budget: &Budget,
    ) -> Result<Vec<Finding>, CheckError> {
        match (self.isolation, part.spec()) {
            (Some(level), Some(spec)) if spec.is_transactional() => {
                Claim::Isolation(level).judge(spec, history, budget)
            }
            _ => part.check(history, budget),
        }
    }
}

impl Workload for Parts {
    fn properties(&self) -> Properties {
        let claim = self.claim.or(Some(Claim::Linearizable));
        Properties { claim, has_local_writers: true, ..self.properties }
    }

    fn fitted(&self, offers: &[Feature]) -> Option<Box<dyn Workload>> {
        Some(Box::new(Self { parts: self.parts_for(offers), ..self.clone() }))
    }

    fn left_out_parts(&self, offers: &[Feature]) -> Vec<&'static str> {
        let run = self.parts_for(offers);
        let is_run = |name: &&str| run.iter().any(|part| part.name() == *name);
        self.parts.iter().map(|part| part.name()).filter(|name| !is_run(name)).collect()
    }

    fn has_parts(&self) -> bool {
        true
    }

    /// A single part is a workload of its own. The set is the simplest second one.
    fn lacks(&self, offers: &[Feature]) -> Vec<Feature> {
        let is_single = self.parts_for(offers).len() < 2;
        let wanted = self.needs().iter().copied().chain(is_single.then_some(Feature::Set));
        distinct(wanted.filter(|feature| !offers.contains(feature)))
    }

    fn template(&self, seed: u64, worker: u32, workers: u32, i: u64) -> Template {
        let turns = self.parts.len() as u64;
        let turn = i % turns;
        // Readers keep asking an old leader that still answers. One write or transaction would block them there.
        let (part, seed) = if only_reads(worker, workers) { (0, seed ^ turn << 32) } else { (turn, seed) };
        self.parts[part as usize].template(seed, worker, workers, i / turns)
    }

    fn final_templates(&self, used: u64) -> Vec<Template> {
        let parts = &self.parts;
        parts.iter().flat_map(|part| part.final_templates(used.div_ceil(parts.len() as u64))).collect()
    }

    /// Checks the operations of each part that has some, as in its own workload or for another claim.
    fn check(&self, history: &History, budget: &Budget) -> Result<Vec<Finding>, CheckError> {
        if let Some(claim) = self.claim {
            return check_for(claim, history, budget);
        }
        let mut found = Vec::new();
        for (part, own) in split(history) {
            found.extend(self.check_part(part, &own, budget)?.into_iter().map(|finding| (part, finding)));
        }
        Ok(with_distinct_names(found))
    }

    fn for_claim(&self, claim: Claim) -> Option<Box<dyn Workload>> {
        Some(Box::new(Self { claim: Some(claim), ..self.clone() }))
    }

    fn at_isolation(&self, isolation: Isolation) -> Option<Box<dyn Workload>> {
        Some(Box::new(Self { isolation: Some(isolation), ..self.clone() }))
    }
}

/// Adds the workload to the names of checks that several parts have in common.
fn with_distinct_names(mut found: Vec<(&dyn Workload, Finding)>) -> Vec<Finding> {
    let names: Vec<String> = found.iter().map(|(_, finding)| finding.result.name.clone()).collect();
    for (part, Finding { result, .. }) in &mut found {
        if names.iter().filter(|name| **name == result.name).count() > 1 {
            let name = CheckName { checker: result.name.clone(), workload: Some(part.name().to_owned()) };
            result.name = name.to_string();
        }
    }
    found.into_iter().map(|(_, finding)| finding).collect()
}

/// Checks each part for which the claim is defined, alone. The first finding names what was not checked.
fn check_for(claim: Claim, history: &History, budget: &Budget) -> Result<Vec<Finding>, CheckError> {
    let supports = |part: &dyn Workload| part.spec().filter(|spec| claim.supports(*spec));
    let names = |parts: &[&dyn Workload]| {
        parts.iter().map(|part| format!("`{}`", part.name())).collect::<Vec<_>>().join(", ")
    };
    let (mut found, mut checked, mut others) = (Vec::new(), Vec::new(), Vec::new());
    for (part, own) in split(history) {
        let Some(spec) = supports(part) else {
            others.push(part);
            continue;
        };
        checked.push(part);
        found.extend(claim.judge(spec, &own, budget)?.into_iter().map(|finding| (part, finding)));
    }
    let mut findings = with_distinct_names(found);
    let unchecked = if !others.is_empty() {
        format!("`{claim}` is defined for {}; the rest ({})", names(&checked), names(&others))
    } else if claim == Claim::Sequential && checked.len() > 1 {
        format!("{} have an order each; a common one", names(&checked))
    } else {
        return Ok(findings);
    };
    let unchecked = Unchecked(&unchecked).note();

    match findings.first_mut() {
        Some(Finding { result, .. }) => {
            let notes = result.note.take().into_iter().chain([unchecked]);
            result.note = Some(notes.collect::<Vec<_>>().join("; "));
        }
        None => {
            let able: Vec<&dyn Workload> = possible_parts()
                .into_iter()
                .map(|(part, _)| part)
                .filter(|part| supports(*part).is_some())
                .collect();
            let doubt = format!(
                "it is not defined for the operations of this run; record a run with one of the workloads {}",
                names(&able)
            );
            findings.push(Finding::new(&claim.to_string(), 0, Vec::new(), Some(doubt)));
        }
    }
    Ok(findings)
}

/// The parts that have operations, with their histories.
fn split(history: &History) -> Vec<(&'static dyn Workload, History)> {
    let empty = || History { header: history.header.clone(), ..History::default() };
    let possible = possible_parts();
    let mut all = Vec::from_iter(possible.iter().map(|(part, _)| (*part, empty())));
    for operation in history.operations.iter() {
        all[part_of(&operation, &possible)].1.operations.push(&operation);
    }

    // The checks of single operations come before those of transactions.
    all.retain(|(_, own)| !own.operations.is_empty());
    all.order_by_key(|(part, _)| part.spec().is_some_and(Spec::is_transactional));
    all
}

/// The position of the workload that an operation belongs to.
fn part_of(operation: &Operation, possible: &[(&dyn Workload, &str)]) -> usize {
    let key = operation.key.as_deref().or_else(|| operation.input[0][1].as_str()).unwrap_or_default();
    let prefix = key.trim_end_matches(|c: char| c.is_ascii_digit());
    // The register's check rejects what belongs to no part.
    possible.iter().position(|(_, own)| *own == prefix).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use expect_test::expect;
    use history::{Nanos, Outcome};
    use serde_json::{Value, json};

    use super::*;
    use crate::memory::{self, Defect};
    use crate::{Invocation, Request, find};

    #[test]
    fn checks_of_different_parts_have_different_names() {
        let operations = [
            ("write", Some("k1"), json!(1)),
            ("write", Some("k1"), json!(2)),
            ("txn", None, json!([["append", "l1", 1]])),
            ("txn", None, json!([["append", "o1", 1]])),
        ];
        let row = |(at, (f, key, input)): (u64, (&str, Option<&str>, Value))| Operation {
            index: 2 * at,
            f: f.to_owned(),
            key: key.map(str::to_owned),
            output: if f == "txn" { input.clone() } else { Value::Null },
            input,
            call: Nanos(2 * at),
            ret: Some(Nanos(2 * at + 1)),
            outcome: Outcome::Ok,
            ..Operation::default()
        };
        let history = History { header: None, operations: (0..).zip(operations).map(row).collect() };
        let names = |workload: &dyn Workload| -> Vec<String> {
            let findings = workload.check(&history, &Budget::default()).unwrap();
            findings.into_iter().map(|finding| finding.result.name).collect()
        };
        let mixed = find("mixed").unwrap();
        let expected =
            ["linearizable", "strict-serializable of list-append", "strict-serializable of exactly-once"];
        assert_eq!(names(&*mixed), expected);
        let sequential = names(&*mixed.for_claim(Claim::Sequential).unwrap());
        assert_eq!(sequential.iter().collect::<BTreeSet<_>>().len(), 3, "{sequential:?}");
    }

    #[test]
    fn transactions_are_checked_at_their_level_and_registers_as_before() {
        let mixed = find("mixed").unwrap().fitted(&[Feature::Registers, Feature::Transactions]).unwrap();
        let history = memory::run(&*mixed, Defect::None, &[], 9, 150);

        let weaker = mixed.at_isolation(Isolation::ReadCommitted).unwrap();
        let findings = weaker.check(&history, &Budget::default()).unwrap();
        let names = Vec::from_iter(findings.into_iter().map(|finding| finding.result.name));
        assert_eq!(names, ["linearizable", "read-committed"]);
    }

    #[test]
    fn readers_of_several_parts_only_read_registers() {
        let mixed = find("mixed").unwrap();
        let is_read =
            |template| matches!(template, Template::Known(Invocation::Request(Request::Read { .. })));
        let only_reads = |worker: &u32| (0..200).all(|i| is_read(mixed.template(1, *worker, 15, i)));
        assert_eq!((0..15).filter(only_reads).collect::<Vec<_>>(), [10, 11, 12, 13, 14]);
    }

    #[test]
    fn parts_that_a_claim_does_not_cover_are_named() {
        let checked = |claim, recorded| {
            let history = memory::run(&*find(recorded).unwrap(), Defect::None, &[], 2, 8);
            let workload = find("mixed").unwrap().for_claim(claim).unwrap();
            let result = workload.check(&history, &Budget::default()).unwrap().remove(0).result;
            format!("{:?}: {}", result.outcome, result.note.unwrap_or_default())
        };
        let serializable = Claim::Isolation(checker::Isolation::Serializable);
        expect!["Valid: `serializable` is defined for `list-append`, `exactly-once`; the rest (`register`, `set`) was not checked"].assert_eq(&checked(serializable, "mixed"));
        expect!["Unknown: it is not defined for the operations of this run; record a run with one of the workloads `list-append`, `rw-register`, `exactly-once`"].assert_eq(&checked(serializable, "set"));
        expect!["Valid: `register`, `set`, `list-append`, `exactly-once` have an order each; a common one was not checked"].assert_eq(&checked(Claim::Sequential, "mixed"));
    }
}
