//! Writes that are sent more than once, with a session and a sequence number.
//!
//! The server guarantees that such a write is executed once, whichever nodes receive its copies and in whatever order. So the
//! client retries it after an unknown outcome, as it does with no other write. To test the guarantee, sequence numbers are not in
//! the order of the writes, and some copies are sent after the write was acknowledged.

use history::NodeId;
use tokio::task::JoinSet;
use workloads::outcome::{Exchange, completion};
use workloads::request::Copies;
use workloads::{Completion, Request, Step};

use super::client::{RaftClient, read_answer, transaction};

/// How often a write is sent while its outcome is unknown.
const ATTEMPTS: usize = 3;
/// The client confirms an answer only this many writes later, because the server rejects copies of confirmed writes.
const UNCONFIRMED_ANSWERS: u64 = 4;

/// The numbered writes of a process.
#[derive(Clone, Default)]
pub(super) struct Numbers {
    session: Option<u64>,
    writes: u64,
    /// An acknowledged write of which another copy will be sent.
    late: Option<Numbered>,
}

/// A write with its session and number.
#[derive(Clone)]
struct Numbered {
    append: Step,
    query: String,
}

impl Numbers {
    /// Numbers the next write. The sequence is 2, 1, 4, 3 and so on.
    fn number(&mut self, session: u64, append: Step) -> Numbered {
        let sequence = 1 + (self.writes ^ 1);
        let answered = (self.writes & !1).saturating_sub(UNCONFIRMED_ANSWERS);
        self.writes += 1;
        Numbered { append, query: format!("session={session}&sequence={sequence}&answered={answered}") }
    }
}

impl RaftClient {
    /// Appends to a list in the session of this process.
    pub(super) async fn append_once(&mut self, key: &str, element: i64, copies: Copies) -> Completion {
        let session = match self.session().await {
            Ok(session) => session,
            // The write has not been sent.
            Err(why) => return Completion::Fail(format!("no session: {why:?}")),
        };
        let write = self.numbers.number(session, Step::Append { key: key.to_owned(), element });
        if let Some(late) = self.numbers.late.take() {
            tokio::spawn(self.clone().deliver(late, self.node(1)));
        }
        let completion = self.retry(&write, copies).await;
        let is_done = completion.is_ok();
        self.numbers.late = (copies == Copies::Late && is_done).then_some(write);
        completion
    }

    /// The session of this process, which is opened before its first write.
    async fn session(&mut self) -> Result<u64, Exchange> {
        if let Some(session) = self.numbers.session {
            return Ok(session);
        }
        let register = |address| self.http.post(format!("http://{address}/sessions"));
        let answer = self.follow(self.node(0), &register).await?;
        self.numbers.session = answer.value()["session"].as_u64();
        self.numbers.session.ok_or_else(|| answer.rejected())
    }

    /// Sends a write, and retries with the next node while the outcome is unknown.
    async fn retry(&self, write: &Numbered, copies: Copies) -> Completion {
        let mut completion = self.race(write, 0, copies).await;
        for attempt in 1..ATTEMPTS {
            if !matches!(completion, Completion::Info(_)) {
                break;
            }
            completion = combined(Some(completion), self.race(write, attempt, copies).await);
        }
        completion
    }

    /// Sends a write to a node, or to two at the same time, and returns with the first success. The other copy is not cancelled.
    async fn race(&self, write: &Numbered, first: usize, copies: Copies) -> Completion {
        let mut racing = JoinSet::new();
        racing.spawn(self.clone().deliver(write.clone(), self.node(first)));
        if copies == Copies::Hedged {
            racing.spawn(self.clone().deliver(write.clone(), self.node(first + 1)));
        }
        let mut completion = None;
        while let Some(ended) = racing.join_next().await {
            let ended = ended.unwrap_or_else(|error| Completion::Info(error.to_string()));
            if ended.is_ok() {
                racing.detach_all();
                return ended;
            }
            completion = Some(combined(completion, ended));
        }
        completion.expect("invariant: a copy was sent")
    }

    async fn deliver(self, write: Numbered, node: NodeId) -> Completion {
        let Numbered { append, query } = write;
        let body = transaction(&[], std::slice::from_ref(&append));
        let send = |address| self.http.post(format!("http://{address}/txn?{query}")).json(&body);
        let answer = self.follow(node, &send).await;
        let observed = answer.and_then(|answer| read_answer(&Request::transaction(vec![append]), &answer));
        observed.map_or_else(|exchange| completion(false, exchange), Completion::Ok)
    }

    /// The node at an offset from the home node.
    fn node(&self, offset: usize) -> NodeId {
        let nodes: Vec<&NodeId> = self.options.endpoints.keys().collect();
        let home = nodes.iter().position(|node| **node == self.options.home).unwrap_or(0);
        nodes[(home + offset) % nodes.len()].clone()
    }
}

/// The outcome of an unacknowledged write that was sent twice: a failure only if both copies failed.
fn combined(one: Option<Completion>, other: Completion) -> Completion {
    match (one, other) {
        (Some(Completion::Info(why)), Completion::Fail(_)) => Completion::Info(why),
        (_, other) => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_out_of_order_and_answers_are_confirmed_late() {
        let mut numbers = Numbers::default();
        let append = || Step::Append { key: "l".into(), element: 1 };
        let queries: Vec<String> = (0..8).map(|_| numbers.number(7, append()).query).collect();
        let sequences = |query: &String| query.split(['=', '&']).nth(3).map(str::to_owned);
        let sequences: Vec<String> = queries.iter().filter_map(sequences).collect();
        assert_eq!(sequences, ["2", "1", "4", "3", "6", "5", "8", "7"]);
        assert_eq!(queries[7], "session=7&sequence=7&answered=2");
    }

    #[test]
    fn outcome_is_unknown_if_that_of_one_copy_is_unknown() {
        let [fail, info] = [Completion::Fail("no".into()), Completion::Info("?".into())];
        assert_eq!(combined(Some(fail.clone()), info.clone()), info);
        assert_eq!(combined(Some(info.clone()), fail.clone()), info);
        assert_eq!(combined(Some(fail.clone()), fail.clone()), fail);
        let done = Completion::Ok(serde_json::Value::Null);
        assert_eq!(combined(Some(info), done.clone()), done);
    }
}
