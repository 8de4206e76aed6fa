//! The clients of one cluster of the Raft server.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use async_trait::async_trait;
use history::NodeId;
use parking_lot::Mutex;
use reqwest::Method;
use serde::Deserialize;
use workloads::{Client, Prefixed};

use super::Raft;
use super::client::RaftClient;
use crate::access::{ADMISSION_TIMEOUT, Connector, HttpPool, NotAdmitted, Wire};
use crate::watch::Watcher;
use crate::{ClientOptions, Clients, Target, http};

#[derive(Default)]
pub(super) struct RaftClients {
    pub(super) connector: Connector,
    /// Empty for a cluster that the run has started.
    pub(super) prefix: String,
    /// The nodes of the run, by the names that an existing cluster has for them.
    pub(super) names: Mutex<BTreeMap<NodeId, NodeId>>,
}

#[derive(Deserialize)]
struct Identity {
    id: NodeId,
}

#[async_trait]
impl Clients for RaftClients {
    fn client(&self, options: &ClientOptions) -> Box<dyn Client> {
        let http = HttpPool::new(
            self.connector.with(&options.connections),
            options.timeouts * Raft.request_timeout(),
        );
        let client = RaftClient::new(http, options.clone(), &self.prefix, self.names.lock().clone());

        Prefixed::around(Box::new(Watcher::new(client)), &self.prefix)
    }

    async fn check_admission(&self, node: &NodeId, route: SocketAddr) -> Result<(), NotAdmitted> {
        let destination = self.connector.to(node, route);
        destination.check_tls(Wire::Http).await?;

        let status = destination.http(ADMISSION_TIMEOUT).request(Method::GET, "/status");
        match http::exchange(status).await.and_then(|answer| answer.json()) {
            Ok(Identity { id }) => {
                self.names.lock().insert(id, node.clone());
                Ok(())
            }
            Err(failed) => Err(destination.diagnose(&failed).await),
        }
    }
}
