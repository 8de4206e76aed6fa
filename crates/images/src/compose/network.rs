//! The keys that say how a service is reached, and how it finds others: names, fixed addresses and ports.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use internal::cluster::HostAddress;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::Project;
use super::keys::{Keys, NO_OTHER_HOSTS};
use super::remarks::Remarks;
use crate::Service;

/// For an address whose subnet the file does not state, as in an external network.
const USUAL_PREFIX: u8 = 24;

#[derive(Deserialize)]
struct PublishedPort {
    target: u16,
    /// A string, and a number in the output of early versions.
    #[serde(default)]
    published: Value,
    protocol: Option<String>,
}

/// A service that has only these keys.
pub(super) fn read(project: &Project, keys: &mut Keys<'_>) -> Service {
    let hostname: Option<String> = keys.take("hostname");
    let domainname: Option<String> = keys.take("domainname");

    let mut names = vec![keys.service.to_owned()];
    names.extend(keys.take("container_name"));
    names.extend(hostname.clone());
    names.extend(hostname.as_ref().zip(domainname.as_ref()).map(|(host, domain)| format!("{host}.{domain}")));
    names.extend(link_aliases(project, keys));

    let mut addresses = Vec::new();
    for (name, network) in keys.take_all::<BTreeMap<String, Option<Map<String, Value>>>>("networks") {
        keys.inside("networks", network.unwrap_or_default(), |network| {
            names.extend(network.take_all::<Vec<String>>("aliases"));
            addresses.extend(fixed_address(project.definition("networks", &name), network));
        });
    }

    let (ports, published_ports) = ports(keys);
    Service {
        hostname,
        domainname,
        host_names: internal::lists::distinct(names.into_iter().filter(|name| is_word(name))),
        addresses,
        extra_hosts: extra_hosts(project, keys),
        ports,
        published_ports,
        ..Service::default()
    }
}

/// Each name becomes a word in a file of hosts.
fn is_word(name: &str) -> bool {
    !name.is_empty() && !name.contains(|c: char| c.is_whitespace() || c == '#')
}

/// Those in `links` of other services. Compose has added the dependency that a link implies.
fn link_aliases(project: &Project, keys: &mut Keys<'_>) -> Vec<String> {
    keys.accept(&["links"]);
    let links = project.section("services").filter_map(|(_, other)| other["links"].as_array()).flatten();
    let aliases = links.filter_map(|link| link.as_str()?.split_once(':'));
    aliases.filter(|(linked, _)| *linked == keys.service).map(|(_, alias)| alias.to_owned()).collect()
}

fn fixed_address(network: &Value, keys: &mut Keys<'_>) -> Option<HostAddress> {
    let text: String = keys.take("ipv4_address").filter(|text: &String| !text.is_empty())?;
    let is_unicast = |ip: &Ipv4Addr| matches!(ip.octets()[0], 1..=126 | 128..=223);
    let Some(ip) = text.parse().ok().filter(is_unicast) else {
        keys.refuse("ipv4_address", "is not an address that a host can have");
        return None;
    };

    let subnet = |pool: &Value| {
        let (ip, prefix) = pool["subnet"].as_str()?.split_once('/')?;
        Some(HostAddress {
            ip: ip.parse().ok()?,
            prefix: prefix.parse().ok().filter(|prefix| (8..=30).contains(prefix))?,
        })
    };
    let mut subnets = network["ipam"]["config"].as_array().into_iter().flatten().filter_map(subnet);
    let own = subnets.find(|subnet| subnet.subnet().contains(&ip.to_bits()));
    Some(HostAddress { ip, prefix: own.map_or(USUAL_PREFIX, |subnet| subnet.prefix) })
}

pub(super) fn refuse_equal_addresses(services: &[Service], remarks: &mut Remarks) {
    let mut taken = BTreeSet::new();
    for service in services {
        if !service.addresses.iter().all(|address| taken.insert(address.ip)) {
            remarks.refuse(&service.name, "networks.ipv4_address", "is the address of another container too");
        }
    }
}

/// The entries for the container itself, and for the fixed addresses of the file.
fn extra_hosts(project: &Project, keys: &mut Keys<'_>) -> Vec<(String, IpAddr)> {
    let is_fixed = |address: &str| {
        let networks = project.section("services").filter_map(|(_, service)| service["networks"].as_object());
        networks.flat_map(Map::values).any(|network| network["ipv4_address"] == address)
    };

    let mut hosts = Vec::new();
    for entry in keys.take_all::<Vec<String>>("extra_hosts") {
        let (name, address) = entry.split_once(['=', ':']).unwrap_or_default();
        match address.trim_matches(['[', ']']).parse::<IpAddr>() {
            Ok(ip) if ip.is_loopback() || ip.is_unspecified() || is_fixed(address) => {
                hosts.push((name.to_owned(), ip))
            }
            // Many files name the machine of the developer, for debuggers and the like.
            _ if entry.ends_with("host-gateway") => keys.remarks.ignore("extra_hosts"),
            _ => keys.refuse("extra_hosts", NO_OTHER_HOSTS),
        }
    }
    hosts
}

/// See [`Service::ports`] and [`Service::published_ports`].
fn ports(keys: &mut Keys<'_>) -> (Vec<u16>, Vec<(u16, u16)>) {
    // Of a range such as `7000-7005`, the first port is enough.
    let first =
        |text: &str| text.trim_matches('"').split(['-', '/']).next()?.parse().ok().filter(|port| *port != 0);

    let mut published: Vec<PublishedPort> = keys.take_all("ports");
    published.retain(|port| port.target != 0 && port.protocol.as_deref().is_none_or(|name| name == "tcp"));
    let pairs = published.iter().filter_map(|port| Some((first(&port.published.to_string())?, port.target)));

    let exposed: Vec<String> = keys.take_all("expose");
    let exposed = exposed.iter().filter(|entry| !entry.ends_with("/udp")).filter_map(|entry| first(entry));
    (published.iter().map(|port| port.target).chain(exposed).collect(), pairs.collect())
}
