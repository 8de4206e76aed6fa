//! `cargo xtask bench transactions`: how fast histories of transactions are judged, and with how much memory.
//!
//! Each history is simulated and judged in a process of its own: a strictly serializable database under load, whose clients
//! sometimes get no answer. The strongest model is claimed of it, which takes the most work. A verdict other than `valid` ends the
//! benchmark. It does not measure how histories are read from files.

use std::num::{NonZeroU64, NonZeroUsize};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use std::{env, fs};

use anyhow::{Context, bail, ensure};
use checker::simulation::{Database, SimulatedModel, Simulation, simulate};
use checker::transactions::{list_append, rw_register};
use checker::{Budget, CheckOutcome, Isolation, Spec};
use history::History;
use history::operation::{PairError, Pairing};
use rustix::time::{ClockId, clock_gettime};

use super::output;
use super::report::{Bound::AtLeast, Bound::AtMost, Report};
use super::system::memory;

/// The word after which this program judges one history, as a child of itself.
pub(crate) const CHILD: &str = "bench-transactions-child";

/// The objects of the transactions, their names in the goals, and how many are meant to be judged in a second.
const SPECS: [(Spec, &str, f64); 2] = [(Spec::ListAppend, "list", 1e6), (Spec::RwRegister, "register", 5e5)];
/// Clients that always have a transaction open.
const CLIENTS: u32 = 10;
/// Keys that are in use at a time.
const KEYS: u64 = 10;
/// Of a hundred transactions, so many get no response.
const UNKNOWN_PERCENT: f64 = 1.0;
const SEED: u64 = 42;
/// A history that is judged sooner is judged again until a round has taken so long.
const LEAST_ROUND: Duration = Duration::from_millis(200);
/// What a check may take.
const BUDGET: Budget = Budget { time: Duration::from_secs(600), memory_bytes: 16 << 30, progress: None };

const TABLE: &str = "Histories";
const BY_CPU_TIME: &str = "per second of CPU time";

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// How many transactions the histories have
    #[arg(long, value_delimiter = ',', default_value = "10000,100000,1000000,10000000")]
    sizes: Vec<NonZeroU64>,
    /// How often each history is checked
    #[arg(long, default_value = "5")]
    rounds: NonZeroUsize,
}

pub(crate) fn run(root: &Path, arguments: &Arguments) -> anyhow::Result<()> {
    let method = format!(
        "Strict serializability of simulated databases that keep it, under {CLIENTS} clients that always have a transaction open; \
         {UNKNOWN_PERCENT} % get no response. Memory is for each transaction. The summary is for the longest history."
    );
    let mut report = Report::new("transactions", "Checking transactions", &method);
    for (spec, ..) in SPECS {
        for size in &arguments.sizes {
            let words = [CHILD, spec.name(), &size.to_string(), &arguments.rounds.to_string()];
            report.add_lines(TABLE, &output(Command::new(env::current_exe()?).args(words), |_| {})?)?;
        }
    }
    compare(&mut report, &arguments.sizes);
    report.publish(root)
}

/// Compares the longest histories with the goals: there everything is slowest.
fn compare(report: &mut Report, sizes: &[NonZeroU64]) {
    let (Some(shortest), Some(longest)) = (sizes.iter().min(), sizes.iter().max()) else { return };
    for (spec, name, rate) in SPECS {
        let figure = |size, column| report.median(TABLE, &format!("{spec}, {size}"), column);
        let bytes = figure(longest, "check") + figure(longest, "history");
        let slower = figure(shortest, BY_CPU_TIME) / figure(longest, BY_CPU_TIME);
        let growth = growth(longest.get() as f64 / shortest.get() as f64, slower);
        let per_second = figure(longest, "per second");
        report.goal(&format!("{name}s_per_second"), "by the clock", per_second, "", AtLeast(rate));
        report.goal(&format!("{name}_bytes"), "check and history", bytes, "B", AtMost(300.0));
        report.goal(&format!("{name}_growth"), "exponent of time by length", growth, "", AtMost(1.1));
    }
}

/// With which power of the length the time grows, if it is `slower` for each transaction of a history that is `longer`.
fn growth(longer: f64, slower: f64) -> f64 {
    1.0 + slower.ln() / longer.ln()
}

/// Judges a history, and prints the figures: `SPEC TRANSACTIONS ROUNDS`.
pub(crate) fn child(words: &[String]) -> anyhow::Result<()> {
    let [spec, transactions, rounds] = words else { bail!("usage: {CHILD} SPEC TRANSACTIONS ROUNDS") };
    print!("{}", figures(spec.parse()?, transactions.parse()?, rounds.parse()?)?);
    Ok(())
}

/// Simulates a history, and judges it several times.
///
/// Memory is what the system says is resident, so that whatever the checker forgets to count counts. Its peak is forgotten when
/// the history is complete; from then on only the checker takes more.
fn figures(spec: Spec, transactions: u64, rounds: usize) -> anyhow::Result<String> {
    let history = history(spec, transactions)?;
    // 5 resets the peak, see proc_pid_clear_refs(5).
    fs::write("/proc/self/clear_refs", "5").context("cannot forget the peak of memory")?;
    let process = std::process::id();
    let (history_bytes, before) =
        (memory(process, |status| status.rssanon)?, memory(process, |status| status.vmrss)?);
    judge(spec, &history)?;
    let check_bytes = memory(process, |status| status.vmhwm)?.saturating_sub(before);
    let each = |bytes: u64| bytes as f64 / transactions as f64;
    let mut figures = vec![("check", each(check_bytes), "B"), ("history", each(history_bytes), "B")];
    for _ in 0..rounds {
        let (seconds, processor_seconds) = round(spec, &history)?;
        figures.push(("per second", transactions as f64 / seconds, ""));
        figures.push((BY_CPU_TIME, transactions as f64 / processor_seconds, ""));
    }
    let line = |(column, value, unit)| format!("{spec}, {transactions}\t{column}\t{value}\t{unit}\n");
    Ok(figures.into_iter().map(line).collect())
}

fn history(spec: Spec, operations: u64) -> Result<History, PairError> {
    let simulation = Simulation {
        model: SimulatedModel::Of(spec),
        operations,
        concurrency: CLIENTS,
        keys: KEYS,
        unknown_percent: UNKNOWN_PERCENT,
        violations: 0,
        values: 0,
        database: Database::StrictSerializable,
        seed: SEED,
    };
    let mut pairing = Pairing::default();
    simulate(&simulation, |event| pairing.push(event).map(drop))?;
    Ok(pairing.finish(None))
}

/// How long it takes to judge the history once, and how much processor time, which other programs hardly change.
fn round(spec: Spec, history: &History) -> anyhow::Result<(f64, f64)> {
    // What all threads of this process have run for, also those that have ended.
    let processor_time = || Duration::try_from(clock_gettime(ClockId::ProcessCPUTime));
    let (begin, processor_begin) = (Instant::now(), processor_time()?);
    let mut times = 0.0;
    while times == 0.0 || begin.elapsed() < LEAST_ROUND {
        judge(spec, history)?;
        times += 1.0;
    }
    let processor_time = processor_time()? - processor_begin;
    Ok((begin.elapsed().as_secs_f64() / times, processor_time.as_secs_f64() / times))
}

fn judge(spec: Spec, history: &History) -> anyhow::Result<()> {
    let check = if spec == Spec::ListAppend { list_append } else { rw_register };
    let result = check(Isolation::StrictSerializable, history, &BUDGET)?.result;
    ensure!(result.outcome == CheckOutcome::Valid, "a valid history was judged {result:?}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use history::Outcome;

    use super::*;

    #[test]
    fn history_has_what_a_database_under_load_leaves() {
        for (spec, ..) in SPECS {
            let operations = history(spec, 5000).unwrap().operations;
            let count = |outcome| (0..5000).filter(|at| operations.outcome(*at) == outcome).count();
            assert_eq!(operations.len(), 5000);
            assert!(count(Outcome::Info) > 20 && count(Outcome::Fail) > 50, "{spec}");
            let overlaps = (1..5000).filter(|at| operations.ret(at - 1) > Some(operations.call(*at))).count();
            assert!(overlaps > 4000, "{spec}: {overlaps}");
        }
    }

    #[test]
    fn figures_of_a_process_are_those_of_the_goals() {
        let mut report = Report::new("t", "T", "");
        let sizes = [500, 1000].map(|size| NonZeroU64::new(size).unwrap());
        for (spec, ..) in SPECS {
            for size in sizes {
                report.add_lines(TABLE, &figures(spec, size.get(), 1).unwrap()).unwrap();
            }
        }
        compare(&mut report, &sizes);
        let goals = report.goals();
        assert_eq!((goals.matches("at least").count(), goals.matches("at most").count()), (2, 4));
        assert!(!goals.contains('–'), "{goals}");
    }

    #[test]
    fn time_grows_linearly_or_with_a_power() {
        assert_eq!(growth(100.0, 1.0), 1.0);
        assert!((growth(100.0, 100.0) - 2.0).abs() < 1e-9);
        assert!(growth(1.0, 1.0).is_nan(), "of one length nothing is known");
    }
}
