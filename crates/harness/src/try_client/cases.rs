//! What each built-in function is asked under a fault, and how another client can tell what it did.
//!
//! Another client prepares the key, so the tested one cannot know the right result without the system.

use std::time::Duration;

use serde_json::{Value, json};
use workloads::log::Message;
use workloads::message_queue::Delivery;
use workloads::{Feature, Guard, Request, Step};

use super::functions::{Expected, LEASE_SECONDS};
use crate::cluster::object::Object;

pub(super) struct Case {
    /// Another client performs it first.
    pub(super) setup: Option<Request>,
    /// What all nodes show after that.
    pub(super) prepared: Option<Probe>,
    /// The tested client performs it before the fault.
    pub(super) own_setup: Option<Request>,
    pub(super) request: Request,
    pub(super) result: Expected,
    pub(super) evidence: Evidence,
}

/// What shows that a request has reached the system.
pub(super) enum Evidence {
    /// Only the system knows its result.
    Result,
    /// The same, and afterwards this probe finds nothing.
    Removal(Probe),
    /// After the request `undo`, the probe shows the effect only if it happens again.
    Effect {
        probe: Probe,
        undo: Option<Request>,
    },
    None,
    /// It need not reach the system: clients reserve identifiers in batches.
    Needless,
}

/// A read that shows how often a request took effect.
pub(super) struct Probe {
    pub(super) read: Request,
    sign: Sign,
}

enum Sign {
    Value(Object, i64),
    /// In the list of a transaction.
    Element(i64),
    Absence,
    Presence,
    /// A multiple of this number.
    Sum(i64),
}

impl Probe {
    pub(super) fn of(object: Object, key: &str, value: i64) -> Self {
        Self { read: object.read(key), sign: Sign::Value(object, value) }
    }

    /// The number of effects in the result of its read.
    pub(super) fn count(&self, result: &Value) -> usize {
        match self.sign {
            Sign::Value(object, value) => object.values(result).iter().filter(|one| **one == value).count(),
            Sign::Element(element) => {
                result[0][2].as_array().into_iter().flatten().filter(|one| **one == element).count()
            }
            Sign::Absence => usize::from(result.is_null()),
            Sign::Presence => usize::from(!result.is_null()),
            Sign::Sum(number) => usize::try_from(result.as_i64().unwrap_or(0) / number).unwrap_or(0),
        }
    }

    /// Whether its read takes what it returns.
    pub(super) fn takes(&self) -> bool {
        !self.read.is_read()
    }
}

impl Case {
    /// One for each offered function, the plain writes first. They share the keys with this number, so only one can be used.
    pub(super) fn all(offered: &[Feature], number: i64) -> Vec<Self> {
        let objects = || Object::all_of(offered);
        let writes = objects().map(|object| Self::write(object, number));
        let reads = objects().map(|object| Self::read(object, number));

        let of_registers = offered.iter().filter(|_| offered.contains(&Feature::Registers));
        let of_registers = of_registers.filter_map(|feature| Self::of_register(*feature, number));
        let others = offered.iter().flat_map(|feature| Self::others(*feature, offered, number));
        writes.chain(of_registers).chain(others).chain(reads).collect()
    }

    pub(super) fn function(&self) -> &'static str {
        super::functions::name(&self.request)
    }

    pub(super) fn write(object: Object, number: i64) -> Self {
        let key = object.key(number);
        let undo = object.is_overwritten().then(|| object.write(&key, number + 1));
        Self::change(object.write(&key, number), Probe::of(object, &key, number), undo)
    }

    fn read(object: Object, number: i64) -> Self {
        let key = object.key(number);
        let (result, evidence) = match object {
            Object::Register | Object::MessageQueue => (Expected::This(json!(number)), Evidence::Result),
            Object::Transactions => (Expected::This(json!([["r", key, number]])), Evidence::Result),
            Object::Log | Object::Set => (Expected::With(number), Evidence::Result),
            Object::Queue => {
                (Expected::This(json!(number)), Evidence::Removal(Probe::of(object, &key, number)))
            }
        };
        Self::new(object.read(&key), evidence).returning(result).with_value(object, number)
    }

    fn of_register(feature: Feature, number: i64) -> Option<Self> {
        let register = Object::Register;
        let key = register.key(number);
        let read = register.read(&key);
        let undo = Some(register.write(&key, number));
        let matched = Expected::This(json!(true));

        Some(match feature {
            Feature::CompareAndSet => {
                let probe = Probe::of(register, &key, number + 1);
                let cas = Request::Cas { key, expected: number, new: number + 1 };
                Self::change(cas, probe, undo).returning(matched).with_value(register, number)
            }
            Feature::Creates => {
                let probe = Probe::of(register, &key, number);
                Self::change(Request::Create { key, value: number }, probe, None).returning(matched)
            }
            Feature::Deletes => {
                let probe = Probe { read, sign: Sign::Absence };
                Self::change(Request::Delete { key }, probe, undo).with_value(register, number)
            }
            Feature::Leases => {
                let probe = Probe { read, sign: Sign::Presence };
                Self::change(Request::Grant { key, seconds: LEASE_SECONDS }, probe, None)
            }
            _ => return None,
        })
    }

    fn others(feature: Feature, offered: &[Feature], number: i64) -> Vec<Self> {
        let key = Object::Register.key(number);
        match feature {
            Feature::Lists => {
                let probe = Probe { read: Object::Transactions.read(&key), sign: Sign::Element(number) };
                let append = Request::transaction(vec![Step::Append { key, element: number }]);
                vec![Self::change(append, probe, None)]
            }
            Feature::Guards if offered.contains(&Feature::Transactions) => {
                let object = Object::Transactions;
                let probe = Probe::of(object, &key, number + 1);
                let undo = Some(object.write(&key, number));
                let guards = vec![Guard { key: key.clone(), expected: Some(number) }];
                let guarded =
                    Request::Transaction { guards, steps: vec![Step::Write { key, value: number + 1 }] };
                vec![Self::change(guarded, probe, undo).returning(Expected::Steps).with_value(object, number)]
            }
            Feature::Leases => {
                let grant = Request::Grant { key: key.clone(), seconds: LEASE_SECONDS };
                let renew = Self::new(Request::Renew { key, seconds: LEASE_SECONDS }, Evidence::None);
                vec![Self { setup: Some(grant), ..renew.returning(Expected::This(json!(true))) }]
            }
            Feature::Watches => {
                let key = format!("w{number}");
                let watch = Self::new(
                    Request::Watch { key: key.clone(), after: 0, is_final: true },
                    Evidence::Result,
                );
                vec![Self {
                    setup: Some(Request::Put { key, value: number }),
                    ..watch.returning(Expected::With(number))
                }]
            }
            Feature::MessageQueues => {
                let delivery = Delivery { key: Object::MessageQueue.key(number), acknowledges: false };
                vec![Self { request: Request::Deliver(delivery), ..Self::read(Object::MessageQueue, number) }]
            }
            Feature::LogTransactions => {
                let partition = Object::Log.key(number);
                let probe = Probe::of(Object::Log, &partition, number);
                let positions = [(partition.clone(), 0)].into();
                let messages = vec![Message { partition, value: number }];
                vec![Self::change(Request::PollAndSend { positions, messages }, probe, None)]
            }
            Feature::Locks => {
                let key = format!("lock{number}");
                let acquire = Request::Acquire { key: key.clone(), holder: number, hold: Duration::ZERO };
                let release = Self::new(Request::Release { key, holder: number }, Evidence::None);
                vec![
                    Self::new(acquire.clone(), Evidence::None).returning(Expected::Acquired),
                    Self { own_setup: Some(acquire), ..release },
                ]
            }
            Feature::Identifiers => {
                vec![Self::new(Request::Generate { key: "id".to_owned() }, Evidence::Needless)]
            }
            Feature::Counters => {
                let key = format!("c{number}");
                let increment = Request::Increment { key: key.clone(), number };
                let probe = || Probe { read: Request::Sum { key: key.clone() }, sign: Sign::Sum(number) };
                let sum = Self::new(probe().read, Evidence::Result).returning(Expected::This(json!(number)));
                vec![
                    Self::change(increment.clone(), probe(), None),
                    Self { setup: Some(increment), prepared: Some(probe()), ..sum },
                ]
            }
            _ => Vec::new(),
        }
    }

    fn new(request: Request, evidence: Evidence) -> Self {
        Self { setup: None, prepared: None, own_setup: None, request, result: Expected::Anything, evidence }
    }

    fn change(request: Request, probe: Probe, undo: Option<Request>) -> Self {
        Self::new(request, Evidence::Effect { probe, undo })
    }

    fn returning(self, result: Expected) -> Self {
        Self { result, ..self }
    }

    /// Its object has the number before the request.
    fn with_value(self, object: Object, number: i64) -> Self {
        let key = object.key(number);
        let prepared = Some(Probe::of(object, &key, number)).filter(|probe| !probe.takes());
        Self { setup: Some(object.write(&key, number)), prepared, ..self }
    }
}

#[cfg(test)]
mod tests {
    use internal::lists::distinct;

    use super::*;
    use crate::try_client::functions::{calls, name};

    #[test]
    fn each_function_that_is_called_without_faults_has_a_case() {
        use Feature::*;
        let registers = [Registers, CompareAndSet, Deletes, Creates, Leases, Transactions, Lists, Guards];
        let others = [Set, Queues, MessageQueues, Logs, LogTransactions, Locks, Identifiers, Counters];
        let offered = [registers, others].concat();

        let called = offered.iter().flat_map(|feature| calls(*feature, &offered));
        assert_eq!(
            distinct(Case::all(&offered, 7).iter().map(Case::function)),
            distinct(called.map(|(request, _)| name(&request)))
        );
    }

    #[test]
    fn probe_counts_effects() {
        let counts = |sign, results: [Value; 3]| {
            let probe = Probe { read: Request::ReadAll, sign };
            results.map(|result| probe.count(&result))
        };
        let list = |elements: Value| json!([["r", "k7", elements]]);

        assert_eq!(counts(Sign::Sum(7), [Value::Null, json!(7), json!(14)]), [0, 1, 2]);
        assert_eq!(counts(Sign::Element(7), [Value::Null, json!([7]), json!([7, 7])].map(list)), [0, 1, 2]);
        assert_eq!(counts(Sign::Absence, [json!(7), Value::Null, json!(0)]), [0, 1, 0]);
    }
}
