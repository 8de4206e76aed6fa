//! Keeps what runs on the machine away from the fixed addresses of a Compose file.
//!
//! They exist only in the namespaces of a run. On the machine, the same address can be a real host, even a public one.

use toml::de::DeTable;

use super::draft::Draft;
use super::table;
use crate::system::file::TextError;

/// The keys whose requests and commands can come from the machine.
const OUTSIDE_KEYS: [&str; 8] =
    ["client", "ready", "status", "members", "operations", "fault", "bootstrap_request", "join_request"];

pub(super) fn check(top: &DeTable<'_>, drafts: &[Draft<'_>]) -> Result<(), TextError> {
    let services = drafts.iter().flat_map(|draft| &draft.services);
    let fixed =
        Vec::from_iter(services.flat_map(|service| &service.addresses).map(|address| address.ip.to_string()));
    if fixed.is_empty() {
        return Ok(());
    }

    let leads_there = |text: &str| {
        let mut numbers = text.split(|c: char| !c.is_ascii_digit() && c != '.');
        let is_url = text.split(' ').take(2).any(|word| {
            word.split_once("://{advertised}")
                .is_some_and(|(scheme, _)| scheme.chars().all(char::is_alphabetic))
        });
        is_url || numbers.any(|number| fixed.iter().any(|address| address == number))
    };
    let tables = drafts.iter().map(|draft| &draft.table).chain([top]);
    let mut values = tables.flat_map(|table| OUTSIDE_KEYS.iter().filter_map(|key| table.get(*key)));
    if let Some(value) = values.find(|value| table::strings(value).into_iter().any(leads_there)) {
        return Err(TextError::at(
            value.span(),
            "a fixed address exists only for nodes and test commands; write `{ip}`",
        ));
    }

    // A driver that discovers nodes would connect to the addresses that they advertise.
    let is_unaware =
        |client: &&table::Value<'_>| !table::strings(client).iter().any(|word| word.contains("{addresses}"));
    match top.get("client").filter(|client| client.get_ref().is_array()).filter(is_unaware) {
        Some(client) => Err(TextError::at(
            client.span(),
            "the Compose file has fixed addresses, which lead elsewhere for a client program. Add the argument `{addresses}`, \
             and let the program translate every address that a server tells it",
        )),
        None => Ok(()),
    }
}
