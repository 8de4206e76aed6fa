//! Message queues: every confirmed message is delivered at least once, until a consumer acknowledges it.
//!
//! | function | the client |
//! |---|---|
//! | `publish` | adds a message and waits for the confirmation |
//! | `receive` | takes a message and acknowledges it |
//! | `requeue` | takes a message and returns it, as a consumer does that cannot process it |
//!
//! A message may be delivered again after its acknowledgement, which can be lost. The workload counts that. More is published than
//! received, so that messages stay in the queues while faults are active; in the end all queues are emptied.
//!
//! On a key-value store a queue has the keys of the workload `queue`. A consumer reads the oldest message, and moves the head
//! only afterwards.

use checker::{delivery_order, message_queue};
use serde_json::Value;

use crate::client::ask;
use crate::evidence::{MESSAGE_RECEIVED, MESSAGE_REQUEUED};
use crate::generator::{mix, unique};
use crate::keys::{Distribution, Keys};
use crate::queue::{append, head, tail};
use crate::{
    Client, Completion, Feature, Guard, Properties, Request, Rng, Simple, Step, Template, Update, Workload,
};

pub(crate) const KEYS: Keys =
    Keys { prefix: "q", busy: 6, templates_each: 40, distribution: Distribution::Uniform };
/// The mix of operations in percent.
const MIX: [(u64, &str); 3] = [(52, "publish"), (43, "receive"), (5, "requeue")];

pub(crate) const MESSAGE_QUEUE: Simple = Simple {
    properties: || Properties {
        name: "message-queue",
        description: "publish messages, and receive and acknowledge them; each is delivered at least once",
        details: "It suits systems such as RabbitMQ. Some clients take a message and return it, as a \
                  failing consumer does. A message may be received again; the result gives the number. \
                  After all faults are healed, clients empty every queue through every node. If a message \
                  is missing, they repeat that for up to 15 s, or half of `start_timeout` if that is \
                  longer. A message that a failed client held must be back in its queue within 10 s, so set \
                  your system's redelivery timeout below that. A queue that answers no client for 10 s is a \
                  violation (`unavailable`).",
        needs: &Update::FEATURES,
        native: Some(Feature::MessageQueues),
        default_rate: 250.0,
        checks: &[message_queue],
        functions: &[("publish", 30), ("receive", 30), ("requeue", 1)],
        evidence: &[MESSAGE_RECEIVED, MESSAGE_REQUEUED],
        mistakes_stale_read_for: Some("a lost message"),
        readers: &["receive"],
        writers: &["publish"],
        overlaps: 20,
        is_emptied: true,
        key_lifetime: KEYS.lifetime(),
        ..Properties::default()
    },
    template,
    final_templates: |used| KEYS.used(used).map(|key| Delivery { key, acknowledges: true }.into()).collect(),
};

pub(crate) const ORDERED_MESSAGE_QUEUE: Simple = Simple {
    properties: || Properties {
        name: "ordered-message-queue",
        description: "as message-queue; each consumer also receives the messages of a publisher in order",
        details: "A message must not overtake an earlier one of the same publisher on its first delivery to \
                  the same consumer. The limits of `message-queue` apply.",
        checks: &[message_queue, delivery_order],
        ..MESSAGE_QUEUE.properties()
    },
    ..MESSAGE_QUEUE
};

fn template(seed: u64, worker: u32, workers: u32, i: u64) -> Template {
    let mut rng = Rng::of(seed, worker, i);
    let key = KEYS.name(KEYS.draw(&mut rng, i));
    match mix(&mut rng, &MIX) {
        "publish" => append("publish", key, unique(worker, workers, i)).into(),
        function => Delivery { key, acknowledges: function == "receive" }.into(),
    }
}

/// Takes the oldest message from a queue, if there is one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Delivery {
    pub key: String,
    /// Whether the message is acknowledged. Otherwise it returns to the queue.
    pub acknowledges: bool,
}

impl Delivery {
    /// The function, as recorded.
    pub(crate) fn function(&self) -> &'static str {
        if self.acknowledges { "receive" } else { "requeue" }
    }

    /// The same on a key-value store. The message was delivered, whatever becomes of the acknowledgement.
    pub(crate) async fn perform(&self, client: &mut dyn Client) -> Result<Value, Completion> {
        let head = head(&self.key);
        let ends = ask(client, Request::read_together(&[head.clone(), tail(&self.key)])).await?;
        let (expected, free) = (ends[0][2].as_i64(), ends[1][2].as_i64().unwrap_or(0));
        let oldest = expected.unwrap_or(0);
        if oldest == free {
            return Ok(Value::Null);
        }
        let read = ask(client, Request::read_together(&[format!("{}.{oldest}", self.key)])).await?;
        if self.acknowledges {
            let guards = vec![Guard { key: head.clone(), expected }];
            let steps = vec![Step::Write { key: head, value: oldest + 1 }];
            client.invoke(&Request::Transaction { guards, steps }).await;
        }
        Ok(read[0][2].clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::{Mock, Store, now};

    #[test]
    fn message_is_delivered_until_it_is_acknowledged() {
        let mut store = Store::default();
        for value in [7, 8] {
            assert_eq!(now(append("publish", "q1".into(), value).perform(&mut store)), Ok(Value::Null));
        }
        let mut take = |acknowledges| now(Delivery { key: "q1".into(), acknowledges }.perform(&mut store));
        let taken = [false, true, false, true, true].map(|acknowledges| take(acknowledges).unwrap().as_i64());
        assert_eq!(taken, [Some(7), Some(7), Some(8), Some(8), None]);
    }

    /// Otherwise the message would count as lost.
    #[test]
    fn message_is_recorded_although_its_acknowledgement_has_no_answer() {
        let mut store = Store::default();
        now(append("publish", "q1".into(), 7).perform(&mut store)).unwrap();
        let mut client = Mock(|request: &Request| {
            let answer = now(store.invoke(request));
            if request.is_read() { answer } else { Completion::Info("timeout".into()) }
        });
        let delivery = Delivery { key: "q1".into(), acknowledges: true };
        assert_eq!(now(delivery.perform(&mut client)), Ok(Value::from(7)));
        assert_eq!(now(delivery.perform(&mut client)), Ok(Value::Null));
    }
}
