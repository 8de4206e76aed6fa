//! The requests by which the harness tests whether a cluster serves. They are not in the history.

use std::sync::atomic::Ordering;

use history::NodeId;
use targets::access::Connections;
use targets::{ClientOptions, ProbeFailure, Target};
use workloads::outcome::is_silence;
use workloads::template::Observed;
use workloads::{Completion, Feature, Invocation, Reads, Request, Step, Transcript, Workload};

use super::object::Object;
use super::{OWN_KEY, RunCluster};
use crate::logs;
use crate::plan::Plan;

/// Why such a request did not succeed.
pub(crate) struct Failure {
    pub(super) kind: ProbeFailure,
    /// The node and the error, and in further lines what was sent and received.
    pub(super) message: String,
    pub(crate) is_silence: bool,
    /// The node that has got the request, if the client knows it.
    asked: Option<NodeId>,
}

impl Failure {
    pub(crate) fn first_line(&self) -> String {
        self.message.lines().take(1).collect()
    }

    /// The same with the node that has got the request in place of that of the client.
    pub(crate) fn line_of_asked_node(&self) -> String {
        let line = self.first_line();
        let error = line.split_once(": ").map_or(&*line, |(_, error)| error);
        format!("{}: {error}", self.asked.as_ref().map_or("an unknown node", |node| &node.0))
    }
}

impl RunCluster {
    pub(crate) async fn write_through(&self, node: &NodeId) -> Result<(), Failure> {
        match self.own_requests.last() {
            Some(request) => self.attempt(node, request).await,
            None => Ok(()),
        }
    }

    /// Performs a request through one node.
    pub(crate) async fn attempt(&self, node: &NodeId, request: &Request) -> Result<(), Failure> {
        let renewed = self.renewed(request);
        let request = renewed.as_ref().unwrap_or(request);
        let mut client = self.clients.client(&self.own_options(node));
        let (Completion::Fail(why) | Completion::Info(why)) = client.invoke(request).await else {
            return Ok(());
        };

        let transcript = client.transcript(request);
        let kind = self.clients.classify(&why, &transcript);
        let message = match &kind {
            ProbeFailure::NoData => return Ok(()),
            ProbeFailure::Malformed(reason) => Self::failure(node, reason, transcript),
            ProbeFailure::NotServing | ProbeFailure::MayNeedWrite => Self::failure(node, &why, transcript),
        };
        let asked = self.node_names().asked(node, client.responder());
        Err(Failure { kind, message, is_silence: is_silence(&why), asked })
    }

    /// One of the harness's requests to a user's function with a new `{unique}`: a system may refuse a number that it has seen.
    pub(super) fn renewed(&self, request: &Request) -> Option<Request> {
        let at =
            self.own_requests.iter().position(|own| own == request && matches!(own, Request::Own { .. }))?;
        requests_of_own_key(&*self.target, self.attempts.fetch_add(1, Ordering::Relaxed)).into_iter().nth(at)
    }

    pub(crate) fn own_options(&self, node: &NodeId) -> ClientOptions {
        let home = node.clone();
        let endpoints = self.endpoints.clone();
        ClientOptions {
            home,
            endpoints,
            names: self.node_names(),
            reads: Reads::Linearizable,
            isolation: None,
            follow_hints: true,
            timeouts: 1,
            connections: Connections::default(),
        }
    }

    /// Why a request did not succeed, with what was sent and received if the client can show it.
    pub(crate) fn failure(node: &NodeId, why: &str, Transcript { sent, received }: Transcript) -> String {
        let lines = [("→", sent), ("←", received)].into_iter().filter(|(_, text)| !text.is_empty());
        let lines = lines.map(|(direction, text)| format!("\n{direction} {}", logs::shown(&text)));
        format!("{node}: {why}{}", lines.collect::<String>())
    }
}

/// The requests of the harness. What clients wrote stays as it is.
pub(super) fn own_requests(plan: &Plan) -> Vec<Request> {
    if plan.target.properties().serves_one_workload {
        return reading_request(&*plan.workload, plan.target.offers()).into_iter().collect();
    }
    requests_of_own_key(&*plan.target, 0)
}

/// A request of the workload that changes nothing, for a program that answers only those.
fn reading_request(workload: &dyn Workload, offered: &[Feature]) -> Option<Request> {
    /// Enough for every kind of operation to occur.
    const OPERATIONS: u64 = 1000;
    (0..OPERATIONS).find_map(|i| {
        let template = workload.template(0, 0, 1, i);
        match Observed::default().resolve(&template)?.for_target(offered) {
            Invocation::Request(request) if request.is_read() => Some(request),
            _ => None,
        }
    })
}

/// A read and a write that need a quorum, on a key that no workload uses. There are none for a system whose only functions concern one
/// object.
fn requests_of_own_key(target: &dyn Target, attempt: u64) -> Vec<Request> {
    let key = &OWN_KEY[..OWN_KEY.len().min(target.key_room()).max(1)];

    let has = |feature| target.offers().contains(&feature);
    let both = |object: Object| vec![object.read(key), object.write(key, 1)];
    let append = Request::transaction(vec![Step::Append { key: key.to_owned(), element: 1 }]);
    let built_in = [
        (Feature::Registers, both(Object::Register)),
        (Feature::Transactions, both(Object::Transactions)),
        (Feature::Lists, vec![Object::Transactions.read(key), append]),
        (Feature::Queues, both(Object::Queue)),
        (Feature::MessageQueues, both(Object::MessageQueue)),
        (Feature::Logs, both(Object::Log)),
        (Feature::Set, vec![Request::ReadAll]),
        (
            Feature::Counters,
            vec![Request::Sum { key: key.to_owned() }, Request::Increment { key: key.to_owned(), number: 1 }],
        ),
        (Feature::Identifiers, vec![Request::Generate { key: key.to_owned() }]),
    ];
    let own = target.configuration().own_workloads();
    // The client of a workload without keys ignores that of the harness.
    let without_keys: Vec<&str> =
        own.iter().filter(|own| own.keys.is_none()).flat_map(|own| own.functions()).collect();
    let is_apart = |request: &Request| request.is_read() || !without_keys.contains(&request.function());
    if let Some((_, requests)) =
        built_in.into_iter().find(|(feature, requests)| has(*feature) && requests.iter().all(is_apart))
    {
        return requests;
    }
    let requests = own.iter().flat_map(|workload| workload.requests_on(key, attempt));
    requests.filter(|request| request.features().iter().all(|feature| has(*feature))).take(2).collect()
}
