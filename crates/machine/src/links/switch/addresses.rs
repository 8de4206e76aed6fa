//! The addresses of the hosts on a switch. They exist only in the namespaces of the run.
//!
//! Without fixed addresses there is one [vacant subnet](super::subnets). With them, every host gets an address in each of their subnets,
//! because servers often accept connections only from there.

use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;

use history::NodeId;
use internal::cluster::HostAddress;

use super::subnets;

/// The addresses of hosts. The first one of each is that of its host names.
pub type Addresses = BTreeMap<NodeId, Vec<HostAddress>>;

/// Nodes get the lowest free addresses, and the `others` the highest.
pub(super) fn assign(nodes: &[NodeId], others: &[NodeId], fixed: &Addresses) -> io::Result<Addresses> {
    let mut subnets = Vec::from_iter(fixed.values().flatten().copied());
    let mut taken = Vec::from_iter(subnets.iter().map(|address| address.ip.to_bits()));

    // Under Docker the first address of a subnet is the machine's.
    taken.extend(subnets.iter().map(|address| address.subnet().start() + 1));
    if subnets.is_empty() {
        subnets.push(subnets::choose()?);
    }

    let mut all = Addresses::new();
    for host in nodes.iter().chain(others) {
        let mut own = Vec::from_iter(fixed.get(host).into_iter().flatten().copied().map(widened));
        for &subnet in &subnets {
            if own.iter().any(|address| address.subnet().contains(&subnet.ip.to_bits())) {
                continue;
            }

            let free_in = |subnet: HostAddress| {
                let (network, broadcast) = subnet.subnet().into_inner();
                let mut free = (network + 1..broadcast).filter(|address| !taken.contains(address));
                if nodes.contains(host) { free.next() } else { free.next_back() }
            };
            let free = free_in(subnet).or_else(|| free_in(widened(subnet)));
            let free =
                free.ok_or_else(|| io::Error::other(format!("the subnet of {} is full", subnet.ip)))?;

            taken.push(free);
            own.push(HostAddress { ip: free.into(), ..widened(subnet) });
        }
        all.insert(host.clone(), own);
    }
    Ok(all)
}

/// The one among the addresses of a host that is in the subnet of another address. Every host has one in each subnet.
pub(super) fn beside(own: &[HostAddress], other: HostAddress) -> Ipv4Addr {
    own.iter().find(|address| other.subnet().contains(&address.ip.to_bits())).unwrap_or(&own[0]).ip
}

/// A small subnet may have no room for the hosts that its file does not know.
fn widened(address: HostAddress) -> HostAddress {
    HostAddress { prefix: address.prefix.min(subnets::PREFIX), ..address }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assigned(fixed: &[(&str, [u8; 4], u8)]) -> Vec<String> {
        let host = |name: &str| NodeId(name.to_owned());
        let fixed =
            fixed.iter().map(|&(name, ip, prefix)| (host(name), vec![HostAddress { ip: ip.into(), prefix }]));
        let all = assign(&["a", "b"].map(host), &[host("clients")], &fixed.collect()).unwrap();

        let shown = |address: &HostAddress| format!("{}/{}", address.ip, address.prefix);
        all.values().map(|own| Vec::from_iter(own.iter().map(shown)).join(" ")).collect()
    }

    #[test]
    fn every_host_is_in_every_subnet_and_its_fixed_address_comes_first() {
        assert_eq!(assigned(&[("b", [10, 1, 0, 2], 16)]), ["10.1.0.3/16", "10.1.0.2/16", "10.1.255.254/16"]);
        assert_eq!(
            assigned(&[("a", [10, 1, 0, 9], 24), ("b", [10, 2, 0, 2], 30)]),
            ["10.1.0.9/24 10.2.0.3/24", "10.2.0.2/24 10.1.0.2/24", "10.1.0.254/24 10.2.0.254/24"]
        );
    }

    #[test]
    fn without_fixed_addresses_all_hosts_are_in_a_range_for_documentation() {
        let hosts = Vec::from_iter((1..=254).map(NodeId::numbered));
        let (nodes, others) = hosts.split_at(251);
        let all = assign(nodes, others, &Addresses::new()).unwrap();

        assert!(all.values().flatten().all(|address| address.ip.is_documentation()));
        assert_eq!(all[&nodes[0]][0].ip.octets()[3], 1);
    }
}
