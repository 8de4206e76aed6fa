//! What each variation makes of a load, alone and with the others.

use std::collections::{BTreeMap, BTreeSet};

use Variation::{Bursts, HotKey, ManyKeys, SplitClients};
use checker::{Budget, CheckOutcome};

use super::*;
use crate::memory::{self, Defect, invocation, turns};
use crate::{Feature, Properties, all, find};

const WORKERS: u32 = 9;
const LOAD: Duration = Duration::from_secs(32);

fn shape(variations: &[Variation]) -> LoadShape {
    let pace = Pace { seed: 1, workers: WORKERS, rate: 200.0 };
    LoadShape {
        variations: variations.to_vec(),
        pace,
        time: LOAD,
        needs_overlaps: false,
        election_timeout: Duration::from_millis(300),
    }
}

fn templates(shape: &LoadShape, workload: &dyn Workload, access: Access) -> Vec<Template> {
    turns(WORKERS, 400).map(|(worker, i)| shape.template(workload, worker, i, access)).collect()
}

/// The number of templates of the most frequent key.
fn most_on_one_key(templates: &[Template]) -> usize {
    let mut counts = BTreeMap::new();
    templates.iter().for_each(|template| *counts.entry(template.keys()[0]).or_default() += 1);
    counts.into_values().max().unwrap()
}

#[test]
fn load_without_variations_is_that_of_the_workload() {
    for workload in all() {
        let own = turns(WORKERS, 400).map(|(worker, i)| workload.template(1, worker, WORKERS, i));
        let shaped = templates(&shape(&[]), &*workload, Access::Any);
        assert!(format!("{shaped:?}") == format!("{:?}", Vec::from_iter(own)), "{}", workload.name());
    }
}

struct Shaped<'a>(&'a dyn Workload, LoadShape);

impl Workload for Shaped<'_> {
    fn properties(&self) -> Properties {
        self.0.properties()
    }

    fn opening_templates(&self) -> Vec<Template> {
        self.0.opening_templates()
    }

    fn template(&self, _seed: u64, worker: u32, _workers: u32, i: u64) -> Template {
        let access = self.1.access(worker, worker as usize % 3, 3, self.1.intended(worker, i));
        self.1.template(self.0, worker, i, access)
    }

    fn final_templates(&self, used: u64) -> Vec<Template> {
        [self.0.final_templates(used), self.1.final_templates()].concat()
    }
}

#[test]
fn load_with_all_possible_variations_passes_a_correct_store_and_fails_one_that_forgets() {
    let every = [ManyKeys, HotKey, SplitClients, Bursts];
    for workload in all() {
        let possible = Vec::from_iter(every.into_iter().filter(|one| obstacle(&*workload, *one).is_none()));
        for variations in possible.chunks(every.len()) {
            let outcomes = |defect| {
                let shaped = Shaped(&*workload, shape(variations));
                let history =
                    memory::run(&shaped, defect, &[Feature::CompareAndSet, Feature::Deletes], WORKERS, 150);
                let findings = workload.check(&history, &Budget::default()).unwrap();
                Vec::from_iter(findings.into_iter().map(|finding| finding.result.outcome))
            };

            let case = format!("{} {variations:?}", workload.name());
            assert!(outcomes(Defect::None).iter().all(|outcome| *outcome == CheckOutcome::Valid), "{case}");
            assert!(
                workload.name() == "bank" || outcomes(Defect::Forgets).contains(&CheckOutcome::Violation),
                "{case}"
            );
        }
    }
}

#[test]
fn hot_key_gets_most_operations_and_no_value_twice() {
    let templates = templates(&shape(&[HotKey, Bursts]), &*find("register").unwrap(), Access::Any);
    assert!(most_on_one_key(&templates) > templates.len() * 6 / 10);

    let mut values = BTreeSet::new();
    for template in
        templates.iter().filter(|template| template.keys() == ["k900000000"] && !is_read(template))
    {
        let argument = invocation(template).argument();
        assert!(values.insert(argument.as_i64().or(argument[1].as_i64()).unwrap()), "{template:?}");
    }
}

#[test]
fn load_leaves_most_of_the_many_keys_alone() {
    let templates = templates(&shape(&[ManyKeys]), &*find("mixed").unwrap(), Access::Any);
    let mut keys = Vec::from_iter(templates.iter().flat_map(Template::keys));
    keys.retain(|key| is_one_of_many(key));

    let (fresh, reused): (Vec<u64>, Vec<u64>) =
        keys.iter().map(|key| key[1..].parse::<u64>().unwrap()).partition(|number| *number >= FIRST_FRESH);
    assert!(fresh.len() > 200 && BTreeSet::from_iter(&fresh).len() == fresh.len());
    assert!(reused.len() > 200 && reused.iter().all(|number| number.is_multiple_of(REUSED_EVERY)));
}

#[test]
fn split_clients_only_read_or_only_write() {
    for workload in all().into_iter().filter(|workload| obstacle(&**workload, SplitClients).is_none()) {
        let shape = shape(&[SplitClients]);
        let writes = turns(6, 400).map(|(worker, i)| shape.template(&*workload, worker, i, Access::Writes));

        assert!(templates(&shape, &*workload, Access::Reads).iter().all(is_read), "{}", workload.name());
        assert!(writes.filter(is_read).count() < 100, "{}", workload.name());
    }
}

#[test]
fn every_node_has_a_period_with_only_reads() {
    let shape = shape(&[SplitClients]);
    let without_writes = |second| {
        let time = Duration::from_secs(second);
        Vec::from_iter(
            (0..3).filter(|node| (0..WORKERS).all(|w| shape.access(w, *node, 3, time) == Access::Reads)),
        )
    };

    assert!(without_writes(2).is_empty());
    let mut later = [3, 6, 9].map(without_writes);
    later.sort();
    assert_eq!(later, [[0], [1], [2]]);
}

#[test]
fn workers_of_a_burst_start_together_on_one_key() {
    let shape = shape(&[Bursts]);
    let register = find("register").unwrap();
    let length = shape.burst_length();

    let first = turns(WORKERS, length);
    assert!(
        first
            .map(|(worker, i)| shape.intended(worker, length + i))
            .all(|time| time == shape.intended(0, length))
    );
    let burst = turns(WORKERS, length).map(|(worker, i)| shape.template(&*register, worker, i, Access::Any));
    assert!(most_on_one_key(&Vec::from_iter(burst)) > 40, "of 45");

    let next = shape.intended(0, length);
    assert!(shape.is_missed(length - 1, next) && !shape.is_missed(length, next));
}

#[test]
fn load_with_bursts_has_three_silences() {
    let shape = shape(&[Bursts]);
    let times = Vec::from_iter((0..).map(|turn| shape.intended(0, turn)).take_while(|time| *time < 2 * LOAD));

    let mut gaps = Vec::from_iter(times.windows(2).map(|pair| (pair[1] - pair[0]).as_secs()));
    gaps.retain(|seconds| *seconds > 0);
    assert_eq!(gaps.iter().sum::<u64>(), 1 + 2 + 6, "{gaps:?}");
}

#[test]
fn workers_begin_some_turns_together_and_on_one_key() {
    let shape = LoadShape { needs_overlaps: true, ..shape(&[]) };
    let register = find("register").unwrap();
    let is_together =
        |turn: &u64| (0..WORKERS).all(|worker| shape.intended(worker, *turn) == shape.intended(0, *turn));

    let common = Vec::from_iter((0..100).filter(is_together));
    assert_eq!(common.len(), 10);
    for turn in common {
        let templates = (0..WORKERS).map(|worker| shape.template(&*register, worker, turn, Access::Any));
        assert!(most_on_one_key(&Vec::from_iter(templates)) >= 7, "turn {turn}");
    }
}
