//! Message queues that keep the order of their messages: what one process has published reaches each process in this order.
//!
//! The functions are those of [`message_queue`](crate::message_queue()). Only the first delivery of a message counts: one that was
//! returned or not acknowledged may come at any time. A consumer without an answer may have taken one message. So with a
//! queue that has such consumers, `wrong-order` needs more late messages than there are of them.

use history::{History, NameId, Outcome, Process, ValueId};
use internal::lists::Order;
use rustc_hash::FxHashMap;

use crate::checks::inspection::{Doubt, Inspection, Proof, inspect};
use crate::linearizable::object::function;
use crate::text::{Text, capitalized};
use crate::{Budget, CheckError, Finding};

/// A message, by its queue.
type Message = (NameId, ValueId);

/// Checks the order of first deliveries.
///
/// # Errors
/// None: [`message_queue`](crate::message_queue()) rejects operations that are not those of a queue.
pub fn delivery_order(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    Ok(inspect("delivery-order", history, budget, judge))
}

fn judge(inspection: &mut Inspection) -> Doubt {
    let operations = inspection.text.operations;
    inspection.room_for::<[(Message, usize); 4]>(operations.len())?;
    let mut published: FxHashMap<Message, usize> = FxHashMap::default();
    let mut deliveries: FxHashMap<Message, Vec<usize>> = FxHashMap::default();
    let mut unanswered: FxHashMap<NameId, usize> = FxHashMap::default();
    for at in 0..operations.len() {
        let (key, outcome) = (operations.key(at), operations.outcome(at));
        match (function(operations, at), outcome) {
            ("publish", Outcome::Ok) => _ = published.insert((key, operations.input(at)), at),
            ("publish", _) | (_, Outcome::Fail) => {}
            (_, Outcome::Info) => *unanswered.entry(key).or_default() += 1,
            (_, Outcome::Ok) if operations.output(at).is_absent() => {}
            (_, Outcome::Ok) => deliveries.entry((key, operations.output(at))).or_default().push(at),
        }
    }
    // A delivery that overlaps another one of the same message need not be the first.
    let is_first = |all: &[usize]| {
        let end = inspection.text.end(all[0]);
        all[1..].iter().all(|other| operations.call(*other) > end)
    };
    let first = deliveries.iter().filter(|(_, all)| is_first(all));
    let mut first: Vec<(usize, usize)> =
        first.filter_map(|(message, all)| Some((all[0], *published.get(message)?))).collect();
    first.sort_unstable();
    let mut newest: FxHashMap<(NameId, Process, Process), (usize, usize)> = FxHashMap::default();
    let mut late: Vec<(NameId, [usize; 4])> = Vec::new();
    for (delivered, published) in first {
        let key = operations.key(delivered);
        let [publisher, consumer] = [published, delivered].map(|at| operations.process(at));
        let newest = newest.entry((key, publisher, consumer)).or_default();
        if published < newest.0 {
            late.push((key, [published, newest.0, newest.1, delivered]));
        } else {
            *newest = (published, delivered);
        }
    }
    late.order_by_key(|(key, _)| *key);
    let queues = late.chunk_by(|one, other| one.0 == other.0);
    let allowed = |key| unanswered.get(&key).copied().unwrap_or(0);
    for (key, late) in queues.filter(|late| late.len() > allowed(late[0].0)).flatten() {
        inspection.report("wrong-order", late[3], |text| proof(text, *late).of_key(*key));
    }
    Ok(None)
}

/// A message was delivered later than one that its publisher had sent after it.
fn proof(text: Text, operations: [usize; 4]) -> Proof {
    let [published, published_after, delivered_before, delivered] = operations;
    let [early, later] = [published, published_after].map(|at| text.show(text.operations.input(at)));
    let received = format!("{} received {early} at {}", text.who(delivered), text.ended(delivered));
    let damage = format!("{received}, after it had received {later} at {}", text.ended(delivered_before));
    let order = format!("{} had published {later} only after {early}", capitalized(&text.who(published)));
    Proof::by(&operations, format!("{damage}. {order}, and {early} was not delivered before"))
}
