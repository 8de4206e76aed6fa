//! The table from what a client offers, and what its system promises, to the workloads that test it.
//!
//! What a client offers decides what can be sent, and what the system promises decides what is demanded. The default workload, the
//! parts of `mixed`, the workloads of an exploration and what a verdict calls untested all follow from [`FAMILIES`].

use checker::Claim;

use crate::durability::DURABILITY;
use crate::exactly_once::{self, EXACTLY_ONCE};
use crate::lease::LEASE;
use crate::list_append::{self, LIST_APPEND};
use crate::log::LOG;
use crate::message_queue::{MESSAGE_QUEUE, ORDERED_MESSAGE_QUEUE};
use crate::queue::QUEUE;
use crate::register::{self, Register};
use crate::rw_register::{self, RwRegister};
use crate::sessions::Sessions;
use crate::set::SET;
use crate::watch::WATCH;
use crate::{Feature, Workload};

/// What a system promises beside the isolation of its transactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Promises {
    /// The consistency of single operations. `None` is linearizability, unless it is eventual.
    pub level: Option<Claim>,
    /// Whether reads may be stale for a while, so that it promises only to keep acknowledged writes.
    pub is_eventual: bool,
    /// Whether a consumer receives the messages of a publisher in order.
    pub orders_messages: bool,
}

impl Promises {
    /// The names of those that are not consistency levels.
    pub const EVENTUAL: &str = "eventual";
    pub const MESSAGE_ORDER: &str = "message-order";

    /// From the names in a description.
    ///
    /// # Errors
    /// When one is unknown, or two name the consistency of single operations.
    pub fn of_names(names: &[String]) -> Result<Self, String> {
        let mut promises = Self::default();
        for name in names {
            match name.as_str() {
                Self::MESSAGE_ORDER => promises.orders_messages = true,
                _ if promises.level.is_some() || promises.is_eventual => {
                    return Err(format!(
                        "`{name}` follows another consistency level; name only the strongest"
                    ));
                }
                Self::EVENTUAL => promises.is_eventual = true,
                _ => {
                    let unknown = |error| format!("{error}, {}, {}", Self::EVENTUAL, Self::MESSAGE_ORDER);
                    promises.level = Some(name.parse().map_err(unknown)?);
                }
            }
        }
        Ok(promises)
    }

    /// The level, if it lets a read return an old state.
    pub fn weaker_level(&self) -> Option<Claim> {
        self.level.filter(|level| matches!(level, Claim::Sequential | Claim::Sessions | Claim::Session(_)))
    }

    /// Why a built-in workload could report what a system with these features has never promised.
    pub fn obstacle(&self, workload: &dyn Workload, offers: &[Feature]) -> Option<String> {
        let name = workload.name();
        if self.is_eventual && name != DURABILITY.name() {
            return Some("the system promises only to keep acknowledged writes".to_owned());
        }

        // Queues that the workload builds from transactions have the order of those.
        let has_own_queues = offers.contains(&Feature::MessageQueues);
        if name == ORDERED_MESSAGE_QUEUE.name() && has_own_queues && !self.orders_messages {
            return Some(format!("the description has no `claim` of `{}`", Self::MESSAGE_ORDER));
        }

        let level = self.level.filter(|level| *level != Claim::Linearizable)?;
        let mistake = workload.properties().mistakes_stale_read_for?;
        Some(format!("`{level}` allows stale reads, which it would report as {mistake}"))
    }
}

/// Functions that belong together.
pub struct Family {
    /// What a client has to offer.
    pub feature: Feature,
    /// The workloads that test it, the one that demands most first.
    members: &'static [Member],
}

struct Member {
    workload: &'static dyn Workload,
    /// The prefix of its keys, if it can take turns with others. The rest have phases or clients of their own.
    keys: Option<&'static str>,
}

const fn part(workload: &'static dyn Workload, keys: &'static str) -> Member {
    Member { workload, keys: Some(keys) }
}

const fn alone(workload: &'static dyn Workload) -> Member {
    Member { workload, keys: None }
}

/// The order is that of the turns in `mixed`, which seeds depend on.
pub const FAMILIES: &[Family] = &[
    Family {
        feature: Feature::Registers,
        members: &[part(&Register, register::KEYS.prefix), alone(&Sessions), alone(&DURABILITY)],
    },
    Family {
        feature: Feature::Transactions,
        members: &[
            part(&LIST_APPEND, list_append::KEYS.0.prefix),
            part(&RwRegister, rw_register::KEYS.0.prefix),
        ],
    },
    Family { feature: Feature::Set, members: &[part(&SET, "")] },
    Family { feature: Feature::NumberedWrites, members: &[part(&EXACTLY_ONCE, exactly_once::KEYS.prefix)] },
    Family { feature: Feature::Queues, members: &[alone(&QUEUE)] },
    Family {
        feature: Feature::MessageQueues,
        members: &[alone(&ORDERED_MESSAGE_QUEUE), alone(&MESSAGE_QUEUE)],
    },
    Family { feature: Feature::Leases, members: &[alone(&LEASE)] },
    Family { feature: Feature::Watches, members: &[alone(&WATCH)] },
    Family { feature: Feature::Logs, members: &[alone(&LOG)] },
];

impl Family {
    fn offered(&self, offers: &[Feature]) -> impl Iterator<Item = &'static Member> {
        let is_offered = offers.contains(&self.feature);
        self.members.iter().filter(move |member| is_offered && member.workload.lacks(offers).is_empty())
    }

    /// The workload that demands all that is promised of it, and no more.
    pub fn workload(&self, offers: &[Feature], promises: &Promises) -> Option<&'static dyn Workload> {
        let mut workloads = self.offered(offers).map(|member| member.workload);
        workloads.find(|workload| promises.obstacle(*workload, offers).is_none())
    }
}

/// The workloads that take turns for a client with these features.
pub(crate) fn parts(offers: &[Feature]) -> Vec<&'static dyn Workload> {
    let part = |family: &Family| family.offered(offers).find(|member| member.keys.is_some());
    FAMILIES.iter().filter_map(part).map(|member| member.workload).collect()
}

/// All workloads that can take turns, each with the prefix of its keys. The registers come first.
pub(crate) fn possible_parts() -> Vec<(&'static dyn Workload, &'static str)> {
    let members = FAMILIES.iter().flat_map(|family| family.members);
    members.filter_map(|member| Some((member.workload, member.keys?))).collect()
}

/// The families that a client offers and a workload does not use.
pub fn unsent(workload: &dyn Workload, offers: &[Feature]) -> Vec<&'static Family> {
    let used = workload.used(offers);
    let is_unsent =
        |family: &&Family| family.offered(offers).next().is_some() && !used.contains(&family.feature);
    FAMILIES.iter().filter(is_unsent).collect()
}

#[cfg(test)]
mod tests {
    use Feature::{Lists, MessageQueues, Queues, Registers, Set, Transactions};

    use super::*;
    use crate::{all, find};

    fn promises(names: &str) -> Result<Promises, String> {
        Promises::of_names(&Vec::from_iter(names.split_whitespace().map(str::to_owned)))
    }

    #[test]
    fn each_family_has_one_part() {
        let names = |offers: &[Feature]| Vec::from_iter(parts(offers).iter().map(|part| part.name()));

        assert_eq!(names(&[Set, Lists, Transactions, Registers]), ["register", "list-append", "set"]);
        assert_eq!(names(&[Registers, Transactions]), ["register", "rw-register"]);
    }

    #[test]
    fn order_of_messages_is_demanded_only_if_it_is_claimed() {
        let queues = FAMILIES.iter().find(|family| family.feature == MessageQueues).unwrap();
        let name = |claim| queues.workload(&[MessageQueues], &promises(claim).unwrap()).unwrap().name();

        assert_eq!([name(""), name("message-order")], ["message-queue", "ordered-message-queue"]);
    }

    #[test]
    fn eventual_consistency_promises_only_durability() {
        let eventual = promises("eventual").unwrap();
        let promised = all().into_iter().filter(|one| eventual.obstacle(&**one, &[Registers]).is_none());

        assert_eq!(Vec::from_iter(promised.map(|workload| workload.name())), ["durability"]);
    }

    #[test]
    fn claim_has_one_level() {
        assert!(promises("sequential message-order").is_ok());
        assert!(promises("eventual linearizable").unwrap_err().contains("only the strongest"));
        assert!(promises("strong").unwrap_err().ends_with("eventual, message-order"));
    }

    #[test]
    fn offered_families_that_a_workload_does_not_use_are_unsent() {
        let offers = [Registers, Transactions, Lists, Queues];
        let unsent =
            |name| Vec::from_iter(unsent(&*find(name).unwrap(), &offers).iter().map(|one| one.feature));

        assert_eq!(unsent("mixed"), [Queues]);
        assert_eq!(unsent("register"), [Transactions, Queues]);
        assert_eq!(unsent("queue"), [Registers, Transactions]);
    }
}
