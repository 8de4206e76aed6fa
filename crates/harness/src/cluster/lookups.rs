//! Follows the names of existing nodes to new addresses.
//!
//! A name is looked up periodically, and not once after a fault: DNS may have the address of a new pod only
//! later, and a managed database also fails over by itself.

use std::sync::Arc;
use std::time::Duration;

use history::NodeId;
use machine::links::Links;
use targets::access::{Host, Hosts};
use tokio::task::JoinSet;

const LOOKUP_PERIOD: Duration = Duration::from_millis(500);

/// The tasks end when the result is dropped.
pub(super) fn start(hosts: &Hosts, links: &Links) -> JoinSet<()> {
    hosts.all().iter().map(|(node, host)| follow(node.clone(), host.clone(), links.clone())).collect()
}

async fn follow(node: NodeId, host: Arc<Host>, links: Links) {
    loop {
        tokio::time::sleep(LOOKUP_PERIOD).await;
        if let Some(address) = host.look_up_again().await {
            links.redirect(&node, address);
        }
    }
}
