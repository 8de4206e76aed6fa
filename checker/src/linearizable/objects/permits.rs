//! Locks and semaphores with known holders as recorded objects: `acquire` and `release`.

use history::{Nanos, Operation, Operations, Outcome, Process};
use rustc_hash::FxHashMap;
use serde_json::Value;

use super::super::check;
use super::super::noun::Noun;
use super::super::object::{CallOf, Case, Contrast, Object, Shortcut, ShortcutOf};
use super::mutex::{self, MutexObject};
use super::{Parsed, Row};
use crate::meter::{Meter, Poller};
use crate::model::permits::{ANYONE, Client};
use crate::model::{Effect, Model, MutexOp, MutexRet, Permits, PermitsOp};
use crate::monotonicity::{Numbered, nonmonotonic_pairs};
use crate::{Budget, CheckError, Finding};

/// The most states to try when nothing is known about earlier operations.
const MOST_STARTS: u32 = 16;

/// The clients of a history. A process is a client of its own, unless results name the same client for several processes.
#[derive(Debug)]
pub(crate) struct Clients {
    numbers: FxHashMap<Process, Client>,
    /// By number. The first one is unknown.
    all: Vec<KnownClient>,
}

#[derive(Debug, Default)]
struct KnownClient {
    name: String,
    is_named: bool,
    begin: Nanos,
    /// When its process ended with an operation of unknown outcome.
    crash: Option<Nanos>,
}

impl Clients {
    pub(crate) fn of(operations: &Operations) -> Self {
        let name = |row: Operation| Some((row.process, row.output.get("client")?.clone()));
        let names: FxHashMap<Process, Value> = operations.iter().filter_map(name).collect();
        let unknown = KnownClient { crash: Some(Nanos(0)), ..KnownClient::default() };
        let mut clients = Self { numbers: FxHashMap::default(), all: vec![unknown] };
        let mut named: FxHashMap<&Value, Client> = FxHashMap::default();
        for at in (0..operations.len()).filter(|at| operations.outcome(*at) != Outcome::Fail) {
            let process = operations.process(at);
            let next = clients.all.len() as Client;
            let name = names.get(&process);
            let number = *clients.numbers.entry(process).or_insert_with(|| match name {
                Some(name) => *named.entry(name).or_insert(next),
                None => next,
            });
            if number == next {
                let (is_named, begin) = (name.is_some(), operations.call(at));
                let shown = |name: &Value| name.as_str().map_or_else(|| name.to_string(), str::to_owned);
                let name = name.map_or_else(|| format!("process {process}"), shown);
                clients.all.push(KnownClient { name, is_named, begin, crash: None });
            }
            if operations.outcome(at) == Outcome::Info {
                clients.all[number as usize].crash = operations.ret(at).or(Some(operations.call(at)));
            }
        }
        clients
    }

    fn number(&self, process: Process) -> Client {
        self.numbers.get(&process).copied().unwrap_or(ANYONE)
    }

    /// Whether results name every client.
    pub(crate) fn are_named(&self) -> bool {
        self.all[1..].iter().all(|client| client.is_named)
    }

    /// Whether two clients may be the same: a test can go on with the client of a process that crashed.
    fn may_be_same(&self, one: Client, other: Client) -> bool {
        let [one, other] = [one, other].map(|client| &self.all[client as usize]);
        let follows =
            |first: &KnownClient, next: &KnownClient| first.crash.is_some_and(|crash| crash <= next.begin);
        one.is_named != other.is_named || !one.is_named && (follows(one, other) || follows(other, one))
    }
}

/// A lock or semaphore per key, which is free in the beginning. A refused operation returns `false`.
#[derive(Debug)]
pub(crate) struct PermitsObject<'a> {
    pub(crate) free: Permits,
    pub(crate) clients: &'a Clients,
    /// Whether clients that may be the same count as the same, and the permits of a semaphore belong to all clients.
    pub(crate) is_lenient: bool,
}

impl PermitsObject<'_> {
    pub(crate) fn check(&self, operations: &Operations, budget: &Budget) -> Result<Finding, CheckError> {
        check(self, None, operations, budget, Meter::start(budget))
    }
}

impl Object for PermitsObject<'_> {
    type State = Permits;
    type Op = PermitsOp;
    type Ret = MutexRet;

    fn initial(&self) -> Permits {
        self.free.clone()
    }

    fn step(&self, state: &Permits, op: &PermitsOp, ret: Option<&MutexRet>) -> Option<Permits> {
        let is_lenient = self.is_lenient && !state.is_shared && ret != Some(&MutexRet::Refused);
        match state.held[..] {
            [(holder, times)] if is_lenient && self.clients.may_be_same(holder, op.client) => {
                // A process that did not crash says most about its client, because no other one follows it.
                let is_last = self.clients.all[holder as usize].crash.is_none();
                let client = if is_last { holder } else { op.client };
                let state = Permits { held: vec![(client, times)], ..state.clone() };
                Model::step(&state, &PermitsOp { client, ..*op }, ret)
            }
            _ => Model::step(state, op, ret),
        }
    }

    fn effect(&self, op: &PermitsOp, ret: Option<&MutexRet>) -> Effect {
        Permits::effect(op, ret)
    }

    fn parse(&self, row: &Row) -> Parsed<Self> {
        let (op, is_semaphore) = (mutex::op(row)?, self.free.is_shared);
        let [input, output] = [row.input, row.output].map(|id| row.values.get(id).unwrap_or_default());
        if is_semaphore && input.is_number() {
            row.takes((input == 1).then_some(()), "one permit")?;
        }
        let ret = match op {
            _ if output == false => MutexRet::Refused,
            MutexOp::Release => MutexRet::Released,
            MutexOp::Acquire if is_semaphore => MutexRet::Acquired(None),
            MutexOp::Acquire => MutexRet::Acquired(row.observes(token(&output, &input), TOKEN)?),
        };
        let own = self.clients.number(row.operations.process(row.at));
        let client = if self.is_lenient && is_semaphore { ANYONE } else { own };
        Ok((PermitsOp { client, op }, Ok(ret)))
    }

    /// Tokens that shrink are a violation, whichever client holds the lock.
    fn shortcut(&self, calls: &[CallOf<Self>], _poller: &mut Poller<'_>) -> Option<ShortcutOf<Self>> {
        let token = |call: &CallOf<Self>| match call.ret {
            Some(MutexRet::Acquired(Some(token))) if call.is_certain() => {
                let (number, at) = (i64::try_from(token).ok()?, call.position as usize);
                Some(Numbered { number, begin: call.start, end: call.end()?, at })
            }
            _ => None,
        };
        let mut tokens: Vec<Numbered> = calls.iter().filter_map(token).collect();
        let mut proof = None;
        nonmonotonic_pairs(&mut tokens, |earlier, later| {
            proof.get_or_insert([earlier, later].map(|call| call.at as u32));
        });
        proof.map(|positions| Shortcut::illegal(calls, &positions))
    }

    /// Any number of permits of unknown clients. A lock that is held more often than it is released stays held.
    fn any_start(&self, calls: &[CallOf<Self>]) -> Vec<Permits> {
        let releases = calls.iter().filter(|call| call.op.op == MutexOp::Release).count() as u32;
        let most = if self.free.is_shared { self.free.limit } else { self.free.limit.min(releases + 1) };
        let held = |permits| if permits == 0 { Vec::new() } else { vec![(ANYONE, permits)] };
        let starts = (0..=most).map(|permits| Permits { held: held(permits), ..self.free.clone() });
        if most < MOST_STARTS { starts.collect() } else { Vec::new() }
    }

    fn noun(&self) -> Noun {
        Noun::Other(if self.free.is_shared { "semaphore" } else { "lock" })
    }

    fn show_states(&self, states: &[Permits]) -> String {
        let show = |state: &Permits| {
            let known = state.held.iter().filter(|(client, _)| *client != ANYONE);
            let holders: Vec<&str> =
                known.map(|(client, _)| self.clients.all[*client as usize].name.as_str()).collect();
            let by = if holders.is_empty() { "" } else { " by " };
            match state.total() {
                0 => "free".to_owned(),
                1 => format!("held{by}{}", holders.join(" and ")),
                times => format!("held {times} times{by}{}", holders.join(" and ")),
            }
        };
        let mut shown: Vec<String> = states.iter().map(show).collect();
        shown.dedup();
        let token = states.iter().map(|state| state.token).max().filter(|token| *token > 0);
        let after = token.map_or_else(String::new, |token| format!(" (last token {token})"));
        format!("was {}{after}", shown.join(" or "))
    }

    fn contrast(&self, case: &Case<'_, Self>, contrast: &mut Contrast) {
        let (PermitsOp { client, op }, ret) = (case.failing.op, case.failing.ret);
        mutex::describe(op, ret, case.states.iter().all(|state| state.total() > 0), contrast);
        let client = &self.clients.all[client as usize];
        if client.is_named {
            contrast.result += &format!(" by {}", client.name);
        }
    }

    fn show_call(&self, call: &CallOf<Self>) -> String {
        let client = &self.clients.all[call.op.client as usize];
        let name = if client.is_named { format!(" ({})", client.name) } else { String::new() };
        format!("{}{name}", MutexObject.show_call(&call.with(call.op.op, call.ret)))
    }
}

const TOKEN: &str =
    "a fencing token (a positive integer), null, false (it was refused), or a map with `fence`";

/// The fencing token of a result, if it has one; `None` if the result is malformed. Jepsen's clients repeat the argument when there is
/// no result. Tokens that do not fit into an `i64` are not compared.
fn token(output: &Value, input: &Value) -> Option<Option<u64>> {
    match output {
        Value::Object(map) => match map.get("fence") {
            Some(fence) if *fence != 0 => token(fence, input),
            _ => Some(None),
        },
        Value::Null | Value::Bool(true) => Some(None),
        Value::String(_) if output == input => Some(None),
        _ => output.as_u64().filter(|token| *token > 0).map(|token| output.is_i64().then_some(token)),
    }
}
