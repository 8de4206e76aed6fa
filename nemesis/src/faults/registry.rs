//! The registry of the faults: [`Kind`], and what its description says about each kind.

use internal::faults::FaultProperties;
use machine::clock::Area;
use machine::doctor::Purpose;

use crate::faults::clock::wrong_clock;
use crate::faults::description::{AmongAll, Argument, Description, ForCommands, Need, Removes};
use crate::faults::disk::{damage, disk_fault, wrong_page};
use crate::faults::members::{membership, operation, wipe};
use crate::faults::network::{half_open, link_fault, message, partition, replies};
use crate::faults::process::{kill, limit, pause, rolling_restart, starve, upgrade};
use crate::faults::{command, custom, trigger};

/// A script consists of other faults, so the layer above plays it.
const SCENARIO: Description = Description {
    argument: Argument::Required("NAME"),
    needs: &[Need::NETWORK],
    stops_service: true,
    details: "The scenario is repeated, with other choices, as long as the load lasts. Each step is \
              verified like a fault. If no attempt reaches the last step, the run is `unknown`.",
    ..Description::without_resolve(
        "scenario",
        "plays a script of faults that wait for the state of the cluster: one of those below, or a file",
    )
};

/// Defines [`Kind`] by lines `Variant => description`.
macro_rules! registry {
    ($($kind:ident => $description:path,)*) => {
        /// A kind of fault, as named on the command line.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display)]
        #[display("{}", self.name())]
        pub enum Kind {
            $($kind,)*
        }

        impl Kind {
            /// All kinds, in the order of the registry.
            pub const ALL: [Self; [$(stringify!($kind)),*].len()] = [$(Self::$kind),*];

            pub(crate) fn description(self) -> &'static Description {
                match self {
                    $(Self::$kind => &$description,)*
                }
            }
        }
    };
}

// Schedules depend on this order: a new fault may be inserted anywhere, but existing ones keep their order.
registry! {
    Kill => kill::KILL,
    Pause => pause::PAUSE,
    Partition => partition::PARTITION,
    Idle => partition::IDLE,
    Latency => link_fault::LATENCY,
    Term => kill::TERM,
    CrashLoop => kill::CRASH_LOOP,
    RollingRestart => rolling_restart::ROLLING_RESTART,
    Upgrade => upgrade::UPGRADE,
    Starve => starve::STARVE,
    Reset => link_fault::RESET,
    LostReply => replies::LOST_REPLY,
    LateReply => replies::LATE_REPLY,
    BlackHole => partition::BLACK_HOLE,
    Bandwidth => link_fault::BANDWIDTH,
    HalfOpen => half_open::HALF_OPEN,
    SlowClose => link_fault::SLOW_CLOSE,
    Message => message::MESSAGE,
    MemoryLimit => limit::MEMORY_LIMIT,
    DescriptorLimit => limit::DESCRIPTOR_LIMIT,
    Packet => message::PACKET,
    Power => kill::POWER,
    DiskError => disk_fault::DISK_ERROR,
    DiskFull => disk_fault::DISK_FULL,
    SlowDisk => disk_fault::SLOW_DISK,
    BitFlip => wrong_page::BIT_FLIP,
    Damage => damage::DAMAGE,
    Transfer => operation::TRANSFER,
    Operation => operation::OPERATION,
    Membership => membership::MEMBERSHIP,
    Wipe => wipe::WIPE,
    Clock => wrong_clock::CLOCK,
    ClockMonotonic => wrong_clock::CLOCK_MONOTONIC,
    Command => command::COMMAND,
    Custom => custom::CUSTOM,
    Scenario => SCENARIO,
    Hold => trigger::HOLD,
}

impl Kind {
    /// Finds a fault by its name; more may follow, as in `kill:REGEX`, `kill@acked` and `kill db`.
    pub fn find(text: &str) -> Option<Self> {
        let name = text.split([':', '@', ' ']).next();
        Self::ALL.into_iter().find(|kind| Some(kind.name()) == name)
    }

    /// The name on the command line.
    pub fn name(self) -> &'static str {
        self.description().name
    }

    /// What it does, in one sentence.
    pub fn summary(self) -> &'static str {
        self.description().summary
    }

    /// Its limits, known false alarms and evidence, in whole sentences.
    pub fn details(self) -> &'static str {
        self.description().details
    }

    /// The choices of nodes or links, and the variants, of which a schedule draws one.
    pub fn selectors(self) -> Vec<&'static str> {
        internal::lists::distinct(self.description().selectors.iter().copied())
    }

    /// The smallest cluster that one of its selectors fits.
    pub fn fewest_nodes(self) -> usize {
        self.selectors().into_iter().map(self.description().min_nodes).min().unwrap_or(1)
    }

    /// The syntax on the command line.
    pub fn usage(self) -> String {
        match self.description().argument {
            Argument::None if self.needs_event() => format!("{self}@EVENT"),
            Argument::None => self.name().to_owned(),
            Argument::Pattern => format!("{self}[:REGEX]"),
            Argument::Required(argument) => format!("{self}:{argument}"),
        }
    }

    /// What it needs of the machine, the target and the run.
    pub fn needs(self) -> String {
        let needs: Vec<String> = self.description().needs.iter().map(ToString::to_string).collect();
        if needs.is_empty() { "nothing".to_owned() } else { needs.join(", ") }
    }

    /// Whether an argument must follow the name: `command:FILE`.
    pub fn takes_argument(self) -> bool {
        matches!(self.description().argument, Argument::Required(_))
    }

    /// Whether it can wait for an event: `kill@acked`.
    pub fn may_wait_for_event(self) -> bool {
        self.description().is_fast
    }

    /// Whether it does nothing without an event.
    pub fn needs_event(self) -> bool {
        self.has(Need::EVENT)
    }

    pub fn needs_disks(self) -> bool {
        self.has(Need::Disks)
    }

    pub fn needs_framing(self) -> bool {
        self.has(Need::Framing)
    }

    pub fn needs_switch(self) -> bool {
        self.has(Need::Switch)
    }

    /// Whether it needs the mechanisms with this purpose, beyond those that every run needs.
    pub fn needs_mechanism(self, purpose: Purpose) -> bool {
        match purpose {
            Purpose::Pauses => self.has(Need::Pausing),
            Purpose::Clocks => self.clock().is_some(),
            Purpose::Sites => self == Self::Hold,
            Purpose::Disks => self.needs_disks(),
            Purpose::Switch => self.needs_switch(),
            Purpose::EveryRun | Purpose::HidingRoot | Purpose::Images => false,
        }
    }

    /// Whether it needs connections through proxies, which a switch does not offer.
    pub fn needs_links(self) -> bool {
        self.has(Need::Links)
    }

    /// Whether the nodes must reach each other through proxies or a switch.
    pub fn needs_peer_addresses(self) -> bool {
        self.has(Need::NETWORK) || self.has(Need::PEER_ADDRESSES) || self.has(Need::Framing)
    }

    /// The clock that it changes, which nodes must get before they start.
    pub fn clock(self) -> Option<Area> {
        self.description().needs.iter().find_map(|need| match need {
            Need::Clock(area) => Some(*area),
            _ => None,
        })
    }

    /// Whether every correct system survives it, so that it needs no promise, argument or script of the user.
    pub fn is_survived(self) -> bool {
        !self.has(Need::PROMISE) && !self.takes_argument() && !self.needs_event()
    }

    /// Whether it works on the processes of a node, and not through the network or a command.
    pub fn affects_processes(self) -> bool {
        let ends = matches!(self, Self::Kill | Self::Term | Self::CrashLoop | Self::Power | Self::Wipe);
        let restarts = matches!(self, Self::RollingRestart | Self::Upgrade) || self.damages_data();
        let limits = matches!(self, Self::MemoryLimit | Self::DescriptorLimit);
        ends || restarts || limits || self.has(Need::Pausing) || self.clock().is_some()
    }

    /// Whether nodes can have a new process after it.
    pub(crate) fn restarts_nodes(self) -> bool {
        self.affects_processes() && !self.has(Need::Pausing) && self.clock().is_none()
    }

    /// Whether it works on links, and so can be aimed at one.
    pub fn affects_links(self) -> bool {
        let is_between_nodes = self.needs_peer_addresses() || self.needs_switch();
        self.affects_replies() || is_between_nodes && self != Self::Scenario
    }

    /// Whether it needs requests that are answered in their own connection.
    pub fn affects_replies(self) -> bool {
        self.description().affects_replies
    }

    /// Whether `--faults all` has it, in a system with or without roles.
    pub fn is_among_all(self, has_roles: bool) -> bool {
        match self.description().among_all {
            AmongAll::Always => self.is_survived(),
            AmongAll::WithRoles => has_roles,
            AmongAll::Never => false,
        }
    }

    /// What it is good for if the clients are a user's commands.
    pub fn for_commands(self) -> ForCommands {
        self.description().for_commands
    }

    /// What a run stores about it, for the verdict and the report.
    pub fn properties(self) -> FaultProperties {
        let Description { phrase, shape, stops_service, .. } = *self.description();
        FaultProperties { phrase: phrase.map(str::to_owned), shape, stops_service }
    }

    /// Whether it also works on the links of clients, which carry neither packets nor framed messages.
    pub fn affects_client_links(self) -> bool {
        self.affects_links() && !self.needs_switch() && !self.needs_framing()
    }

    pub(crate) fn cuts_links(self) -> bool {
        matches!(self, Self::Partition | Self::BlackHole)
    }

    /// Whether it stops whole nodes for a while.
    pub fn stops_nodes(self) -> bool {
        matches!(self.description().removes, Removes::One | Removes::Chosen)
    }

    /// Whether nodes lose or misread saved data, so that they cannot keep their promises about it.
    pub fn damages_data(self) -> bool {
        self.description().damages_data
    }

    pub(crate) fn has(self, need: Need) -> bool {
        self.description().needs.contains(&need)
    }
}

#[cfg(test)]
mod tests {
    use internal::faults::DeclaredFaults;

    use super::*;

    #[test]
    fn faults_of_released_runs_have_the_properties_that_their_kinds_declare() {
        let released =
            "kill pause partition idle lost-reply late-reply black-hole power clock clock-monotonic scenario";
        for name in released.split(' ') {
            assert_eq!(DeclaredFaults::default().of(name), Kind::find(name).unwrap().properties(), "{name}");
        }
    }
}
