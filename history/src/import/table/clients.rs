//! Assigns process numbers to the clients of a table.
//!
//! Clients may have names. After an operation of unknown outcome a client continues as a new process, as in Jepsen, because the
//! operation may still take effect.

use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::Value;

use super::cells::integer;

/// New processes of clients with numbers begin here, so that they are easily recognized.
const FIRST_NEW: u32 = 100;

#[derive(Debug, Default)]
pub(super) struct Clients {
    numbers: FxHashMap<String, u32>,
    /// All numbers that clients have or had, and the one after the largest.
    used: FxHashSet<u32>,
    next: u32,
    /// Whether the first client has a number. Names are then not clients.
    are_numbers: Option<bool>,
}

impl Clients {
    /// Keeps the number of a client free for it.
    pub(super) fn reserve(&mut self, client: &str) {
        if let Some(number) = integer(client) {
            self.assign(client, Some(number));
        }
    }

    /// The process of a client; `null` if a row has none, and the name of a process that is not a client.
    pub(super) fn process(&mut self, client: &str) -> Value {
        let own = integer(client);
        let are_numbers = client != "nemesis" && *self.are_numbers.get_or_insert(own.is_some());
        match self.numbers.get(client) {
            _ if client.is_empty() => Value::Null,
            _ if client == "nemesis" || are_numbers && own.is_none() => client.into(),
            Some(known) => (*known).into(),
            None => self.assign(client, own.filter(|own| !self.used.contains(own))).into(),
        }
    }

    /// Gives a client a new process for its next operation.
    pub(super) fn retire(&mut self, client: &str) {
        if self.numbers.contains_key(client) {
            self.assign(client, None);
        }
    }

    /// Gives a client this number, or else a new one.
    fn assign(&mut self, client: &str, number: Option<u32>) -> u32 {
        let least = if self.are_numbers == Some(true) { FIRST_NEW } else { 0 };
        let number = number.unwrap_or(self.next.max(least));
        self.next = self.next.max(number.saturating_add(1));
        self.used.insert(number);
        self.numbers.insert(client.to_owned(), number);
        number
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn new_process_does_not_take_the_number_of_a_later_client() {
        let mut clients = Clients::default();
        clients.reserve("100");
        assert_eq!(clients.process("0"), 0);
        clients.retire("0");
        assert_eq!([clients.process("0"), clients.process("100")], [101, 100]);
        assert_eq!(clients.process("101"), 102, "its own number is taken");
    }

    #[test]
    fn first_client_determines_whether_names_are_clients() {
        let processes = |names: [&str; 4]| {
            let mut clients = Clients::default();
            Value::from(names.map(|name| clients.process(name)))
        };
        assert_eq!(processes(["nemesis", "3", "logger", "3"]), json!(["nemesis", 3, "logger", 3]));
        assert_eq!(processes(["nemesis", "alice", "0", "alice"]), json!(["nemesis", 0, 1, 0]));
    }
}
