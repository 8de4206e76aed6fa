//! Operations that a target does not offer by itself: read some keys atomically, decide, and write if the keys have not changed.
//!
//! Users of key-value stores build counters, locks and queues in this way, so this tests the store as they use it. An update is
//! atomic by the target's own guarded transactions: it depends only on the values that it read, and the guards expect these
//! values when it writes. If a concurrent update came first, nothing is written, and the update starts over.

use history::Declined;
use serde_json::Value;

use crate::client::ask;
use crate::{Client, Completion, Feature, Guard, Request, Step, unique_ids};

/// How often an update starts over before it fails.
const ATTEMPTS: u32 = 8;

/// An operation that reads, decides and writes.
#[derive(Debug, Clone)]
pub struct Update {
    /// The function, as recorded.
    pub function: &'static str,
    /// The object, as recorded, where there are several.
    pub key: Option<String>,
    /// The argument, as recorded.
    pub argument: Value,
    /// The keys that it reads; none if it overwrites unconditionally.
    pub reads: Vec<String>,
    /// The decision, given the values of these keys. Pure.
    pub decide: Decide,
}

pub(crate) type Decide = fn(&Update, &[Option<i64>]) -> Decision;

/// What an update does after its reads.
pub enum Decision {
    /// Changes nothing; the result is this.
    Observe(Value),
    /// Fails without effect, for this reason.
    Refuse(&'static str),
    /// Executes these steps; the result is this.
    Change(Vec<Step>, Value),
    /// Executes these steps; the result is that of the first.
    Take(Vec<Step>),
}

impl Update {
    /// The features that every update needs.
    pub const FEATURES: [Feature; 3] = [Feature::Registers, Feature::Transactions, Feature::Guards];

    /// An update of an object that reads the key of the same name.
    pub(crate) fn of(function: &'static str, key: String, argument: Value, decide: Decide) -> Self {
        Self { function, reads: vec![key.clone()], key: Some(key), argument, decide }
    }

    /// Its argument, if the workload has made that a number.
    pub(crate) fn number(&self) -> i64 {
        self.argument.as_i64().expect("invariant: the argument is a number")
    }

    /// The name of its object; empty where there is only one.
    pub(crate) fn object(&self) -> &str {
        self.key.as_deref().unwrap_or_default()
    }

    /// The same operation as a single request, if there is one.
    pub(crate) fn native(&self) -> Option<Request> {
        if self.function == "generate" {
            return Some(unique_ids::native());
        }

        let key = self.key.clone()?;
        match self.function {
            "add" => Some(Request::Increment { key, number: self.argument.as_i64()? }),
            "read" => Some(Request::Sum { key }),
            "enqueue" => Some(Request::Enqueue { key, value: self.argument.as_i64()? }),
            "dequeue" => Some(Request::Dequeue { key }),
            "publish" => Some(Request::Publish { key, value: self.argument.as_i64()? }),
            _ => None,
        }
    }

    pub(crate) async fn perform(&self, client: &mut dyn Client) -> Result<Value, Completion> {
        let (mut before, mut has_competitor) = (None, false);
        for _ in 0..ATTEMPTS {
            let found = match &self.reads[..] {
                [] => Vec::new(),
                // A single key is read by an ordinary read, with the read consistency of the run.
                [key] => vec![ask(client, Request::Read { key: key.clone() }).await?.as_i64()],
                keys => {
                    let steps = ask(client, Request::read_together(keys)).await?;
                    (0..keys.len()).map(|step| steps[step][2].as_i64()).collect()
                }
            };
            has_competitor |= before.replace(found.clone()).is_some_and(|before| before != found);
            let (steps, result) = match (self.decide)(self, &found) {
                Decision::Observe(value) => return Ok(value),
                Decision::Refuse(why) => return Err(Completion::Fail(Declined(why).to_string())),
                Decision::Change(steps, result) => (steps, Some(result)),
                Decision::Take(steps) => (steps, None),
            };
            let guards = self.reads.iter().cloned().zip(found).map(|(key, expected)| Guard { key, expected });
            let done = ask(client, Request::Transaction { guards: guards.collect(), steps }).await?;
            if done != false {
                return Ok(result.unwrap_or_else(|| done[0][2].clone()));
            }
        }
        Err(Completion::Fail(match has_competitor {
            true => Declined(&format!("concurrent updates came first {ATTEMPTS} times")).to_string(),
            false => format!("its guards failed {ATTEMPTS} times, although no read showed a change"),
        }))
    }
}

#[cfg(test)]
mod tests {
    use history::EventKind;
    use serde_json::json;

    use super::*;
    use crate::Invocation;
    use crate::memory::{Mock, Store, now};
    use crate::outcome::{Exchange, completion};

    fn increment(update: &Update, found: &[Option<i64>]) -> Decision {
        let next = found[0].unwrap_or(0) + 1;
        let write = Step::Write { key: update.reads[0].clone(), value: next };
        Decision::Change(vec![write], json!(next))
    }

    fn update() -> Update {
        Update::of("next", "k".into(), Value::Null, increment)
    }

    /// The result of an update before which a concurrent one comes first, so many times.
    fn contended(store: &mut Store, mut others: u32) -> Result<Value, Completion> {
        let mut client = Mock(|request: &Request| {
            if !request.is_read() && others > 0 {
                others -= 1;
                now(store.invoke(&Request::Write { key: "k".into(), value: i64::from(others) + 10 }));
            }
            now(store.invoke(request))
        });
        now(update().perform(&mut client))
    }

    #[test]
    fn update_starts_over_after_a_concurrent_update() {
        assert_eq!(contended(&mut Store::default(), 2), Ok(json!(11)));
    }

    #[test]
    fn update_that_never_succeeds_has_no_effect() {
        let mut store = Store::default();
        let result = contended(&mut store, ATTEMPTS);
        assert!(matches!(result, Err(Completion::Fail(why)) if Declined::parse(&why).is_some()));
        assert_eq!(now(store.invoke(&Request::Read { key: "k".into() })), Completion::Ok(json!(10)));
    }

    #[test]
    fn store_that_rejects_every_guard_is_to_blame() {
        let answer =
            |request: &Request| Completion::Ok(if request.is_read() { json!(1) } else { json!(false) });
        let result = now(update().perform(&mut Mock(answer)));
        assert!(matches!(result, Err(Completion::Fail(why)) if Declined::parse(&why).is_none()));
    }

    #[test]
    fn outcome_is_unknown_only_if_the_write_was_not_answered() {
        let outcome = |update: Update, loses_reads| {
            let mut client = Mock(|request: &Request| match request.is_read() == loses_reads {
                true => completion(request.is_read(), Exchange::NoAnswer("timeout".into())),
                false => now(Store::default().invoke(request)),
            });
            let invocation = Invocation::Update(update);
            invocation.completed(&now(invocation.perform(&mut client))).kind
        };
        assert_eq!(outcome(update(), true), EventKind::Fail);
        assert_eq!(outcome(update(), false), EventKind::Info);
        let refused = Update { decide: |_, _| Decision::Refuse("not held"), ..update() };
        assert_eq!(outcome(refused, false), EventKind::Fail);
    }
}
