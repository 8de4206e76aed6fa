//! The parts of its workload that a run leaves out without being asked to. A valid verdict names them.

use history::{Note, Topic};
use nemesis::Kind;
use targets::program::Functions;
use workloads::commands::Source;
use workloads::families::{self, Circumstance, Family};
use workloads::kept::{self, StepKeys};
use workloads::register::Register;
use workloads::{Feature, Guarantee, Workload, evidence};

use super::Plan;
use crate::files;
use crate::store::Offer;

impl Plan {
    /// One note for each cause.
    pub(super) fn omissions(&self) -> Vec<Note> {
        let all = [
            (Topic::Limit, self.unoffered_parts()),
            (Topic::Gap, self.undemanded_guarantees()),
            (Topic::Gap, self.untestable_guarantees()),
            (Topic::Gap, self.other_templates()),
            (Topic::Limit, self.keys_beyond_limits()),
            (Topic::Gap, self.outage_note()),
            (Topic::Gap, self.restarted_worker()),
        ];
        all.into_iter().filter_map(|(topic, text)| Some(topic.note(text?))).collect()
    }

    fn unoffered_parts(&self) -> Option<String> {
        let parts = self.workload.left_out_parts(self.target.offers());
        let mut parts = Vec::from_iter(parts.into_iter().map(|name| format!("`{name}`")));

        // A system with logs of its own gets single messages in their place.
        let offers = |feature| self.target.offers().contains(&feature);
        let has_own_logs = self.workload.native() == Some(Feature::Logs) && offers(Feature::Logs);
        parts.extend((has_own_logs && !offers(Feature::LogTransactions)).then(|| "transactions".to_owned()));

        let name = self.workload.name();
        (!parts.is_empty()).then(|| format!("Left out of `{name}` for this system: {}.", parts.join(", ")))
    }

    /// What the verdict looks for in the history.
    pub(super) fn offers(&self) -> Vec<Offer> {
        let properties = self.target.properties();
        if self.commands.is_some() || properties.serves_one_workload {
            return Vec::new();
        }

        let offers = properties.offers;
        let tester = |family: &Family| family.workload(offers, &properties.promises);
        let mut unsent = self.unsent_families();
        unsent.retain(|family| self.sweep.is_none() || !family.is_ruled_out(&[Circumstance::CrashTest]));

        // Built-in families share names such as `add`, but a workload of the description sends a function by its own name.
        let is_own = self.own_workload().is_some();
        let of_family = |family: &&Family| Offer {
            name: family.feature.to_string(),
            functions: Functions::of(family.feature)
                .into_iter()
                .filter(|_| is_own)
                .map(str::to_owned)
                .collect(),
            workload: tester(family).map(|workload| workload.name().to_owned()),
        };
        let mut all = Vec::from_iter(unsent.iter().map(of_family));

        let single = |function: &str, workload: Option<&dyn Workload>| Offer {
            name: format!("`{function}`"),
            functions: vec![function.to_owned()],
            workload: workload
                .map(Workload::name)
                .filter(|name| *name != self.workload.name())
                .map(str::to_owned),
        };

        // An unsent family stands for its optional functions too.
        if unsent.iter().all(|family| family.feature != Feature::Registers) {
            let can_test = families::obstacle(&Register, offers, &properties.promises).is_none();
            let register = can_test.then_some(&Register as &dyn Workload);
            let offered = evidence::OPTIONAL_FUNCTIONS.iter().filter(|(feature, _)| offers.contains(feature));
            all.extend(offered.map(|(_, function)| single(function, register)));
        }

        for feature in offers {
            if let Feature::Function(function) = feature {
                all.push(single(function, None));
            }
        }
        all
    }

    fn undemanded_guarantees(&self) -> Option<String> {
        let promises = self.target.properties().promises;
        let guarantees = families::undemanded(&*self.workload, &self.usable_features(), &promises);
        listed("Not checked, because the description has no such `claim`", &guarantees)
    }

    fn untestable_guarantees(&self) -> Option<String> {
        let guarantees = families::untestable(self.target.offers(), &self.target.properties().promises);
        listed("Claimed and not tested, because the client lacks a function", &guarantees)
    }

    fn other_templates(&self) -> Option<String> {
        let planned = self.commands.as_ref()?;
        let described = self.target.configuration().command_workloads();
        let described = described.into_iter().find(|one| one.name == planned.name)?;

        let Source::Template { folder: chosen, .. } = &planned.source else { return None };
        let Source::Template { folder: all, .. } = &described.source else { return None };
        let has_others =
            chosen != all && files::entries(all).iter().any(|other| other != chosen && other.is_dir());
        has_others
            .then(|| format!("Only the template `{}` was run; the seed chooses it.", files::name(chosen)))
    }

    fn restarted_worker(&self) -> Option<String> {
        let roles = self.roles();
        let worker = roles.all().iter().find(|role| roles.is_worker(role) && role.keeps_data)?;

        let is_cured = self.commands.is_some() && self.last_restart(self.load_time()).is_some();
        is_cured.then(|| {
            format!(
                "The role {} keeps data, so it was restarted at the end, which cures a stuck process; `data = false` prevents that.",
                worker.name
            )
        })
    }

    fn keys_beyond_limits(&self) -> Option<String> {
        let properties = self.workload.properties();
        let has_scenarios = self.has_cases() || self.has_faults(|kind| kind == Kind::Scenario);
        let added = [
            (
                "kept keys",
                kept::size(properties.reads_back),
                self.starts_nodes() && self.other_kept_keys_obstacle().is_none(),
            ),
            ("the keys of scenarios", StepKeys::size(), has_scenarios && properties.checks_any_register),
        ];

        let wanted = added.into_iter().filter(|(.., is_wanted)| *is_wanted);
        let left_out = wanted.filter_map(|(what, size, _)| {
            Some(format!("{what}, which exceed {}", self.exceeded_limit(size)?))
        });
        let left_out = Vec::from_iter(left_out);
        (!left_out.is_empty()).then(|| format!("Left out: {}.", left_out.join("; ")))
    }
}

fn listed(why: &str, guarantees: &[Guarantee]) -> Option<String> {
    let names = Vec::from_iter(guarantees.iter().map(|guarantee| format!("`{guarantee}`")));
    (!names.is_empty()).then(|| format!("{why}: {}.", names.join(", ")))
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use crate::plan::arguments::tests::plan_of;

    #[test]
    fn parts_that_a_target_does_not_get_are_named() {
        let omissions = |target| format!("{target}: {:?}\n", plan_of(target).unwrap().to_record().omissions);
        expect![[r#"
            raft: []
            etcd: ["Left out of `mixed` for this system: `list-append`, `exactly-once`."]
            postgres: ["Left out of `mixed` for this system: `exactly-once`."]
        "#]]
        .assert_eq(&["raft", "etcd", "postgres"].map(omissions).concat());
    }
}
