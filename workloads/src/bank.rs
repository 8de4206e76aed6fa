//! Transfers between accounts: every read must find the same total, and no negative balance.
//!
//! A transfer is an [`Update`], a guarded transaction: it reads both balances and writes both, unless they have changed in
//! between. A store that loses an update, or shows half of a transfer, changes the total.

use checker::bank;
use serde_json::{Value, json};

use crate::evidence::MONEY_MOVED;
use crate::generator::mix;
use crate::keys::Distribution;
use crate::old_data::Stored;
use crate::update::Decide;
use crate::{Decision, Properties, Rng, Step, Template, Update, Workload};

/// How many accounts there are.
const ACCOUNTS: u64 = 8;
const FIRST_BALANCE: i64 = 10;
/// The largest transfer. Popular accounts run low, so some transfers are refused.
const MOST: u64 = 5;
/// The mix of operations in percent. A read returns all balances. A wrong total stays wrong, so few reads are enough.
const MIX: [(u64, &str); 2] = [(25, "read"), (75, "transfer")];

pub(crate) struct Bank;

impl Workload for Bank {
    fn properties(&self) -> Properties {
        Properties {
            name: "bank",
            description: "transfer money with guarded transactions, read all balances; the total is constant, no balance is negative",
            details: "A store that loses an update, or shows half of a transfer, changes the total.",
            needs: &Update::FEATURES,
            default_rate: 300.0,
            checks: &[bank],
            functions: &[("transfer", 30), ("read", 30)],
            evidence: &[MONEY_MOVED],
            mistakes_stale_read_for: Some("missing accounts"),
            readers: &["read"],
            writers: &["transfer"],
            overlaps: 20,
            can_be_redrawn: true,
            needs_own_mix: true,
            stored: Stored::Balances,
            ..Properties::default()
        }
    }

    fn opening_templates(&self) -> Vec<Template> {
        let balances: Value = accounts().iter().map(|account| json!([account, FIRST_BALANCE])).collect();
        vec![over_all("open", balances, open)]
    }

    fn template(&self, seed: u64, worker: u32, _workers: u32, i: u64) -> Template {
        let mut rng = Rng::of(seed, worker, i);
        if mix(&mut rng, &MIX) == "read" {
            return read();
        }
        let from = Distribution::Zipf.rank(&mut rng, ACCOUNTS);
        let to = (from + 1 + rng.below(ACCOUNTS - 1)) % ACCOUNTS;
        let (from, to, amount) = (account(from), account(to), 1 + rng.below(MOST));
        let argument = json!([from, to, amount]);
        Update { function: "transfer", key: None, argument, reads: vec![from, to], decide: transfer }.into()
    }

    fn final_templates(&self, _used: u64) -> Vec<Template> {
        vec![read()]
    }
}

fn account(number: u64) -> String {
    format!("a{number}")
}

fn accounts() -> Vec<String> {
    (0..ACCOUNTS).map(account).collect()
}

fn over_all(function: &'static str, argument: Value, decide: Decide) -> Template {
    Update { function, key: None, argument, reads: accounts(), decide }.into()
}

fn read() -> Template {
    over_all("read", Value::Null, |update, balances| {
        Decision::Observe(update.reads.iter().zip(balances).map(|pair| json!(pair)).collect())
    })
}

fn open(update: &Update, balances: &[Option<i64>]) -> Decision {
    if balances.iter().any(Option::is_some) {
        return Decision::Observe(Value::Null);
    }
    let first = |account: &String| Step::Write { key: account.clone(), value: FIRST_BALANCE };
    Decision::Change(update.reads.iter().map(first).collect(), Value::Null)
}

fn transfer(update: &Update, balances: &[Option<i64>]) -> Decision {
    let amount = update.argument[2].as_i64().expect("invariant: amounts are small numbers");
    let (from, to) = (balances[0].unwrap_or(0), balances[1].unwrap_or(0));
    if from < amount {
        return Decision::Observe(json!(false));
    }
    let write = |place: usize, value| Step::Write { key: update.reads[place].clone(), value };
    Decision::Change(vec![write(0, from - amount), write(1, to + amount)], Value::Null)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Completion;
    use crate::memory::{Store, perform};

    #[test]
    fn account_can_be_emptied_but_not_overdrawn_nor_opened_again() {
        let (mut store, opening) = (Store::default(), Bank.opening_templates().remove(0));
        let pay = |amount: i64| {
            let (argument, reads) = (json!(["a0", "a1", amount]), vec![account(0), account(1)]);
            Template::from(Update { function: "transfer", key: None, argument, reads, decide: transfer })
        };
        perform(&mut store, &opening);
        assert_eq!(perform(&mut store, &pay(FIRST_BALANCE + 1)), Completion::Ok(json!(false)));
        assert_eq!(perform(&mut store, &pay(FIRST_BALANCE)), Completion::Ok(Value::Null));
        // An opening with an unknown outcome is repeated.
        perform(&mut store, &opening);
        let Completion::Ok(balances) = perform(&mut store, &read()) else { panic!("the read failed") };
        assert_eq!(json!([balances[0], balances[1]]), json!([["a0", 0], ["a1", 2 * FIRST_BALANCE]]));
    }
}
