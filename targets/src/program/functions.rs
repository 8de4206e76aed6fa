//! The functions that a client program offers.

use std::collections::BTreeSet;

use workloads::Feature;

/// The functions that a client program must offer for a feature. It cannot offer other features.
const FEATURES: [(Feature, &[&str]); 12] = [
    (Feature::Registers, &["read", "write"]),
    (Feature::CompareAndSet, &["cas"]),
    (Feature::Deletes, &["delete"]),
    (Feature::Creates, &["cas", "cas-null"]),
    (Feature::Set, &["add"]),
    (Feature::Transactions, &["txn"]),
    (Feature::Lists, &["txn", "append"]),
    (Feature::Guards, &["txn", "guards"]),
    (Feature::Leases, &["grant-lease", "renew-lease"]),
    (Feature::Queues, &["enqueue", "dequeue"]),
    (Feature::MessageQueues, &["publish", "receive", "requeue"]),
    (Feature::Logs, &["send", "poll"]),
];
/// Asks whether the node of the client leads. No workload needs it.
const LEADER: &str = "leader";
/// Makes the values of registers texts of different lengths.
const TEXT: &str = "text";

/// What a client program says in its greeting.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Offer {
    /// The functions that it has.
    pub functions: Functions,
    /// Whether one program serves all clients of a node at a time.
    pub is_concurrent: bool,
}

/// The functions that a client program offers.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Functions(BTreeSet<String>);

impl From<Vec<String>> for Functions {
    fn from(names: Vec<String>) -> Self {
        Self(names.into_iter().collect())
    }
}

impl Functions {
    /// The first one that is neither part of the protocol nor among those that a user has defined.
    pub(crate) fn unknown(&self, own: &[&str]) -> Option<&str> {
        let known = Self::all();
        self.0.iter().map(String::as_str).find(|name| !known.contains(name) && !own.contains(name))
    }

    /// Every function of the protocol.
    pub fn all() -> BTreeSet<&'static str> {
        FEATURES.iter().flat_map(|(_, names)| *names).copied().chain([LEADER, TEXT]).collect()
    }

    /// The functions that a client program must offer for a feature; empty if client programs cannot offer it.
    pub fn of(feature: Feature) -> Vec<&'static str> {
        match feature {
            Feature::Function(name) => vec![name],
            _ => FEATURES
                .iter()
                .find(|(known, _)| *known == feature)
                .map_or(Vec::new(), |(_, names)| names.to_vec()),
        }
    }

    /// The features for which it offers all functions.
    pub fn features(&self) -> Vec<Feature> {
        let offered = |names: &&[&str]| names.iter().all(|name| self.has(name));
        FEATURES.iter().filter(|(_, names)| offered(names)).map(|(feature, _)| *feature).collect()
    }

    /// Whether the values of registers are texts.
    pub(super) fn have_texts(&self) -> bool {
        self.has(TEXT)
    }

    /// Whether it offers a function.
    pub fn has(&self, name: &str) -> bool {
        self.0.contains(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn features(names: &[&str]) -> Vec<Feature> {
        Functions::from(names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>()).features()
    }

    #[test]
    fn feature_needs_all_its_functions() {
        assert_eq!(features(&["read", "write"]), [Feature::Registers]);
        assert_eq!(features(&["read", "append", "guards", "enqueue", "poll", "leader"]), []);
        assert_eq!(features(&["txn", "append"]), [Feature::Transactions, Feature::Lists]);
    }

    #[test]
    fn unknown_function_is_neither_of_the_protocol_nor_of_the_user() {
        let offered = Functions::from(["read", "reserve", "wirte"].map(str::to_owned).to_vec());
        assert_eq!(offered.unknown(&["reserve"]), Some("wirte"));
        assert_eq!(offered.unknown(&["reserve", "wirte"]), None);
    }
}
