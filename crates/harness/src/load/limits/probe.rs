//! Writes one sample and reads it back, on keys that no workload uses. Probes are not in the history.
//!
//! A node also returns errors when it is a follower, or during an election. So an error is a refusal only if it repeats
//! itself, and the same node acknowledges an ordinary write before and after each.

use std::sync::Arc;
use std::time::Duration;

use history::NodeId;
use internal::text::shortened;
use serde_json::Value;
use tokio::time::{Instant, sleep};
use workloads::bytes::{Data, Expanded, FAMILY_KEYS, Sample, Shape};
use workloads::outcome::{Exchange, is_silence};
use workloads::{Client, Completion, Feature, Request};

use crate::cluster::RunCluster;
use crate::plan::Plan;
use crate::recorder::stall::Patience;

/// Above the keys of all workloads, and within 32 bits for a client that sends only the number.
const FIRST_KEY: u64 = 2_000_000_000;
const ATTEMPTS: u32 = 5;
const REFUSALS: u32 = 2;
const PAUSE: Duration = Duration::from_millis(50);
/// How long a write may take to become visible, unless the system has a longer time to settle.
const VISIBLE_LIMIT: Duration = Duration::from_secs(3);
const ERROR_CHARS: usize = 160;

/// The numbers beside that of the sample. Their texts are short and plain.
const SECOND: i64 = Sample::NUMBER + 1;
const THIRD: i64 = Sample::NUMBER + 2;

/// Why a sample is not for the load.
pub(super) enum Obstacle {
    /// With this error.
    Refused(String),
    /// The client sees an absent key, or a response that was cut off, as an empty value.
    Ambiguous,
    /// It was acknowledged, and then this happened.
    Changed(String),
    /// The last error. It may also be a limit, but the system has not said so.
    Undecided(String),
    /// An earlier probe has found that the cluster does not serve.
    Skipped,
}

/// One request and its result.
struct Step(Request, Value);

pub(super) struct Prober<'a> {
    plan: &'a Plan,
    cluster: &'a RunCluster,
    /// The position of the node that has last acknowledged a write.
    serving: usize,
    /// Each attempt has new keys, because a write without a response may take effect at any time.
    next_key: u64,
    has_given_up: bool,
}

impl<'a> Prober<'a> {
    pub(super) fn new(plan: &'a Plan, cluster: &'a RunCluster) -> Self {
        Self { plan, cluster, serving: 0, next_key: FIRST_KEY, has_given_up: false }
    }

    /// Leaves only small values behind, so that the size of later snapshots is that of the load.
    pub(super) async fn round_trip(&mut self, sample: Sample) -> Result<(), Obstacle> {
        let steps = |key: &str, shorter: &str| {
            let mut steps = vec![write(key, Sample::NUMBER)];
            // A system that shortens names takes the two for one.
            steps.extend(sample.key.map(|_| write(shorter, THIRD)));
            steps.extend([
                read(key, Some(Sample::NUMBER)),
                cas(key, Sample::NUMBER, SECOND, true),
                write(key, SECOND),
            ]);
            steps
        };
        self.decide(sample, steps).await.map_err(|obstacle| match obstacle {
            Obstacle::Ambiguous => Obstacle::Undecided(Exchange::CutOff.to_string()),
            other => other,
        })
    }

    /// An empty value must differ from an absent key in every function, and must not mean "any value".
    pub(super) async fn empty_value(&mut self) -> Result<(), Obstacle> {
        const EMPTY: i64 = Sample::NUMBER;
        let sample = Sample { value: Some(Shape::plain(0)), ..Sample::default() };

        let without_empty_write = |key: &str, deleted: &str| {
            let delete = Step(Request::Delete { key: deleted.to_owned() }, Value::Null);
            let mut steps = vec![read(key, None), create(key, SECOND, true)];
            if self.plan.target.offers().contains(&Feature::Deletes) {
                steps.extend([write(deleted, SECOND), delete, read(deleted, None)]);
            }
            steps
        };
        match self.decide(sample, without_empty_write).await {
            Err(Obstacle::Changed(_)) if !super::is_built_in(self.plan) => return Err(Obstacle::Ambiguous),
            result => result?,
        }

        self.decide(sample, |key, absent| {
            vec![
                write(key, EMPTY),
                read(key, Some(EMPTY)),
                create(key, THIRD, false),
                cas(key, EMPTY, SECOND, true),
                write(key, SECOND),
                cas(key, EMPTY, THIRD, false),
                read(key, Some(SECOND)),
                cas(absent, EMPTY, THIRD, false),
                read(absent, None),
            ]
        })
        .await
    }

    /// Repeats steps until their result is certain. They get the two longest names of a family.
    async fn decide(
        &mut self,
        sample: Sample,
        steps: impl Fn(&str, &str) -> Vec<Step>,
    ) -> Result<(), Obstacle> {
        let mut refusals = 0;
        let mut last_error = String::new();

        for _ in 0..ATTEMPTS {
            let node = self.serving_node().await?;
            self.next_key += FAMILY_KEYS;
            let steps = steps(&format!("p{}", self.next_key - 1), &format!("p{}", self.next_key - 2));

            match self.perform_all(&node, sample, steps).await {
                Err(Obstacle::Refused(why)) => {
                    let is_serving = self.cluster.write_through(&node).await.is_ok();
                    refusals += u32::from(is_serving);
                    if refusals == REFUSALS {
                        return Err(Obstacle::Refused(why));
                    }
                    last_error = why;
                }
                Err(Obstacle::Undecided(why)) => last_error = why,
                result => return result,
            }
        }
        Err(Obstacle::Undecided(last_error))
    }

    async fn serving_node(&mut self) -> Result<NodeId, Obstacle> {
        if self.has_given_up {
            return Err(Obstacle::Skipped);
        }

        let nodes = &self.cluster.serving;
        let mut patience = Patience::new(self.plan.recovery_limit());
        while self.cluster.write_through(&nodes[self.serving]).await.is_err() {
            if patience.is_over() {
                self.has_given_up = true;
                return Err(Obstacle::Undecided("no node acknowledged any write afterwards".to_owned()));
            }
            self.serving = (self.serving + 1) % nodes.len();
            sleep(PAUSE).await;
        }
        Ok(nodes[self.serving].clone())
    }

    async fn perform_all(&self, node: &NodeId, sample: Sample, steps: Vec<Step>) -> Result<(), Obstacle> {
        let data = Arc::new(Data::of_sample(sample, super::is_built_in(self.plan)));
        let connect = || {
            Expanded::around(self.cluster.clients.client(&self.cluster.own_options(node)), Some(data.clone()))
        };
        let is_offered = |step: &&Step| {
            step.0.features().iter().all(|feature| self.plan.target.offers().contains(feature))
        };

        for step in steps.iter().filter(is_offered) {
            self.perform(step, &connect).await?;
        }
        Ok(())
    }

    async fn perform(
        &self,
        Step(request, expected): &Step,
        connect: &(dyn Fn() -> Box<dyn Client> + Sync),
    ) -> Result<(), Obstacle> {
        let mut patience = Patience::new(self.plan.settle().unwrap_or_default().max(VISIBLE_LIMIT));
        let (result, took) = loop {
            let began = Instant::now();
            let result = connect().invoke(request).await;

            // Many systems answer reads from a replica that lags behind.
            let may_be_stale =
                request.is_read() && matches!(&result, Completion::Ok(read) if read != expected);
            if !may_be_stale || patience.is_over() {
                break (result, began.elapsed());
            }
            sleep(PAUSE).await;
        };

        let why = match result {
            Completion::Ok(result) if result == *expected || !has_result(request) => return Ok(()),
            Completion::Ok(result) => return Err(Obstacle::Changed(wrong_result(request, &result))),
            Completion::Fail(why) | Completion::Info(why) => why,
        };
        // Client programs report a timeout in their own words, so only its duration shows it.
        let is_silent = is_silence(&why) || took >= self.plan.target.request_timeout();
        let may_be_error = has_result(request) && matches!(expected, Value::Null | Value::Bool(false));
        let shown = shortened(&why, ERROR_CHARS).replace(char::is_control, " ");

        Err(match Exchange::parse(&why) {
            Some(Exchange::WrongBytes(_, how)) => Obstacle::Changed(format!("other bytes came back: {how}")),
            _ if is_silent => Obstacle::Undecided(shown),
            // Some descriptions have no response for an absent key.
            _ if may_be_error => return Ok(()),
            Some(Exchange::CutOff) if request.is_read() => Obstacle::Ambiguous,
            Some(Exchange::Unreadable(read)) if request.is_read() => {
                Obstacle::Changed(format!("a read returned {read}"))
            }
            _ if request.is_read() => Obstacle::Undecided(format!("its read failed: {shown}")),
            _ => Obstacle::Refused(shown),
        })
    }
}

fn has_result(request: &Request) -> bool {
    !matches!(request, Request::Write { .. } | Request::Delete { .. })
}

fn wrong_result(request: &Request, result: &Value) -> String {
    match result {
        Value::Null => "a read found the key absent".to_owned(),
        Value::Bool(true) => "a compare-and-set matched a value that its key did not have".to_owned(),
        Value::Bool(false) => "a compare-and-set did not match it".to_owned(),
        _ => format!("a {} returned the value of another write", request.function()),
    }
}

fn write(key: &str, value: i64) -> Step {
    Step(Request::Write { key: key.to_owned(), value }, Value::Null)
}

fn read(key: &str, value: Option<i64>) -> Step {
    Step(Request::Read { key: key.to_owned() }, value.into())
}

fn cas(key: &str, expected: i64, new: i64, matches: bool) -> Step {
    Step(Request::Cas { key: key.to_owned(), expected, new }, matches.into())
}

fn create(key: &str, value: i64, matches: bool) -> Step {
    Step(Request::Create { key: key.to_owned(), value }, matches.into())
}
