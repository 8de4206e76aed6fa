//! Many independent registers: read, write, compare-and-set, checked for linearizability per key.
//!
//! Written values are unique, which makes checking cheap and shows which write a read observed. Every fifth key is the exception:
//! it has a few repeated values, because compare-and-sets between repeated values find lost updates that unique values cannot
//! show, and it is deleted now and then.
//!
//! A worker waits for its answer, so its role limits what it can observe. A third of the workers write and follow the leader:
//! when a leader cannot commit, they soon wait for it. A third write through their own node only: they are free when that node
//! becomes the next leader. A third only read: they keep asking an old leader that still answers.

use checker::{Claim, Spec};

use crate::evidence::{CAS_MATCHED, VALUE_READ};
use crate::generator::{mix, unique};
use crate::keys::{Distribution, Keys};
use crate::workload::only_reads;
use crate::{Feature, Properties, Request, Rng, Template, Workload};

pub(crate) const KEYS: Keys =
    Keys { prefix: "k", busy: 8, templates_each: 60, distribution: Distribution::Uniform };
/// One key in so many has repeated values.
const REPEATED_EVERY: u64 = 5;
/// The values of such a key: 1 to this.
const REPEATED_VALUES: u64 = 5;
/// One write of such a key in so many is a deletion.
const DELETED_EVERY: u64 = 5;
/// The mix of operations of writing workers in percent.
const MIX: [(u64, &str); 3] = [(25, "read"), (45, "write"), (30, "cas")];

#[derive(Debug, Clone, Copy)]
pub struct Register;

impl Workload for Register {
    fn properties(&self) -> Properties {
        Properties {
            name: "register",
            description: "read, write and compare-and-set on many independent registers; linearizability per key",
            details: "Clients also delete keys, if the target can. On a system without compare-and-set they \
                      write instead. Maelstrom calls this workload `lin-kv`, and its programs accept both \
                      names.",
            needs: &[Feature::Registers],
            optional: &[
                ("cas", Feature::CompareAndSet),
                ("cas", Feature::Creates),
                ("delete", Feature::Deletes),
            ],
            default_rate: 800.0,
            claim: Some(Claim::Linearizable),
            spec: Some(Spec::Register),
            has_local_writers: true,
            checks_any_register: true,
            functions: &[("read", 50), ("write", 50), ("cas", 50)],
            evidence: &[CAS_MATCHED, VALUE_READ],
            readers: &["read", "cas"],
            writers: &["write", "cas", "delete"],
            overlaps: 100,
            can_be_redrawn: true,
            key_lifetime: KEYS.lifetime(),
            ..Properties::default()
        }
    }

    fn template(&self, seed: u64, worker: u32, workers: u32, i: u64) -> Template {
        let mut rng = Rng::of(seed, worker, i);
        let key = KEYS.draw(&mut rng, i);
        let is_repeated = key.is_multiple_of(REPEATED_EVERY);
        let value = |rng: &mut Rng| match is_repeated {
            true => repeated(rng),
            false => unique(worker, workers, i),
        };
        let name = KEYS.name(key);
        match mix(&mut rng, &MIX) {
            _ if only_reads(worker, workers) => read(name),
            "read" => read(name),
            "write" if is_repeated && rng.below(DELETED_EVERY) == 0 => Request::Delete { key: name }.into(),
            "write" => Request::Write { key: name, value: value(&mut rng) }.into(),
            _ if is_repeated && rng.below(2) == 0 => {
                let (expected, new) = (repeated(&mut rng), repeated(&mut rng));
                Request::Cas { key: name, expected, new }.into()
            }
            _ => Template::CasFromLastObserved { key: name, new: value(&mut rng) },
        }
    }

    fn final_templates(&self, used: u64) -> Vec<Template> {
        KEYS.used(used).map(read).collect()
    }
}

fn read(key: String) -> Template {
    Request::Read { key }.into()
}

fn repeated(rng: &mut Rng) -> i64 {
    1 + i64::try_from(rng.below(REPEATED_VALUES)).expect("invariant: a handful")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::memory::{request, requests};

    #[test]
    fn every_node_has_a_worker_of_each_kind_when_there_are_three_times_as_many() {
        let is_read = |worker, workers, i| request(Register.template(1, worker, workers, i)).is_read();
        let reads_only = |w: u32| (0..200).all(|i| is_read(w, 15, i));
        for node in 0..5 {
            assert!(!reads_only(node) && Register.follows_hints(node, 15));
            assert!(!reads_only(node + 5) && !Register.follows_hints(node + 5, 15));
            assert!(reads_only(node + 10) && Register.follows_hints(node + 10, 15));
        }
        assert!((0..200).any(|i| !is_read(0, 1, i)), "a lone worker writes");
        assert!(Register.follows_hints(0, 1) && Register.follows_hints(1, 2));
    }

    #[test]
    fn written_values_are_unique_except_on_keys_of_repeated_values() {
        let mut seen = BTreeSet::new();
        let few = 1..=5;
        for request in requests(&Register, 600) {
            let is_repeated =
                request.key().unwrap()[1..].parse::<u64>().unwrap().is_multiple_of(REPEATED_EVERY);
            let fits = match request {
                Request::Read { .. } => true,
                Request::Delete { .. } => is_repeated,
                Request::Cas { expected, new, .. } => {
                    is_repeated && few.contains(&expected) && few.contains(&new)
                }
                Request::Write { value, .. } | Request::Create { value, .. } if is_repeated => {
                    few.contains(&value)
                }
                Request::Write { value, .. } | Request::Create { value, .. } => seen.insert(value),
                _ => false,
            };
            assert!(fits, "{request:?}");
        }
        assert!(seen.len() > 800, "{}", seen.len());
    }
}
