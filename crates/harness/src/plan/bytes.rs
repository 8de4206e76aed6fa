//! Whether a plan can have `--vary values` and `--vary key-names`, and how many bytes it may write.

use std::time::Duration;

use workloads::bytes::{LEAST_BYTES, LargeValues, Limits, can_vary_key_names, can_vary_values};
use workloads::{Feature, Variation, Workload};

use super::Plan;

/// The budget for large values grows by so much with each second of the load.
const BYTES_PER_SECOND: f64 = (1 << 20) as f64;
const LEAST_BUDGET_BYTES: u64 = 8 << 20;
const MOST_BUDGET_BYTES: u64 = 256 << 20;
/// The same if few values are overwritten, so that every snapshot and the final reads have all of them.
const MOST_KEPT_BYTES: u64 = 12 << 20;
/// One of so many values is large. A recording has few writes, and those that cross a page are the ones that a crash tears.
const LARGE_EVERY: u64 = 4;
const LARGE_EVERY_IN_SWEEPS: u64 = 2;

impl Plan {
    pub(crate) fn varies_bytes(&self) -> bool {
        self.varies(Variation::Values) || self.varies(Variation::KeyNames)
    }

    pub(super) fn obstacle_to_values(&self) -> Option<String> {
        let target = &self.target;
        if !target.properties().clients.sends_any_value {
            return Some(self.unable_client("numbers", "any-value"));
        }
        if !target.limits().has_texts() {
            return Some(format!("`value_bytes` in [limits] of `{}` allows only numbers", target.name()));
        }

        let is_able = self.with_fitted(|workload| can_vary_values(workload, target.offers()));
        (!is_able).then(|| self.unable_workload("single registers"))
    }

    pub(super) fn obstacle_to_key_names(&self) -> Option<String> {
        let target = &self.target;
        if !target.properties().clients.sends_any_key {
            return Some(self.unable_client("short keys or their numbers", "any-key"));
        }
        if !target.limits().has_key_names() || target.key_room() < LEAST_BYTES {
            return Some(format!("`key_bytes` in [limits] of `{}` allows only short keys", target.name()));
        }
        if !target.offers().contains(&Feature::Registers) {
            return Some(format!(
                "`{}` needs `read` and `write`, by which its limits are found",
                target.name()
            ));
        }

        let is_able = self.with_fitted(|workload| can_vary_key_names(workload, target.offers()));
        (!is_able).then(|| self.unable_workload("numbered keys of a key-value store"))
    }

    fn unable_client(&self, what: &str, function: &str) -> String {
        let reason = format!("the client of `{}` sends only {what}", self.target.name());
        match self.target.properties().clients.declares_functions {
            true => {
                format!("{reason}; a client program that can send more lists `{function}` in its functions")
            }
            false => reason,
        }
    }

    fn unable_workload(&self, what: &str) -> String {
        let name = self.workload.name();
        format!("`{name}` does not write {what}; use `--workload register`, `durability` or `mixed`")
    }

    pub(super) fn with_fitted<T>(&self, ask: impl FnOnce(&dyn Workload) -> T) -> T {
        ask(&*self.fitted_workload())
    }

    /// The most that probes may try: what the description states, without what is not varied.
    pub(crate) fn stated_limits(&self) -> Limits {
        let stated = self.target.limits();
        let most = Limits::default();
        let if_varied = |variation, bytes| if self.varies(variation) { bytes } else { 0 };

        let most_bytes = if self.keeps_values() { MOST_KEPT_BYTES } else { MOST_BUDGET_BYTES };
        let budget = ((self.budget_period().as_secs_f64() * BYTES_PER_SECOND) as u64)
            .clamp(LEAST_BUDGET_BYTES, most_bytes);

        Limits {
            value_bytes: if_varied(Variation::Values, stated.value_bytes.min(most.value_bytes)),
            key_bytes: if_varied(Variation::KeyNames, self.target.key_room().min(most.key_bytes)),
            total_bytes: Some(stated.total_bytes.unwrap_or(budget)),
            ..stated
        }
    }

    fn keeps_values(&self) -> bool {
        self.workload.properties().reads_back || self.varies(Variation::ManyKeys)
    }

    pub(crate) fn large_values(&self) -> LargeValues {
        let large_every = if self.sweep.is_some() { LARGE_EVERY_IN_SWEEPS } else { LARGE_EVERY };
        LargeValues { large_every, period: self.budget_period() }
    }

    /// The time for which the budget has to last. A small one is not saved for an extension that may never come.
    fn budget_period(&self) -> Duration {
        if self.keeps_values() { self.load_time() } else { self.load_time() + self.extension() }
    }
}
