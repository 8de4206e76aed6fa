//! What each option that the user typed demands of a run. The verdict names those that the run does not meet.
//!
//! The patterns here have no `..`, so a new option does not compile until it says when it does nothing. Most options that do not
//! apply are [rejected](super::applicable), and faults, `--vary` and `--availability` are [required](super::requirements).

use checker::Claim;
use nemesis::queue::Quorum;
use workloads::{Feature, Reads};

use super::sweep::SweepArguments;
use super::{AccessArguments, Arguments, CommandOptions, Options, Plan, containers, separated};
use crate::store::fault_name::is_accepted;
use crate::store::{Demand, TypedOption};

/// Those that an exploration adds to its runs, and those that any campaign does.
const OF_EXPLORATIONS: [&str; 3] = ["situations", "min-cases", "only-situation"];
const OF_CAMPAIGNS: [&str; 3] = ["jobs", "yes", "accept-missing"];

/// The typed options of a plan. Plans that differ only in them are equal, because they make the same run.
#[derive(Debug, Clone, Default)]
pub struct TypedOptions(pub(super) Vec<TypedOption>);

impl PartialEq for TypedOptions {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

/// The names of options, each with its demand if it has one.
type Demands = Vec<(&'static str, Option<Demand>)>;

impl TypedOptions {
    /// `given` is the highest layer of the options of a plan.
    pub(super) fn of(given: &Arguments, plan: &Plan) -> Self {
        let is_added = |name: &str| {
            plan.labels.campaign.as_ref().is_some_and(|campaign| {
                OF_CAMPAIGNS.contains(&name) || campaign.explores && OF_EXPLORATIONS.contains(&name)
            })
        };

        let set = given.names();
        let typed =
            of_arguments(given, plan).into_iter().filter(|(name, _)| set.contains(name) && !is_added(name));
        let option = |(name, demand): (&str, Option<Demand>)| {
            Some(TypedOption { demand: demand?, option: given.typed(name) })
        };
        Self(typed.filter_map(option).collect())
    }
}

fn unmet_if(is_unmet: bool, reason: &str) -> Option<Demand> {
    is_unmet.then(|| Demand::Unmet(reason.to_owned()))
}

fn of_arguments(given: &Arguments, plan: &Plan) -> Demands {
    let Arguments {
        rate,
        options,
        yes: _,
        sweep: SweepArguments { jobs, states, crashes: _, budget: _ },
        // These always apply, or are rejected.
        target: _,
        workload: _,
        nemesis: _,
        nodes: _,
        time_limit: _,
        concurrency: _,
        seed: _,
        binary: _,
        upgrade_to: _,
        // These allow something that a run may not need.
        extend: _,
        fail_fast: _,
        // These are about the result.
        expect: _,
        out: _,
        dry_run: _,
        verbose: _,
        labels: _,
    } = given;

    let starts_all = plan.nodes.iter().all(|node| node.server.is_some());
    let mut all = vec![
        ("rate", rate.as_deref().copied().filter(|rate| *rate > 0.0).map(Demand::Rate)),
        (
            "yes",
            unmet_if(starts_all && !super::addresses::may_have_fixed(plan), "the run starts its own nodes"),
        ),
        ("jobs", jobs.map(Demand::Jobs)),
        ("states", states.map(Demand::States)),
    ];
    all.extend(of_options(options, plan));
    all
}

fn of_options(given: &Options, plan: &Plan) -> Demands {
    let Options {
        // Each of these has a line below.
        clients: _,
        read_consistency: _,
        isolation: _,
        as_defaults: _,
        accept_missing,
        nemesis_interval: _,
        quorum,
        situations,
        min_cases,
        only_situation: _,
        first_start: _,
        keys: _,
        kept_keys,
        latency_dist: _,
        topology: _,
        ignore_traces: _,
        commands:
            CommandOptions {
                expects_faults: _,
                // From here on, they always apply, are rejected, or are required.
                test: _,
                inconclusive: _,
                test_timeout: _,
                test_junit: _,
                requires_assertions: _,
            },
        access:
            AccessArguments { at: _, tls_ca: _, tls_cert: _, tls_key: _, tls_server_name: _, tls_insecure: _ },
        setting: _,
        chosen_values: _,
        image: _,
        baseline: _,
        net: _,
        quiet: _,
        disk: _,
        availability: _,
        settle: _,
        vary: _,
        latency: _,
        node_args: _,
        node_env: _,
        mutant: _,
    } = given;

    let options = &plan.options;
    let has_no_faults = plan.nemesis.is_empty();
    let has_no_reads = plan.own_workload().is_none() && plan.workload.properties().readers.is_empty();
    let has_no_latency = options.latency.as_deref().is_none_or(|time| time.0.is_zero());
    let has_no_image = plan.sweep.is_none() && containers::of_target(&*plan.target).is_empty();
    let is_raft = plan.target.provider().executable().is_shakedown();

    // Without any case the plan has a warning, which names the option.
    let cases = |least: Option<u32>| least.filter(|least| *least > 0 && plan.has_cases()).map(Demand::Cases);

    vec![
        ("clients", plan.commands.is_none().then(|| Demand::Clients(options.clients.clone()))),
        (
            "read-consistency",
            unmet_if(given.reads() != Reads::Linearizable && has_no_reads, "the workload has no reads"),
        ),
        ("isolation", unmet_if(!has_transactions(plan), "the workload has no transactions")),
        ("as-defaults", unmet_if(has_no_faults, "the run has no faults")),
        ("accept-missing", of_accepted(&separated(accept_missing), plan)),
        ("nemesis-interval", unmet_if(plan.schedule.len() < 2, "the load has no time for a second fault")),
        ("quorum", (quorum.as_deref() == Some(&Quorum::Break)).then_some(Demand::BrokenQuorum)),
        ("situations", cases(situations.map(|share| share.min(1)))),
        ("min-cases", cases(*min_cases)),
        ("only-situation", cases(Some(1))),
        ("first-start", unmet_if(has_no_image, "only images and crash tests have use for it")),
        ("keys", Some(Demand::Keys(options.keys.clone()))),
        ("kept-keys", kept_keys.filter(|keys| *keys > 0).map(|_| of_kept_keys(plan))),
        ("latency-dist", unmet_if(has_no_latency, "the latency is 0")),
        ("topology", unmet_if(plan.workload.name() != "broadcast", "only the workload `broadcast` has one")),
        ("ignore-traces", unmet_if(!is_raft, "only `raft` has traces")),
        ("expects-faults", unmet_if(has_no_faults, "the run has no faults")),
    ]
}

fn has_transactions(plan: &Plan) -> bool {
    matches!(plan.workload.claim(), Some(Claim::Isolation(_)))
        || plan.own_workload().is_some()
        || plan.isolation_of_parts().is_some()
        || plan.workload.needs().iter().any(|feature| Feature::OF_TRANSACTIONS.contains(feature))
}

fn of_accepted(accepted: &[String], plan: &Plan) -> Option<Demand> {
    let missing = plan.left_out.iter().map(|missing| missing.fault.clone());
    let faults = Vec::from_iter(plan.nemesis.iter().map(ToString::to_string).chain(missing));

    let is_unused =
        |name: &&String| !faults.iter().any(|fault| is_accepted(std::slice::from_ref(name), fault));
    let unused = Vec::from_iter(accepted.iter().filter(is_unused).map(String::as_str));
    unmet_if(!unused.is_empty(), &format!("the run has no fault {}", unused.join(", ")))
}

fn of_kept_keys(plan: &Plan) -> Demand {
    let reason = match plan.keepers() {
        0 => "none is written with fewer than 4 clients",
        _ if plan.workload.properties().reads_back => "only the rate limits the keys of this workload",
        _ => return Demand::KeptKeys,
    };
    Demand::Unmet(reason.to_owned())
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use crate::plan::arguments::tests::{description, plan_of};

    fn demands(line: &str) -> String {
        let typed = plan_of(line).unwrap().to_record().typed;
        typed.iter().map(|one| format!("{}: {:?}\n", one.option, one.demand)).collect()
    }

    #[test]
    fn typed_option_has_a_demand_or_the_reason_why_it_does_nothing() {
        let lines = [
            "raft",
            "raft --kept-keys 100 --concurrency 3",
            "raft --kept-keys 100 --rate 5 --quorum break",
            "raft --only-situation interrupted-recovery --min-cases 50",
            "raft --faults kill --accept-missing kill,clock --first-start --yes",
            "raft --faults kill --nemesis-interval fixed:60s --time-limit 5s",
            "postgres --workload register --isolation read-committed",
            "postgres --workload list-append --isolation read-committed",
            "raft --test true --faults none --expects-faults",
            "raft --crashes --states 9 --first-start",
        ];
        expect![[r#"
            --kept-keys 100: Unmet("none is written with fewer than 4 clients")
            --rate 5: Rate(5.0)
            --quorum break: BrokenQuorum
            --kept-keys 100: KeptKeys
            --min-cases 50: Cases(50)
            --only-situation interrupted-recovery: Cases(1)
            --yes: Unmet("the run starts its own nodes")
            --accept-missing kill,clock: Unmet("the run has no fault clock")
            --first-start: Unmet("only images and crash tests have use for it")
            --nemesis-interval fixed:60s: Unmet("the load has no time for a second fault")
            --isolation read-committed: Unmet("the workload has no transactions")
            --expects-faults: Unmet("the run has no faults")
            --states 9: States(9)
        "#]]
        .assert_eq(&lines.map(demands).concat());
    }

    #[test]
    fn options_of_a_description_are_not_typed() {
        let dir = tempfile::tempdir().unwrap();
        let keys =
            "command = ['true']\nport = 8001\noptions = ['--kept-keys=9', '--concurrency=3', '--rate=5']";
        assert_eq!(demands(&format!("{} --net links", description(dir.path(), keys).display())), "");
    }
}
