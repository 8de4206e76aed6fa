//! Histories of a correct simulated log are valid with any behaviour of the clients, and those of a faulty log
//! are not. Transactions overlap: their messages are interleaved, and consumers wait for the end of a transaction.

use history::Outcome;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;
use crate::CheckOutcome;
use crate::rows::Rows;
use crate::simulation::cases;

const PARTITIONS: usize = 2;
const CLIENTS: usize = 3;

/// The content of an offset.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Slot {
    /// A message of the open transaction of a client.
    Open(usize, u64),
    Committed(u64),
    /// An aborted message, or a transaction marker.
    Nothing,
}

#[derive(Default)]
struct Simulation {
    rows: Rows,
    partitions: [Vec<Slot>; PARTITIONS],
    clients: [Client; CLIENTS],
    /// Whether consumers begin at the end instead of the first message.
    begins_at_end: bool,
    now: u64,
    processes: u32,
    messages: u64,
}

/// A client with its open transaction.
#[derive(Default)]
struct Client {
    process: Option<u32>,
    /// Whether it shares its partitions; `None` while it has none.
    is_shared: Option<bool>,
    positions: [usize; PARTITIONS],
    /// The invocation of the transaction, and the positions at that time.
    begin: Option<(u64, [usize; PARTITIONS])>,
    input: Vec<Value>,
    output: Vec<Value>,
}

/// The random numbers of one step.
type Draw = (u8, u8, u8);

impl Simulation {
    fn run(draws: &[Draw]) -> Self {
        let mut simulation = Self { begins_at_end: draws[0].2 < 128, ..Self::default() };
        draws.iter().for_each(|draw| simulation.step(*draw));
        simulation
    }

    fn step(&mut self, (who, what, amount): Draw) {
        self.now += 10;
        let who = usize::from(who) % CLIENTS;
        let client = &mut self.clients[who];
        match what % 16 {
            6..11 if client.is_shared.is_some() => {
                if client.is_shared == Some(true) && amount % 8 == 3 {
                    // The partitions were at another consumer.
                    client.positions = [usize::from(amount) / 16; PARTITIONS];
                }
                self.poll(who, usize::from(amount) % 4);
            }
            6..11 if client.begin.is_none() => self.assign(who, amount % 2 == 0),
            0..11 => self.send(who, usize::from(amount) % PARTITIONS, amount < 200),
            11 => self.end(who, Outcome::Fail, false),
            12 => self.end(who, Outcome::Info, amount % 2 == 0),
            _ => self.end(who, Outcome::Ok, true),
        }
    }

    /// The end of a partition for consumers: the first message of an open transaction.
    fn stable_end(&self, partition: usize) -> usize {
        self.partitions[partition].iter().take_while(|slot| !matches!(slot, Slot::Open(..))).count()
    }

    fn process(&mut self, who: usize) -> u32 {
        *self.clients[who].process.get_or_insert_with(|| {
            self.processes += 1;
            self.processes
        })
    }

    fn assign(&mut self, who: usize, is_shared: bool) {
        let positions = [0, 1].map(|at| if self.begins_at_end { self.stable_end(at) } else { 0 });
        let f = if is_shared { "subscribe" } else { "assign" };
        let process = self.process(who);
        self.rows.push(process, (f, json!([0, 1])), (Outcome::Ok, Value::Null), (self.now, self.now));
        (self.clients[who].is_shared, self.clients[who].positions) = (Some(is_shared), positions);
    }

    /// Adds a part to the transaction of a client.
    fn add(&mut self, who: usize, input: Value, output: Value) {
        let (call, client) = (self.now, &mut self.clients[who]);
        client.begin.get_or_insert((call, client.positions));
        client.input.push(input);
        client.output.push(output);
    }

    fn send(&mut self, who: usize, partition: usize, returns_offset: bool) {
        self.messages += 1;
        let offset = if returns_offset { json!(self.partitions[partition].len()) } else { Value::Null };
        self.add(who, json!(["send", partition, self.messages]), offset);
        self.partitions[partition].push(Slot::Open(who, self.messages));
    }

    fn poll(&mut self, who: usize, most: usize) {
        let (mut polled, mut positions) = (Vec::new(), self.clients[who].positions);
        for (partition, position) in positions.iter_mut().enumerate() {
            let offsets = *position..self.stable_end(partition);
            let committed = offsets.filter_map(|offset| match self.partitions[partition][offset] {
                Slot::Committed(message) => Some((offset, message)),
                _ => None,
            });
            for (offset, message) in committed.take(most) {
                polled.push(json!([partition, offset, message]));
                *position = offset + 1;
            }
        }
        self.add(who, json!(["poll"]), Value::Array(polled));
        self.clients[who].positions = positions;
    }

    /// Ends the transaction of a client, if there is one.
    fn end(&mut self, who: usize, outcome: Outcome, is_committed: bool) {
        let process = self.process(who);
        let client = &mut self.clients[who];
        let Some((invoked, positions)) = client.begin.take() else { return };
        let (input, mut output) = (std::mem::take(&mut client.input), std::mem::take(&mut client.output));
        match outcome {
            Outcome::Ok => {}
            Outcome::Fail => client.positions = positions,
            Outcome::Info => *client = Client::default(),
        }
        for partition in &mut self.partitions {
            for slot in partition.iter_mut() {
                match *slot {
                    Slot::Open(owner, message) if owner == who => {
                        *slot = if is_committed { Slot::Committed(message) } else { Slot::Nothing };
                    }
                    _ => {}
                }
            }
            partition.push(Slot::Nothing);
        }
        let is_poll = input == [json!(["poll"])];
        let output = if is_poll { output.remove(0) } else { Value::Array(output) };
        let call = if is_poll { ("poll", Value::Null) } else { ("txn", Value::Array(input)) };
        self.rows.push(process, call, (outcome, Value::Null), (invoked, self.now));
        if outcome != Outcome::Fail {
            // A producer can get offsets before the outcome is unknown.
            self.rows.last().output = output;
        }
    }

    fn judge_without_final_phase(&self) -> CheckOutcome {
        log(&self.rows.history(), &Budget::default()).unwrap().result.outcome
    }

    /// Runs the final phase and checks the history.
    fn judge(mut self) -> Finding {
        (0..CLIENTS).for_each(|who| self.end(who, Outcome::Fail, false));
        let before = self.rows.operations.len();
        self.now += 10;
        (self.clients[0], self.begins_at_end) = (Client::default(), false);
        self.assign(0, false);
        for most in [5, usize::MAX, 1] {
            self.now += 10;
            self.poll(0, most);
            self.end(0, Outcome::Ok, true);
        }
        self.rows.operations[before..].iter_mut().for_each(|row| row.is_final = true);
        log(&self.rows.history(), &Budget::default()).unwrap()
    }

    /// The slot of an acknowledged message.
    fn acknowledged(&mut self) -> Option<(usize, &mut Slot)> {
        let done = self.rows.operations.iter().filter(|row| row.outcome == Outcome::Ok && row.f == "txn");
        let sent = done.flat_map(|row| row.input.as_array().unwrap()).find(|part| part[0] == "send")?;
        let (partition, message) = (sent[1].as_u64()? as usize, sent[2].as_u64()?);
        let mut slots = self.partitions[partition].iter_mut();
        Some((partition, slots.find(|slot| **slot == Slot::Committed(message))?))
    }
}

fn draws() -> impl Strategy<Value = Vec<Draw>> {
    proptest::collection::vec(any::<Draw>(), 1..120)
}

proptest! {
    #![proptest_config(cases(2000, 2000))]

    #[test]
    fn history_of_a_correct_log_is_valid(draws in draws()) {
        let simulation = Simulation::run(&draws);
        prop_assert_ne!(simulation.judge_without_final_phase(), CheckOutcome::Violation, "{:?}", simulation.rows);
        let finding = simulation.judge();
        prop_assert_eq!(finding.result.outcome, CheckOutcome::Valid, "{:?}", finding);
    }

    #[test]
    fn lost_acknowledged_message_is_a_violation(draws in draws()) {
        let mut simulation = Simulation::run(&draws);
        if let Some((_, slot)) = simulation.acknowledged() {
            *slot = Slot::Nothing;
            let kinds = simulation.judge().kinds();
            prop_assert!(kinds.split(", ").any(|kind| kind == "lost-write" || kind == "unseen"), "{:?}", kinds);
        }
    }

    #[test]
    fn repeated_message_is_a_violation(draws in draws()) {
        let mut simulation = Simulation::run(&draws);
        if let Some((partition, slot)) = simulation.acknowledged() {
            let message = *slot;
            simulation.partitions[partition].push(message);
            prop_assert_eq!(simulation.judge().kinds(), "duplicate");
        }
    }
}
