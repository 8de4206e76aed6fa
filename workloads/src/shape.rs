//! The shape of a load: which keys get its operations, which clients write, and when they start.
//!
//! Two rules serve all workloads, and keep their checks as they are:
//!
//! * A template is drawn several times with other seeds, and the one that fits the shape best is used. Its values depend
//!   only on the worker and its number, so they stay unique.
//! * A share of the operations goes to added registers, if the workload checks any register.
//!
//! Everything is a pure function of the seed. Without a variation, the templates are those of the workload, except in a *common
//! turn*, which all workers begin together and on one key. A fast server at a low rate would see no concurrency otherwise.
//! [Meetings](crate::meeting) take some turns of such a load.

use std::time::Duration;

use crate::bytes::Size;
use crate::generator::{Pace, mix, reserve, unique};
use crate::register::KEYS;
use crate::workload::only_reads;
use crate::{Invocation, Request, Rng, Template, Variation, Workload};

/// The most keys that are written before the load: more than a counter of 16 bits holds.
pub const MOST_FILLED: u64 = 70_000;

/// The numbers of added registers: above those of any load and its kept keys.
const FIRST_FILLED: u64 = 100_000_000;
const FIRST_FRESH: u64 = 200_000_000;
pub(crate) const HOT: u64 = 900_000_000;

/// The shares of the operations that go to the hot key, and of the rest that go to the many keys, in percent.
const HOT_SHARE: u64 = 70;
const MANY_SHARE: u64 = 30;
/// One of so many keys from before the load is used again. The others wait for the final reads.
const REUSED_EVERY: u64 = 4;

/// How often a template is drawn. One of 8 keys is missed in 1 of 70 cases.
const DRAWS: u64 = 32;
/// The most operations of a worker in one burst, and the time between bursts that shortens them at low rates.
const LONGEST_BURST: f64 = 8.0;
const BURST_PERIOD: Duration = Duration::from_millis(250);
/// The operations per second in common turns, as long as these are at most every second turn.
const COMMON_RATE: f64 = 20.0;
/// The key of common turns changes after so many templates. Workers are a few templates apart.
const COMMON_KEY_TEMPLATES: u64 = 64;
/// The lengths of the silences, as parts of the load. Each begins in one of its last three quarters.
const SILENCE_DIVISORS: [u32; 3] = [32, 16, 5];
/// How long a node gets only reads, in election timeouts, and the fewest such periods of a load.
const READ_PERIOD_TIMEOUTS: u32 = 10;
const FEWEST_READ_PERIODS: u32 = 8;

/// These separate the random numbers of a shape from those of templates.
const ADDED_STREAM: u64 = 0x6164_6473;
const BURST_STREAM: u64 = 0x6275_7273;
const SILENCE_STREAM: u64 = 0x7369_6c65;
const NODE_STREAM: u64 = 0x6e6f_6465;

/// The variations of a load, with what they need to know about it.
#[derive(Debug, Clone)]
pub struct LoadShape {
    pub variations: Vec<Variation>,
    pub pace: Pace,
    /// The planned time. An extension has no silence.
    pub time: Duration,
    pub election_timeout: Duration,
    /// Whether the coverage demands that reads overlap writes.
    pub needs_overlaps: bool,
}

/// What a client may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    Any,
    Reads,
    Writes,
}

/// Why a workload cannot have a variation of its shape, if that is so.
pub fn obstacle(workload: &dyn Workload, variation: Variation) -> Option<&'static str> {
    let properties = workload.properties();
    match variation {
        Variation::ManyKeys if properties.reads_back => None,
        Variation::ManyKeys | Variation::HotKey => {
            (!properties.checks_any_register).then_some("has keys of its own, and checks no others")
        }
        Variation::SplitClients | Variation::Bursts if !properties.can_be_redrawn => {
            Some("needs its own order and mix of operations")
        }
        Variation::SplitClients => {
            properties.needs_own_mix.then_some("needs its own mix of reads and writes in each client")
        }
        _ => None,
    }
}

/// The keys and numbers that a variation adds to those of the workload.
pub fn added_size(variation: Variation) -> Option<Size> {
    match variation {
        Variation::ManyKeys => Some(Size::of(&KEYS.name(FIRST_FRESH), FIRST_FILLED + MOST_FILLED)),
        Variation::HotKey => Some(Size::of(&KEYS.name(HOT), 0)),
        Variation::Values | Variation::KeyNames | Variation::SplitClients | Variation::Bursts => None,
    }
}

impl LoadShape {
    /// That of a load without variations.
    pub fn even(pace: Pace) -> Self {
        Self {
            variations: Vec::new(),
            pace,
            time: Duration::ZERO,
            election_timeout: Duration::ZERO,
            needs_overlaps: false,
        }
    }

    pub fn has(&self, variation: Variation) -> bool {
        self.variations.contains(&variation)
    }

    /// The `i`-th template of a worker.
    pub fn template(&self, workload: &dyn Workload, worker: u32, i: u64, access: Access) -> Template {
        // Where each key is written once, a burst has many keys.
        let has_one_key = (self.has(Variation::Bursts) || self.is_common(i)) && {
            let properties = workload.properties();
            properties.can_be_redrawn && !properties.reads_back
        };
        let drawn = |draw| self.draw(workload, worker, i, access, draw);
        let misfits =
            |template: &Template| access != Access::Any && is_read(template) != (access == Access::Reads);

        let mut drawn = (0..DRAWS).map(drawn);
        let best = if has_one_key {
            // All workers prefer the same keys, so they meet without knowing the keys of the workload.
            let lasts = if self.has(Variation::Bursts) { self.burst_length() } else { COMMON_KEY_TEMPLATES };
            let order = self.pace.seed ^ BURST_STREAM ^ (i / lasts) << 32;
            drawn.min_by_key(|template| (misfits(template), rank(order, template)))
        } else {
            drawn.find(|template| !misfits(template))
        };
        best.unwrap_or_else(|| self.draw(workload, worker, i, access, 0))
    }

    fn draw(&self, workload: &dyn Workload, worker: u32, i: u64, access: Access, draw: u64) -> Template {
        let Pace { seed, workers, .. } = self.pace;
        let properties = workload.properties();

        // All draws use the same kind of key, or else the choice among them would change the shares.
        let mut rng = Rng::of(seed ^ ADDED_STREAM, worker, i);
        let is_hot = self.has(Variation::HotKey) && rng.below(100) < HOT_SHARE;
        let is_one_of_many = self.has(Variation::ManyKeys) && rng.below(100) < MANY_SHARE;

        let seed = seed.wrapping_add(draw << 40);
        let mut rng = Rng::of(seed ^ ADDED_STREAM.rotate_left(8), worker, i);
        let reads = access == Access::Reads || properties.checks_any_register && only_reads(worker, workers);
        let value = unique(worker, workers, i);

        if is_hot {
            return hot_template(HOT, &mut rng, reads, value);
        }
        if is_one_of_many && !properties.reads_back {
            return many_template(&mut rng, reads, value);
        }

        // A read has no unique value, so that of another worker does as well.
        let author = match access {
            // It reads what it has written.
            Access::Reads if properties.reads_back => rng.below(workers.into()) as u32,
            // It has the reads that do not block at a leader without a quorum.
            Access::Reads => workers - 1,
            Access::Any | Access::Writes => worker,
        };
        let template = workload.template(seed, author, workers, i);
        if author == worker || is_read(&template) {
            template
        } else {
            workload.template(seed, worker, workers, i)
        }
    }

    /// The final reads of keys that the workload does not know, except for the many keys.
    pub fn final_templates(&self) -> Vec<Template> {
        Vec::from_iter(self.has(Variation::HotKey).then(|| Request::Read { key: KEYS.name(HOT) }.into()))
    }

    /// What a worker may do at some time since the start, while it uses the node at a position among `nodes`.
    ///
    /// It depends on the node and not on the worker alone, because clients leave nodes that do not serve them.
    pub fn access(&self, worker: u32, node: usize, nodes: usize, time: Duration) -> Access {
        if !self.has(Variation::SplitClients) {
            return Access::Any;
        }
        let is_reader = reserve(worker, self.pace.workers, 3) == 2;
        if is_reader || self.read_node(nodes, time) == node { Access::Reads } else { Access::Writes }
    }

    /// The position of the node that gets only reads. Each has its turn after a period in which none has.
    fn read_node(&self, nodes: usize, time: Duration) -> usize {
        let period = (READ_PERIOD_TIMEOUTS * self.election_timeout).min(self.time / FEWEST_READ_PERIODS);
        let period = (time.as_nanos() / period.as_nanos().max(1)) as usize;
        let round = period / (nodes + 1);

        let first = Rng::of(self.pace.seed ^ NODE_STREAM, 0, round as u64).below(nodes as u64) as usize;
        (period % (nodes + 1)).checked_sub(1).map_or(nodes, |turn| (first + turn) % nodes)
    }

    /// The start of a worker's operation since the beginning of the load.
    pub fn intended(&self, worker: u32, turn: u64) -> Duration {
        if !self.has(Variation::Bursts) {
            return self.pace.intended(if self.is_common(turn) { 0 } else { worker }, turn);
        }

        let first = turn - turn % self.burst_length();
        let mut time = Duration::from_secs_f64(first as f64 * f64::from(self.pace.workers) / self.pace.rate);
        for (start, length) in self.silences() {
            if time >= start {
                time += length;
            }
        }
        time
    }

    /// Whether the turn or the template with this number is a common one.
    pub fn is_common(&self, number: u64) -> bool {
        let period = (self.pace.rate / COMMON_RATE).max(2.0) as u64;
        self.needs_overlaps && self.pace.rate > 0.0 && number % period == 1
    }

    /// Whether a worker that is late leaves out an operation, to take part in a later burst that has begun.
    pub fn is_missed(&self, turn: u64, time: Duration) -> bool {
        self.has(Variation::Bursts) && self.intended(0, turn + self.burst_length()) <= time
    }

    /// The operations of each worker in one burst.
    fn burst_length(&self) -> u64 {
        let each_period = self.pace.rate * BURST_PERIOD.as_secs_f64() / f64::from(self.pace.workers);
        each_period.clamp(1.0, LONGEST_BURST) as u64
    }

    /// The start and the length of each silence, in their order.
    fn silences(&self) -> [(Duration, Duration); 3] {
        let mut rng = Rng::of(self.pace.seed ^ SILENCE_STREAM, 0, 0);
        let mut divisors = SILENCE_DIVISORS;
        divisors.rotate_left(rng.below(3) as usize);

        let quarter = self.time / 4;
        let mut earliest = Duration::ZERO;
        divisors.map(|divisor| {
            let length = self.time / divisor;
            earliest += quarter;
            (earliest + quarter.saturating_sub(length).mul_f64(rng.fraction()), length)
        })
    }
}

/// The write of one of the keys before the load. No other key has its value.
pub fn filling_template(n: u64) -> Template {
    let number = FIRST_FILLED + n;
    Request::Write { key: KEYS.name(number), value: number.cast_signed() }.into()
}

/// Whether a key is one of those that `many-keys` adds.
pub fn is_one_of_many(key: &str) -> bool {
    let number = key.strip_prefix(KEYS.prefix).and_then(|digits| digits.parse().ok());
    number.is_some_and(|number: u64| (FIRST_FILLED..HOT).contains(&number))
}

/// The key is never deleted and its values are unique, so its check needs no search, however long its history is.
pub(crate) fn hot_template(key: u64, rng: &mut Rng, reads: bool, value: i64) -> Template {
    let key = KEYS.name(key);
    match mix(rng, &[(25, "read"), (45, "write"), (30, "cas")]) {
        "write" if !reads => Request::Write { key, value }.into(),
        "cas" if !reads => Template::CasFromLastObserved { key, new: value },
        _ => Request::Read { key }.into(),
    }
}

fn many_template(rng: &mut Rng, reads: bool, value: i64) -> Template {
    // Each order of magnitude is as likely as the next, so that some keys fit however few the system has taken.
    let rank = ((MOST_FILLED / REUSED_EVERY) as f64).powf(rng.fraction()) as u64;
    let key = KEYS.name(FIRST_FILLED + (rank - 1) * REUSED_EVERY);

    match mix(rng, &[(20, "read"), (20, "write"), (10, "delete"), (50, "fresh")]) {
        "write" if !reads => Request::Write { key, value }.into(),
        "delete" if !reads => Request::Delete { key }.into(),
        "fresh" if !reads => {
            Request::Write { key: KEYS.name(FIRST_FRESH + value.cast_unsigned()), value }.into()
        }
        _ => Request::Read { key }.into(),
    }
}

fn is_read(template: &Template) -> bool {
    matches!(template, Template::Known(Invocation::Request(request)) if request.is_read())
}

/// The place of a template's first key in a random order of all keys. The many keys have none, because they never meet.
fn rank(order: u64, template: &Template) -> u64 {
    let keys = template.keys();
    let key = keys.first().filter(|key| !is_one_of_many(key)).copied().unwrap_or_default();
    let number = key.bytes().fold(0_u64, |number, byte| number.wrapping_mul(31).wrapping_add(byte.into()));
    Rng::of(order, 0, number).below(u64::MAX)
}

#[cfg(test)]
mod tests;
