//! What clients need to reach a cluster: its addresses, a login, and TLS.
//!
//! [`AccessOptions`] is what the user has written, and may be stored. `Access` has the values of
//! environment variables and the contents of files, and is in memory only.

mod address;
mod admission;
mod connection;
mod hosts;
mod http_server;
mod tls;

use std::path::Path;

pub use self::address::{AddressList, Login, is_local};
pub use self::admission::NotAdmitted;
pub use self::connection::{Connections, Destination, Shortcut, Stream};
pub use self::hosts::{Host, Hosts};
pub use self::tls::TlsOptions;

pub(crate) use self::address::{Address, Wire};
pub(crate) use self::admission::{ADMISSION_TIMEOUT, explained};
pub(crate) use self::connection::Connector;
pub(crate) use self::hosts::host_of;
pub(crate) use self::http_server::{Busy, HttpPool, HttpServer};
use self::tls::Tls;
use crate::Routes;

/// The options `--at` and `--tls-…`, or the keys `nodes` and `[tls]` of a description.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AccessOptions {
    pub at: Vec<AddressList>,
    pub tls: TlsOptions,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Access {
    /// `HOST:PORT` of each node; empty if shakedown starts them.
    pub(crate) nodes: Vec<String>,
    pub(crate) login: Login,
    /// Also for `https://` URLs in a description whose clients do not use TLS.
    pub(crate) tls: Tls,
    pub(crate) clients_use_tls: bool,
    secrets: Vec<String>,
}

impl Access {
    /// Reads the environment and the certificates. `port` is that of an address without one.
    pub(crate) fn new(options: &AccessOptions, wire: Wire, port: Option<u16>) -> Result<Self, String> {
        let mut access = Self::default();
        let mut tls = options.tls.clone();

        let mut addresses = Vec::new();
        for list in &options.at {
            addresses.extend(list.addresses(wire, port)?);
        }

        for address in &addresses {
            let node = format!("{}:{}", address.host, address.port);
            if access.nodes.contains(&node) {
                return Err(format!("`{node}` is there twice"));
            }
            access.nodes.push(node);
            access.login.merge(&address.login)?;
            tls = tls.or(address.files.clone());
        }

        access.clients_use_tls = clients_use_tls(&addresses, &tls)?;
        access.tls = Tls::load(&tls)?;

        // What is stored in any case cannot be kept secret, and `rerun` needs it.
        let mut stored: Vec<String> = options.at.iter().map(ToString::to_string).collect();
        let TlsOptions { ca, cert, key, server_name, .. } = options.tls.clone();
        stored.extend([ca, cert, key, server_name].into_iter().flatten());

        access.secrets = addresses.iter().flat_map(Address::secrets).collect();
        access.secrets.retain(|secret| !stored.iter().any(|text| text.contains(secret)));
        Ok(access)
    }

    /// Passwords, and addresses from the environment.
    pub(crate) fn secrets(&self) -> impl Iterator<Item = &str> {
        self.secrets.iter().map(String::as_str)
    }

    pub(crate) fn connector(&self, routes: &Routes) -> Connector {
        Connector { access: self.clone().into(), hosts: routes.hosts.clone(), connections: None }
    }
}

/// Contradictions are errors, so that a password is never sent without TLS by mistake.
fn clients_use_tls(addresses: &[Address], tls: &TlsOptions) -> Result<bool, String> {
    let is_configured = *tls != TlsOptions::default();
    let configured = is_configured.then(|| tls.clients.unwrap_or(true));

    let mut stated = addresses.iter().filter_map(|address| address.uses_tls).chain(configured);
    match stated.next() {
        Some(first) if stated.all(|other| other == first) => Ok(first),
        Some(_) => Err("the URLs and the TLS settings disagree on whether clients use TLS; \
                        URLs with TLS have https://, rediss:// or sslmode=verify-full"
            .to_owned()),
        None => Ok(addresses.iter().any(|address| address.defaults_to_tls)),
    }
}

/// A path as a run can store it: absolute, unless it begins with a placeholder.
pub fn anchored(folder: &Path, path: &str) -> String {
    let path = path.strip_prefix("{here}/").unwrap_or(path);
    if path.starts_with('{') { path.to_owned() } else { folder.join(path).display().to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn access(at: &str, insecure: bool) -> Result<Access, String> {
        let tls = TlsOptions { insecure, ..TlsOptions::default() };
        Access::new(&AccessOptions { at: vec![at.into()], tls }, Wire::Unknown, Some(1))
    }

    #[test]
    fn tls_follows_from_urls_and_settings_unless_they_disagree() {
        for (at, is_configured, expected) in [
            ("a", false, Some(false)),
            ("a", true, Some(true)),
            ("https://a", false, Some(true)),
            ("http://a", true, None),
            ("rediss://a,redis://b", false, None),
            ("postgres://localhost", false, Some(false)),
            ("postgres://localhost?sslmode=require", false, Some(true)),
            ("postgres://db.example", false, Some(true)),
            ("postgres://db.example?sslmode=disable", false, Some(false)),
            ("postgres://db.example?sslmode=disable", true, None),
        ] {
            let found = access(at, is_configured).ok().map(|access| access.clients_use_tls);
            assert_eq!(found, expected, "{at}");
        }
    }

    #[test]
    fn typed_password_is_a_secret_and_a_typed_host_is_not() {
        let access = access("https://app:s3%2Fcret@db.example:8443", false).unwrap();
        assert_eq!(Vec::from_iter(access.secrets()), ["s3/cret"]);
    }
}
