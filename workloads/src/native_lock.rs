//! The locks of a system itself: a client acquires one, holds it for a while, and releases it.
//!
//! A lock with a lease or a session is lost by design when its holder is cut off, and fencing tokens exist for that case. So exclusion
//! and tokens are separate promises, and each combination is a workload.

use std::time::Duration;

use checker::{LockPromises, promised_lock};

use crate::evidence::LOCK_CONTENDED;
use crate::generator::unique;
use crate::keys::{Distribution, Keys};
use crate::old_data::Stored;
use crate::{Feature, Properties, Request, Rng, Simple, Template, Workload};

/// A lock stays held if the outcome of its acquisition is unknown, until the window moves on. Each lock blocks one worker.
pub(crate) const KEYS: Keys =
    Keys { prefix: "lock", busy: 2, templates_each: 60, distribution: Distribution::Uniform };
/// The longest hold outlasts short leases, and the election of a leader.
const LONGEST_HOLD_MS: f64 = 4000.0;

pub(crate) const EXCLUSIVE_LOCK: Simple = Simple {
    properties: || Properties {
        name: "exclusive-lock",
        description: "acquire the system's own locks, hold them and release them; one holder at a time",
        details: "A client holds a lock from the response to `acquire` until it sends `release`, for up to \
                  4 s. A lock with a lease does not keep that promise under faults. For a client that offers \
                  locks, `--workload lock` means this workload, or `fenced-lock` if the description has the \
                  `claim` of `fencing-tokens`.",
        needs: &[Feature::Locks],
        default_rate: 100.0,
        checks: &[|history, budget| {
            promised_lock(LockPromises { is_exclusive: true, has_fencing_tokens: false }, history, budget)
        }],
        functions: &[("acquire", 20)],
        evidence: &[LOCK_CONTENDED],
        readers: &["acquire"],
        writers: &["acquire"],
        stored: Stored::Nothing,
        ..Properties::default()
    },
    template,
    final_templates: |used| {
        let unused = KEYS.name(used / KEYS.templates_each + KEYS.busy);
        vec![Request::Acquire { key: unused, holder: i64::from(u32::MAX), hold: Duration::ZERO }.into()]
    },
};

pub(crate) const FENCED_LOCK: Simple = Simple {
    properties: || Properties {
        name: "fenced-lock",
        description: "as exclusive-lock; each holder also gets a larger fencing token than the one before",
        details: "`acquire` has to return the token. Each lock has tokens of its own.",
        checks: &[|history, budget| {
            promised_lock(LockPromises { is_exclusive: true, has_fencing_tokens: true }, history, budget)
        }],
        ..EXCLUSIVE_LOCK.properties()
    },
    ..EXCLUSIVE_LOCK
};

pub(crate) const FENCING_TOKENS: Simple = Simple {
    properties: || Properties {
        name: "fencing-tokens",
        description: "as fenced-lock, but a holder may lose its lock; only the tokens must grow",
        details: "It suits locks with a lease, whose users protect their data with the tokens.",
        checks: &[|history, budget| {
            promised_lock(LockPromises { is_exclusive: false, has_fencing_tokens: true }, history, budget)
        }],
        ..EXCLUSIVE_LOCK.properties()
    },
    ..EXCLUSIVE_LOCK
};

/// Locks of which nothing is promised can still crash a node or block other requests. This is only a part of `mixed`.
pub(crate) const UNPROMISED_LOCK: Simple = Simple {
    properties: || Properties { name: "lock", checks: &[], evidence: &[], ..EXCLUSIVE_LOCK.properties() },
    ..EXCLUSIVE_LOCK
};

fn template(seed: u64, worker: u32, workers: u32, i: u64) -> Template {
    let mut rng = Rng::of(seed, worker, i);
    let key = KEYS.name(KEYS.draw(&mut rng, i));

    // Half of the holds are shorter than 10 ms, but half of the time belongs to those of more than 2 s.
    let hold = Duration::from_millis(LONGEST_HOLD_MS.powf(rng.fraction().powi(2)) as u64);
    Request::Acquire { key, holder: unique(worker, workers, i), hold }.into()
}

#[cfg(test)]
mod tests {
    use checker::Budget;
    use checker::CheckOutcome::{self, Unknown, Valid, Violation};
    use history::{Declined, History, Nanos, Operation, Outcome, Process};
    use serde_json::{Value, json};

    use super::*;

    /// The outcomes of exclusion, of both promises and of the tokens alone. The first holder releases at this time, and the
    /// second holds from 21 to 30.
    fn outcomes(tokens: [Value; 2], release: u64, end: Operation) -> [CheckOutcome; 3] {
        let row = |process, f: &str, call, rest| Operation {
            index: call,
            process: Process(process),
            f: f.to_owned(),
            key: Some("lock0".to_owned()),
            call: Nanos(call),
            ret: Some(Nanos(call + 1)),
            ..rest
        };
        let mut rows = vec![
            row(0, "acquire", 0, ok(tokens[0].clone())),
            row(0, "release", release, end),
            row(1, "acquire", 20, ok(tokens[1].clone())),
            row(1, "release", 30, ok(Value::Null)),
        ];
        rows.sort_by_key(|row| row.call);

        let history = History { header: None, operations: rows.into_iter().collect() };
        [EXCLUSIVE_LOCK, FENCED_LOCK, FENCING_TOKENS]
            .map(|workload| workload.check(&history, &Budget::default()).unwrap()[0].result.outcome)
    }

    fn ok(output: Value) -> Operation {
        Operation { output, outcome: Outcome::Ok, ..Operation::default() }
    }

    fn failed(why: &str) -> Operation {
        Operation { error: Some(why.to_owned()), outcome: Outcome::Fail, ..Operation::default() }
    }

    #[test]
    fn lost_lock_violates_only_exclusion() {
        for end in [ok(Value::Null), ok(json!(false)), failed("refused")] {
            assert_eq!(outcomes([json!(1), json!(2)], 40, end), [Violation, Violation, Valid]);
        }
    }

    #[test]
    fn lock_of_a_client_that_was_replaced_is_not_held() {
        let declined = failed(&Declined("replaced").to_string());
        assert_eq!(outcomes([json!(1), json!(2)], 40, declined), [Valid; 3]);
    }

    #[test]
    fn tokens_matter_only_if_they_are_promised() {
        assert_eq!(outcomes([json!(2), json!(1)], 10, ok(Value::Null)), [Valid, Violation, Violation]);
        assert_eq!(outcomes([json!(true), json!(true)], 10, ok(Value::Null)), [Valid, Unknown, Unknown]);
    }
}
