//! The order in which a job tries the states of its recording: one of each class, and then random ones.
//!
//! A budget may end long before the classes do. So every call of the server gets one class before any gets a second
//! one, the rare ones first, and the kinds of crashes take turns. In a cluster, the catch-up of a node gets most turns:
//! a crash test of one node tries the other states much faster.

use std::collections::HashMap;

use internal::lists::Order;
use machine::disk::recording::{Class, Classes, CrashState};
use workloads::Rng;

/// How often a point is drawn if the seed selects what its crash keeps.
const SEEDS_PER_POINT: usize = 3;
/// For each class whose failure would not be a violation, so many others are tried.
const UNCOUNTED_SPACING: usize = 4;
/// For each class outside a catch-up, so many within one are tried.
const ORDINARY_SPACING: usize = 3;

pub(super) struct Queue {
    /// One state of each class, the next one last.
    representatives: Vec<(Class, CrashState)>,
    /// The states that were not drawn yet. No class is empty.
    pool: Vec<(Class, Vec<CrashState>)>,
    /// The number of random states that are left.
    draws: u32,
    rng: Rng,
}

impl Queue {
    /// `counts` tells whether a failure in a class is a violation.
    pub(super) fn new(classes: Classes, seed: u64, draws: u32, counts: impl Fn(&Class) -> bool) -> Self {
        let mut rng = Rng::of(seed, 0, 0);
        let mut pool = Vec::from_iter(classes);
        pool.order_by_key(|(_, states)| (states.len(), rng.below(u64::MAX)));

        let part = |class: &Class| (class.is_first_start, class.is_catch_up, counts(class));
        take_turns(&mut pool, |class| (part(class), class.crash, class.call), |_| 1);
        take_turns(&mut pool, |class| (part(class), class.crash), |_| 1);

        let spacing = |class: &Class| {
            let of_place = if class.is_catch_up { 1 } else { ORDINARY_SPACING };
            of_place * if counts(class) { 1 } else { UNCOUNTED_SPACING }
        };
        take_turns(&mut pool, part, spacing);

        // The last state of a class has the most acknowledged writes to lose.
        let representatives =
            pool.iter().rev().filter_map(|(class, states)| Some((*class, *states.last()?))).collect();
        for (class, states) in &mut pool {
            if class.crash.is_drawn() {
                *states = states.repeat(SEEDS_PER_POINT);
            }
        }
        Self { representatives, pool, draws, rng }
    }

    /// `claim` reserves a class, and returns false if another job has done so.
    pub(super) fn next(&mut self, claim: impl Fn(Class) -> bool) -> Option<(Class, CrashState)> {
        let representative =
            std::iter::from_fn(|| self.representatives.pop()).find(|(class, _)| claim(*class));
        let (class, state) = representative.or_else(|| self.draw())?;
        Some((class, CrashState { seed: self.rng.below(u64::MAX), ..state }))
    }

    /// In turns, all classes and all states are equally likely: each way finds some bugs sooner than the other.
    fn draw(&mut self) -> Option<(Class, CrashState)> {
        self.draws = self.draws.checked_sub(1).filter(|_| !self.pool.is_empty())?;

        let by_state = self.draws.is_multiple_of(2);
        let weights = self.pool.iter().map(|(_, states)| if by_state { states.len() as u64 } else { 1 });
        let drawn = self.rng.below(weights.clone().sum());
        let mut sums = weights.scan(0, |sum, weight| {
            *sum += weight;
            Some(*sum)
        });
        let position = sums.position(|sum| drawn < sum)?;

        let (class, states) = &mut self.pool[position];
        let chosen = (*class, states.swap_remove(self.rng.below(states.len() as u64) as usize));
        if states.is_empty() {
            self.pool.swap_remove(position);
        }
        Some(chosen)
    }
}

/// Interleaves groups of classes, each in its present order. A group comes once in `spacing` turns.
fn take_turns<G: Eq + std::hash::Hash>(
    classes: &mut Vec<(Class, Vec<CrashState>)>,
    group: impl Fn(&Class) -> G,
    spacing: impl Fn(&Class) -> usize,
) {
    let mut last_turns = HashMap::new();
    let mut with_turns = Vec::new();
    for (class, states) in classes.drain(..) {
        let turn = last_turns.entry(group(&class)).or_insert(0);
        *turn += spacing(&class);
        with_turns.push((*turn, (class, states)));
    }

    with_turns.order_by_key(|(turn, _)| *turn);
    classes.extend(with_turns.into_iter().map(|(_, class)| class));
}

#[cfg(test)]
mod tests {
    use internal::crash::Crash;

    use super::*;

    /// Classes of kills, each with its call and its number of states. The shape is the position. Calls from 100 on
    /// are in a catch-up, and the call 0 does not count.
    fn queue(classes: &[(u64, usize)], draws: u32) -> Queue {
        let class = |(shape, &(call, states))| {
            let state = |point| CrashState { point, disk: 0, crash: Crash::Kill, seed: 0 };
            (
                Class { crash: Crash::Kill, is_first_start: false, is_catch_up: call >= 100, call, shape },
                (0..states).map(state).collect(),
            )
        };
        Queue::new((0..).zip(classes).map(class).collect(), 1, draws, |class| class.call != 0)
    }

    #[test]
    fn rare_classes_come_first_but_every_call_before_a_second_class_of_any() {
        let mut queue = queue(&[(7, 2), (7, 1), (8, 50), (9, 3)], 0);
        let order = std::iter::from_fn(|| queue.next(|class| class.call != 9));
        assert_eq!(
            Vec::from_iter(order.map(|(class, state)| (class.shape, state.point))),
            [(1, 0), (2, 49), (0, 1)]
        );
    }

    #[test]
    fn catch_up_gets_most_turns_and_what_does_not_count_gets_few() {
        let mut queue = queue(&[(0, 1), (7, 2), (100, 3)].repeat(20), 0);
        let first = Vec::from_iter(std::iter::from_fn(|| queue.next(|_| true)).take(17));
        assert_eq!(
            [0, 7, 100].map(|call| first.iter().filter(|(class, _)| class.call == call).count()),
            [1, 4, 12]
        );
    }

    #[test]
    fn random_states_come_once_each() {
        let mut queue = queue(&[(7, 1), (8, 3)], 100);
        let drawn = std::iter::from_fn(|| queue.next(|_| false));
        let mut drawn = Vec::from_iter(drawn.map(|(class, state)| (class.shape, state.point)));
        drawn.sort_unstable();
        assert_eq!(drawn, [(0, 0), (1, 0), (1, 1), (1, 2)]);
    }
}
