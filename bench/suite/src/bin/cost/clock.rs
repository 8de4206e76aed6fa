//! The cost of reading the time with a substituted vDSO.
//!
//! The same loop runs alternately in processes with the machine's clocks and with simulated clocks, because the load of
//! the machine varies. The cost of a call is the best of many batches of calls.

use std::time::{Duration, Instant, SystemTime};

use history::NodeId;
use machine::clock::{Area, ClockFile, Movement, NodeClock, Reader};

/// The number of measurements of every kind of process.
const ROUNDS: usize = 15;
/// Batches per process, and calls per batch.
const BATCHES: usize = 200;
const CALLS: u32 = 10_000;

/// Prints the cost of a call in seconds: wall clock, monotonic clock.
pub(crate) fn measure() {
    let wall = best(|| _ = std::hint::black_box(SystemTime::now()));
    let monotonic = best(|| _ = std::hint::black_box(Instant::now()));
    println!("{wall} {monotonic}");
}

fn best(call: impl Fn()) -> f64 {
    let batch = |_| {
        let begin = Instant::now();
        (0..CALLS).for_each(|_| call());
        begin.elapsed().as_secs_f64() / f64::from(CALLS)
    };
    (0..BATCHES).map(batch).fold(f64::INFINITY, f64::min)
}

pub(crate) async fn compare() -> crate::Result {
    let (directory, processes) = (tempfile::tempdir()?, crate::start()?);
    let strobe = Movement::Strobe(60_000_000_000, Duration::from_millis(300));
    let mut rows = vec![("the machine's clocks", None, [f64::INFINITY; 2])];
    for (name, movement) in [
        ("own clocks, right", None),
        ("own clocks, jump", Some(Movement::Jump(-86_400_000_000_000))),
        ("own clocks, strobe", Some(strobe)),
    ] {
        let path = directory.path().join(name);
        let clock = NodeClock::create(&path)?;
        // A strobe of a monotonic clock would disturb the measurement.
        movement.iter().for_each(|movement| _ = clock.change(Area::Wall, *movement));
        rows.push((
            name,
            Some((ClockFile { path, reader: Reader::Probe, areas: vec![Area::Wall] }, clock)),
            [f64::INFINITY; 2],
        ));
    }
    for _ in 0..ROUNDS {
        for (_, clock, best) in &mut rows {
            let mut command = crate::command(&processes, "read-clocks", "").await?;
            command.clock = clock.as_ref().map(|(file, _)| file.clone());
            let printed = crate::output(&processes, &NodeId("cost".into()), command).await?;
            let (wall, monotonic) = printed.trim().split_once(' ').ok_or("two figures are expected")?;
            *best = [best[0].min(wall.parse()?), best[1].min(monotonic.parse()?)];
        }
    }
    for (name, _, [wall, monotonic]) in rows {
        println!("{name}\twall clock\t{wall}\ts\n{name}\tmonotonic clock\t{monotonic}\ts");
    }
    Ok(processes.shutdown().await?)
}
