//! `shakedown generate`: generate the history of a simulated object.

use std::io::{self, Write};
use std::path::PathBuf;

use anyhow::{Context, anyhow, ensure};
use checker::simulation::{
    Database, SimulatedModel, Simulation, Summary, THINK_TIME_LIMIT, UNIT_NS, simulate_paced,
};
use harness::exit::{self, usage};
use harness::own_files::{Kind, SIMULATED_CLOCK};
use history::event::FORMAT_VERSION;
use history::{Header, HistoryWriter, Nanos};

use super::output::{self, Existing, cannot_write};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[arg(long, help = format!("The object: {}", SimulatedModel::ALL.map(SimulatedModel::name).join(", ")))]
    model: SimulatedModel,
    /// The number of operations
    #[arg(long, default_value_t = 10_000)]
    operations: u64,
    /// The number of clients, each with one open operation at a time
    #[arg(long, default_value_t = 10)]
    concurrency: u32,
    /// The number of independent keys, or for transactions of keys in use at a time [default: 1; 10 for transactions]
    #[arg(long)]
    keys: Option<u64>,
    /// The share of operations with an unknown outcome, in percent
    #[arg(long, default_value_t = 0.0, allow_negative_numbers = true, value_name = "PERCENT")]
    unknown: f64,
    /// The number of violations
    #[arg(long, default_value_t = 0)]
    violations: u32,
    /// The number of values of a cas-register [default: 5], or of elements of a set in use at a time [default: 20]
    #[arg(long)]
    values: Option<u64>,
    #[arg(long, help = isolation_help())]
    isolation: Option<Database>,
    /// The mean pause of a client between two operations, in mean durations of an operation
    #[arg(long, default_value_t = 0.0, allow_negative_numbers = true, value_name = "DURATIONS")]
    think: f64,
    /// The seed. The same arguments give the same bytes
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// The output file, compressed if its name ends in `.gz`; `-` is standard output
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
}

fn isolation_help() -> String {
    let names = Database::ALL.map(Database::name).join(", ");
    format!(
        "The isolation of transactions (list-append, rw-register); the last three are bugs: {names} [default: strict-serializable]"
    )
}

pub(super) fn main(args: &Args) -> anyhow::Result<u8> {
    let simulation = simulation(args).map_err(usage)?;
    let think_time = think_time(args.think).map_err(usage)?;
    let written = output::write(&args.out, Existing::Replaced(Kind::GeneratedHistory), |output| {
        write_to(output, &simulation, think_time).with_context(|| cannot_write(&args.out))
    })?;
    let Some(summary) = written else { return Ok(exit::VALID) };
    let Summary { operations, unknown, events, span, .. } = &summary;
    let counts = format!("{operations} operations, {unknown} of unknown outcome, {events} events");
    eprintln!("{:>12} {}: {counts}, {span} of simulated time", "generated:", simulation.model);
    for violation in &summary.violations {
        eprintln!("{:>12} {}: operation {}", "violation:", violation.what, violation.operation);
    }
    let found = summary.violations.len();
    if found < simulation.violations as usize {
        return Err(usage(format!(
            "--violations {}: only {found} fit into this history; use more operations, fewer clients or fewer unknown outcomes",
            simulation.violations
        )));
    }
    Ok(exit::VALID)
}

fn simulation(args: &Args) -> anyhow::Result<Simulation> {
    let (model, default) = (args.model, Simulation::new(args.model));
    let (has_values, has_transactions) = (model.default_values().is_some(), model.has_transactions());
    ensure!(args.values.is_none() || has_values, "--values: `{model}` has no such option");
    ensure!(args.isolation.is_none() || has_transactions, "--isolation: `{model}` has no transactions");
    let simulation = Simulation {
        operations: args.operations,
        concurrency: args.concurrency,
        keys: args.keys.unwrap_or(default.keys),
        unknown_percent: args.unknown,
        violations: args.violations,
        values: args.values.unwrap_or(default.values),
        database: args.isolation.unwrap_or_default(),
        seed: args.seed,
        ..default
    };
    simulation.check().map_err(|error| anyhow!("--{error}"))?;
    Ok(simulation)
}

fn think_time(durations: f64) -> anyhow::Result<Nanos> {
    let most = THINK_TIME_LIMIT.0 / UNIT_NS;
    ensure!((0.0..=most as f64).contains(&durations), "--think {durations}: must be between 0 and {most}");
    Ok(Nanos((durations * UNIT_NS as f64) as u64))
}

/// Writes a history with its header.
pub(super) fn write_to(
    output: impl Write,
    simulation: &Simulation,
    think_time: Nanos,
) -> io::Result<Summary> {
    let mut writer = HistoryWriter::new(output, &header(simulation))?;
    let summary = simulate_paced(simulation, think_time, |mut event| writer.append(&mut event))?;
    writer.flush()?;
    Ok(summary)
}

fn header(simulation: &Simulation) -> Header {
    let has_transactions = simulation.model.has_transactions();
    let claim = if has_transactions { simulation.database.claim().name() } else { "linearizable" };
    Header {
        shakedown_history: FORMAT_VERSION,
        claim: claim.into(),
        workload: simulation.model.to_string(),
        clock: SIMULATED_CLOCK.into(),
        ..Header::default()
    }
}
