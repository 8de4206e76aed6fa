//! Subnets in which no host outside a run has an address.
//!
//! Client programs and operations run in the network of the machine, and may follow an address that a node advertises. RFC 5737 reserves
//! three ranges for documentation, which the internet does not route. Virtual machines and labs use them all the same, so a range
//! counts only if the machine has no route of its own into it.

use std::io;
use std::net::Ipv4Addr;

use internal::cluster::HostAddress;

use crate::links::netlink::Interfaces;

pub(super) const PREFIX: u8 = 24;
/// The range that examples use most, and that is therefore copied most often, is the last.
const DOCUMENTATION: [Ipv4Addr; 3] =
    [Ipv4Addr::new(198, 51, 100, 0), Ipv4Addr::new(203, 0, 113, 0), Ipv4Addr::new(192, 0, 2, 0)];
/// A route with a shorter prefix stands for the internet: a VPN replaces the default route with such parts of it.
const LEAST_OWN_PREFIX: u8 = 16;

/// The subnets that lead to no host from this machine, the best first.
///
/// # Errors
/// When the routes of the machine cannot be read.
pub fn vacant_subnets() -> io::Result<Vec<HostAddress>> {
    Ok(vacant_beside(&Interfaces::open()?.destinations()?))
}

/// The subnet of a switch without fixed addresses.
pub(super) fn choose() -> io::Result<HostAddress> {
    vacant_subnets()?.into_iter().next().ok_or_else(|| {
        let ranges = DOCUMENTATION.map(|ip| format!("{ip}/{PREFIX}")).join(", ");
        io::Error::other(format!(
            "nodes need addresses that no other host has, but this machine has routes into all of {ranges}; \
             remove one of these, or use --net links"
        ))
    })
}

fn vacant_beside(destinations: &[HostAddress]) -> Vec<HostAddress> {
    let is_routed = |subnet: &HostAddress| {
        let mut own = destinations.iter().filter(|destination| destination.prefix >= LEAST_OWN_PREFIX);
        own.any(|destination| destination.contains(*subnet) || subnet.contains(*destination))
    };

    let all = DOCUMENTATION.into_iter().map(|ip| HostAddress { ip, prefix: PREFIX });
    all.filter(|subnet| !is_routed(subnet)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn vacant(routes: &[([u8; 4], u8)]) -> Vec<String> {
        let routes = Vec::from_iter(routes.iter().map(|&(ip, prefix)| HostAddress { ip: ip.into(), prefix }));
        vacant_beside(&routes).iter().map(|subnet| subnet.ip.to_string()).collect()
    }

    #[test]
    fn range_is_vacant_unless_the_machine_has_a_route_of_its_own_into_it() {
        let usual = [([0, 0, 0, 0], 0), ([128, 0, 0, 0], 1), ([10, 0, 0, 0], 8), ([192, 168, 0, 0], 16)];
        assert_eq!(vacant(&usual), ["198.51.100.0", "203.0.113.0", "192.0.2.0"]);
        assert_eq!(vacant(&[([198, 51, 100, 7], 32)]), ["203.0.113.0", "192.0.2.0"]);
        assert_eq!(vacant(&[([198, 51, 0, 0], 16), ([192, 0, 2, 0], 24)]), ["203.0.113.0"]);
    }
}
