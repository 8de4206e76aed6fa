//! Registers, checked for session guarantees only: each process must read its own writes and never go back in time, whatever the
//! others see. For reads that promise no more than that (`--read-consistency local`).
//!
//! A process is a session. It reads the keys that it writes, and those of others, through one node. After an operation of unknown
//! outcome the worker continues as a new process with a session of its own. Few such sessions outlive a fault, so a
//! third of the workers only read, and keep their session whatever happens to their node.

use checker::{Budget, CheckError, Claim, Finding, Spec, session_guarantees};
use history::History;

use crate::evidence::VALUE_READ;
use crate::generator::{mix, unique};
use crate::keys::{Distribution, Keys};
use crate::workload::only_reads;
use crate::{Feature, Properties, Request, Rng, Template, Workload};

const KEYS: Keys = Keys { prefix: "s", busy: 5, templates_each: 40, distribution: Distribution::Zipf };
/// The mix of operations in percent.
const MIX: [(u64, &str); 2] = [(60, "read"), (40, "write")];

#[derive(Debug, Clone, Copy)]
pub struct Sessions;

impl Workload for Sessions {
    fn properties(&self) -> Properties {
        Properties {
            name: "sessions",
            description: "read and write registers; monotonic reads, read your writes, monotonic writes, writes follow reads",
            details: "It suits reads that may be stale, as with `--read-consistency local`. A third of the \
                      clients only read, and keep their session through errors and restarts of their node. \
                      If the `claim` of a description is weaker than `linearizable`, that level is checked \
                      instead. The run is `unknown` if no session was served both before and after one of \
                      the faults.",
            needs: &[Feature::Registers],
            // A read right after a write of the same key finds replicas that lag behind.
            default_rate: 2000.0,
            claim: Some(Claim::Sessions),
            spec: Some(Spec::Register),
            functions: &[("read", 50), ("write", 50)],
            evidence: &[VALUE_READ],
            readers: &["read"],
            writers: &["write"],
            overlaps: 50,
            can_be_redrawn: true,
            needs_own_mix: true,
            key_lifetime: KEYS.lifetime(),
            ..Properties::default()
        }
    }

    fn template(&self, seed: u64, worker: u32, workers: u32, i: u64) -> Template {
        let mut rng = Rng::of(seed, worker, i);
        let key = KEYS.name(KEYS.draw(&mut rng, i));
        match mix(&mut rng, &MIX) {
            _ if only_reads(worker, workers) => Request::Read { key }.into(),
            "read" => Request::Read { key }.into(),
            _ => Request::Write { key, value: unique(worker, workers, i) }.into(),
        }
    }

    fn keeps_session(&self, worker: u32, workers: u32) -> bool {
        only_reads(worker, workers)
    }

    fn final_templates(&self, used: u64) -> Vec<Template> {
        KEYS.used(used).map(|key| Request::Read { key }.into()).collect()
    }

    fn check(&self, history: &History, budget: &Budget) -> Result<Vec<Finding>, CheckError> {
        session_guarantees(history, budget)
    }
}
