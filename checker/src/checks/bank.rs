//! Transfers between accounts must not change the total balance in any read.
//!
//! | function | argument | observes |
//! |---|---|---|
//! | `open` | `[[account, balance], …]` | nothing; it comes before everything else, and may be repeated |
//! | `transfer` | `[from, to, amount]` | nothing, or `false` when it was refused |
//! | `insert` | `[account, from, amount]`: a new account with money of another | the same |
//! | `delete` | `[account, to]`: all its money goes to another | the same |
//! | `read` | none | `[[account, balance], …]`, or a map of them: all accounts at one moment |
//!
//! Without `open`, as in Jepsen's histories, the accounts and their total are unknown. Then all reads must have
//! the same total.
//!
//! * `wrong-total`: the balances of a read do not add up to the initial total, or to that of most reads;
//! * `negative-balance`: a balance is negative, although clients do not transfer more than there is, and no account was
//!   opened with a negative balance;
//! * `no-balance`: an account has no balance;
//! * `missing-account`: an initial account is missing, although no operation had tried to delete it;
//! * `unexpected-account`: an account that was never inserted;
//! * `duplicated-account`: an account occurs twice in one read.
//!
//! Every read is checked alone, so the check applies to snapshot isolation and all stronger models, and does
//! not detect stale reads. Totals do not depend on operations of unknown outcome. The definitions follow
//! Jepsen's `bank`; accounts that are inserted and deleted follow its variant for YugabyteDB.

mod odd_account;

use std::cmp::Reverse;

use history::{History, Operations, Outcome, ValueId};
use rustc_hash::FxHashMap;
use serde_json::{Value, json};

use self::odd_account::{OddAccount, last_transfers};
use crate::checks::inspection::{Doubt, Inspection, Proof, Row, doubt_if, each_key, inspect};
use crate::checks::writer_index::WriterIndex;
use crate::grouping::Keyed;
use crate::text::{Text, capitalized, count, joined};
use crate::verdict::{Observation, Unchecked};
use crate::{Budget, CheckError, Finding};

/// Checks a bank.
///
/// # Errors
/// When an operation is not one of a bank, or two `open` disagree.
pub fn bank(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    each_key(history, budget, one_bank)
}

fn one_bank(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let listed = with_listed_balances(history);
    let history = listed.as_ref().unwrap_or(history);
    let bank = Bank::read(&history.operations)?;
    Ok(inspect("bank", history, budget, |inspection| bank.judge(inspection)))
}

/// The same history with `[[account, balance], …]` where reads returned a map, or the balances of accounts 0,
/// 1, 2, …; `None` when they did not.
fn with_listed_balances(history: &History) -> Option<History> {
    // The keys of a map are texts, also where the accounts are numbers.
    let has_numbers =
        history.operations.iter().find(|row| row.f == "open").is_some_and(|open| open.input[0][0].is_i64());
    let account =
        |name: &str| name.parse::<i64>().ok().filter(|_| has_numbers).map_or(json!(name), Value::from);
    let listed = |output: &Value| match output {
        Value::Object(map) => {
            Some(map.iter().map(|(name, balance)| json!([account(name), balance])).collect())
        }
        Value::Array(list) if !list.is_empty() && list.iter().all(Value::is_i64) => {
            Some(list.iter().enumerate().map(|(account, balance)| json!([account, balance])).collect())
        }
        _ => None,
    };
    let mut reads = history.operations.iter().filter(|row| row.f == "read" && row.outcome == Outcome::Ok);
    listed(&reads.next()?.output)?;
    let rows = history.operations.iter().map(|mut row| {
        if let Some(output) = listed(&row.output).filter(|_| row.f == "read") {
            row.output = output;
        }
        row
    });
    Some(History { header: history.header.clone(), operations: rows.collect() })
}

/// The operations of a bank, besides its transfers.
#[derive(Default)]
struct Bank {
    opened: Option<ValueId>,
    accounts: Vec<ValueId>,
    total: i128,
    /// The first read with this total, if there is no `open`.
    total_read_by: Option<usize>,
    /// Whether an account was opened with a negative balance.
    can_overdraw: bool,
    /// Inserts of accounts; initial accounts are inserted by `open`.
    inserts: WriterIndex,
    deletes: WriterIndex,
    /// The positions of completed reads.
    reads: Vec<usize>,
}

/// How many balances a sentence quotes.
const MAX_LISTED: usize = 12;

/// All accounts belong to one bank.
const PLACE: u32 = 0;

impl Bank {
    fn read(operations: &Operations) -> Result<Self, CheckError> {
        let mut bank = Self::default();
        for at in 0..operations.len() {
            let row = Row::read(operations, at)?;
            match row.function() {
                "open" if row.outcome != Outcome::Fail => bank.open(&row)?,
                "transfer" => _ = row.takes(row.tuple::<3>(row.input), "[from, to, amount]")?,
                "insert" => {
                    let [account, _, _] = row.takes(row.tuple(row.input), "[account, from, amount]")?;
                    if row.output != ValueId::FALSE {
                        bank.inserts.add(&row, PLACE, account);
                    }
                }
                "delete" => {
                    let [account, _] = row.takes(row.tuple(row.input), "[account, to]")?;
                    if row.output != ValueId::FALSE {
                        bank.deletes.add(&row, PLACE, account);
                    }
                }
                "read" if row.is_ok => {
                    row.observes(balances(operations, row.output), BALANCES)?;
                    bank.reads.push(at);
                }
                "open" | "read" => {}
                _ => return Err(row.unknown("bank", "`open`, `transfer`, `insert`, `delete` and `read`")),
            }
        }
        Ok(bank)
    }

    fn open(&mut self, row: &Row) -> Result<(), CheckError> {
        let is_same = *self.opened.get_or_insert(row.input) == row.input;
        row.takes(is_same.then_some(()), "the same accounts each time")?;
        let accounts = row.takes(balances(row.operations, row.input), BALANCES)?;
        self.accounts = accounts.iter().map(|(account, _)| *account).collect();
        self.accounts.iter().for_each(|account| _ = self.inserts.add(row, PLACE, *account));
        self.total = sum(&accounts);
        self.can_overdraw = accounts.iter().any(|(_, balance)| balance.is_some_and(|balance| balance < 0));
        Ok(())
    }

    fn judge(mut self, inspection: &mut Inspection) -> Doubt {
        if self.reads.is_empty() {
            return Ok(Some("no read completed".to_owned()));
        }
        inspection.room_for::<usize>(self.reads.len())?;
        let operations = inspection.text.operations;
        let read = |at| balances(operations, operations.output(at)).expect("invariant: it was read before");
        if self.opened.is_none() {
            let mut totals: Keyed<i128, Vec<usize>> = Keyed::new();
            self.reads.iter().for_each(|at| totals.entry(sum(&read(*at))).push(*at));
            let most = totals.into_entries().min_by_key(|(_, reads)| Reverse(reads.len()));
            let (total, reads) = most.expect("invariant: there are reads");
            (self.total, self.total_read_by) = (total, Some(reads[0]));
            inspection.remark = Some(Unchecked(&format!("whether {total} was the initial total")).note());
        }
        let totals = self.reads.iter().map(|at| (*at, sum(&read(*at))));
        let wrong = Vec::from_iter(totals.filter(|(_, total)| *total != self.total));

        let mut last_read_of: FxHashMap<ValueId, usize> = FxHashMap::default();
        for (at, read) in self.reads.iter().map(|at| (*at, read(*at))) {
            inspection.meter.check_time()?;
            if sum(&read) != self.total {
                inspection.report("wrong-total", at, |text| self.wrong_total(text, at, &read, &wrong));
            }
            for (account, balance) in read {
                let is_repeated = last_read_of.insert(account, at) == Some(at);
                self.judge_account(at, (account, balance), is_repeated, inspection);
            }
            for account in self.accounts.iter().filter(|account| last_read_of.get(account) != Some(&at)) {
                self.judge_absence(at, *account, inspection);
            }
        }
        let is_alone = self.opened.is_none() && self.reads.len() == 1;
        doubt_if(is_alone, "there is no `open` and only one read, so there is no total to compare with")
    }

    /// `wrong` are all reads with a wrong total, each with that total.
    fn wrong_total(&self, text: Text, at: usize, read: &[Account], wrong: &[(usize, i128)]) -> Proof {
        let (found, wanted, accounts) = (sum(read), self.total, count(read.len(), "account"));
        let change = if found < wanted { "disappeared" } else { "appeared" };
        let mut damage = format!("money {change}: {accounts} had {found} in total instead of {wanted}");
        if let Some(other) = self.total_read_by {
            damage += &format!(", the total that {} read at {}", text.who(other), text.ended(other));
        }
        let listed = read.iter().take(MAX_LISTED).map(|(name, balance)| {
            format!(
                "{}: {}",
                text.show(*name).trim_matches('"'),
                balance.map_or("null".to_owned(), |balance| balance.to_string())
            )
        });
        let balances = joined(listed.chain((read.len() > MAX_LISTED).then(|| "…".to_owned())), ", ");
        let balances = if read.is_empty() { "no account" } else { &balances };
        let mut sentence =
            format!("{damage}. {} read {balances} at {}", capitalized(&text.who(at)), text.ended(at));

        let totals = || wrong.iter().map(|(_, total)| *total);
        if let (2.., Some(least), Some(most)) = (wrong.len(), totals().min(), totals().max()) {
            let range = if least == most { String::new() } else { format!(", from {least} to {most}") };
            let reads = count(self.reads.len(), "read");
            sentence += &format!(". {} of {reads} had a wrong total{range}", wrong.len());
        }

        // Transfers that are open during a read can explain any balance, and the last read has the fewest of them.
        let odd = |&(at, total): &(usize, i128)| {
            OddAccount::find(text.operations, self.opened?, at, total - wanted)
        };
        if let Some(odd) = odd(&(at, found)) {
            let sentence = format!("{sentence}. Account {}", odd.sentence(text));
            return Proof::by(&[&odd.transfers[..], &[at]].concat(), sentence).showing(
                text,
                at,
                &[odd.entry],
                &[],
            );
        }
        sentence.extend(
            wrong
                .last()
                .and_then(odd)
                .map(|odd| format!(". In the last one, account {}", odd.sentence(text))),
        );

        let operations =
            [self.total_read_by.as_slice(), &last_transfers(text.operations, at), &[at]].concat();
        let mut proof = Proof::by(&operations, sentence);
        let has = vec![format!("{found} in total")];
        proof.observations.push(Observation { operation: text.operations.index(at), has, lacks: Vec::new() });
        proof
    }

    /// Reports what is wrong with an account that a read returned.
    fn judge_account(&self, at: usize, (name, balance): Account, twice: bool, inspection: &mut Inspection) {
        let text = inspection.text;
        let mut report = |kind, how: &str, why: &str| {
            inspection.report(kind, at, |text| {
                let (name, who) = (text.show(name), text.who_when(at));
                Proof::by(&[at], format!("account {name} was read{how} by {who}{why}"))
            });
        };
        match balance {
            None => report("no-balance", " without a balance", ""),
            Some(balance @ ..0) if !self.can_overdraw => {
                report("negative-balance", &format!(" with a balance of {balance}"), "");
            }
            Some(_) => {}
        }
        if let (Some(_), Err(why)) = (self.opened, self.inserts.source(text, PLACE, name, at)) {
            let why = why.describe(text, "inserted");
            report("unexpected-account", "", &format!(", although it was {why}"));
        }
        if twice {
            report("duplicated-account", " twice", "");
        }
    }

    /// Checks whether an initial account that a read lacks can have been deleted.
    fn judge_absence(&self, at: usize, account: ValueId, inspection: &mut Inspection) {
        let Err(unwritten) = self.deletes.source(inspection.text, PLACE, account, at) else { return };
        inspection.report("missing-account", at, |text| {
            let (account, why) = (text.show(account), unwritten.describe(text, "deleted"));
            let read = format!("{} read all at {}", capitalized(&text.who(at)), text.ended(at));
            Proof::by(&[at], format!("account {account} is missing, although it was {why}. {read}"))
        });
    }
}

const BALANCES: &str = "a list of [account, balance]";

/// An account with its balance; `null` is no balance.
type Account = (ValueId, Option<i64>);

fn balances(operations: &Operations, list: ValueId) -> Option<Vec<Account>> {
    let values = operations.values();
    let balance = |pair: &ValueId| match values.list(*pair)? {
        [account, balance] if balance.is_absent() => Some((*account, None)),
        [account, balance] => Some((*account, Some(values.integer(*balance)?))),
        _ => None,
    };
    values.list(list)?.iter().map(balance).collect()
}

fn sum(balances: &[Account]) -> i128 {
    balances.iter().filter_map(|(_, balance)| *balance).map(i128::from).sum()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::CheckOutcome;
    use crate::rows::Rows;
    use crate::simulation::cases;

    proptest! {
        #![proptest_config(cases(500, 5000))]

        /// One read is enough to see what is wrong with an account.
        #[test]
        fn verdict_on_accounts_does_not_depend_on_the_number_of_reads(
            read in proptest::collection::vec((0..5, proptest::option::weighted(0.9, -1..20)), 1..5),
            times in 1..4_u64,
            is_opened: bool,
        ) {
            let read: Vec<(i32, Option<i32>)> = read;
            let mut rows = Rows::default();
            if is_opened {
                let total = read.iter().filter_map(|(_, balance)| *balance).sum::<i32>().max(0);
                let accounts = (0..5).map(|account| json!([account, if account == 0 { total } else { 0 }]));
                rows.push(0, ("open", accounts.collect()), (Outcome::Ok, Value::Null), (1, 2));
                for account in 0..5 {
                    rows.push(0, ("delete", json!([account, 9])), (Outcome::Info, Value::Null), (3, 4));
                }
            }
            for at in 0..times {
                rows.push(1, ("read", Value::Null), (Outcome::Ok, json!(read)), (10 + at, 10 + at));
            }
            let accounts: std::collections::BTreeSet<i32> = read.iter().map(|(account, _)| *account).collect();
            let is_broken = accounts.len() < read.len()
                || read.iter().any(|(_, balance)| balance.is_none_or(|balance| balance < 0));
            let finding = bank(&rows.history(), &Budget::default()).unwrap();
            prop_assert_eq!(finding.result.outcome == CheckOutcome::Violation, is_broken, "{:?}", finding);
        }
    }
}
