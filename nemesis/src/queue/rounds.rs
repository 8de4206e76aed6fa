//! Lists the random steps, round after round, and gives each its priority.
//!
//! A round has each kind of fault once at every place: the whole cluster, or with roles each role and each busy link.
//! A place with elections also gets the compositions. The first round begins with a step that measures a failover.

use std::collections::BTreeSet;

use internal::lists::Order;

use super::drafted::{DraftedStep, FailoverUse, Priority};
use super::steps::{Draft, Step};
use crate::setting::{Setting, Visit};
use crate::terms::timing::Quorum;
use crate::{Kind, Nemesis, situations};

/// The additional pauses of a round for a role whose nodes coordinate through other roles. A lock or lease expires
/// only if a pause begins while the node holds it, so several pauses find more than a long one.
const EXTRA_PAUSES: usize = 3;
/// A round has room for at most so many links that the description does not suggest.
const UNDECLARED_LINKS_LIMIT: usize = 4;
/// The number of the first busy link is below this. It is a multiple of most numbers of links.
const FIRST_LINK_LIMIT: usize = 60;
/// The kinds whose failovers are measured: the first group of which the run has any. A system may notice a lost process at once,
/// and a silent one only after its timeout. Faults that are as short as the first would go unnoticed.
const MEASURED_KINDS: [&[Kind]; 2] =
    [&[Kind::Pause, Kind::Partition, Kind::BlackHole], &[Kind::Kill, Kind::Term, Kind::Power]];
/// The selectors that take only the leader away.
const OF_LEADER: [&str; 2] = ["leader", "isolate-leader"];

/// A step, and where it is applied unless its fault says that itself.
pub(super) type Placed = (Step, Option<Visit>);

pub(super) struct Rounds {
    pub(super) nemeses: Vec<Nemesis>,
    pub(super) setting: Setting,
    draft: Draft,
    /// The place whose failovers are measured, and the kinds that measure them; none if they are not measured.
    leader_place: Option<Visit>,
    measured_kinds: Vec<Nemesis>,
    /// The number of the next busy link to visit.
    next_link: Option<usize>,
    /// The kinds and places that have a step with their priority.
    kinds: BTreeSet<Nemesis>,
    places: BTreeSet<Visit>,
}

impl Rounds {
    /// Only a load that uses the system all the time `shows_failovers`.
    pub(super) fn new(nemeses: Vec<Nemesis>, setting: &Setting, shows_failovers: bool) -> Self {
        let role = situations::role(setting);
        let is_measured = shows_failovers
            && setting.timing.is_free()
            && setting.reports_leader(role)
            && setting.elects(role);
        let of_run = |kinds: &[Kind]| {
            Vec::from_iter(kinds.iter().copied().map(Nemesis::from).filter(|kind| nemeses.contains(kind)))
        };
        let measured_kinds =
            MEASURED_KINDS.into_iter().map(of_run).find(|kinds| is_measured && !kinds.is_empty());

        Self {
            draft: Draft::new(&nemeses, setting),
            leader_place: (!setting.roles.is_uniform()).then(|| Visit::Role(role.name.clone())),
            measured_kinds: measured_kinds.unwrap_or_default(),
            next_link: None,
            kinds: BTreeSet::new(),
            places: BTreeSet::new(),
            setting: setting.clone(),
            nemeses,
        }
    }

    /// Rounds whose faults last twice as long, and leave a quorum unless the user wants it broken.
    pub(super) fn gentle(&self) -> Self {
        let mut setting = Setting { seed: !self.setting.seed, ..self.setting.clone() };
        setting.election_timeout *= 2;
        if setting.timing.quorum == Quorum::AtMost {
            setting.timing.quorum = Quorum::Never;
        }
        Self::new(super::possible(&self.nemeses, &setting), &setting, false)
    }

    /// Draws a required step. It stands for its kind and its place in the first round.
    pub(super) fn required(&mut self, placed: Placed) -> DraftedStep {
        self.kinds.extend(placed.0.own_fault());
        self.places.extend(tested_place(&placed));
        self.draw(placed, Priority::Required)
    }

    /// Draws a step that comes before the first round. It stands for its place, and for its kind only if that has no other place.
    pub(super) fn early(&mut self, placed: Placed) -> DraftedStep {
        self.kinds.extend(placed.0.own_fault().filter(|fault| fault.aim().is_some()));
        self.places.extend(tested_place(&placed));
        self.draw(placed, Priority::Place)
    }

    /// The steps of the first round by their priorities. A fault can miss its event, so it has a second attempt among them.
    pub(super) fn first(&mut self) -> Vec<DraftedStep> {
        let mut ranked =
            Vec::from_iter(self.shuffled(true).into_iter().map(|placed| (Priority::Rest, placed)));
        self.rank(&mut ranked);
        self.begin_with_failover(&mut ranked);

        let is_at_event = |(priority, (step, _)): &&(Priority, Placed)| {
            *priority == Priority::Kind && step.is_timed() && matches!(step, Step::Single(_))
        };
        let again =
            ranked.iter().filter(is_at_event).map(|(_, placed)| (Priority::SecondAttempt, placed.clone()));
        ranked.extend(Vec::from_iter(again));
        ranked.order_by_key(|(priority, _)| priority.turn());

        ranked.into_iter().map(|(priority, placed)| self.draw(placed, priority)).collect()
    }

    /// The steps of a later round.
    pub(super) fn next(&mut self) -> Vec<DraftedStep> {
        self.shuffled(false).into_iter().map(|placed| self.draw(placed, Priority::Rest)).collect()
    }

    fn shuffled(&mut self, is_first: bool) -> Vec<Placed> {
        let steps = self.placed_steps(is_first);
        self.draft.rng.shuffled(&steps)
    }

    fn draw(&mut self, (step, visit): Placed, priority: Priority) -> DraftedStep {
        let is_probe = matches!(step, Step::Probe(..));
        let is_alone = matches!(step, Step::Single(_) | Step::Required(..));
        let can_measure = visit == self.leader_place
            && step.own_fault().is_some_and(|kind| self.measured_kinds.contains(&kind));

        self.draft.enter(visit, &self.setting);
        let mut drawn = self.draft.draw(step, priority);

        let takes_leader =
            drawn.faults.first().is_some_and(|first| OF_LEADER.contains(&Visit::split(&first.selector).0));
        if is_probe {
            drawn.failover = FailoverUse::Awaited;
        } else if is_alone && can_measure && takes_leader {
            drawn.failover = FailoverUse::Measured;
        }
        drawn
    }

    /// Lets a step that takes the leader away come first, and stand for one of the measured kinds.
    fn begin_with_failover(&mut self, ranked: &mut Vec<(Priority, Placed)>) {
        self.draft.enter(self.leader_place.clone(), &self.setting);

        let probe = |(priority, (step, _)): &(Priority, Placed)| {
            let Step::Single(kind) = step else { return None };
            let selector =
                OF_LEADER.into_iter().find(|selector| self.draft.selectors(kind).contains(selector))?;
            let is_meant = *priority == Priority::Kind && self.measured_kinds.contains(kind);
            is_meant.then(|| Step::Probe(kind.clone(), selector))
        };
        let Some((at, probe)) = ranked.iter().enumerate().find_map(|(at, step)| Some((at, probe(step)?)))
        else {
            return;
        };

        // The step may also be the only one for another place.
        if ranked[at].1.1 == self.leader_place {
            ranked.remove(at);
        } else {
            ranked[at].0 = Priority::Place;
        }
        ranked.insert(0, (Priority::Kind, (probe, self.leader_place.clone())));
    }

    /// Gives the steps of the first round a priority by what they add to the others.
    fn rank(&mut self, steps: &mut [(Priority, Placed)]) {
        // A failover of the main role is what a system is tested for, so that role gets each kind first.
        let main = self.setting.roles.main().filter(|main| self.setting.elects(main));
        let main = main.map(|main| Visit::Role(main.name.clone()));
        let mut order = Vec::from_iter(steps.iter_mut());
        let roles = &self.setting.roles;
        let is_dependent = |visit: &Option<Visit>| matches!(visit, Some(Visit::Role(name)) if roles.named(name).is_some_and(|role| roles.is_dependent(role)));
        order.order_by_key(|(_, (_, visit))| (main.is_some() && *visit != main, is_dependent(visit)));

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
    }

    fn placed_steps(&mut self, is_first: bool) -> Vec<Placed> {
        let nemeses = &self.nemeses;
        let whole = &self.setting;
        let those = |such: &dyn Fn(&Nemesis) -> bool| -> Vec<Nemesis> {
            nemeses.iter().filter(|nemesis| such(nemesis)).cloned().collect()
        };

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

        let of_links = those(&|nemesis| whole.visits_links(nemesis));
        placed.extend(self.link_steps(&of_links));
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
