//! The rounds of a system with roles: each fault without an aim visits every role, or every busy link.
//!
//! A role with elections gets the round of a cluster of its own, with its compositions. Which links carry
//! traffic is known only during the run, so a schedule has their numbers (see `network::traffic`).
//!
//! A short load has no room for a whole round. So a round begins with each kind of fault once, goes on with the
//! roles and links that these have left out, and ends with the other combinations.

use std::collections::BTreeSet;

use history::Role;

use super::aims::of_all_links;
use super::{Draft, Setting, Step};
use crate::{Aim, Kind, Nemesis};

/// The shortest and the longest fault where no election has to be waited for, in election timeouts.
pub(super) const VISIT_UNITS: (f64, f64) = (1.0, 2.5);
/// The gap after such a fault, unless nodes have to start in it.
pub(super) const VISIT_GAP_UNITS: (f64, f64) = (0.2, 0.7);
/// The additional pauses of a round for a role whose nodes coordinate through other roles. A lock or lease expires
/// only if a pause begins while the node holds it, so several pauses find more than a long one.
const EXTRA_PAUSES: usize = 3;
/// A round has room for at most so many links that the description does not suggest.
const UNDECLARED_LINKS_LIMIT: usize = 4;
/// To visit all roles and links, faults are shortened to this part of their length at most.
const LEAST_SCALE: f64 = 0.5;
/// The number of the first busy link is below this. It is a multiple of most numbers of links.
const FIRST_LINK_LIMIT: usize = 60;

const OF: &str = " of ";
const BUSY_LINK: &str = "busy link ";

/// Where a fault without an aim is applied. It is the end of its selector: `leader of db`, `all of busy link 3`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Visit {
    Role(String),
    BusyLink(usize),
}

impl Visit {
    pub(super) fn appended_to(&self, selector: &str) -> String {
        match self {
            Self::Role(name) => format!("{selector}{OF}{name}"),
            Self::BusyLink(number) => format!("{selector}{OF}{BUSY_LINK}{number}"),
        }
    }

    /// Splits a selector that is not a script.
    pub(crate) fn split(selector: &str) -> (&str, Option<Self>) {
        let Some((choice, place)) = selector.split_once(OF) else { return (selector, None) };
        let number = place.strip_prefix(BUSY_LINK).and_then(|number| number.parse().ok());
        (choice, Some(number.map_or_else(|| Self::Role(place.to_owned()), Self::BusyLink)))
    }
}

/// The parts of a round, in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Urgency {
    NewKind,
    NewPlace,
    Rest,
}

/// A step, and where it is applied unless its fault says that itself.
type Placed = (Step, Option<Visit>);

/// Whether the schedule chooses the place of a fault.
pub(super) fn visits(nemesis: &Nemesis) -> bool {
    nemesis.aim().is_none() && !matches!(nemesis.kind(), Kind::Scenario | Kind::Idle | Kind::Hold)
}

fn visits_links(nemesis: &Nemesis) -> bool {
    visits(nemesis) && nemesis.kind().affects_links() && nemesis.trigger().is_none()
}

impl Setting {
    pub(super) fn selectors_of_visit(&self, nemesis: &Nemesis, visit: &Visit) -> Vec<&'static str> {
        match visit {
            Visit::Role(name) => self.selectors_at(nemesis, &Aim::Nodes(name.clone())),
            Visit::BusyLink(_) => of_all_links(nemesis.kind()),
        }
    }

    pub(super) fn has_place_for(&self, nemesis: &Nemesis) -> bool {
        visits_links(nemesis) || self.roles.all().iter().any(|role| self.visits_role(nemesis, role))
    }

    fn visits_role(&self, nemesis: &Nemesis, role: &Role) -> bool {
        // The visits of links cover all but the shapes within a role that elects.
        let has_shapes = self.elects(role) && nemesis.kind() != Kind::LostReply;
        visits(nemesis)
            && !role.is_spared
            && (has_shapes || !visits_links(nemesis))
            && !self.selectors_at(nemesis, &Aim::Nodes(role.name.clone())).is_empty()
    }

    /// The number of links if all roles talk to each other, and all that have several nodes among themselves.
    fn possible_links(&self) -> usize {
        let of_role = |(earlier, role): (usize, &Role)| {
            earlier + usize::from(role.serves_clients) + usize::from(role.nodes.len() > 1)
        };
        self.roles.all().iter().enumerate().map(of_role).sum()
    }

    /// The number of links that the description suggests.
    fn expected_links(&self) -> usize {
        let of_role = |role: &Role| {
            role.needs.len() + usize::from(role.serves_clients) + usize::from(self.elects(role))
        };
        self.roles.all().iter().map(of_role).sum()
    }
}

impl Draft {
    /// Adds a round. Returns the factor for its times with which the urgent steps fit into a window.
    pub(super) fn round_of_roles(&mut self, nemeses: &[Nemesis], whole: &Setting, window: f64) -> f64 {
        let steps = self.placed_steps(nemeses, whole);
        let mut steps = self.rng.shuffled(&steps);

        // A failover of the main role is what such a system is tested for.
        if let Some(main) = whole.roles.main().filter(|main| self.steps == 0 && whole.elects(main)) {
            steps.sort_by_key(|(_, visit)| *visit != Some(Visit::Role(main.name.clone())));
        }
        let mut ranked = by_urgency(steps);
        let rest = ranked.split_off(ranked.partition_point(|(urgency, _)| *urgency < Urgency::Rest));
        ranked.extend(self.rng.shuffled(&rest));

        let mut scale = 1.0_f64;
        for (urgency, (step, visit)) in ranked {
            self.enter(visit, whole);
            self.lay_out(step);
            match urgency {
                Urgency::NewKind => scale = scale.min(window / self.last_end),
                Urgency::NewPlace => scale = scale.min((window / self.last_end).max(LEAST_SCALE)),
                Urgency::Rest => {}
            }
        }
        scale
    }

    fn placed_steps(&mut self, nemeses: &[Nemesis], whole: &Setting) -> Vec<Placed> {
        let those = |such: &dyn Fn(&Nemesis) -> bool| -> Vec<Nemesis> {
            nemeses.iter().filter(|nemesis| such(nemesis)).cloned().collect()
        };

        self.enter(None, whole);
        let aimed = self.steps_of(&those(&|nemesis| !visits(nemesis)));
        let mut placed: Vec<Placed> = aimed.into_iter().map(|step| (step, None)).collect();

        for role in whole.roles.all() {
            self.enter(Some(Visit::Role(role.name.clone())), whole);
            let here = those(&|nemesis| whole.visits_role(nemesis, role));
            let pause = Nemesis::from(Kind::Pause);
            if here.contains(&pause) && role.nodes.len() > 1 && !role.needs.is_empty() && !whole.elects(role)
            {
                placed.extend(std::iter::repeat_n((Step::Single(pause), self.visit.clone()), EXTRA_PAUSES));
            }

            let steps = match whole.elects(role) || here.iter().any(Nemesis::waits_long) {
                true => self.steps_of(&here),
                false => here.into_iter().map(Step::Single).collect(),
            };
            placed.extend(steps.into_iter().map(|step| (step, self.visit.clone())));
        }

        placed.extend(self.link_steps(&those(&visits_links), whole));
        placed
    }

    /// Each fault for as many links as the description suggests, and the first one for some more. The next round
    /// begins with those.
    fn link_steps(&mut self, nemeses: &[Nemesis], whole: &Setting) -> Vec<Placed> {
        if self.steps == 0 {
            self.next_link = self.rng.below(FIRST_LINK_LIMIT);
        }
        let expected = whole.expected_links().max(1);
        let visited = whole.possible_links().clamp(expected, expected + UNDECLARED_LINKS_LIMIT);

        let mut placed = Vec::new();
        for link in 0..visited {
            let visit = Some(Visit::BusyLink(self.next_link + link));
            let faults = nemeses.iter().take(if link < expected { nemeses.len() } else { 1 });
            placed.extend(faults.map(|fault| (Step::Single(fault.clone()), visit.clone())));
        }
        self.next_link += expected;
        placed
    }

    /// Plans the following faults for one place.
    fn enter(&mut self, visit: Option<Visit>, whole: &Setting) {
        let role = match &visit {
            Some(Visit::Role(name)) => whole.roles.named(name),
            _ => None,
        };
        let may_elect = match role {
            Some(role) => whole.elects(role),
            None => visit.is_none() || whole.roles.all().iter().any(|role| whole.elects(role)),
        };

        self.setting = role.map_or_else(|| whole.clone(), |role| whole.within(role));
        self.is_brief = !may_elect;
        self.visit = visit;
    }
}

/// Sorts steps by what they add to the ones before.
fn by_urgency(steps: Vec<Placed>) -> Vec<(Urgency, Placed)> {
    let mut ranked: Vec<_> = steps.into_iter().map(|placed| (Urgency::Rest, placed)).collect();
    let mut kinds = BTreeSet::new();
    let mut places = BTreeSet::new();

    for wanted in [Urgency::NewKind, Urgency::NewPlace] {
        for (urgency, (step, visit)) in ranked.iter_mut().filter(|(urgency, _)| *urgency == Urgency::Rest) {
            let nemesis = match step {
                Step::Single(nemesis) => nemesis,
                Step::Both(nemesis, _) if nemesis.waits_long() => nemesis,
                _ => continue,
            };

            // A fault of its links does not hit the processes of a role, and a link may have no replies.
            let is_of_links = nemesis.kind().affects_links();
            let place = visit.clone().filter(|visit| matches!(visit, Visit::BusyLink(_)) == is_of_links);
            let place = place.filter(|_| nemesis.kind() != Kind::LostReply);
            let is_new = match wanted {
                Urgency::NewKind => kinds.insert(nemesis.clone()),
                _ => place.as_ref().is_some_and(|place| !places.contains(place)),
            };
            if is_new {
                *urgency = wanted;
                places.extend(place);
            }
        }
    }
    ranked.sort_by_key(|(urgency, _)| *urgency);
    ranked
}
