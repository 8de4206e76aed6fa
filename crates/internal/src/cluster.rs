//! What targets tell the nemesis about a cluster.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

/// Where the processes of a container see the run directory.
pub const RUN_IN_CONTAINER: &str = "/.shakedown";

/// The port at which a run offers a port of a node that only root may listen on; `None` for the others.
pub fn moved_port(port: u16) -> Option<u16> {
    const FIRST_UNPRIVILEGED: u16 = 1024;
    const OFFSET: u16 = 30_000;
    (1..FIRST_UNPRIVILEGED).contains(&port).then(|| port + OFFSET)
}

/// Why a request to the system was not executed, as far as is known.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, derive_more::From)]
pub enum RequestError {
    /// The system gave this reason.
    #[error("{0}")]
    #[from(String, &str)]
    Refused(String),
    /// There was no answer.
    #[error("{0}")]
    Unanswered(String),
}

impl RequestError {
    /// Adds what the request was about.
    pub fn about(self, what: impl fmt::Display) -> Self {
        match self {
            Self::Refused(reason) => Self::Refused(format!("{what}: {reason}")),
            Self::Unanswered(reason) => Self::Unanswered(format!("{what}: {reason}")),
        }
    }

    /// The error of a repeated request: the last one, but no silence after a refusal, which shows that the system answers.
    pub fn after(self, earlier: Option<Self>) -> Self {
        match (earlier, self) {
            (Some(refusal @ Self::Refused(_)), Self::Unanswered(_)) => refusal,
            (_, last) => last,
        }
    }
}

/// The answer of a system to a request of its operator.
pub type Reply<T> = Result<T, RequestError>;

/// The commands of a fault for one node. They are executed without a shell.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CustomFault {
    /// Applies the fault.
    pub start: Vec<String>,
    /// Ends it; empty for a fault that ends by itself.
    pub heal: Vec<String>,
    /// Succeeds when the node serves again; empty if its readiness is enough.
    pub check: Vec<String>,
    /// The text in the output of `start` that proves an effect.
    pub effect: Option<String>,
    /// The working directory.
    pub directory: PathBuf,
    /// The time limit of each command, and of all attempts of `check` together.
    pub timeout: Duration,
    /// Whether a started node may end with any status, and log anything.
    pub ends_node: bool,
    /// Whether the node loses its data on purpose.
    pub loses_data: bool,
}

/// An address on the switch, with the length of the prefix of its subnet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct HostAddress {
    pub ip: std::net::Ipv4Addr,
    pub prefix: u8,
}

impl HostAddress {
    /// The numbers of all addresses of its subnet.
    pub fn subnet(self) -> std::ops::RangeInclusive<u32> {
        let host_bits = u32::MAX.checked_shr(self.prefix.into()).unwrap_or(0);
        self.ip.to_bits() & !host_bits..=self.ip.to_bits() | host_bits
    }

    /// Whether the subnet of another address is a part of its own.
    pub fn contains(self, other: Self) -> bool {
        self.prefix <= other.prefix && self.subnet().contains(&other.ip.to_bits())
    }
}
