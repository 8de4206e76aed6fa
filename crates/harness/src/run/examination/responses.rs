//! Finds members that run but have stopped responding, as after a deadlock.
//!
//! Silence proves little, so everything else is ruled out. The node answered before the load beside another one, so
//! silence is not the habit of a follower. Only time counts in which another node answers. A refusal is a response.

use futures_util::future::join_all;
use history::{Caveat, NodeId};
use judge::run_health::PATIENCE;

use super::wait::Expired;
use super::{Examination, ExaminedSystem, NoResponse, Observation, Question};

impl<S: ExaminedSystem> Examination<'_, S> {
    pub(super) async fn first_responses(&self) -> Vec<NodeId> {
        let serving = self.system.roles().into_iter().filter(|role| role.serves_clients);
        let responsive = self.responding(serving.flat_map(|role| role.nodes).collect()).await;
        if responsive.len() > 1 { responsive } else { Vec::new() }
    }

    pub(super) async fn responses(&self) {
        let mut silent = self.first.responsive.clone();
        silent.retain(|node| self.is_asked(Question::Responds, node));

        let others = self.responding(silent.clone()).await;
        others.iter().for_each(|node| self.note_success(Question::Responds, node));

        silent.retain(|node| !others.contains(node) && !others.is_empty());
        join_all(silent.iter().map(|node| self.until_it_responds(node, &others))).await;
    }

    async fn responding(&self, nodes: Vec<NodeId>) -> Vec<NodeId> {
        let responses = join_all(nodes.iter().map(|node| self.system.response(node))).await;
        let answered =
            nodes.into_iter().zip(responses).filter(|(_, response)| matches!(response, Some(Ok(()))));
        answered.map(|(node, _)| node).collect()
    }

    /// A node may be silent for as long as a start may take.
    async fn until_it_responds(&self, node: &NodeId, others: &[NodeId]) {
        let limit = self.time_to_recover().max(self.times.start).max(PATIENCE.into());
        let mut wait = self.wait(limit, format!("{node} to respond"));
        let mut process = self.system.process(node);
        let mut error = String::new();

        let expired = loop {
            let silence = match self.system.response(node).await {
                Some(Err(silence)) => silence,
                Some(Ok(())) => return self.note_success(Question::Responds, node),
                None => return,
            };
            if !self.system.is_member(node) {
                return;
            }

            match silence {
                NoResponse::Silence(last) if !self.responding(others.to_vec()).await.is_empty() => {
                    error = last
                }
                _ => wait.discount(),
            }
            if std::mem::replace(&mut process, self.system.process(node)) != process {
                wait.renew();
            }
            if let Err(expired) = wait.again().await {
                break expired;
            }
        };

        if expired == Expired::Starved {
            return self.starved(Question::Responds, node, &wait).await;
        }
        if expired == Expired::Slow || error.is_empty() {
            let seconds = wait.total().as_secs();
            let detail = format!(
                "{node} did not respond for {seconds} s, but it restarted, or no other node responded."
            );
            return self.doubt(Question::Responds, node, detail).await;
        }

        let time = self.system.now();
        let caveat = Caveat::Unresponsive { time, node: node.clone(), limit: wait.limit().into(), error };
        self.fail(Question::Responds, node, Observation::Caveat(caveat)).await;
    }
}
