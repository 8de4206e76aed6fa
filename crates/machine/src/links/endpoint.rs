//! The two ends of a link.

use std::str::FromStr;

use history::NodeId;

/// The name of [`Endpoint::Clients`].
pub const CLIENTS: &str = "clients";

/// A source or destination of bytes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display, derive_more::From)]
pub enum Endpoint {
    #[from]
    Node(NodeId),
    /// All clients together.
    #[display("clients")]
    Clients,
}

impl Endpoint {
    pub fn named(name: &str) -> Self {
        if name == CLIENTS { Self::Clients } else { Self::Node(NodeId(name.to_owned())) }
    }

    /// The node, or `None` for the clients.
    pub fn node(&self) -> Option<&NodeId> {
        match self {
            Self::Node(node) => Some(node),
            Self::Clients => None,
        }
    }
}

impl From<&NodeId> for Endpoint {
    fn from(node: &NodeId) -> Self {
        Self::Node(node.clone())
    }
}

/// One data direction over all connections between two endpoints, whichever side opened them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display)]
#[display("{source}→{destination}")]
pub struct Link {
    pub source: Endpoint,
    pub destination: Endpoint,
}

impl Link {
    pub fn new(source: impl Into<Endpoint>, destination: impl Into<Endpoint>) -> Self {
        Self { source: source.into(), destination: destination.into() }
    }

    /// Whether no end of it is the clients.
    pub fn is_between_nodes(&self) -> bool {
        self.source.node().is_some() && self.destination.node().is_some()
    }

    pub fn reversed(&self) -> Self {
        Self { source: self.destination.clone(), destination: self.source.clone() }
    }

    /// Both directions between two endpoints.
    pub fn both(one: impl Into<Endpoint>, other: impl Into<Endpoint>) -> [Self; 2] {
        let link = Self::new(one, other);
        [link.reversed(), link]
    }
}

impl FromStr for Link {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once('→') {
            None | Some(("", _) | (_, "")) => {
                Err(format!("{text:?} is not a link; write n1→n2 or clients→n1"))
            }
            Some((source, destination)) => {
                Ok(Self::new(Endpoint::named(source), Endpoint::named(destination)))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn link_is_read_as_it_is_written() {
        let node = NodeId::numbered;
        for link in [Link::new(node(1), node(2)), Link::new(Endpoint::Clients, node(3))] {
            assert_eq!(link.to_string().parse(), Ok(link));
        }
        assert!("n1".parse::<Link>().is_err());
        assert!("→n1".parse::<Link>().is_err());
    }
}
