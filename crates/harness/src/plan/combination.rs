//! The families of functions that a run can use together, and those that it leaves to other runs.

use std::sync::Arc;

use checker::Claim;
use targets::Target;
use targets::program::Functions;
use workloads::families::{self, Circumstance, FAMILIES, Family};
use workloads::{Feature, Reads, Workload};

use super::{Options, Plan};

/// The circumstances that are known before the faults are.
pub(super) fn circumstances(target: &dyn Target, options: &Options, is_sweep: bool) -> Vec<Circumstance> {
    let all = [
        is_sweep.then_some(Circumstance::CrashTest),
        (!options.vary.is_empty()).then_some(Circumstance::Variation),
        (options.reads() != Reads::Linearizable).then_some(Circumstance::StaleReads),
        target.properties().clients.lacks_absent.then_some(Circumstance::AbsentKeysFail),
    ];
    all.into_iter().flatten().collect()
}

/// The features that the parts of a workload can have.
pub(super) fn combinable(target: &dyn Target, circumstances: &[Circumstance]) -> Vec<Feature> {
    // A workload of the description may mean something else by `send` or `enqueue`.
    let is_own = |name| target.offers().contains(&Feature::Function(name));
    let is_redefined =
        |family: &Family| !family.is_usual() && Functions::of(family.feature).into_iter().any(is_own);

    let is_regular = target.properties().promises.level == Some(Claim::Regular);
    let needs_atomicity = |family: &Family| is_regular && !family.is_defined_for(Claim::Regular);

    let ruled_out = FAMILIES.iter().filter(|family| {
        family.is_ruled_out(circumstances) || is_redefined(family) || needs_atomicity(family)
    });
    let mut alone = Vec::from_iter(ruled_out.map(|family| family.feature));
    alone.extend(target.properties().alone);

    target.offers().iter().copied().filter(|feature| !alone.contains(feature)).collect()
}

impl Plan {
    fn circumstances(&self) -> Vec<Circumstance> {
        let mut all = circumstances(&*self.target, &self.options, self.sweep.is_some());
        all.extend(self.has_faults(|kind| kind.clock().is_some()).then_some(Circumstance::ClockFaults));
        all
    }

    /// The features that its workload may use.
    pub(super) fn usable_features(&self) -> Vec<Feature> {
        if self.workload.has_parts() {
            combinable(&*self.target, &self.circumstances())
        } else {
            self.target.offers().to_vec()
        }
    }

    /// The workload with the parts that this run has.
    pub(crate) fn fitted_workload(&self) -> Arc<dyn Workload> {
        let fitted = self.workload.fitted(&self.usable_features(), &self.target.properties().promises);
        fitted.map_or_else(|| self.workload.shared(), Arc::from)
    }

    /// Commands use no client, and a program that serves one workload has only the functions of that.
    pub(super) fn unsent_families(&self) -> Vec<&'static Family> {
        if self.commands.is_some() || self.target.properties().serves_one_workload {
            return Vec::new();
        }
        families::unsent(&self.workload.used(&self.usable_features()), self.target.offers())
    }

    /// The workloads that would test the unsent families with the same options.
    pub(crate) fn further_workloads(&self) -> Vec<&'static str> {
        let circumstances = self.circumstances();
        let promises = self.target.properties().promises;

        let possible = self.unsent_families().into_iter().filter(|one| !one.is_ruled_out(&circumstances));
        let workloads = possible.filter_map(|family| family.workload(self.target.offers(), &promises));
        workloads.map(Workload::name).collect()
    }
}
