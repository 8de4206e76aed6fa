//! Keeps the keys and numbers that shakedown makes within `[limits]`.
//!
//! Everything that a run adds to its workload has a [`Size`], and is left out and named if that does not fit. A workload whose
//! own keys do not fit is rejected. A limit of 0 only turns varied data off.

use anyhow::ensure;
use workloads::bytes::Size;
use workloads::kept::StepKeys;
use workloads::{Invocation, Template};

use super::Plan;

/// What a worker is assumed to reach with `--rate 0`, in operations per second.
const UNLIMITED_RATE: f64 = 10_000.0;
/// So many of the last templates have every kind of operation.
const SAMPLED_TEMPLATES: u64 = 100;
/// Queues and locks on a key-value store add a suffix such as `.token` to their key.
const SUFFIX_BYTES: usize = 6;

impl Plan {
    /// Names the limit that something exceeds, if there is one.
    pub(super) fn exceeded_limit(&self, size: Size) -> Option<&'static str> {
        if size.key_bytes > self.target.key_room() {
            Some("`key_bytes` of [limits]")
        } else if (1..size.value_digits).contains(&self.target.limits().value_bytes) {
            Some("`value_bytes` of [limits]")
        } else {
            None
        }
    }

    /// Whether scenarios write and read keys of their own.
    pub(crate) fn has_scenario_keys(&self) -> bool {
        self.workload.properties().checks_any_register && self.exceeded_limit(StepKeys::size()).is_none()
    }

    /// The longest key that the workload itself reaches by the end of the load.
    fn longest_key(&self) -> usize {
        let workers = self.concurrency - self.keepers();
        let rate = if self.rate > 0.0 { self.rate / f64::from(workers) } else { UNLIMITED_RATE };
        let last = (rate * (self.load_time() + self.extension()).as_secs_f64()) as u64;

        let bytes = |template: Template| {
            let longest = template.keys().into_iter().map(str::len).max().unwrap_or(0);
            let Template::Known(invocation) = template else { return longest };
            match invocation.for_target(self.target.offers()) {
                Invocation::Update(_) | Invocation::Delivery(_) => longest + SUFFIX_BYTES,
                Invocation::Request(_) | Invocation::Log(_) => longest,
            }
        };
        self.with_fitted(|workload| {
            let numbers = last.saturating_sub(SAMPLED_TEMPLATES)..=last;
            let templates = numbers.map(|i| workload.template(self.seed, i as u32 % workers, workers, i));
            templates.map(bytes).max().unwrap_or(0)
        })
    }
}

pub(super) fn check(plan: &Plan) -> anyhow::Result<()> {
    if plan.commands.is_some() {
        return Ok(());
    }

    let longest = plan.longest_key();
    let prefix = plan.target.key_prefix().map_or(0, |prefix| prefix.len());
    ensure!(
        longest <= plan.target.key_room(),
        "--workload {}: its keys reach {} bytes{}, which is more than `key_bytes` of [limits]; raise that, or use another \
         workload or a shorter load",
        plan.workload.name(),
        prefix + longest,
        if prefix > 0 { " with the prefix of the run" } else { "" },
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use crate::plan::arguments::tests::{description, plan_of};

    #[test]
    fn what_exceeds_the_limits_is_left_out_and_named_or_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let planned = |(limit, options): (&str, &str)| {
            let file = description(
                dir.path(),
                &format!("command = ['true']\nport = 8001\nnodes = 3\nlimits.{limit}"),
            );
            let text = match plan_of(&format!("{} --net links --faults pause {options}", file.display())) {
                Ok(plan) => format!(
                    "{} {} {:?}",
                    plan.keepers(),
                    plan.has_scenario_keys(),
                    plan.to_record().omissions
                ),
                Err(error) => error.to_string(),
            };
            format!("{limit} {options}: {text}\n")
        };

        let table = [
            ("key_bytes = 0", "--min-cases 1"),
            ("key_bytes = 11", "--min-cases 1"),
            ("key_bytes = 8", "--min-cases 1"),
            ("key_bytes = 6", ""),
            ("value_bytes = 5", "--min-cases 1"),
            ("key_bytes = 8", "--vary hot-key"),
            ("value_bytes = 8", "--vary many-keys"),
            ("key_bytes = 3", "--workload durability"),
        ];
        expect![[r#"
            key_bytes = 0 --min-cases 1: 9 true []
            key_bytes = 11 --min-cases 1: 9 true []
            key_bytes = 8 --min-cases 1: 9 false ["Left out: the keys of scenarios, which exceed `key_bytes` of [limits]."]
            key_bytes = 6 : 0 false ["Left out: kept keys, which exceed `key_bytes` of [limits]."]
            value_bytes = 5 --min-cases 1: 0 false ["Left out: kept keys, which exceed `value_bytes` of [limits]; the keys of scenarios, which exceed `value_bytes` of [limits]."]
            key_bytes = 8 --vary hot-key: --vary hot-key: what it writes exceeds `key_bytes` of [limits]
            value_bytes = 8 --vary many-keys: --vary many-keys: what it writes exceeds `value_bytes` of [limits]
            key_bytes = 3 --workload durability: --workload durability: its keys reach 6 bytes, which is more than `key_bytes` of [limits]; raise that, or use another workload or a shorter load
        "#]].assert_eq(&table.map(planned).concat());
    }
}
