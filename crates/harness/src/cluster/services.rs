//! What the services of a Compose file get beside their containers: fixed addresses, host names, published ports and hooks.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, anyhow};
use history::NodeId;
use images::Service;
use internal::lists::Order;
use machine::guardian::{OpenExecutable, SpawnCommand, commands_host};
use machine::links::{Addresses, Links};
use targets::Node;

use super::RunCluster;
use super::host_names::{Host, HostNames};
use super::network::Network;
use super::shell::NodeShell;
use crate::plan::Plan;

/// Compose promises a hook no order with the entrypoint. But an engine takes a moment to start it, and some files rely on that.
const HOOK_DELAY: Duration = Duration::from_millis(500);

fn service(node: &Node) -> Service {
    node.container().map(|container| container.service.clone()).unwrap_or_default()
}

/// Jobs run on the host of the commands, which gets their addresses.
pub(super) fn fixed_addresses(plan: &Plan, jobs: &[Node]) -> Addresses {
    let of_nodes = plan.nodes.iter().map(|node| (node.id.clone(), service(node).addresses));
    let of_jobs = jobs.iter().flat_map(|job| service(job).addresses).collect();
    of_nodes.chain([(commands_host(), of_jobs)]).collect()
}

pub(super) fn host_names(plan: &Plan, jobs: &[Node], network: &Network, links: &Links) -> HostNames {
    let of_jobs = links.address(&commands_host()).unwrap_or(Ipv4Addr::LOCALHOST);
    let host = |node: &Node| {
        let service = service(node);
        let address = match network.listens.get(&node.id) {
            Some(listens) => listens.clients.ip(),
            None => IpAddr::from(service.addresses.first().map_or(of_jobs, |address| address.ip)),
        };
        Host {
            node: node.id.clone(),
            role: node.role.clone(),
            service,
            address,
            is_reachable: links.are_switched(),
        }
    };
    HostNames(plan.nodes.iter().chain(jobs).map(host).collect())
}

impl RunCluster {
    /// Gives test commands the published ports at `localhost`, and the usual ports of single servers. If nodes have the same
    /// port, the first gets it.
    pub(crate) async fn publish_ports(&self) -> anyhow::Result<()> {
        let mut ports = BTreeMap::new();
        for (node, planned) in &self.planned {
            for (outer, inner) in service(planned).published_ports {
                ports.entry(outer).or_insert(SocketAddr::new(self.launches[node].client_listen.ip(), inner));
            }
        }

        let mut single = Vec::from_iter(self.roles.all().iter().filter(|role| role.nodes.len() == 1));
        single.order_by_key(|role| !role.serves_clients);
        for node in single.into_iter().flat_map(|role| &role.nodes) {
            let own = self.launches[node].client_listen;
            for &port in self.planned[node].fixed_ports().iter().flat_map(|fixed| &fixed.clients) {
                ports.entry(port).or_insert(SocketAddr::new(own.ip(), port));
            }
            if let Some(usual) = self.target.properties().usual_port {
                ports.entry(usual).or_insert(own);

                // A test may fix only the host, and its driver take the port from PGPORT.
                ports.entry(own.port()).or_insert(own);
            }
        }

        for (port, upstream) in ports {
            self.links
                .publish(port, upstream)
                .await
                .with_context(|| format!("cannot publish the port {port}"))?;
        }
        Ok(())
    }

    /// The addresses and host names by which a command may reach a node.
    pub(crate) fn names_for_commands(&self, reached: &BTreeMap<NodeId, SocketAddr>) -> Vec<String> {
        let hosts = self.launcher.host_names.lines();
        let names = ["localhost", "127.0.0.1"].into_iter().chain(hosts.split_whitespace()).map(str::to_owned);
        internal::lists::distinct(reached.values().map(|address| address.ip().to_string()).chain(names))
    }

    pub(super) fn has_hooks(&self, node: &NodeId) -> bool {
        !service(&self.planned[node]).post_start.is_empty()
    }

    /// Runs `post_start` after the first start of a node. An engine that restarts a container does not run it again.
    pub(super) async fn run_hooks(&self, node: &NodeId) -> anyhow::Result<()> {
        let shell = NodeShell { processes: self.processes.clone(), node: node.clone() };
        for hook in service(&self.planned[node]).post_start {
            tokio::time::sleep(HOOK_DELAY).await;

            let command = SpawnCommand {
                environment: hook.environment,
                inner_directory: hook.working_dir,
                is_outlived: true,
                ..SpawnCommand::new(OpenExecutable::default(), hook.command)
            };
            let ended = shell.execute(command, self.part_of(node).start_timeout()).await;
            self.all_alive()?;
            ended.map_err(|error| anyhow!("`post_start` of {node} failed: {error}"))?;
        }
        Ok(())
    }

    /// Saves the volumes of images when their first start is complete. Entrypoints do not sync the files that they prepare,
    /// and Linux would save those within half a minute.
    pub(crate) async fn save_volumes(&self) {
        for node in self.nodes_with_entrypoints() {
            if let Some(disk) = self.processes.disk(&node) {
                disk.save().await;
            }
        }
    }

    /// Those that have a disk, and run as their image says.
    pub(crate) fn nodes_with_entrypoints(&self) -> Vec<NodeId> {
        let described = self
            .insides
            .iter()
            .filter(|(node, inside)| !inside.container.is_adopted && self.launches[node].loses_power);
        described.map(|(node, _)| node.clone()).collect()
    }
}
