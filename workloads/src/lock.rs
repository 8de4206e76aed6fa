//! Locks with fencing tokens: each acquisition returns a larger token than the one before; linearizability per lock.
//!
//! Both operations are [`Update`]s, guarded transactions. An acquisition writes a unique number into the lock, and a release
//! expects that number. There are no leases: they would need clocks. If the outcome of an acquisition is unknown, the next
//! process of the same worker releases the lock. If it takes effect even later, the lock stays held, and the window of keys moves
//! on.

use checker::{Claim, Spec};
use serde_json::{Value, json};

use crate::evidence::LOCK_CONTENDED;
use crate::generator::unique;
use crate::keys::{Distribution, Keys};
use crate::old_data::Stored;
use crate::{Decision, Properties, Rng, Simple, Step, Template, Update};

const KEYS: Keys = Keys { prefix: "m", busy: 4, templates_each: 12, distribution: Distribution::Uniform };
/// The value of a free lock in place of its holder.
const FREE: i64 = 0;

pub(crate) const LOCK: Simple = Simple {
    properties: || Properties {
        name: "lock",
        description: "acquire locks with fencing tokens and release them, with guarded transactions; linearizability per lock",
        details: "Each acquisition must return a larger token than the one before. The locks never expire. \
                  If the system has locks itself, this name means `exclusive-lock`.",
        needs: &Update::FEATURES,
        default_rate: 250.0,
        sequence: Some(2),
        claim: Some(Claim::Linearizable),
        spec: Some(Spec::Mutex),
        functions: &[("acquire", 30), ("release", 15)],
        evidence: &[LOCK_CONTENDED],
        readers: &["acquire"],
        writers: &["acquire", "release"],
        overlaps: 20,
        stored: Stored::Nothing,
        ..Properties::default()
    },
    template,
    final_templates: |used| KEYS.used(used).map(|key| acquire(key, i64::from(u32::MAX))).collect(),
};

/// Every second operation releases what the one before acquired.
fn template(seed: u64, worker: u32, workers: u32, i: u64) -> Template {
    let turn = i / 2;
    let key = KEYS.name(KEYS.draw(&mut Rng::of(seed, worker, turn), 2 * turn));
    let holder = unique(worker, workers, turn);
    if i.is_multiple_of(2) { acquire(key, holder) } else { release(key, holder) }
}

fn acquire(key: String, holder: i64) -> Template {
    let reads = vec![key.clone(), token(&key)];
    Update { function: "acquire", reads, key: Some(key), argument: json!(holder), decide: take }.into()
}

fn release(key: String, holder: i64) -> Template {
    Update::of("release", key, json!(holder), release_if_held).into()
}

/// The key of the last token.
fn token(lock: &str) -> String {
    format!("{lock}.token")
}

fn take(update: &Update, found: &[Option<i64>]) -> Decision {
    let (holder, token_before) = (found[0].unwrap_or(FREE), found[1].unwrap_or(0));
    if holder != FREE {
        return Decision::Observe(json!(false));
    }
    let token = Step::Write { key: token(update.object()), value: token_before + 1 };
    Decision::Change(vec![hold(update, update.number()), token], json!(token_before + 1))
}

fn release_if_held(update: &Update, found: &[Option<i64>]) -> Decision {
    if found[0] != Some(update.number()) {
        return Decision::Refuse("not held: it was not acquired");
    }
    Decision::Change(vec![hold(update, FREE)], Value::Null)
}

fn hold(update: &Update, holder: i64) -> Step {
    Step::Write { key: update.object().to_owned(), value: holder }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Completion;
    use crate::memory::{Store, perform};

    #[test]
    fn only_the_holder_releases_a_lock_and_refusals_use_no_token() {
        let (mut store, key) = (Store::default(), || "m0".to_owned());
        let not_held = Completion::Fail("declined: not held: it was not acquired".into());
        for (template, expected) in [
            (release(key(), 1), not_held.clone()),
            (acquire(key(), 1), Completion::Ok(json!(1))),
            (release(key(), 2), not_held.clone()),
            (acquire(key(), 2), Completion::Ok(json!(false))),
            (release(key(), 1), Completion::Ok(Value::Null)),
            (release(key(), 1), not_held),
            (acquire(key(), 2), Completion::Ok(json!(2))),
        ] {
            assert_eq!(perform(&mut store, &template), expected, "{template:?}");
        }
    }
}
