//! Finds what a system accepts, without faults and before the load: sizes, characters, and empty values.
//!
//! The load sends only what a [probe] has got back. Only a refusal is a limit. Anything else that keeps a kind of data out of
//! the load also keeps the run from being valid.

mod probe;

use history::Caveat;
use internal::text::grouped;
use workloads::Variation;
use workloads::bytes::{Characters, LEAST_BYTES, Limits, Sample, Shape};

use self::probe::{Obstacle, Prober};
use crate::cluster::RunCluster;
use crate::cluster::varied_data::is_built_in;
use crate::plan::Plan;
use crate::store::redact;

/// A probe of characters has so many tokens, and room for them behind its number.
const TOKENS_PER_PROBE: usize = 4;
const CHARACTER_PROBE_BYTES: usize = 48;

pub(crate) fn mebibytes(bytes: u64) -> String {
    format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20))
}

pub(crate) struct FoundLimits {
    pub(crate) limits: Limits,
    /// Why they are below the stated ones.
    pub(crate) caveats: Vec<Caveat>,
    /// Sentences on samples that were neither returned nor refused.
    pub(crate) problems: Vec<String>,
}

impl FoundLimits {
    pub(crate) async fn probe(plan: &Plan, cluster: &RunCluster) -> Self {
        let mut search =
            Search { plan, prober: Prober::new(plan, cluster), caveats: Vec::new(), problems: Vec::new() };
        let mut limits = plan.stated_limits();

        search.narrow(Part::Key, &mut limits.key_bytes, &mut limits.key_characters).await;
        search.narrow(Part::Value, &mut limits.value_bytes, &mut limits.value_characters).await;
        limits.empty_values = limits.empty_values && limits.has_texts() && search.allows_empty_values().await;
        Self { limits, caveats: search.caveats, problems: search.problems }
    }

    /// What the load has, as the object of a sentence.
    pub(crate) fn summary(&self, plan: &Plan) -> String {
        let limits = &self.limits;
        let budget = limits.total_bytes.filter(|_| limits.has_texts());
        let parts = [
            plan.varies(Variation::KeyNames).then(|| limits.of_keys()),
            plan.varies(Variation::Values).then(|| limits.of_values()),
            budget.map(|bytes| format!("a budget of {} for large values", mebibytes(bytes))),
        ];
        Vec::from_iter(parts.into_iter().flatten()).join("; ")
    }
}

/// It is displayed as in the keys of `[limits]`.
#[derive(Clone, Copy, derive_more::Display)]
enum Part {
    #[display("key")]
    Key,
    #[display("value")]
    Value,
}

impl Part {
    fn sample(self, shape: Shape) -> Sample {
        match self {
            Self::Key => Sample { key: Some(shape), value: None },
            Self::Value => Sample { key: None, value: Some(shape) },
        }
    }
}

struct Search<'a> {
    plan: &'a Plan,
    prober: Prober<'a>,
    problems: Vec<String>,
    caveats: Vec<Caveat>,
}

impl Search<'_> {
    /// Lowers a size and a list of characters to what the system returns.
    async fn narrow(&mut self, part: Part, bytes: &mut usize, characters: &mut Vec<Characters>) {
        // Characters are tried at a size that is known to work, so that their refusal has no other reason.
        let small = CHARACTER_PROBE_BYTES.min(*bytes);
        let accepted = self.largest(part, 0, small, Shape::plain(0)).await;
        if accepted < CHARACTER_PROBE_BYTES {
            *bytes = accepted;
            return characters.clear();
        }

        characters.sort();
        characters.dedup();
        let mut wanted = std::mem::take(characters);
        while !wanted.is_empty() {
            let class = wanted.remove(0);
            let Err(obstacle) = self.try_characters(part, class).await else {
                characters.push(class);
                continue;
            };
            let others = Vec::from_iter(characters.iter().chain(&wanted).map(|class| format!("\"{class}\"")));
            let entry = format!("{part}_characters = [{}]", others.join(", "));
            self.report(&format!("a {part} with `{class}` characters"), &entry, obstacle);
        }

        // A limit may be one of the encoded form, so the class that grows most has to fit.
        let widest =
            characters.last().map_or(Shape::plain(0), |class| Shape { bytes: 0, tokens: class.tokens() });
        *bytes = self.largest(part, accepted, *bytes, widest).await;
    }

    /// Goes from an accepted size through the powers of two up to `most`. Returns the last one that is accepted.
    async fn largest(&mut self, part: Part, mut accepted: usize, most: usize, shape: Shape) -> usize {
        while accepted < most && most >= LEAST_BYTES {
            let bytes = (accepted + 1).next_power_of_two().clamp(LEAST_BYTES, most);
            if let Err(obstacle) = self.prober.round_trip(part.sample(Shape { bytes, ..shape })).await {
                let what = format!("a {part} of {} bytes", grouped(bytes as u64));
                self.report(&what, &format!("{part}_bytes = {accepted}"), obstacle);
                break;
            }
            accepted = bytes;
        }
        accepted
    }

    async fn try_characters(&mut self, part: Part, class: Characters) -> Result<(), Obstacle> {
        for tokens in class.tokens().chunks(TOKENS_PER_PROBE) {
            self.prober.round_trip(part.sample(Shape { bytes: CHARACTER_PROBE_BYTES, tokens })).await?;
        }
        Ok(())
    }

    async fn allows_empty_values(&mut self) -> bool {
        let Err(obstacle) = self.prober.empty_value().await else { return true };
        self.report("an empty value", "empty_values = false", obstacle);
        false
    }

    /// Records why the load lacks `what`. `entry` is the line of `[limits]` that would state it.
    fn report(&mut self, what: &str, entry: &str, obstacle: Obstacle) {
        let is_built_in = is_built_in(self.plan);
        let clean = |sentences: String| redact::text(&sentences, &self.plan.secrets());
        let advice = match is_built_in {
            true => "Look at the logs of the nodes.".to_owned(),
            false => format!(
                "The cause may be the system or its description. If it is a limit, add `{entry}` to the table [limits]."
            ),
        };

        self.caveats.push(match obstacle {
            Obstacle::Refused(why) => {
                Caveat::Remark { detail: clean(format!("The system refuses {what} ({why}).")) }
            }
            Obstacle::Ambiguous => Caveat::Remark {
                detail: "No value was empty, because the client cannot tell that from a missing one."
                    .to_owned(),
            },
            Obstacle::Changed(how) => {
                let seen = format!("Before any fault, a write with {what} was acknowledged, but {how}.");
                match is_built_in {
                    true => Caveat::WrongBytes { detail: clean(seen) },
                    false => return self.problems.push(clean(format!("{seen} {advice}"))),
                }
            }
            Obstacle::Undecided(why) => {
                let seen = format!("Before any fault, {what} was neither returned nor refused ({why}).");
                return self.problems.push(clean(format!("{seen} {advice}")));
            }
            Obstacle::Skipped => return,
        });
    }
}
