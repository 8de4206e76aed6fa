//! Closed loops: every client asks again as soon as it is answered.
//!
//! What counts is what is completed within the window, whose beginning and end are also those of the processor times.
//!
//! A value says of which key it is, so that a wrong answer to a read is noticed.

use std::fmt::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use hdrhistogram::Histogram;
use procfs::process::Process;
use procfs::{CurrentSI, KernelStats};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::connection::Connection;
use crate::{Job, Load, Operation, Space};

/// How long the last answers may take after the window.
const LAST_ANSWERS: Duration = Duration::from_secs(10);
/// Clients that write every key once.
const FILLING_CLIENTS: usize = 64;
/// The significant digits of the nanoseconds in a histogram.
const DIGITS: u8 = 3;

const WARM_UP: u8 = 0;
const MEASURE: u8 = 1;
const DONE: u8 = 2;

type Recorded = Histogram<u64>;

/// Writes every key once.
pub(crate) async fn fill(job: &Job) -> anyhow::Result<Value> {
    let (mut clients, space) = (JoinSet::new(), job.space);
    for (client, mut connection) in (0..).zip(Connection::open_all(job, FILLING_CLIENTS).await?) {
        clients.spawn(async move {
            for number in (client as u64..space.keys).step_by(FILLING_CLIENTS) {
                let key = space.key(number);
                connection.put(&key, space.value(&key, client, 0)).await?;
            }
            anyhow::Ok(())
        });
    }
    while let Some(ended) = clients.join_next().await {
        ended??;
    }
    Ok(json!([]))
}

pub(crate) async fn run(job: &Job, load: &Load) -> anyhow::Result<Value> {
    let phase = Arc::new(AtomicU8::new(WARM_UP));
    let mut clients = JoinSet::new();
    for (number, connection) in (0..).zip(Connection::open_all(job, load.clients).await?) {
        clients.spawn(client(number, connection, load.operation, job.space, phase.clone()));
    }
    tokio::select! {
        measured = measure(job, load, &phase) => {
            let (seconds, before, after) = measured?;
            let recorded = timeout(LAST_ANSWERS, merge(clients)).await.context("an operation is never answered")??;
            figures(&recorded, seconds, before, after)
        }
        Some(ended) = clients.join_next() => match ended? {
            Err(error) => Err(error),
            Ok(_) => bail!("invariant: clients go on until the window ends"),
        }
    }
}

async fn measure(job: &Job, load: &Load, phase: &AtomicU8) -> anyhow::Result<(f64, Spent, Spent)> {
    sleep(Duration::from_millis(load.warm_up_ms)).await;
    let before = Spent::now(&job.processes)?;
    let begin = Instant::now();
    phase.store(MEASURE, Ordering::Relaxed);
    sleep(Duration::from_millis(load.measure_ms)).await;
    phase.store(DONE, Ordering::Relaxed);
    let seconds = begin.elapsed().as_secs_f64();
    Ok((seconds, before, Spent::now(&job.processes)?))
}

async fn merge(mut clients: JoinSet<anyhow::Result<Recorded>>) -> anyhow::Result<Recorded> {
    let mut all = Recorded::new(DIGITS)?;
    while let Some(ended) = clients.join_next().await {
        all.add(ended??)?;
    }
    Ok(all)
}

/// Processor time is for each operation; everything else on the machine takes some percent of a core.
fn figures(recorded: &Recorded, seconds: f64, before: Spent, after: Spent) -> anyhow::Result<Value> {
    ensure!(!recorded.is_empty(), "not a single operation was completed");
    let operations = recorded.len() as f64;
    let at = |quantile| recorded.value_at_quantile(quantile) as f64 / 1e9;
    let (servers, generator) = (after.servers - before.servers, after.generator - before.generator);
    let others = (after.machine - before.machine - servers - generator).max(0.0);
    Ok(json!([
        ["per second", operations / seconds, ""],
        ["latency", at(0.5), "s"],
        ["latency, p99", at(0.99), "s"],
        ["CPU of the nodes", servers / operations, "s"],
        ["CPU of the generator", generator / operations, "s"],
        ["CPU of others", 100.0 * others / seconds, "%"],
    ]))
}

async fn client(
    number: usize,
    mut connection: Connection,
    operation: Operation,
    space: Space,
    phase: Arc<AtomicU8>,
) -> anyhow::Result<Recorded> {
    let (mut recorded, mut numbers) = (Recorded::new(DIGITS)?, Numbers::of_client(number));
    // The position of the last write in the order of all writes.
    let mut last_write = 0;
    for sequence in 1.. {
        let key = space.key(numbers.next());
        let begin = Instant::now();
        match operation {
            Operation::Put => {
                let position = connection.put(&key, space.value(&key, number, sequence)).await?;
                ensure!(position > last_write, "a later write was put before an earlier one");
                last_write = position;
            }
            Operation::Get => {
                let value = connection.get(&key).await?;
                ensure!(space.is_value_of(&key, &value), "{key} has a value that was never written");
            }
        }
        match phase.load(Ordering::Relaxed) {
            MEASURE => recorded.record(begin.elapsed().as_nanos() as u64)?,
            DONE => break,
            _ => {}
        }
    }
    Ok(recorded)
}

impl Space {
    fn key(self, number: u64) -> String {
        format!("key-{:08}", number % self.keys)
    }

    /// A value of `key` that no other write has.
    fn value(self, key: &str, client: usize, sequence: u64) -> Bytes {
        let mut value = String::with_capacity(self.value_bytes);
        write!(value, "{key} {client} {sequence} ").expect("invariant: a string takes everything");
        let mut value = value.into_bytes();
        value.resize(self.value_bytes, b'.');
        value.into()
    }

    /// Whether these bytes can be a value of `key`.
    fn is_value_of(self, key: &str, value: &[u8]) -> bool {
        let rest = value.strip_prefix(key.as_bytes());
        value.len() == self.value_bytes && rest.is_some_and(|rest| rest.starts_with(b" "))
    }
}

/// Marsaglia's xorshift: fast, and different for each client.
struct Numbers(u64);

impl Numbers {
    fn of_client(client: usize) -> Self {
        Self(0x9e37_79b9_7f4a_7c15_u64.wrapping_mul(client as u64 + 1) | 1)
    }

    fn next(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0
    }
}

/// The processor time until now, in seconds.
#[derive(Debug, Clone, Copy)]
struct Spent {
    servers: f64,
    generator: f64,
    machine: f64,
}

impl Spent {
    fn now(servers: &[u32]) -> anyhow::Result<Self> {
        let seconds = |ticks: u64| ticks as f64 / procfs::ticks_per_second() as f64;
        let of = |process: &u32| {
            let stat = Process::new(process.cast_signed()).and_then(|process| process.stat());
            stat.map(|stat| seconds(stat.utime + stat.stime)).context("has a server ended?")
        };
        let servers = servers.iter().map(of).sum::<anyhow::Result<f64>>()?;
        // Neither idleness counts, nor time that other virtual machines took.
        let all = KernelStats::current()?.total;
        let busy = all.user + all.nice + all.system + all.irq.unwrap_or(0) + all.softirq.unwrap_or(0);
        Ok(Self { servers, generator: of(&std::process::id())?, machine: seconds(busy) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SPACE: Space = Space { keys: 10, value_bytes: 64 };

    #[test]
    fn value_is_of_its_key_and_of_no_other() {
        let key = SPACE.key(13);
        assert_eq!(key, "key-00000003");
        let value = SPACE.value(&key, 7, 99);
        assert!(SPACE.is_value_of(&key, &value));
        assert!(!SPACE.is_value_of(&SPACE.key(4), &value));
        assert!(!SPACE.is_value_of(&key, &value[..63]));
        assert!(!SPACE.is_value_of("key-0000000", &value));
    }

    #[test]
    fn clients_draw_different_keys() {
        let drawn = |client| {
            let mut numbers = Numbers::of_client(client);
            [numbers.next(), numbers.next(), numbers.next()]
        };
        assert_ne!(drawn(0), drawn(1));
    }
}
