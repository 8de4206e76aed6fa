//! `shakedown try`: starts a system that a file describes, shows an exchange for each function, and tests the client.

use checker::Expect;
use targets::Target;

use crate::exit::usage;
use crate::plan::about::Labels;
use crate::plan::access::AccessArguments;
use crate::plan::arguments::{draw_seed, network};
use crate::plan::node_env::NodeVariable;
use crate::plan::{Named, Net, Options, Plan, addresses};
use crate::run::client_test;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The file that describes your system (`shakedown new` writes one)
    #[arg(value_name = "FILE")]
    target: Named<dyn Target>,
    /// One of the settings of the system, as for `run`
    #[arg(long)]
    setting: Option<String>,
    /// What connects the nodes: `links` or `switch`, as for `run` [default: switch, where the machine allows it]
    #[arg(long)]
    net: Option<Named<Net>>,
    /// An environment variable for every node, as for `run`
    #[arg(long, value_name = "NAME=VALUE")]
    node_env: Vec<NodeVariable>,
    #[command(flatten)]
    access: AccessArguments,
    /// Use an existing cluster on other machines, as for `run`
    #[arg(long)]
    yes: bool,
}

pub(super) fn main(args: Args) -> anyhow::Result<u8> {
    let target = args.target.with_choice(args.setting.as_deref(), None).map_err(usage)?;
    let target = target.reached_by(&args.access).map_err(usage)?;
    if !target.properties().clients.declares_functions && args.access.at.is_empty() {
        let advice = "name a file that describes your own system";
        return Err(usage(format!("`{}` is a target of shakedown; {advice}", target.name())));
    }

    // --net has no effect on nodes without a choice of networks.
    let nodes = target.nodes(None).map_err(usage)?;
    let net = network(&nodes)?.map(|usual| args.net.unwrap_or(usual));

    // A run without load.
    let plan = Plan {
        left_out: Vec::new(),
        chosen_faults: Vec::new(),
        workload: Named::register(),
        nemesis: Vec::new(),
        nodes,
        concurrency: 1,
        rate: 0.0,
        time_limit_ms: 0,
        extend_ms: 0,
        extended_ms: 0,
        seed: draw_seed(),
        options: Options { net, node_env: args.node_env, ..Options::default() },
        target,
        sweep: None,
        schedule: Vec::new(),
        binary: None,
        upgrade_to: None,
        expect: Expect::Valid.into(),
        fail_fast: false,
        sought_kind: None,
        labels: Labels::default(),
    };
    addresses::check(&plan, args.yes)?;
    client_test::run(plan)
}
