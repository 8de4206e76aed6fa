//! The addresses of existing nodes: `HOST:PORT`, or `SCHEME://USER:PASSWORD@HOST:PORT,HOST:PORT/PATH?QUERY`.
//!
//! URL libraries reject several hosts, which PostgreSQL, etcd and MongoDB users write. No error shows a part
//! of an address that could be a password.

use std::net::{IpAddr, Ipv6Addr};
use std::sync::LazyLock;

use percent_encoding::{percent_decode_str, utf8_percent_encode};
use regex_lite::Regex;
use serde::Serialize;

use super::TlsOptions;
use crate::http::RESERVED;
use crate::template::{Template, missing, variable};

/// Stands for a typed password wherever the address is stored or shown.
const STORED_PASSWORD: &str = "{env.SHAKEDOWN_PASSWORD}";

static NEXT_URL: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r",\s*[a-z][a-z+]*://").expect("invariant: it is valid"));

/// The protocol of a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wire {
    Http,
    Redis,
    Postgres,
    /// That of a client program.
    Unknown,
}

/// Each scheme with its protocol, whether it means TLS, and its port. Others could mean TLS, and are refused.
const SCHEMES: [(&str, Wire, Option<bool>, Option<u16>); 15] = [
    ("http", Wire::Http, Some(false), Some(80)),
    ("https", Wire::Http, Some(true), Some(443)),
    ("redis", Wire::Redis, Some(false), Some(6379)),
    ("rediss", Wire::Redis, Some(true), Some(6379)),
    ("postgres", Wire::Postgres, None, Some(5432)),
    ("postgresql", Wire::Postgres, None, Some(5432)),
    ("mysql", Wire::Unknown, None, Some(3306)),
    ("mongodb", Wire::Unknown, None, Some(27017)),
    ("nats", Wire::Unknown, None, Some(4222)),
    ("amqp", Wire::Unknown, Some(false), Some(5672)),
    ("amqps", Wire::Unknown, Some(true), Some(5671)),
    ("bolt", Wire::Unknown, Some(false), Some(7687)),
    ("bolt+s", Wire::Unknown, Some(true), Some(7687)),
    ("tcp", Wire::Unknown, Some(false), None),
    ("tls", Wire::Unknown, Some(true), None),
];

/// Addresses separated by commas, as they were written. They are displayed without passwords.
#[derive(Clone, PartialEq, Eq, derive_more::Debug, derive_more::Display)]
#[debug("{}", self.stored())]
#[display("{}", self.stored())]
pub struct AddressList(String);

impl From<&str> for AddressList {
    fn from(text: &str) -> Self {
        Self(text.to_owned())
    }
}

impl AddressList {
    /// Whether it has a password itself, instead of the name of a variable.
    pub fn has_password(&self) -> bool {
        self.stored() != self.0
    }

    /// As it was written, for arguments that stay in memory.
    pub fn with_password(&self) -> String {
        self.0.clone()
    }

    fn stored(&self) -> String {
        let without_password = |url| match Parts::of(url) {
            Parts { scheme, user, password: Some(password), rest } if is_literal(password) => {
                format!("{scheme}{user}:{STORED_PASSWORD}@{rest}")
            }
            _ => url.to_owned(),
        };
        urls(&self.0).into_iter().map(without_password).collect::<Vec<_>>().join(",")
    }

    pub(crate) fn addresses(&self, wire: Wire, port: Option<u16>) -> Result<Vec<Address>, String> {
        let mut all = Vec::new();
        for written in urls(&self.0) {
            let Parts { scheme, user, password, rest } = Parts::of(written);

            // A variable for the password alone has it as it is, without the escapes of URLs.
            let escape = |value: &str| utf8_percent_encode(value, RESERVED).to_string();
            let login = match password {
                Some(password) => format!("{user}:{password}@"),
                None if user.is_empty() => String::new(),
                None => format!("{user}@"),
            };
            let login = with_variables(&login, escape)?;
            let rest = with_variables(rest, str::to_owned)?;

            for url in urls(&format!("{scheme}{login}{rest}")) {
                all.extend(parse(url.trim(), wire, port).map_err(|why| format!("{} {why}", shown(written)))?);
            }
        }
        Ok(all)
    }
}

fn is_literal(password: &str) -> bool {
    !password.is_empty() && Template::from(password.to_owned()).as_name().and_then(variable).is_none()
}

/// An address for a message, if it is too simple to hide a password.
fn shown(written: &str) -> String {
    let is_simple = !written.contains(['@', '=']) && written.matches(':').count() <= 1;
    if is_simple { format!("`{written}`") } else { "the URL".to_owned() }
}

/// A string with the values of its `{env.NAME}`.
pub(super) fn with_variables(text: &str, escape: fn(&str) -> String) -> Result<String, String> {
    let template = Template::from(text.to_owned());
    let value = |name: &str| std::env::var(variable(name)?).ok();

    match template.names().find(|name| variable(name).is_some() && value(name).is_none()) {
        Some(name) => Err(missing(name)),
        None => Ok(template.fill(|name| value(name).map(|value| escape(&value)))),
    }
}

/// Splits at each comma before a scheme. Other commas separate the hosts of one URL.
fn urls(list: &str) -> Vec<&str> {
    let mut urls = Vec::new();
    let mut start = 0;
    for comma in NEXT_URL.find_iter(list) {
        urls.push(&list[start..comma.start()]);
        start = comma.start() + 1;
    }
    urls.push(&list[start..]);
    urls
}

struct Parts<'a> {
    /// With its `://`, or empty.
    scheme: &'a str,
    user: &'a str,
    password: Option<&'a str>,
    rest: &'a str,
}

impl<'a> Parts<'a> {
    fn of(url: &'a str) -> Self {
        let colon = url.find(':').filter(|colon| url[*colon..].starts_with("://"));
        let (scheme, rest) = url.split_at(colon.map_or(0, |colon| colon + "://".len()));

        // The last `@` counts, so that no part of a password without escapes is taken for the host.
        let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        match login.split_once(':') {
            Some((user, password)) => Self { scheme, user, password: Some(password), rest },
            None => Self { scheme, user: login, password: None, rest },
        }
    }
}

/// What all nodes of a cluster have in common.
#[derive(Clone, Default, PartialEq, Eq, Serialize, derive_more::Debug)]
pub struct Login {
    pub user: Option<String>,
    #[debug(skip)]
    pub password: Option<String>,
    /// The path of the URL. For HTTP it precedes that of each request.
    pub database: Option<String>,
    /// The parameters of libpq with these names.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub options: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub channel_binding: Option<String>,
}

impl Login {
    /// One URL of a list is enough to give a part.
    pub(super) fn merge(&mut self, other: &Self) -> Result<(), String> {
        for (name, own, other) in [
            ("users", &mut self.user, &other.user),
            ("passwords", &mut self.password, &other.password),
            ("paths", &mut self.database, &other.database),
            ("options", &mut self.options, &other.options),
            ("channel bindings", &mut self.channel_binding, &other.channel_binding),
        ] {
            if let Some(other) = other
                && own.get_or_insert_with(|| other.clone()) != other
            {
                return Err(format!("the URLs have different {name}; all nodes need the same"));
            }
        }
        Ok(())
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Address {
    /// A name, or an IP address; one of IPv6 has brackets.
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) login: Login,
    pub(super) uses_tls: Option<bool>,
    /// Whether TLS is used if nothing says otherwise.
    pub(super) defaults_to_tls: bool,
    /// The certificates that its query names.
    pub(super) files: TlsOptions,
}

impl Address {
    pub(super) fn secrets(&self) -> Vec<String> {
        let mut secrets = vec![format!("{}:{}", self.host, self.port)];
        secrets.extend(self.login.password.clone());

        // A name such as `node` or `store` is also a word in the files of a run.
        if !self.host.chars().all(char::is_alphabetic) {
            secrets.push(self.host.trim_matches(['[', ']']).to_owned());
        }
        secrets
    }

    /// The parameters are those of libpq. To ignore an unknown one could switch TLS off.
    fn apply_query(&mut self, query: &str) -> Result<(), String> {
        for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
            let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
            match (name, value) {
                ("sslmode", "disable") if self.uses_tls != Some(true) => self.uses_tls = Some(false),
                ("sslmode", "require" | "verify-ca" | "verify-full") | ("sslrootcert", "system") => {
                    self.uses_tls = Some(true);
                }
                ("sslmode", "allow" | "prefer") | ("application_name" | "connect_timeout", _) => {}
                ("sslmode", _) => return Err("has a wrong sslmode; write verify-full or disable".to_owned()),
                ("sslrootcert", _) => self.files.ca = decoded(value),
                ("sslcert", _) => self.files.cert = decoded(value),
                ("sslkey", _) => self.files.key = decoded(value),
                ("options", _) => self.login.options = decoded(value),
                ("channel_binding", "disable" | "prefer" | "require") => {
                    self.login.channel_binding = decoded(value)
                }
                // Every host is a node, and a standby is refused in any case.
                ("target_session_attrs", "any" | "read-write" | "primary") => {}
                ("channel_binding", _) => {
                    return Err("has a wrong channel_binding; write require, prefer or disable".to_owned());
                }
                ("target_session_attrs", _) => {
                    return Err("has target_session_attrs for a standby; a run writes, so write read-write"
                        .to_owned());
                }
                _ => {
                    return Err(format!(
                        "has the unknown parameter `{name}`; expected sslmode, sslrootcert, sslcert, sslkey, \
                         channel_binding, options or target_session_attrs"
                    ));
                }
            }
        }
        Ok(())
    }
}

fn decoded(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| percent_decode_str(text).decode_utf8_lossy().into_owned())
}

/// One address for each host of a URL. The error continues a sentence about the URL.
fn parse(url: &str, mut wire: Wire, mut usual_port: Option<u16>) -> Result<Vec<Address>, String> {
    let Parts { scheme, user, password, rest } = Parts::of(url);
    let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (hosts, path) = rest.split_once('/').unwrap_or((rest, ""));

    let mut common = Address::default();
    if let Some(scheme) = scheme.strip_suffix("://") {
        let fitting = SCHEMES.iter().filter(|(_, its, ..)| wire == *its || wire == Wire::Unknown);
        let Some((_, its, uses_tls, port)) = fitting.clone().find(|(name, ..)| *name == scheme) else {
            let names: Vec<String> = fitting.map(|(name, ..)| format!("{name}://")).collect();
            return Err(format!(
                "has the wrong scheme for this client; expected one of {}",
                names.join(", ")
            ));
        };
        common.uses_tls = *uses_tls;
        usual_port = port.or(usual_port);
        wire = *its;
    }
    common.apply_query(query)?;

    // The variables of psql and redis-cli.
    let usual_password = || match wire {
        Wire::Postgres => std::env::var("PGPASSWORD").ok(),
        Wire::Redis if !scheme.is_empty() => std::env::var("REDISCLI_AUTH").ok(),
        _ => None,
    };
    common.login = Login {
        user: decoded(user),
        password: password.and_then(decoded).or_else(usual_password),
        database: decoded(path.trim_end_matches('/')),
        ..common.login
    };

    // redis-cli and NATS take such a user for the password, which would then be stored.
    let may_be_secret = wire == Wire::Redis || scheme == "nats://";
    if may_be_secret && !user.is_empty() && password.is_none() && common.login.password.is_none() {
        return Err("has a user without a password; write `USER:PASSWORD@` or `:PASSWORD@`".to_owned());
    }

    let address = |text: &str| {
        let (host, port) = host_and_port(text.trim(), usual_port)?;
        let defaults_to_tls = wire == Wire::Postgres && !is_local(host);
        Some(Address { host: host.to_owned(), port, defaults_to_tls, ..common.clone() })
    };
    let addresses: Option<Vec<Address>> = hosts.split(',').map(address).collect();
    addresses.ok_or_else(|| "is not an address; write `HOST:PORT`, `[IPV6]:PORT` or a URL".to_owned())
}

fn host_and_port(text: &str, usual_port: Option<u16>) -> Option<(&str, u16)> {
    let (host, port) = match text.rsplit_once(':').filter(|_| !text.ends_with(']')) {
        Some((host, port)) => (host, port.parse().ok()?),
        None => (text, usual_port?),
    };

    let is_host = match host.strip_prefix('[') {
        // A link-local address ends with its interface.
        Some(inner) => inner.strip_suffix(']')?.split('%').next()?.parse::<Ipv6Addr>().is_ok(),
        None => !host.is_empty() && host.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c)),
    };
    (is_host && port > 0).then_some((host, port))
}

/// Whether a host is certainly this machine. Names are not looked up.
pub fn is_local(host: &str) -> bool {
    match host.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(ip) => ip.to_canonical().is_loopback(),
        Err(_) => host == "localhost",
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn parsed(list: &str) -> Result<Vec<Address>, String> {
        AddressList::from(list).addresses(Wire::Unknown, Some(7))
    }

    #[test]
    fn lists_have_hosts_or_urls() {
        for (list, expected) in [
            ("a:1, b", "a:1 b:7"),
            ("[::1],[::2]:3", "[::1]:7 [::2]:3"),
            ("https://a, https://b:2/", "a:443 b:2"),
            ("postgres://u:p,q@a:1,b:2/db?sslmode=require", "a:1 b:2"),
        ] {
            let found = parsed(list).unwrap();
            let found = found.iter().map(|address| format!("{}:{}", address.host, address.port));
            assert_eq!(Vec::from_iter(found).join(" "), expected);
        }
    }

    #[test]
    fn mistakes_are_refused_without_showing_a_password() {
        for list in [
            "",
            "::1",
            "a:0",
            "a:1,",
            "ssl://a",
            "redis://s3cret@a",
            "mongodb://a?tls=true",
            "rediss://a?sslmode=disable",
            "postgres://a?password=s3cret",
            "postgres://app:s3cret",
            "host=a password=s3cret",
            "{env.SHAKEDOWN_NOT_SET}",
        ] {
            assert!(!parsed(list).unwrap_err().contains("s3cret"), "{list}");
        }
    }

    #[test]
    fn variable_has_a_password_without_escapes_and_is_stored_by_name() {
        let list = "redis://:{env.PATH}@a";
        assert_eq!(parsed(list).unwrap()[0].login.password, std::env::var("PATH").ok());
        assert_eq!(AddressList::from(list).to_string(), list);
    }

    proptest! {
        #[test]
        fn password_is_read_and_never_stored(password in "[A-Z:/@?#,=&é ]{1,12}", is_escaped: bool) {
            let escaped = utf8_percent_encode(&password, RESERVED).to_string();
            let list = format!("rediss://u:{}@a:1/2", if is_escaped { &escaped } else { &password });

            prop_assert_eq!(parsed(&list).unwrap().remove(0).login.password, Some(password));
            let stored = AddressList::from(&*list).to_string();
            prop_assert_eq!(stored, "rediss://u:{env.SHAKEDOWN_PASSWORD}@a:1/2");
        }

        #[test]
        fn stored_form_of_any_string_has_the_same_hosts(list in r"(https://|[a1é:/@?,\[\]%]){0,12}") {
            let hosts = |list: &str| Some(Vec::from_iter(parsed(list).ok()?.into_iter().map(|one| one.host)));
            let stored = AddressList::from(&*list).to_string().replace(STORED_PASSWORD, "x");
            prop_assert_eq!(hosts(&stored), hosts(&list));
        }
    }
}
