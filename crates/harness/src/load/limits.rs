//! Finds what a system accepts, without faults and before the load: sizes, characters, and empty values.
//!
//! The load sends only what a [probe] has got back. Only a refusal is a limit. Anything else that keeps a kind of data out of
//! the load also keeps the run from being valid: a changed sample always, and one without a response if the user has asked for that data.

mod probe;

use campaign::FailedSamples;
use history::Caveat;
use internal::text::grouped;
use workloads::Variation;
use workloads::bytes::{Characters, LEAST_BYTES, Limits, Sample, Shape};

use self::probe::{Obstacle, Prober};
use crate::cluster::RunCluster;
use crate::cluster::varied_data::is_built_in;
use crate::plan::Plan;
use crate::store::{Record, redact};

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
    /// Sentences on samples that got no response.
    pub(crate) problems: Vec<String>,
    /// These, also if they are only remarks, and the changed ones.
    pub(crate) failed: Option<FailedSamples>,
}

impl FoundLimits {
    pub(crate) async fn probe(plan: &Plan, cluster: &RunCluster) -> Self {
        let mut search = Search {
            plan,
            prober: Prober::new(plan, cluster),
            caveats: Vec::new(),
            failed: FailedSamples::default(),
            changed: Vec::new(),
        };
        let mut limits = plan.stated_limits();

        search.narrow(Part::Key, &mut limits.key_bytes, &mut limits.key_characters).await;
        search.narrow_differences(&mut limits).await;
        search.narrow(Part::Value, &mut limits.value_bytes, &mut limits.value_characters).await;
        limits.empty_values = limits.empty_values && limits.has_texts() && search.allows_empty_values().await;

        let Search { mut caveats, mut failed, changed, .. } = search;
        if failed == FailedSamples::default() {
            return Self { limits, caveats, problems: Vec::new(), failed: None };
        }

        failed.limits = table(plan, &limits);
        let advice = match is_built_in(plan) {
            true => " Look at the logs of the nodes.".to_owned(),
            false => format!(
                " The cause may be the system or its description. If it is a limit, add `{}` to the table [limits].",
                failed.limits.join("`, `")
            ),
        };
        for (sample, seen) in changed.into_iter().zip(&failed.changed) {
            caveats.push(Caveat::ChangedSample { sample, detail: format!("{seen}{advice}") });
        }

        let mut problems = failed.undecided.clone();
        problems.iter_mut().take(1).for_each(|first| *first += &advice);
        if plan.labels.campaign.as_ref().is_some_and(|campaign| campaign.has_chosen_data) {
            caveats.extend(problems.drain(..).map(|detail| Caveat::Remark { detail }));
        }
        Self { limits, caveats, problems, failed: Some(failed) }
    }

    pub(crate) fn add_to(&self, record: &mut Record) {
        record.limits = Some(self.limits.clone());
        record.failed_samples.clone_from(&self.failed);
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

/// The lines of `[limits]` for what was found, and for what the description states about the rest.
fn table(plan: &Plan, found: &Limits) -> Vec<String> {
    let mut all = plan.target.limits();
    if plan.varies(Variation::KeyNames) {
        all.key_bytes = found.key_bytes;
        all.key_characters.clone_from(&found.key_characters);
        all.key_differences.clone_from(&found.key_differences);
    }
    if plan.varies(Variation::Values) {
        all.value_bytes = found.value_bytes;
        all.value_characters.clone_from(&found.value_characters);
        all.empty_values = found.empty_values;
    }

    // JSON writes these values as TOML does.
    let entries = |limits: Limits| serde_json::json!(limits).as_object().cloned().unwrap_or_default();
    let defaults = entries(Limits::default());
    let own = entries(all).into_iter().filter(|(key, value)| defaults.get(key) != Some(value));
    own.map(|(key, value)| format!("{key} = {value}")).collect()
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
            Self::Key => Sample { key: Some(shape), ..Sample::default() },
            Self::Value => Sample { value: Some(shape), ..Sample::default() },
        }
    }
}

struct Search<'a> {
    plan: &'a Plan,
    prober: Prober<'a>,
    failed: FailedSamples,
    /// What was sent for each of `failed.changed`.
    changed: Vec<String>,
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
        for class in std::mem::take(characters) {
            match self.try_characters(part, class).await {
                Ok(()) => characters.push(class),
                Err(obstacle) => self.report(&format!("a {part} with `{class}` characters"), obstacle),
            }
        }

        // A limit may be one of the encoded form, so the class that grows most has to fit.
        let widest =
            characters.last().map_or(Shape::plain(0), |class| Shape { bytes: 0, tokens: class.tokens() });
        *bytes = self.largest(part, accepted, *bytes, widest).await;
    }

    async fn narrow_differences(&mut self, limits: &mut Limits) {
        if !limits.has_key_names() {
            return;
        }

        let key = Some(Shape::plain(CHARACTER_PROBE_BYTES.min(limits.key_bytes)));
        for difference in limits.possible_differences() {
            let sample = Sample { key, difference: Some(difference), value: None };
            if let Err(obstacle) = self.prober.round_trip(sample).await {
                self.report(&format!("a key that differs from another only in {difference}"), obstacle);
                limits.key_differences.retain(|other| *other != difference);
            }
        }
    }

    /// Goes from an accepted size through the powers of two up to `most`. Returns the last one that is accepted.
    async fn largest(&mut self, part: Part, mut accepted: usize, most: usize, shape: Shape) -> usize {
        while accepted < most && most >= LEAST_BYTES {
            let bytes = (accepted + 1).next_power_of_two().clamp(LEAST_BYTES, most);
            if let Err(obstacle) = self.prober.round_trip(part.sample(Shape { bytes, ..shape })).await {
                let what = format!("a {part} of {} bytes", grouped(bytes as u64));
                self.report(&what, obstacle);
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
        self.report("an empty value", obstacle);
        false
    }

    /// Records why the load lacks `what`.
    fn report(&mut self, what: &str, obstacle: Obstacle) {
        let is_built_in = is_built_in(self.plan);
        let clean = |sentences: String| redact::text(&sentences, &self.plan.secrets());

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
                    false => {
                        self.changed.push(what.to_owned());
                        return self.failed.changed.push(clean(seen));
                    }
                }
            }
            Obstacle::Undecided(why) => {
                let seen = format!("Before any fault, {what} was neither returned nor refused ({why}).");
                return self.failed.undecided.push(clean(seen));
            }
            Obstacle::Skipped => return,
        });
    }
}
