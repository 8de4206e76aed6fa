//! Simulated message queues, whose consumers fail, do not acknowledge, or return messages.

use std::collections::BTreeSet;

use history::Outcome;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;
use crate::rows::Rows;
use crate::simulation::cases;
use crate::{CheckOutcome, delivery_order};

/// The processes. Each performs every n-th operation, so that its own do not overlap.
const PROCESSES: u64 = 5;
/// The time between two operations, in nanoseconds.
const STEP: u64 = 1_000_000_000;

/// The random numbers of one operation.
type Draw = (u8, u8, u8, u8);

/// A first-in-first-out queue that delivers each message until it is acknowledged.
#[derive(Default)]
struct Simulation {
    rows: Rows,
    messages: Vec<i64>,
    /// Messages that consumers hold, with the time at which they return to the head of the queue.
    held: Vec<(u64, i64)>,
    now: u64,
}

impl Simulation {
    fn run(draws: &[Draw]) -> Self {
        let mut simulation = Self::default();
        draws.iter().for_each(|draw| simulation.operation(*draw));
        simulation
    }

    fn operation(&mut self, (kind, result, before, after): Draw) {
        self.pass(STEP);
        let step = self.rows.operations.len() as u64;
        let outcome =
            [Outcome::Ok, Outcome::Ok, Outcome::Ok, Outcome::Info, Outcome::Fail][usize::from(result) % 5];
        let has_effect = outcome == Outcome::Ok || outcome == Outcome::Info && result % 2 == 0;
        let (call, answer) = if kind % 2 == 0 {
            let message = step as i64;
            self.messages.extend(has_effect.then_some(message));
            (("publish", json!(message)), Value::Null)
        } else {
            let taken = (has_effect && !self.messages.is_empty()).then(|| self.messages.remove(0));
            // Every fourth acknowledgement is lost.
            let acknowledges = kind % 3 != 0;
            if let Some(message) =
                taken.filter(|_| outcome == Outcome::Info || !acknowledges || kind % 4 == 0)
            {
                self.held.push((self.now + u64::from(after) % 8 * STEP, message));
            }
            ((if acknowledges { "receive" } else { "requeue" }, Value::Null), json!(taken))
        };
        let slack = |draw: u8| u64::from(draw) * STEP / 110;
        let times = (self.now - slack(before).min(self.now), self.now + slack(after));
        self.rows.push((step % PROCESSES) as u32, call, (outcome, answer), times);
    }

    /// Lets time pass. Messages return to the head of the queue.
    fn pass(&mut self, time: u64) {
        self.now += time;
        let returned = self.held.extract_if(.., |(at, _)| *at <= self.now);
        returned.for_each(|(_, message)| self.messages.insert(0, message));
    }

    /// Empties the queue after some time, and returns the history.
    fn end(mut self, after: u64) -> History {
        self.pass(after);
        loop {
            self.pass(STEP);
            let message = (!self.messages.is_empty()).then(|| self.messages.remove(0));
            let times = (self.now, self.now + STEP / 2);
            self.rows.push(PROCESSES as u32, ("receive", Value::Null), (Outcome::Ok, json!(message)), times);
            self.rows.last().is_final = true;
            if message.is_none() {
                return self.rows.history();
            }
        }
    }

    /// The confirmed messages that no consumer has received and acknowledged.
    fn outstanding(&self) -> BTreeSet<i64> {
        let done = |f: &str| {
            let of_kind = self.rows.operations.iter().filter(|row| row.f == f && row.outcome == Outcome::Ok);
            of_kind.filter_map(|row| row.input.as_i64().or(row.output.as_i64())).collect::<BTreeSet<_>>()
        };
        &done("publish") - &done("receive")
    }
}

fn draws() -> impl Strategy<Value = Vec<Draw>> {
    proptest::collection::vec(any::<Draw>(), 1..60)
}

/// Long enough for every message to return.
const LONG: u64 = 2 * REDELIVERY.0;

proptest! {
    #![proptest_config(cases(2000, 2000))]

    /// Its end may come while consumers still hold messages.
    #[test]
    fn correct_message_queue_is_never_a_violation(draws in draws(), end in 0..LONG) {
        let history = Simulation::run(&draws).end(end);
        let budget = Budget::default();
        let finding = message_queue(&history, &budget).unwrap();
        prop_assert_ne!(finding.result.outcome, CheckOutcome::Violation, "{:?}", finding);
        prop_assert_eq!(delivery_order(&history, &budget).unwrap().kinds(), "");
        let finding = message_queue(&Simulation::run(&draws).end(LONG), &budget).unwrap();
        prop_assert_eq!(finding.result.outcome, CheckOutcome::Valid, "{:?}", finding);
    }

    #[test]
    fn lost_message_is_a_violation(draws in draws(), which in any::<prop::sample::Index>()) {
        let mut simulation = Simulation::run(&draws);
        simulation.pass(LONG);
        let outstanding: Vec<i64> = simulation.outstanding().into_iter().collect();
        prop_assume!(!outstanding.is_empty());
        let lost = outstanding[which.index(outstanding.len())];
        simulation.messages.retain(|message| *message != lost);
        let finding = message_queue(&simulation.end(0), &Budget::default()).unwrap();
        prop_assert!(finding.anomalies[0].explanation.contains(&format!("value {lost} is lost")), "{:?}", finding);
        prop_assert_eq!(finding.kinds(), "lost");
    }

    /// Without failures, because the first delivery of a message may be that to a consumer without an answer.
    #[test]
    fn swapped_messages_are_a_violation(number in 2..20_i64, at in any::<prop::sample::Index>()) {
        let mut simulation = Simulation::default();
        for message in 0..number {
            simulation.pass(STEP);
            let times = (simulation.now, simulation.now + 1);
            simulation.rows.push(0, ("publish", json!(message)), (Outcome::Ok, Value::Null), times);
            simulation.messages.push(message);
        }
        let at = at.index(number as usize - 1);
        simulation.messages.swap(at, at + 1);
        let history = simulation.end(0);
        prop_assert_eq!(delivery_order(&history, &Budget::default()).unwrap().kinds(), "wrong-order");
        prop_assert_eq!(message_queue(&history, &Budget::default()).unwrap().result.outcome, CheckOutcome::Valid);
    }
}
