//! Leases: a key that exists for as long as clients renew it.
//!
//! | function | argument | observes |
//! |---|---|---|
//! | `grant-lease` | the time to live in seconds; at most once for a key | nothing |
//! | `renew-lease` | not used | `true`, or `false` if the lease does not exist |
//! | `read` | none | any value, or `null` if the lease does not exist |
//!
//! An acknowledged grant or renewal promises the lease for its time to live, counted from the invocation: a client cannot know
//! how much later the server began to count. So slow messages, pauses and elections never cause an anomaly.
//!
//! * `early-expiry`: a lease was gone before the promised time. Its holder still acts on it, while another client may take its
//!   place;
//! * `revived-lease`: a lease existed again after it was gone.
//!
//! A lease may live longer than promised, because systems extend leases when the leader changes. Only what clients observe after the
//! acknowledgement of the grant counts: earlier, the lease may not exist yet.

use std::time::Duration;

use history::{History, NameId, Nanos, Operations};

use crate::checks::inspection::{Inspection, Proof, Row, doubt_if, inspect};
use crate::grouping::Keyed;
use crate::text::{capitalized, duration};
use crate::{Budget, CheckError, Finding};

/// A lease may end so much too early, because servers round times and read their clocks only now and then.
const TOLERANCE: Duration = Duration::from_millis(50);

/// Checks leases, one per key.
///
/// # Errors
/// When an operation is not one of a lease, or a key is granted twice.
pub fn lease(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let leases = read(&history.operations)?;
    Ok(inspect("lease", history, budget, |inspection| {
        inspection.room_for::<usize>(history.operations.len())?;
        let granted = || leases.iter().filter(|lease| lease.grant.is_some());
        if granted().filter_map(|lease| lease.grant).any(|at| inspection.text.begin(at).line().is_some()) {
            return Ok(Some("the history has no times".to_owned()));
        }
        granted().for_each(|lease| judge(lease, inspection));
        doubt_if(granted().all(|lease| lease.renewals.is_empty()), "no lease was renewed")
    }))
}

/// The completed operations of one key, as positions in the history.
#[derive(Debug, Default)]
struct Lease {
    /// Known from the invocation of the grant on.
    time_to_live: Option<Nanos>,
    grant: Option<usize>,
    renewals: Vec<usize>,
    /// Reads that found it.
    found: Vec<usize>,
    /// Reads and renewals that did not.
    missed: Vec<usize>,
}

fn read(operations: &Operations) -> Result<Vec<Lease>, CheckError> {
    let mut leases: Keyed<NameId, Lease> = Keyed::new();
    for at in 0..operations.len() {
        let row = Row::read(operations, at)?;
        let lease = leases.entry(row.key());
        match row.function() {
            "grant-lease" => {
                let seconds = row.values.integer(row.input).and_then(|seconds| u32::try_from(seconds).ok());
                let seconds = seconds.filter(|_| lease.time_to_live.is_none());
                let seconds = row.takes(seconds, "a number of seconds, once for a key")?;
                lease.time_to_live = Some(Duration::from_secs(seconds.into()).into());
                lease.grant = row.is_ok.then_some(at);
            }
            "renew-lease" | "read" if !row.is_ok => {}
            "renew-lease" if row.observes(row.values.bool(row.output), "true or false")? => {
                lease.renewals.push(at)
            }
            "read" if !row.output.is_absent() => lease.found.push(at),
            "renew-lease" | "read" => lease.missed.push(at),
            _ => return Err(row.unknown("lease", "`grant-lease`, `renew-lease` and `read`")),
        }
    }
    Ok(leases.values)
}

fn judge(lease: &Lease, inspection: &mut Inspection) {
    let (Some(grant), Some(time_to_live), text) = (lease.grant, lease.time_to_live, inspection.text) else {
        return;
    };
    let missed = lease.missed.iter().copied().filter(|at| text.begin(*at) > text.end(grant));
    let Some(gone) = missed.min_by_key(|at| text.end(*at)) else { return };
    let key = text.operations.key(grant);
    let is_later = |at: &usize| text.begin(*at) > text.end(gone);
    let renewals = lease.renewals.iter().copied().filter(|at| !is_later(at));
    let promise = renewals.chain([grant]).max_by_key(|at| text.begin(*at)).unwrap_or(grant);
    let lived = text.end(gone) - text.begin(promise);
    if lived + TOLERANCE.into() < time_to_live {
        inspection.report("early-expiry", gone, |text| {
            let damage = format!("a lease of {} was gone after {}", duration(time_to_live), duration(lived));
            let what = if promise == grant { "it" } else { "a renewal" };
            let asked = format!("{} asked for {what} at {}", text.who(promise), text.began(promise));
            let missed = format!("{} did not find the lease at {}", text.who(gone), text.ended(gone));
            let sentence = format!("{damage}: {asked} and got it, and {missed}");
            Proof::by(&[grant, promise, gone], sentence).of_key(key).of_many("leases ended early")
        });
    }
    if let Some(back) = lease.renewals.iter().chain(&lease.found).copied().filter(is_later).min() {
        inspection.report("revived-lease", back, |text| {
            let missed = format!("{} did not find it at {}", capitalized(&text.who(gone)), text.ended(gone));
            let found = format!("{} found it, beginning at {}", text.who(back), text.began(back));
            let sentence = format!("a lease came back after it was gone. {missed}, and {found}");
            Proof::by(&[grant, gone, back], sentence).of_key(key).of_many("leases came back")
        });
    }
}

#[cfg(test)]
mod tests {
    use history::Outcome;
    use proptest::prelude::*;
    use serde_json::{Value, json};

    use super::*;
    use crate::CheckOutcome;
    use crate::rows::Rows;
    use crate::simulation::cases;

    const MS: u64 = 1_000_000;
    /// Whether it renews, and whether it is answered; the milliseconds since the last request took effect, since this one was
    /// sent, and until its answer arrives.
    type Draw = (bool, bool, u64, u64, u64);

    fn draws() -> impl Strategy<Value = Vec<Draw>> {
        let delay = || prop_oneof![0..20_u64, 0..2000_u64];
        proptest::collection::vec(
            (any::<bool>(), prop::bool::weighted(0.8), 0..600_u64, delay(), delay()),
            0..30,
        )
    }

    /// A server that is asked for a lease of 1 s and keeps it for so many milliseconds after each renewal.
    fn simulate(kept: u64, draws: &[Draw]) -> Rows {
        let (mut rows, mut now) = (Rows::default(), 2000);
        rows.push(0, ("grant-lease", json!(1)), (Outcome::Ok, Value::Null), (now * MS, now * MS));
        let mut end = now + kept;
        for (process, (renews, is_answered, pause, there, back)) in (1..).zip(draws.iter().copied()) {
            now += pause;
            let exists = now < end;
            end = if renews && exists { now + kept } else { end };
            let (function, output) =
                if renews { ("renew-lease", json!(exists)) } else { ("read", json!(exists.then_some(1))) };
            let answer = if is_answered { (Outcome::Ok, output) } else { (Outcome::Info, Value::Null) };
            rows.push(process, (function, Value::Null), answer, ((now - there) * MS, (now + back) * MS));
        }
        rows
    }

    fn outcome(rows: &Rows) -> CheckOutcome {
        lease(&rows.history(), &Budget::default()).unwrap().result.outcome
    }

    proptest! {
        #![proptest_config(cases(2000, 2000))]

        #[test]
        fn server_that_keeps_its_promise_is_never_accused(kept in 960..1500_u64, draws in draws()) {
            prop_assert_ne!(outcome(&simulate(kept, &draws)), CheckOutcome::Violation);
        }

        #[test]
        fn prompt_read_after_an_early_end_is_a_violation(kept in 100..940_u64, renewals in 0..5_usize) {
            let draws = [vec![(true, true, kept - 1, 0, 0); renewals], vec![(false, true, kept, 0, 0)]].concat();
            prop_assert_eq!(outcome(&simulate(kept, &draws)), CheckOutcome::Violation);
        }
    }

    #[test]
    fn line_numbers_are_not_taken_for_times() {
        let (mut rows, line) = (Rows::default(), |line| Nanos::of_line(line, 0).unwrap().0);
        rows.push(1, ("grant-lease", json!(1)), (Outcome::Ok, Value::Null), (line(1), line(2)));
        rows.push(1, ("read", Value::Null), (Outcome::Ok, Value::Null), (line(3), line(4)));
        assert_eq!(outcome(&rows), CheckOutcome::Unknown);
    }
}
