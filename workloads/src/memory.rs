//! An in-memory store as a target for tests, correct or with a known defect. Workloads run against it sequentially: the correct
//! store must pass every check, and every defect must be found.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use history::operation::Pairing;
use history::{Event, EventKind, History, Nanos, NodeId, Process};
use serde_json::{Value, json};

use crate::client::Pending;
use crate::log::{Message, Positions};
use crate::message_queue::Delivery;
use crate::template::Observed;
use crate::{Call, Client, Completion, Feature, Guard, Invocation, Request, Step, Template, Workload};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Defect {
    #[default]
    None,
    /// Loses some acknowledged writes.
    Forgets,
    /// Applies only the first write of some transactions.
    Halves,
    /// Answers some read-only requests from an old state.
    ReadsStale,
}

/// One request in so many is answered wrongly. It is a prime, so that it affects every worker.
const DEFECTIVE_EVERY: u64 = 19;
/// The age of the state that a stale read sees, in writes and membership changes.
const STALE_WRITES: usize = 12;
/// The requests between two membership changes.
const REQUESTS_PER_CHANGE: u64 = 20;

#[derive(Debug, Default)]
pub(crate) struct Store {
    defect: Defect,
    requests: u64,
    data: Data,
    /// The states before each change, for stale reads.
    past: Vec<Data>,
}

#[derive(Debug, Clone, Default)]
struct Data {
    keys: BTreeMap<String, Value>,
    /// Every change of a register, `[revision, value]`.
    changes: BTreeMap<String, Vec<(i64, Option<i64>)>>,
    revision: i64,
    set: BTreeSet<i64>,
    /// The sum of a store that is a counter.
    sum: Option<i64>,
    changes_of_members: u64,
}

impl Data {
    fn holds(&self, Guard { key, expected }: &Guard) -> bool {
        self.keys.get(key).and_then(Value::as_i64) == *expected
    }

    fn step(&mut self, step: &Step) -> Value {
        let held = self.keys.entry(step.key().to_owned()).or_default();
        match step {
            Step::Read { .. } => {}
            Step::Write { key, value } => {
                *held = json!(value);
                self.revision += 1;
                self.changes.entry(key.clone()).or_default().push((self.revision, Some(*value)));
            }
            Step::Append { element, .. } => match held {
                Value::Array(list) => list.push(json!(element)),
                _ => *held = json!([element]),
            },
        }
        step.recorded(held)
    }

    /// Returns the new revision.
    fn write(&mut self, key: String, value: i64) -> Value {
        self.step(&Step::Write { key, value });
        json!(self.revision)
    }

    /// Returns the new sum.
    fn add(&mut self, key: String, number: i64) -> Value {
        let sum = self.keys.entry(key).or_default();
        *sum = json!(sum.as_i64().unwrap_or(0) + number);
        sum.clone()
    }

    fn swap(&mut self, guard: Guard, new: i64) -> Value {
        json!(self.holds(&guard).then(|| self.write(guard.key, new)).is_some())
    }

    fn list(&self, key: &str) -> &[Value] {
        self.keys.get(key).and_then(Value::as_array).map_or(&[], Vec::as_slice)
    }

    /// Returns the offset.
    fn send(&mut self, partition: &str, value: i64) -> Value {
        self.step(&Step::Append { key: partition.to_owned(), element: value });
        json!(self.list(partition).len() - 1)
    }

    fn poll(&self, positions: &Positions) -> Value {
        let messages = |(partition, next): (&String, &usize)| {
            let messages = self.list(partition).iter().enumerate().skip(*next);
            messages.map(|(offset, value)| json!([partition, offset, value])).collect::<Vec<_>>()
        };
        positions.iter().flat_map(messages).collect()
    }

    fn call(&mut self, call: &Call) -> Value {
        match (call.function, call.field) {
            ("read", _) => self.sum.map_or_else(|| json!(self.set), Value::from),
            ("generate", _) => {
                self.revision += 1;
                json!(format!("id-{}", self.revision))
            }
            (_, Some("delta")) => {
                self.sum = self.sum.zip(call.argument.as_i64()).map(|(sum, number)| sum + number);
                Value::Null
            }
            ("echo", _) => call.argument.clone(),
            _ => {
                self.set.extend(call.argument.as_i64());
                Value::Null
            }
        }
    }

    fn answer(&mut self, request: &Request) -> Value {
        match request.clone() {
            Request::Read { key } => self.step(&Step::Read { key })[2].take(),
            Request::Write { key, value } | Request::Grant { key, seconds: value } => {
                done(self.write(key, value))
            }
            Request::Put { key, value } => self.write(key, value),
            Request::Cas { key, expected, new } => self.swap(Guard { key, expected: Some(expected) }, new),
            Request::Create { key, value } => self.swap(Guard { key, expected: None }, value),
            Request::Delete { key } => done(self.keys.remove(&key)),
            Request::Remove { key } if self.keys.contains_key(&key) => {
                self.keys.remove(&key);
                self.revision += 1;
                self.changes.entry(key).or_default().push((self.revision, None));
                json!(self.revision)
            }
            Request::Remove { .. } => json!(false),
            Request::Renew { key, .. } => json!(self.keys.get(&key).is_some_and(Value::is_i64)),
            Request::Transaction { guards, .. } if !guards.iter().all(|guard| self.holds(guard)) => {
                json!(false)
            }
            Request::Transaction { steps, .. } => steps.iter().map(|step| self.step(step)).collect(),
            Request::AppendOnce { key, element, .. } => json!([self.step(&Step::Append { key, element })]),
            Request::Enqueue { key, value } | Request::Publish { key, value } => {
                done(self.step(&Step::Append { key, element: value }))
            }
            Request::Send { partition, value } => self.send(&partition, value),
            Request::Deliver(Delivery { key, acknowledges: false }) => {
                self.list(&key).first().cloned().unwrap_or_default()
            }
            Request::Dequeue { key } | Request::Deliver(Delivery { key, .. }) => {
                let queue = self.keys.get_mut(&key).and_then(Value::as_array_mut);
                let queue = queue.filter(|queue| !queue.is_empty());
                queue.map(|queue| queue.remove(0)).unwrap_or_default()
            }
            // Workers are sequential, so a lock is always free.
            Request::Acquire { key, .. } | Request::Generate { key } => self.add(key, 1),
            Request::Release { .. } => Value::Null,
            Request::Increment { key, number } => done(self.add(key, number)),
            Request::Sum { key } => self.keys.get(&key).cloned().unwrap_or_default(),
            Request::Poll { positions } => self.poll(&positions),
            Request::PollAndSend { positions, messages } => {
                let polled = self.poll(&positions);
                let offsets =
                    messages.into_iter().map(|Message { partition, value }| self.send(&partition, value));
                [polled].into_iter().chain(offsets).collect()
            }
            Request::Call(call) => self.call(&call),
            Request::Add { element } => done(self.set.insert(element)),
            Request::ReadAll => json!(self.set),
            Request::Own { function, .. } => unreachable!("there is no workload with `{function}`"),
            Request::Text { .. } => unreachable!("workloads have numbers"),
            Request::Leader => json!([1, "n1"]),
            Request::Members => {
                let all = ["n1", "n2", "n3"];
                let members = if self.changes_of_members.is_multiple_of(2) { &all[..] } else { &all[..2] };
                json!([self.changes_of_members, members])
            }
            Request::Scan { key } => json!([self.revision, self.keys.get(&key)]),
            Request::Watch { key, after, .. } | Request::TakeChanges { key, after } => {
                let changes = self.changes.get(&key).into_iter().flatten();
                changes.filter(|(revision, _)| *revision > after).map(|change| json!(change)).collect()
            }
        }
    }
}

/// The answer to a request without a result.
fn done<T>(_effect: T) -> Value {
    Value::Null
}

impl Client for Store {
    fn invoke<'a>(&'a mut self, request: &'a Request) -> Pending<'a> {
        self.requests += 1;
        if self.requests.is_multiple_of(REQUESTS_PER_CHANGE) {
            self.remember();
            self.data.changes_of_members += 1;
        }
        let is_defective = self.requests.is_multiple_of(DEFECTIVE_EVERY);
        let answer = match self.defect {
            Defect::ReadsStale if is_defective && request.is_read() => {
                let old = self.past.len().saturating_sub(STALE_WRITES);
                self.past.get(old).cloned().unwrap_or_default().answer(request)
            }
            Defect::Halves if is_defective && !request.is_read() => {
                let answer = self.data.clone().answer(request);
                self.data.answer(&first_half(request));
                answer
            }
            Defect::Forgets if is_defective && !request.is_read() => {
                let answer = self.data.clone().answer(request);
                // The store has no clock, so a lease whose renewal is lost ends at once.
                if let Request::Renew { key, .. } = request {
                    self.data.keys.remove(key);
                }
                answer
            }
            _ => {
                if !request.is_read() {
                    self.remember();
                }
                self.data.answer(request)
            }
        };
        Box::pin(std::future::ready(Completion::Ok(answer)))
    }
}

impl Store {
    pub(crate) fn lose_all(&mut self) {
        self.data = Data { sum: self.data.sum.and(Some(0)), ..Data::default() };
    }

    /// Keeps the present state for stale reads.
    fn remember(&mut self) {
        if self.defect == Defect::ReadsStale {
            self.past.push(self.data.clone());
        }
    }
}

/// A transaction that ends with its first write.
fn first_half(request: &Request) -> Request {
    let mut half = request.clone();
    if let Request::Transaction { steps, .. } = &mut half {
        let first = steps.iter().position(|step| !matches!(step, Step::Read { .. }));
        steps.truncate(first.map_or(0, |first| first + 1));
    }
    if let Request::PollAndSend { messages, .. } = &mut half {
        messages.truncate(1);
    }
    half
}

/// A client whose completions a function decides.
pub(crate) struct Mock<F>(pub(crate) F);

impl<F: FnMut(&Request) -> Completion + Send> Client for Mock<F> {
    fn invoke<'a>(&'a mut self, request: &'a Request) -> Pending<'a> {
        Box::pin(std::future::ready((self.0)(request)))
    }
}

/// The value of a future that is ready at once.
pub(crate) fn now<T>(future: impl Future<Output = T>) -> T {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(value) => value,
        Poll::Pending => panic!("the in-memory store never waits"),
    }
}

/// The history of sequential workers, and of the final phase of one node, on a store that offers these features.
pub(crate) fn run(
    workload: &dyn Workload,
    defect: Defect,
    offers: &[Feature],
    workers: u32,
    templates_each: u64,
) -> History {
    run_with(workload, defect, offers, workers, &Vec::from_iter(0..templates_each), |_, _, _| {})
}

/// The same with the templates of these numbers. `before` gets the position and the time of each template.
pub(crate) fn run_with(
    workload: &dyn Workload,
    defect: Defect,
    offers: &[Feature],
    workers: u32,
    numbers: &[u64],
    mut before: impl FnMut(usize, Nanos, &mut Store),
) -> History {
    let sum = workload.name().ends_with("-counter").then_some(0);
    let mut store = Store { defect, data: Data { sum, ..Data::default() }, ..Store::default() };
    let mut pairing = Pairing::default();
    let mut observed: Vec<Observed> = (0..=workers).map(|_| Observed::default()).collect();
    let opening = workload.opening_templates().into_iter().map(|template| (workers, template, false));
    let load = turns(workers, numbers.len() as u64)
        .map(|(worker, turn)| (worker, workload.template(1, worker, workers, numbers[turn as usize]), false));
    let load = Vec::from_iter(load);

    let mut end = workload.final_templates(numbers.last().map_or(0, |last| last + 1));
    if workload.properties().reads_back {
        let keys = load.iter().flat_map(|(_, template, _)| template.keys());
        end = keys.map(|key| Request::Read { key: key.to_owned() }.into()).collect();
    }
    let end = end.into_iter().map(|template| (workers, template, true));
    let mut index = 0;
    let mut processes: Vec<u32> = (0..=workers).collect();
    for (position, (worker, template, is_final)) in opening.chain(load).chain(end).enumerate() {
        before(position, Nanos(index), &mut store);
        let (process, observed) = (&mut processes[worker as usize], &mut observed[worker as usize]);
        let mut release = None;
        loop {
            let invocation = release.take().unwrap_or_else(|| observed.resolve(&template).unwrap());
            let invocation = invocation.for_target(offers);
            let completion = now(invocation.perform(&mut store));
            observed.learn(&invocation, &completion);
            for event in [invocation.invoked(), invocation.completed(&completion)] {
                let (time, process_id, node) = (Nanos(index), Process(*process), Some(NodeId::numbered(1)));
                let event = Event { index, time, process: process_id, node, is_final, ..event };
                // A process whose operation has an unknown outcome is never used again.
                *process += if event.kind == EventKind::Info { workers + 1 } else { 0 };
                pairing.push(event).expect("a legal history");
                index += 1;
            }
            release = invocation.release(&completion).map(|held| held.1);
            if release.is_none() && !(is_final && observed.may_have_more()) {
                break;
            }
        }
    }
    pairing.finish(None)
}

/// The operation of a worker that has observed nothing.
pub(crate) fn invocation(template: &Template) -> Invocation {
    Observed::default().resolve(template).unwrap()
}

/// The same for an operation that is a single request.
pub(crate) fn request(template: Template) -> Request {
    let Invocation::Request(request) = invocation(&template) else { panic!("{template:?}") };
    request
}

pub(crate) fn perform(store: &mut Store, template: &Template) -> Completion {
    now(invocation(template).perform(store))
}

/// Each worker with the number of each of its templates, in turns.
pub(crate) fn turns(workers: u32, templates_each: u64) -> impl Iterator<Item = (u32, u64)> {
    (0..templates_each).flat_map(move |i| (0..workers).map(move |worker| (worker, i)))
}

/// The first requests of each of ten workers, in turns.
pub(crate) fn requests(workload: &dyn Workload, each: u64) -> impl Iterator<Item = Request> {
    turns(10, each).map(|(worker, i)| request(workload.template(1, worker, 10, i)))
}

/// Asserts that transactions write unique values. Returns their number, and how many go to a key that their transaction has written.
pub(crate) fn written(workload: &dyn Workload) -> (usize, u32) {
    let (mut seen, mut twice) = (BTreeSet::new(), 0);
    for request in requests(workload, 300) {
        let mut keys = BTreeSet::new();
        for step in request.argument().as_array().unwrap().iter().filter(|step| step[0] != "r") {
            assert!(seen.insert(step[2].as_i64()), "{step} is not unique");
            twice += u32::from(!keys.insert(step[1].to_string()));
        }
    }
    (seen.len(), twice)
}
