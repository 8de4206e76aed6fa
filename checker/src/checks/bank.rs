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

use std::cmp::Reverse;
use std::collections::BTreeMap;

use history::{History, Operations, Outcome, ValueId};
use rustc_hash::FxHashMap;
use serde_json::{Value, json};

use crate::checks::inspection::{Inspection, Proof, inspect};
use crate::checks::writer_index::WriterIndex;
use crate::linearizable::completion;
use crate::linearizable::object::{function, malformed_input, malformed_output, unknown_function};
use crate::meter::Limit;
use crate::text::{capitalized, count};
use crate::verdict::NOT_CHECKED;
use crate::{Budget, CheckError, Finding};

/// Checks a bank.
///
/// # Errors
/// When an operation is not one of a bank, or two `open` disagree.
pub fn bank(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let listed = with_listed_balances(history);
    let history = listed.as_ref().unwrap_or(history);
    let bank = Bank::read(&history.operations)?;
    Ok(inspect("bank", history, budget, |inspection| bank.judge(inspection)))
}

/// The same history with `[[account, balance], …]` where reads returned a map, or the balances of accounts 0,
/// 1, 2, …; `None` when they did not.
fn with_listed_balances(history: &History) -> Option<History> {
    let listed = |output: &Value| match output {
        Value::Object(map) => Some(map.iter().map(|(account, balance)| json!([account, balance])).collect()),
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
    /// Whether an account was opened with a negative balance.
    can_overdraw: bool,
    /// Inserts of accounts; initial accounts are inserted by `open`.
    inserts: WriterIndex,
    deletes: WriterIndex,
    /// The positions of completed reads.
    reads: Vec<usize>,
}

/// All accounts belong to one bank.
const PLACE: u32 = 0;

impl Bank {
    fn read(operations: &Operations) -> Result<Self, CheckError> {
        let mut bank = Self::default();
        for at in 0..operations.len() {
            completion(operations, at)?;
            match function(operations, at) {
                "open" => bank.open(operations, at)?,
                "transfer" => {
                    subject(operations, at, 3, "[from, to, amount]")?;
                }
                "insert" => {
                    let account = subject(operations, at, 3, "[account, from, amount]")?;
                    bank.inserts.add(operations, PLACE, account, at);
                }
                "delete" => {
                    let account = subject(operations, at, 2, "[account, to]")?;
                    bank.deletes.add(operations, PLACE, account, at);
                }
                "read" if operations.outcome(at) == Outcome::Ok => {
                    balances(operations, operations.output(at))
                        .ok_or_else(|| malformed_output(operations, at, BALANCES))?;
                    bank.reads.push(at);
                }
                "read" => {}
                _ => return Err(unknown_function(operations, at, "bank", FUNCTIONS)),
            }
        }
        Ok(bank)
    }

    fn open(&mut self, operations: &Operations, at: usize) -> Result<(), CheckError> {
        if operations.outcome(at) == Outcome::Fail {
            return Ok(());
        }
        let input = operations.input(at);
        if *self.opened.get_or_insert(input) != input {
            return Err(malformed_input(operations, at, "the same accounts each time"));
        }
        let accounts =
            balances(operations, input).ok_or_else(|| malformed_input(operations, at, BALANCES))?;
        self.accounts = accounts.iter().map(|(account, _)| *account).collect();
        self.accounts.iter().for_each(|account| {
            self.inserts.add(operations, PLACE, *account, at);
        });
        self.total = sum(&accounts);
        self.can_overdraw = accounts.iter().any(|(_, balance)| balance.is_some_and(|balance| balance < 0));
        Ok(())
    }

    fn judge(&self, inspection: &mut Inspection<'_>) -> Result<Option<String>, Limit> {
        if self.reads.is_empty() {
            return Ok(Some("no read completed".to_owned()));
        }
        inspection.room_for::<usize>(self.reads.len())?;
        let total = self.total(inspection);
        let mut last_read_of: FxHashMap<ValueId, usize> = FxHashMap::default();
        for at in self.reads.iter().copied() {
            inspection.room_for::<()>(0)?;
            let read = balances(inspection.operations(), inspection.operations().output(at));
            let read = read.expect("invariant: every read was looked at before");
            judge_total(at, &read, &total, inspection);
            for (account, balance) in read {
                self.judge_account(at, account, balance, inspection);
                if last_read_of.insert(account, at) == Some(at) {
                    report(inspection, "duplicated-account", at, account, " twice", "");
                }
            }
            let is_missing = |account: &&ValueId| last_read_of.get(account) != Some(&at);
            for account in self.accounts.iter().filter(is_missing) {
                self.judge_absence(at, *account, inspection);
            }
        }
        let is_alone = self.opened.is_none() && self.reads.len() == 1;
        let doubt = "there is no `open` and only one read, so there is no total to compare with";
        Ok(is_alone.then(|| doubt.to_owned()))
    }

    /// The expected total: the initial one, or else that of most reads.
    fn total(&self, inspection: &mut Inspection<'_>) -> Total {
        if self.opened.is_some() {
            return Total { amount: self.total, found_by: None };
        }
        let operations = inspection.operations();
        let mut totals: BTreeMap<i128, Vec<usize>> = BTreeMap::new();
        for at in self.reads.iter().copied() {
            let read = balances(operations, operations.output(at)).unwrap_or_default();
            totals.entry(sum(&read)).or_default().push(at);
        }
        let most = totals.into_iter().max_by_key(|(_, reads)| (reads.len(), Reverse(reads[0])));
        let (amount, reads) = most.expect("invariant: there are reads");
        inspection.remark(format!("whether {amount} was the initial total {NOT_CHECKED}"));
        Total { amount, found_by: Some(reads[0]) }
    }

    fn judge_account(
        &self,
        at: usize,
        account: ValueId,
        balance: Option<i64>,
        inspection: &mut Inspection<'_>,
    ) {
        match balance {
            None => report(inspection, "no-balance", at, account, " without a balance", ""),
            Some(balance) if balance < 0 && !self.can_overdraw => {
                let how = format!(" with a balance of {balance}");
                report(inspection, "negative-balance", at, account, &how, "");
            }
            Some(_) => {}
        }
        let (operations, text) = (inspection.operations(), inspection.text);
        let unwritten = self.inserts.unwritten(operations, PLACE, account, text.end(at));
        if let Some(unwritten) = unwritten.filter(|_| self.opened.is_some()) {
            let why = format!(", although it was {}", unwritten.describe(text, "inserted"));
            report(inspection, "unexpected-account", at, account, "", &why);
        }
    }

    /// Checks whether an initial account that a read lacks can have been deleted.
    fn judge_absence(&self, at: usize, account: ValueId, inspection: &mut Inspection<'_>) {
        let (operations, text) = (inspection.operations(), inspection.text);
        if let Some(unwritten) = self.deletes.unwritten(operations, PLACE, account, text.end(at)) {
            inspection.report("missing-account", at, |text| {
                let (who, end, account) = (text.who(at), text.ended(at), text.show(account));
                let why = unwritten.describe(text, "deleted");
                let sentence = format!(
                    "account {account} is missing, although it was {why}. {} read all at {end}",
                    capitalized(&who)
                );
                Proof::by(&[at], sentence)
            });
        }
    }
}

/// The expected total of every read.
struct Total {
    amount: i128,
    /// The first read with this total, if it is not the initial one.
    found_by: Option<usize>,
}

fn judge_total(at: usize, read: &[(ValueId, Option<i64>)], total: &Total, inspection: &mut Inspection<'_>) {
    let (found, wanted) = (sum(read), total.amount);
    if found == wanted {
        return;
    }
    inspection.report("wrong-total", at, |text| {
        let (who, end, accounts) = (text.who(at), text.ended(at), count(read.len(), "account"));
        let balances = text.show(text.operations.output(at));
        let change = if found < wanted { "disappeared" } else { "appeared" };
        let before = total.found_by.map_or_else(String::new, |other| {
            format!(", the total that {} read at {}", text.who(other), text.ended(other))
        });
        let proof: Vec<usize> = total.found_by.into_iter().chain([at]).collect();
        let sentence = format!(
            "money {change}: {accounts} had {found} in total instead of {wanted}{before}. {} read {balances} at {end}",
            capitalized(&who)
        );
        Proof::by(&proof, sentence)
    });
}

const FUNCTIONS: &str = "`open`, `transfer`, `insert`, `delete` and `read`";
const BALANCES: &str = "a list of [account, balance]";

/// Reports an account that a read returned, with what is wrong with it.
fn report(inspection: &mut Inspection<'_>, kind: &str, at: usize, account: ValueId, how: &str, why: &str) {
    inspection.report(kind, at, |text| {
        let (who, end, account) = (text.who(at), text.ended(at), text.show(account));
        Proof::by(&[at], format!("account {account} was read{how} by {who} at {end}{why}"))
    });
}

/// The first element of an input with this many elements.
fn subject(
    operations: &Operations,
    at: usize,
    arguments: usize,
    expected: &'static str,
) -> Result<ValueId, CheckError> {
    let list = operations.values().list(operations.input(at)).filter(|list| list.len() == arguments);
    list.map(|list| list[0]).ok_or_else(|| malformed_input(operations, at, expected))
}

/// Accounts with their balances; `null` is no balance.
fn balances(operations: &Operations, list: ValueId) -> Option<Vec<(ValueId, Option<i64>)>> {
    let values = operations.values();
    let balance = |pair: &ValueId| match values.list(*pair)? {
        [account, balance] if balance.is_absent() => Some((*account, None)),
        [account, balance] => Some((*account, Some(values.integer(*balance)?))),
        _ => None,
    };
    values.list(list)?.iter().map(balance).collect()
}

fn sum(balances: &[(ValueId, Option<i64>)]) -> i128 {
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
