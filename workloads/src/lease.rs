//! Leases that all workers renew and read: none may end before its time to live has passed since the last renewal.
//!
//! All workers renew every lease, so it stays alive while one node works, as with a client that tries several nodes. The older a
//! lease is, the more rarely it is renewed. So it first lives through faults, and then expires while renewals still arrive.

use checker::lease;

use crate::evidence::{LEASE_EXPIRED, LEASE_READ};
use crate::keys::Distribution;
use crate::old_data::Stored;
use crate::{Feature, Properties, Request, Rng, Simple, Template};

pub(crate) const PREFIX: &str = "lease";
/// The times to live of one generation of leases. Faults outlast the short ones, and the long one must be there at the end.
const SECONDS: [i64; 3] = [1, 2, 86_400];
const PER_GENERATION: u64 = SECONDS.len() as u64;
/// The templates of a worker from one generation to the next.
const TEMPLATES_EACH: u64 = 32;
/// The generations that are in use at the same time.
const GENERATIONS: u64 = 10;
/// One operation in so many is a read.
const READ_EVERY: u64 = 3;

pub(crate) const LEASE: Simple = Simple {
    properties: || Properties {
        name: "lease",
        description: "grant leases, renew them and read their keys; none ends before its time, and none comes back",
        details: "A lease is a key that exists for as long as clients renew it. Clients grant leases of 1 \
                  s, 2 s and a day, and renew old ones less and less often until they expire. A lease must \
                  not end more than 50 ms early. It may live longer, because systems extend leases when the \
                  leader changes. The time counts from the moment at which a client sent its last \
                  acknowledged renewal, so delays cause no violation. A fault that moves a clock forwards \
                  does cause one if the system measures leases with that clock, as Redis does with the time \
                  of day.",
        needs: &[Feature::Registers, Feature::Leases],
        default_rate: 200.0,
        checks: &[lease],
        functions: &[("grant-lease", 5), ("renew-lease", 100), ("read", 50)],
        evidence: &[LEASE_READ, LEASE_EXPIRED],
        mistakes_stale_read_for: Some("an expired lease"),
        readers: &["read"],
        writers: &["grant-lease", "renew-lease"],
        stored: Stored::States,
        key_lifetime: (GENERATIONS + 1) * TEMPLATES_EACH,
        ..Properties::default()
    },
    template,
    final_templates,
};

fn template(seed: u64, worker: u32, workers: u32, i: u64) -> Template {
    let (newest, turn) = (i / TEMPLATES_EACH, i % TEMPLATES_EACH);
    let new = newest * PER_GENERATION + turn;
    if turn < PER_GENERATION && new % u64::from(workers) == u64::from(worker) {
        return Request::Grant { key: name(new), seconds: seconds(new) }.into();
    }
    let mut rng = Rng::of(seed, worker, i);
    let is_read = rng.below(READ_EVERY) == 0;
    let ages = if is_read { Distribution::Uniform } else { Distribution::Exponential };
    let generation = newest.saturating_sub(ages.rank(&mut rng, GENERATIONS));
    let lease = generation * PER_GENERATION + rng.below(PER_GENERATION);
    match is_read {
        true => Request::Read { key: name(lease) }.into(),
        false => Request::Renew { key: name(lease), seconds: seconds(lease) }.into(),
    }
}

fn final_templates(used: u64) -> Vec<Template> {
    let leases = 0..(used / TEMPLATES_EACH + 1) * PER_GENERATION;
    leases.map(|lease| Request::Read { key: name(lease) }.into()).collect()
}

fn name(lease: u64) -> String {
    format!("{PREFIX}{lease}")
}

fn seconds(lease: u64) -> i64 {
    SECONDS[(lease % PER_GENERATION) as usize]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::memory::{request, turns};

    /// A second grant would bring an expired lease back, which is a violation.
    #[test]
    fn every_lease_is_granted_once_and_renewed_for_the_same_time() {
        for workers in [1, 2, 3, 10] {
            let (mut granted, mut renewed) = (BTreeMap::new(), Vec::new());
            for (worker, i) in turns(workers, 4 * TEMPLATES_EACH) {
                match request(template(1, worker, workers, i)) {
                    Request::Grant { key, seconds } => assert_eq!(granted.insert(key, seconds), None),
                    Request::Renew { key, seconds } => renewed.push((key, seconds)),
                    _ => {}
                }
            }
            assert_eq!(granted.len(), 4 * SECONDS.len(), "{workers} workers");
            assert!(!renewed.is_empty() && renewed.iter().all(|(key, seconds)| granted[key] == *seconds));
        }
    }
}
