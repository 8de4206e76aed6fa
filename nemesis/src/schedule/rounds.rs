//! Lists the steps of a schedule, and gives each its priority.
//!
//! The required steps come first. Rounds follow until the load is full.
//! A round has each kind of fault once at every place: the whole cluster, or with roles each role and each busy link.
//! A place with elections also gets the compositions.

use std::collections::BTreeSet;

use internal::lists::Order;

use super::layout::{DraftedStep, Priority, random_time};
use super::steps::{Draft, Step};
use crate::setting::{Setting, Visit};
use crate::{Kind, Nemesis};

/// The additional pauses of a round for a role whose nodes coordinate through other roles. A lock or lease expires
/// only if a pause begins while the node holds it, so several pauses find more than a long one.
const EXTRA_PAUSES: usize = 3;
/// A round has room for at most so many links that the description does not suggest.
const UNDECLARED_LINKS_LIMIT: usize = 4;
/// The number of the first busy link is below this. It is a multiple of most numbers of links.
const FIRST_LINK_LIMIT: usize = 60;
/// The maximum number of faults: enough for a day of a system with an election timeout of 200 ms.
const FAULTS_LIMIT: usize = 200_000;

/// A step, and where it is applied unless its fault says that itself.
pub(super) type Placed = (Step, Option<Visit>);

/// Enough steps for the whole load, in the order in which they are to happen.
pub(super) fn list(nemeses: &[Nemesis], setting: &Setting, required: Vec<Placed>) -> Vec<DraftedStep> {
    let mut rounds = Rounds {
        nemeses,
        setting,
        draft: Draft::new(nemeses, setting),
        number: 0,
        next_link: None,
        kinds: required.iter().filter_map(|(step, _)| step.own_fault()).collect(),
        places: required.iter().filter_map(tested_place).collect(),
    };
    let load = random_time(setting);
    let mut left = load.end - load.start;

    let mut ranked = Vec::from_iter(required.into_iter().map(|placed| (Priority::Required, placed)));
    let mut steps = Vec::new();
    let mut faults = 0;
    while rounds.number == 0 || left > 0.0 && faults < FAULTS_LIMIT {
        ranked.extend(rounds.next());
        for (priority, (step, visit)) in ranked.drain(..) {
            rounds.draft.enter(visit, setting);
            let step = rounds.draft.draw(step, priority);

            left -= step.until_next;
            faults += step.faults.len();
            steps.push(step);
        }
    }
    steps
}

struct Rounds<'a> {
    nemeses: &'a [Nemesis],
    setting: &'a Setting,
    draft: Draft,
    /// That of the next round, from 0.
    number: usize,
    /// The number of the next busy link to visit.
    next_link: Option<usize>,
    /// The kinds and places that have a step with their priority.
    kinds: BTreeSet<Nemesis>,
    places: BTreeSet<Visit>,
}

impl Rounds<'_> {
    /// The steps of the next round, in random order.
    fn next(&mut self) -> Vec<(Priority, Placed)> {
        let steps = self.placed_steps();
        let steps = self.draft.rng.shuffled(&steps);
        let mut ranked = Vec::from_iter(steps.into_iter().map(|placed| (Priority::Rest, placed)));

        match self.number {
            0 => self.rank(&mut ranked),
            // A fault can miss its event, so cases do not take the place of its second attempt.
            1 => {
                for (priority, (step, _)) in &mut ranked {
                    let is_at_event = step.is_timed() && matches!(step, Step::Single(_));
                    if is_at_event && step.own_fault().is_some_and(|fault| self.kinds.remove(&fault)) {
                        *priority = Priority::SecondAttempt;
                    }
                }
            }
            _ => {}
        }
        self.number += 1;
        ranked
    }

    /// Gives the steps of the first round a priority by what they add to the others.
    fn rank(&mut self, steps: &mut [(Priority, Placed)]) {
        // A failover of the main role is what a system is tested for, so that role gets each kind first.
        let main = self.setting.roles.main().filter(|main| self.setting.elects(main));
        let main = main.map(|main| Visit::Role(main.name.clone()));
        let mut order = Vec::from_iter(steps.iter_mut());
        order.order_by_key(|(_, (_, visit))| main.is_some() && *visit != main);

        for (priority, placed) in &mut order {
            if placed.0.own_fault().is_some_and(|fault| self.kinds.insert(fault)) {
                *priority = Priority::Kind;
                self.places.extend(tested_place(placed));
            }
        }
        for (priority, placed) in order.into_iter().filter(|(priority, _)| *priority == Priority::Rest) {
            if placed.1.is_none() && matches!(placed.0, Step::KillDuringFault(_)) {
                *priority = Priority::Overlap;
            } else if placed.1.is_none() {
                *priority = Priority::Composition;
            } else if tested_place(placed).is_some_and(|place| self.places.insert(place)) {
                *priority = Priority::Place;
            }
        }
        steps.order_by_key(|(priority, _)| priority.turn());
    }

    fn placed_steps(&mut self) -> Vec<Placed> {
        let nemeses = self.nemeses;
        let whole = self.setting;
        let those = |such: &dyn Fn(&Nemesis) -> bool| -> Vec<Nemesis> {
            nemeses.iter().filter(|nemesis| such(nemesis)).cloned().collect()
        };
        let is_first = self.number == 0;

        self.draft.enter(None, whole);
        let unplaced = self.draft.steps_of(&those(&|nemesis| !whole.visits(nemesis)), is_first);
        let mut placed: Vec<Placed> = unplaced.into_iter().map(|step| (step, None)).collect();

        for role in whole.roles.all() {
            let here = those(&|nemesis| whole.visits_role(nemesis, role));
            if here.is_empty() {
                continue;
            }

            let visit = Some(Visit::Role(role.name.clone()));
            self.draft.enter(visit.clone(), whole);
            let pause = Nemesis::from(Kind::Pause);
            let coordinates_through_others =
                role.nodes.len() > 1 && !role.needs.is_empty() && !whole.elects(role);
            let extra_pauses =
                if coordinates_through_others && here.contains(&pause) { EXTRA_PAUSES } else { 0 };

            let mut steps = match whole.elects(role) || here.iter().any(Nemesis::waits_long) {
                true => self.draft.steps_of(&here, is_first),
                false => here.into_iter().map(Step::Single).collect(),
            };
            steps.extend(std::iter::repeat_n(Step::Single(pause), extra_pauses));
            placed.extend(steps.into_iter().map(|step| (step, visit.clone())));
        }

        placed.extend(self.link_steps(&those(&|nemesis| whole.visits_links(nemesis))));
        placed
    }

    /// Each fault for as many links as the description suggests, and the first one for some more. The next round
    /// begins with those.
    fn link_steps(&mut self, nemeses: &[Nemesis]) -> Vec<Placed> {
        if nemeses.is_empty() {
            return Vec::new();
        }
        let first = self.next_link.unwrap_or_else(|| self.draft.rng.below(FIRST_LINK_LIMIT));
        let expected = self.setting.expected_links().max(1);
        let visited = self.setting.possible_links().clamp(expected, expected + UNDECLARED_LINKS_LIMIT);
        self.next_link = Some(first + expected);

        let mut placed = Vec::new();
        for link in 0..visited {
            let visit = Some(Visit::BusyLink(first + link));
            let faults = nemeses.iter().take(if link < expected { nemeses.len() } else { 1 });
            placed.extend(faults.map(|fault| (Step::Single(fault.clone()), visit.clone())));
        }
        placed
    }
}

/// The place that a step is certain to disturb.
fn tested_place((step, visit): &Placed) -> Option<Visit> {
    let kind = step.own_fault()?.kind();

    // A fault of its links does not hit the processes of a role, and a link may have no replies.
    let fits = |visit: &Visit| matches!(visit, Visit::BusyLink(_)) == kind.affects_links();
    visit.clone().filter(|visit| fits(visit) && !kind.affects_replies())
}
