//! The names by which the nodes on a switch find each other. There is no DNS server, only files `/etc/hosts`.
//!
//! The first name of a line is the canonical one, which `hostname -f` prints and servers advertise. So a node's host name comes
//! first in its line, and in its own file no other line has it.

use std::net::IpAddr;

use history::NodeId;
use images::Service;

/// The lines that Docker gives every container.
const LOCAL_HOSTS: &str = "127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\nfe00::\tip6-localnet\n\
                           ff00::\tip6-mcastprefix\nff02::1\tip6-allnodes\nff02::2\tip6-allrouters\n";

/// A node or a job.
pub(super) struct Host {
    pub(super) node: NodeId,
    pub(super) role: String,
    /// The default for a plain program.
    pub(super) service: Service,
    pub(super) address: IpAddr,
    /// Whether others may use its address. Without a switch it would lead past the links.
    pub(super) is_reachable: bool,
}

#[derive(Default)]
pub(super) struct HostNames(pub(super) Vec<Host>);

impl HostNames {
    /// What a node calls itself. The node `pd1` can be the service `pd0`, beside a service `pd1`.
    pub(super) fn hostname(&self, node: &NodeId) -> String {
        let own = self.of(node);
        let mut candidates = std::iter::once(&node.0).chain(&own.service.host_names);
        let name =
            own.service.hostname.as_ref().or_else(|| candidates.find(|name| self.is_free_for(node, name)));
        name.cloned().unwrap_or_else(|| format!("{node}-node"))
    }

    /// The lines for plain programs.
    pub(super) fn lines(&self) -> String {
        self.0.iter().map(|host| line(host.address, self.names(host))).collect()
    }

    /// The file of a container.
    pub(super) fn file(&self, node: &NodeId) -> String {
        let own = self.of(node);
        let extra = &own.service.extra_hosts;

        let mut text = LOCAL_HOSTS.to_owned();
        text.extend(extra.iter().map(|(name, address)| line(*address, vec![name.clone()])));
        text += &line(own.address, self.names(own));

        let mut decided = self.canonical_names(own);
        decided.extend(extra.iter().map(|(name, _)| name.clone()));
        for other in self.0.iter().filter(|other| other.node != *node && other.is_reachable) {
            let mut names = self.names(other);
            names.retain(|name| !decided.contains(name));
            text += &line(other.address, names);
        }
        text
    }

    fn of(&self, node: &NodeId) -> &Host {
        self.0.iter().find(|host| host.node == *node).expect("invariant: all nodes and jobs are hosts")
    }

    fn is_free_for(&self, node: &NodeId, name: &String) -> bool {
        self.0.iter().all(|other| other.node == *node || !other.service.host_names.contains(name))
    }

    /// As Docker writes them: the full name, and its first part.
    fn canonical_names(&self, host: &Host) -> Vec<String> {
        let mut full = self.hostname(&host.node);
        full.extend(host.service.domainname.iter().map(|domain| format!(".{domain}")));

        let short = full.split('.').next().unwrap_or_default().to_owned();
        vec![full, short]
    }

    /// After those of its service, a node has its own name and that of its role, unless another service has them.
    fn names(&self, host: &Host) -> Vec<String> {
        let ours = [&host.node.0, &host.role].into_iter().filter(|name| self.is_free_for(&host.node, name));

        let mut names = self.canonical_names(host);
        names.extend(host.service.host_names.iter().chain(ours).cloned());
        names
    }
}

fn line(address: IpAddr, mut names: Vec<String>) -> String {
    let mut seen = std::collections::BTreeSet::new();
    names.retain(|name| is_host_name(name) && seen.insert(name.clone()));
    if names.is_empty() { String::new() } else { format!("{address}\t{}\n", names.join(" ")) }
}

fn is_host_name(name: &str) -> bool {
    !name.is_empty()
        && name != "localhost"
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn service(name: &str) -> Service {
        Service { host_names: vec![name.to_owned()], ..Service::default() }
    }

    /// The file of `db1`, the first of two nodes.
    fn file(services: [Service; 2]) -> String {
        let host = |(number, service)| Host {
            node: NodeId(format!("db{number}")),
            role: "db".to_owned(),
            service,
            address: [10, 0, 0, number].into(),
            is_reachable: true,
        };
        HostNames((1..).zip(services).map(host).collect())
            .file(&NodeId("db1".to_owned()))
            .replace(LOCAL_HOSTS, "")
    }

    #[test]
    fn host_name_is_first_in_its_line_and_in_no_other() {
        assert_eq!(file(["db", "db"].map(service)), "10.0.0.1\tdb1 db\n10.0.0.2\tdb2 db\n");
        assert_eq!(file(["db0", "db1"].map(service)), "10.0.0.1\tdb0 db\n10.0.0.2\tdb2 db1 db\n");

        let named = Service { hostname: Some("zk".into()), domainname: Some("test".into()), ..service("db") };
        assert_eq!(file([named.clone(), named]), "10.0.0.1\tzk.test zk db db1\n10.0.0.2\tdb db2\n");
    }
}
