//! `shakedown try`: starts a system that a file describes, shows an exchange for each function, and tests the client.
//! Of a workload of commands it runs each once.

use checker::Expect;
use harness::exit::{self, usage};
use harness::plan::{
    self, AccessArguments, CommandOptions, Labels, Named, Net, NodeVariable, Options, Plan, draw_seed,
    network,
};
use harness::print;
use targets::{Target, Unused};
use workloads::commands::Commands;

/// A longer list would not be read.
const MOST_UNUSED: usize = 5;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The file that describes your system (`shakedown new` writes one)
    #[arg(value_name = "FILE")]
    target: Named<dyn Target>,
    /// One of the settings of the system, as for `run`
    #[arg(long)]
    setting: Option<String>,
    /// A container image with the server, as for `run`
    #[arg(long, value_name = "IMAGE")]
    image: Option<String>,
    /// What connects the nodes: `links` or `switch`, as for `run` [default: switch, where the machine allows it]
    #[arg(long)]
    net: Option<Named<Net>>,
    /// An environment variable for every node, as for `run`
    #[arg(long, value_name = "NAME=VALUE")]
    node_env: Vec<NodeVariable>,
    #[command(flatten)]
    access: AccessArguments,
    #[command(flatten)]
    commands: CommandOptions,
    /// Accept addresses that may lead to other machines, as for `run`
    #[arg(long)]
    yes: bool,
}

pub(super) fn main(args: Args) -> anyhow::Result<u8> {
    let target = args.target.with_choice(args.setting.as_deref(), None).map_err(usage)?;
    let target = target.reached_by(&args.access).map_err(usage)?;
    let target = target.tested_by(&args.commands).map_err(usage)?;
    let target = target.loaded(args.image.as_deref(), [].into()).map_err(usage)?;
    let shell = args.commands.shell(None)?;
    if !target.properties().clients.declares_functions && args.access.at.is_empty() && shell.is_none() {
        let advice = "name a file that describes your own system";
        return Err(usage(format!("`{}` is a target of shakedown; {advice}", target.name())));
    }

    // --net has no effect on nodes without a choice of networks.
    let nodes = target.nodes(None).map_err(usage)?;
    let usual = network(&nodes)?;
    let has_choice = usual.is_some() || shell.is_some() && args.access.at.is_empty();
    let net = args.net.or(usual).filter(|_| has_choice);

    // A run without load.
    let plan = Plan {
        site_aims: Default::default(),
        roles_with_shards: Vec::new(),
        left_out: Vec::new(),
        chosen_faults: Vec::new(),
        rotated_out: Vec::new(),
        workload: Named::register(),
        commands: None,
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
        schedule_kind: harness::plan::ScheduleKind::Forecast,
        binary: None,
        upgrade_to: None,
        expect: Expect::Valid.into(),
        fail_fast: false,
        sought_kind: None,
        is_bisected: false,
        labels: Labels::default(),
        typed: plan::TypedOptions::default(),
    };

    let plans = each_test(&plan, &args.commands, shell)?;
    plan::check_containers(&plan)?;
    plans.iter().try_for_each(|plan| plan::check_addresses(plan, args.yes))?;

    let interrupted = harness::listen_for_interrupts(|| {})?;
    for plan in plans {
        match harness::try_client(plan, interrupted.clone())? {
            exit::VALID => {}
            code => return Ok(code),
        }
    }

    let unused = plan.target.configuration().unused();
    for (i, Unused { key, gain }) in unused.into_iter().take(MOST_UNUSED).enumerate() {
        print::line(if i == 0 { "Unused" } else { "" }, &format!("{key}: {gain}"));
    }
    Ok(exit::VALID)
}

/// The plans for the client and for each workload of commands, or that of `--test` alone. Each gets a new cluster.
fn each_test(base: &Plan, options: &CommandOptions, shell: Option<Commands>) -> anyhow::Result<Vec<Plan>> {
    let target = &*base.target;
    let configuration = target.configuration();
    let has_client = shell.is_none() && !configuration.lacks_client();
    let workloads = shell.map_or_else(|| configuration.command_workloads(), |shell| vec![shell]);
    if workloads.is_empty() {
        plan::has_client(target)?;
    }

    let mut plans = Vec::from_iter(has_client.then(|| base.clone()));
    for commands in workloads {
        let workload = Named::of_commands(&commands);
        let commands = options.planned(Some(commands), (target, workload.name()), base.seed)?;
        let options = Options { commands: options.clone(), ..base.options.clone() };
        plans.push(Plan { workload, commands, options, ..base.clone() });
    }
    Ok(plans)
}
