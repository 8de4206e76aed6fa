//! The watches that stay open: on which keys they are, and whether they still deliver at the end of the load.
//!
//! A watch that has gone silent leaves no operation in the history, and final watches get their changes from the past. So each
//! worker waits until its watch has reached the last acknowledged change. No store promises a time for that, so a lasting silence is
//! a doubt.

use std::collections::BTreeMap;
use std::time::Duration;

use history::Caveat;
use machine::wait::Deadline;
use nemesis::Kind;
use parking_lot::Mutex;
use workloads::{Completion, Invocation, LASTING_KEY, Request, Template};

use super::session::Session;
use super::stop::Stop;
use crate::plan::Plan;

/// How long a watch may stay silent while its node serves reads of the key. A node that serves none gets twice that.
const SILENCE: Duration = Duration::from_secs(10);
const PERIOD: Duration = Duration::from_millis(100);

/// With shards, so many keys take turns as the lasting one, each for this time. One at a time gets its changes as densely as a
/// single key does.
const SHARDED_KEYS: u128 = 12;
const TURN: Duration = Duration::from_millis(500);
/// The number of the first further key is above those that the workload reaches.
const FIRST_NUMBER: u128 = 90_000_000;

#[derive(Default)]
pub(crate) struct OpenWatches {
    /// Whether no fault can take the connection of a client away without notice.
    keeps_connections: bool,
    has_shards: bool,
    /// The lasting keys that were drawn, each with the revision of its last acknowledged change.
    revisions: Mutex<BTreeMap<String, i64>>,
    first_doubt: Mutex<Option<String>>,
}

impl OpenWatches {
    pub(super) fn new(plan: &Plan, has_shards: bool) -> Self {
        let may_lose = |kind: Kind| {
            kind.affects_replies()
                || matches!(
                    kind,
                    Kind::HalfOpen | Kind::BlackHole | Kind::Scenario | Kind::Command | Kind::Custom
                )
        };

        // A crash test has final reads of its own.
        let has_shards = has_shards && plan.sweep.is_none();
        Self { keeps_connections: !plan.has_faults(may_lose), has_shards, ..Self::default() }
    }

    /// Gives a template of the lasting key that key whose turn it is, so that every shard gets open watches.
    pub(super) fn spread(&self, template: &mut Template, elapsed: impl FnOnce() -> Duration) {
        let (Template::KeepWatching { key }
        | Template::Known(Invocation::Request(Request::Put { key, .. } | Request::Remove { key }))) =
            template
        else {
            return;
        };
        if key != LASTING_KEY {
            return;
        }

        let turn = elapsed().as_millis() / TURN.as_millis() % SHARDED_KEYS;
        if self.has_shards && turn > 0 {
            *key = format!("{LASTING_KEY}{}", FIRST_NUMBER + turn);
        }
        self.revisions.lock().entry(key.clone()).or_default();
    }

    /// Those of the keys that the workload does not know.
    pub(crate) fn final_templates(&self) -> Vec<Template> {
        let revisions = self.revisions.lock();
        let keys = revisions.keys().filter(|key| *key != LASTING_KEY).cloned();
        keys.flat_map(|key| {
            [Request::Scan { key: key.clone() }.into(), Template::WatchOn { key, is_final: true }]
        })
        .collect()
    }

    pub(super) fn observe(&self, invocation: &Invocation, completion: &Completion) {
        if let Invocation::Request(Request::Put { key, .. } | Request::Remove { key }) = invocation
            && let Completion::Ok(revision) = completion
            && let Some(revision) = revision.as_i64()
            && let Some(last) = self.revisions.lock().get_mut(key)
        {
            *last = revision.max(*last);
        }
    }

    /// Call it after a worker's last turn. A watch that ends with an error has told its client, and is not silent.
    pub(super) async fn catch_up(&self, session: &mut Session, stop: &Stop) {
        let revisions = self.revisions.lock().clone();
        let unserved = Deadline::after(2 * SILENCE);

        for (key, due) in revisions.into_iter().filter(|_| self.keeps_connections) {
            let template = Template::KeepWatching { key: key.clone() };
            let mut silence = None;

            while !stop.is_early()
                && let Some(Invocation::Request(Request::TakeChanges { after, .. })) =
                    session.invocation_of(&template)
                && after < due
            {
                match session.perform_once(&template).await {
                    Some((_, Completion::Ok(_))) if unserved.is_over() => return,
                    Some((_, Completion::Ok(_))) => silence = None,
                    Some(_) => break,
                    None if session.serves(&Request::Scan { key: key.clone() }).await => {
                        if silence.get_or_insert_with(|| Deadline::after(SILENCE)).is_over() {
                            return self.doubt(&key, after, due);
                        }
                        tokio::time::sleep(PERIOD).await;
                    }
                    None if unserved.is_over() => return,
                    None => {
                        silence = None;
                        tokio::time::sleep(PERIOD).await;
                    }
                }
            }
        }
    }

    fn doubt(&self, key: &str, after: i64, due: i64) {
        self.first_doubt.lock().get_or_insert_with(|| {
            format!(
                "A watch of the key {key} stayed open and silent after revision {after}, although the change at revision {due} \
                 was acknowledged, and its client could read the key for {SILENCE:?}. Open watches may lose changes."
            )
        });
    }

    pub(crate) fn caveat(&self) -> Option<Caveat> {
        self.first_doubt.lock().clone().map(|detail| Caveat::Untested { detail })
    }
}
