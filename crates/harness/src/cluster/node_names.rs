//! Collects all that the serving nodes can be called in responses.

use std::sync::Arc;

use history::NodeId;
use targets::node_names::{KnownNode, NodeNames};

use super::RunCluster;

impl RunCluster {
    pub(crate) fn node_names(&self) -> Arc<NodeNames> {
        let known = |(position, node): (usize, NodeId)| {
            let launch = &self.launches[&node];
            let own = [self.endpoints[&node], self.direct[&node], launch.client_listen, launch.peer_listen];
            let of_peers = self.launches.values().filter_map(|peer| peer.peers.get(&node));

            let mut addresses: Vec<String> = own.iter().chain(of_peers).map(ToString::to_string).collect();
            addresses.extend(self.planned[&node].fixed_address().map(str::to_owned));
            addresses
                .extend(self.planned[&node].container().into_iter().flat_map(|one| one.names()).cloned());
            KnownNode::new(node, position, self.clients.name_in_hints(position), &addresses)
        };
        let all = || NodeNames(self.roles.serving_nodes().into_iter().enumerate().map(known).collect());
        self.node_names.get_or_init(|| all().into()).clone()
    }
}
