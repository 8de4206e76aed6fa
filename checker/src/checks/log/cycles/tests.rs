//! Compares the detected cycles with an exhaustive search for an order of all sends, polls and commits.

use history::Outcome;
use proptest::prelude::*;
use serde_json::{Value, json};

use crate::log::log;
use crate::rows::Rows;
use crate::simulation::cases;
use crate::{Anomaly, Budget};

const PROCESSES: usize = 3;
const PARTITIONS: usize = 2;

/// A transaction. Polls are limited to messages that can have been sent by its end.
#[derive(Debug, Clone)]
struct Transaction {
    process: usize,
    /// The time since the previous transaction of the process, and its duration.
    times: (u64, u64),
    outcome: Outcome,
    parts: Vec<Part>,
}

#[derive(Debug, Clone)]
enum Part {
    /// To a partition, at an offset that the producer does not get.
    Send { partition: usize, offset: u32 },
    /// The messages with these numbers.
    Poll(Vec<usize>),
}

/// A message: its transaction, part, partition and offset.
type Message = (usize, usize, usize, (u32, usize));

/// A history as transactions with their times.
struct Case {
    transactions: Vec<Transaction>,
    /// The times of invocation and completion.
    stamps: Vec<(u64, u64)>,
    messages: Vec<Message>,
}

/// The order that counts beside sends and polls.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ExtraOrder {
    Nothing,
    Processes,
    Time,
}

impl Case {
    fn new(mut transactions: Vec<Transaction>) -> Self {
        let (mut clocks, mut names): ([u64; PROCESSES], [usize; PROCESSES]) = Default::default();
        let stamps = transactions.iter_mut().map(|transaction| {
            let (clock, name) = (&mut clocks[transaction.process], &mut names[transaction.process]);
            let call = *clock + transaction.times.0;
            *clock = call + transaction.times.1;
            transaction.process += PROCESSES * *name;
            // A process ends with a transaction of unknown outcome.
            *name += usize::from(transaction.outcome == Outcome::Info);
            (call, *clock)
        });
        let stamps = stamps.collect();
        let mut messages = Vec::new();
        for (owner, transaction) in transactions.iter().enumerate() {
            for (place, part) in transaction.parts.iter().enumerate() {
                if let Part::Send { partition, offset } = part {
                    // The number of the message makes equal offsets unique.
                    messages.push((owner, place, *partition, (*offset, messages.len())));
                }
            }
        }
        Self { transactions, stamps, messages }
    }

    /// The numbers of the messages that a part polled.
    fn polled(&self, reader: usize, part: &Part) -> Vec<usize> {
        let Part::Poll(numbers) = part else { return Vec::new() };
        let can_be_there = |number: &usize| {
            self.messages.get(*number).is_some_and(|(owner, ..)| {
                let is_in_time = self.stamps[*owner].0 <= self.stamps[reader].1;
                *owner != reader && is_in_time && self.transactions[*owner].outcome != Outcome::Fail
            })
        };
        let is_known = self.transactions[reader].outcome == Outcome::Ok;
        numbers.iter().copied().filter(|number| is_known && can_be_there(number)).collect()
    }

    fn offset(&self, number: usize) -> u64 {
        let (.., (offset, tie)) = self.messages[number];
        u64::from(offset) * 100 + tie as u64
    }

    fn found(&self) -> Option<Anomaly> {
        let mut rows = Rows::default();
        let mut sent = 0..;
        for (owner, transaction) in self.transactions.iter().enumerate() {
            let (mut input, mut output) = (Vec::new(), Vec::new());
            for part in &transaction.parts {
                if let Part::Send { partition, .. } = part {
                    input.push(json!(["send", partition, sent.next()]));
                    output.push(Value::Null);
                    continue;
                }
                let message = |number: usize| json!([self.messages[number].2, self.offset(number), number]);
                input.push(json!(["poll"]));
                output.push(self.polled(owner, part).into_iter().map(message).collect());
            }
            let answer = (transaction.outcome, Value::Array(output));
            rows.push(transaction.process as u32, ("txn", json!(input)), answer, self.stamps[owner]);
        }
        let found = log(&rows.history(), &Budget::default()).unwrap().anomalies;
        found.into_iter().find(|anomaly| anomaly.cycle.is_some())
    }

    /// Whether all events can have happened in some order.
    fn has_order(&self, beside: ExtraOrder) -> bool {
        // For every event a bit set of its successors. A transaction has an event for its invocation, one for
        // each part, and one for its commit.
        let mut later = vec![0_u64; 64];
        let event = |transaction: usize, place: usize| 8 * transaction + place;
        let (begin, part, commit) = (0, |place: usize| 1 + place, 7);
        let mut order = |(one, first): (usize, usize), (other, second): (usize, usize)| {
            later[event(one, first)] |= 1 << event(other, second);
        };
        let mut is_known = vec![false; self.messages.len()];
        for (reader, transaction) in self.transactions.iter().enumerate() {
            for (place, done) in transaction.parts.iter().enumerate() {
                order((reader, begin), (reader, part(place)));
                order((reader, part(place)), (reader, commit));
                if matches!(done, Part::Poll(_)) {
                    // A poll returns before the next part begins; a send may take effect later.
                    (place + 1..transaction.parts.len())
                        .for_each(|next| order((reader, part(place)), (reader, part(next))));
                }
                for number in self.polled(reader, done) {
                    is_known[number] = true;
                    order((self.messages[number].0, commit), (reader, part(place)));
                }
            }
        }
        let known = || self.messages.iter().zip(&is_known).filter(|(_, is_known)| **is_known);
        for ((one, first, partition, offset), _) in known() {
            for ((other, second, ..), _) in
                known().filter(|((.., place, later), _)| place == partition && later > offset)
            {
                order((*one, part(*first)), (*other, part(*second)));
            }
        }
        for (one, (_, end)) in self.stamps.iter().enumerate() {
            let transaction = &self.transactions[one];
            for (other, (call, _)) in self.stamps.iter().enumerate() {
                let is_next = one < other && transaction.process == self.transactions[other].process;
                let is_later =
                    beside >= ExtraOrder::Processes && is_next || beside == ExtraOrder::Time && end < call;
                if transaction.outcome == Outcome::Ok && is_later {
                    order((one, commit), (other, begin));
                }
            }
        }
        for over in 0..later.len() {
            let further = later[over];
            later.iter_mut().filter(|events| **events & 1 << over != 0).for_each(|events| *events |= further);
        }
        later.iter().enumerate().all(|(event, events)| events & 1 << event == 0)
    }

    /// Whether a transaction polled between its sends. The check does not distinguish sends before and after
    /// such a poll.
    fn polls_between_sends(&self) -> bool {
        self.transactions.iter().any(|transaction| {
            let is_send = |part: &Part| matches!(part, Part::Send { .. });
            transaction.parts.windows(2).filter(|pair| is_send(&pair[0]) != is_send(&pair[1])).count() > 1
                && is_send(&transaction.parts[0])
        })
    }
}

fn parts() -> impl Strategy<Value = Vec<Part>> {
    let send = (0..PARTITIONS, 0..4_u32).prop_map(|(partition, offset)| Part::Send { partition, offset });
    let poll = proptest::collection::vec(0..8_usize, 1..4).prop_map(Part::Poll);
    proptest::collection::vec(prop_oneof![send, poll], 1..4)
}

fn transactions() -> impl Strategy<Value = Vec<Transaction>> {
    let outcome = prop_oneof![6 => Just(Outcome::Ok), 1 => Just(Outcome::Info), 1 => Just(Outcome::Fail)];
    let transaction = (0..PROCESSES, (0..4_u64, 0..12_u64), outcome, parts());
    let transaction = transaction.prop_map(|(process, times, outcome, parts)| Transaction {
        process,
        times,
        outcome,
        parts,
    });
    proptest::collection::vec(transaction, 2..6)
}

proptest! {
    #![proptest_config(cases(20_000, 20_000))]

    #[test]
    fn cycle_is_found_exactly_when_no_order_exists(transactions in transactions()) {
        let case = Case::new(transactions);
        let impossible = [(ExtraOrder::Nothing, ""), (ExtraOrder::Processes, "-process"), (ExtraOrder::Time, "-realtime")];
        let expected = impossible.into_iter().find(|(beside, _)| !case.has_order(*beside));
        let found = case.found().map(|anomaly| anomaly.kind);
        match (&found, expected) {
            (Some(kind), Some((_, suffix))) => {
                let order = kind.trim_start_matches("G1c").trim_start_matches("G0");
                prop_assert!(order == suffix || case.polls_between_sends(), "{} for {}", kind, suffix);
            }
            (None, Some(_)) => prop_assert!(case.polls_between_sends()),
            (found, None) => prop_assert_eq!(found, &None),
        }
    }
}
