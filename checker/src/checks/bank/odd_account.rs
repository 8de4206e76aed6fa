//! Finds the account that a wrong total comes from. That explains a violation, and decides none: a read may be stale.

use history::{Operations, Outcome, ValueId};
use rustc_hash::FxHashMap;

use super::balances;
use crate::checks::inspection::Row;
use crate::text::Text;

/// How many transfers a proof shows.
const MAX_TRANSFERS: usize = 4;

/// The transfers that can have changed what a read saw, as far as they were open last.
pub(super) fn last_transfers(operations: &Operations, read: usize) -> Vec<usize> {
    let transfer = operations.names().find("transfer");
    let is_meant = |at: &usize| {
        Some(operations.function(*at)) == transfer
            && operations.outcome(*at) != Outcome::Fail
            && operations.output(*at) != ValueId::FALSE
            && Some(operations.call(*at)) <= operations.ret(read)
    };

    let mut all = Vec::from_iter((0..operations.len()).filter(is_meant));
    all.sort_by_key(|at| (operations.ret(*at).is_none(), operations.ret(*at)));
    all.split_off(all.len().saturating_sub(MAX_TRANSFERS))
}

/// An account whose balance the transfers until a read do not explain.
pub(super) struct OddAccount {
    /// Its name and balance, as the read has them.
    pub(super) entry: ValueId,
    /// The positions of its last transfers.
    pub(super) transfers: Vec<usize>,
    name: ValueId,
    balance: i128,
    least: i128,
    most: i128,
}

impl OddAccount {
    /// The account whose distance from its possible balances is most like the `error` of the total. `opened` has the initial
    /// balances. A bank that inserts or deletes accounts has none, because the amounts of deletes are not recorded.
    pub(super) fn find(operations: &Operations, opened: ValueId, read: usize, error: i128) -> Option<Self> {
        let values = operations.values();
        let initial = FxHashMap::from_iter(balances(operations, opened)?);
        let entries = values.list(operations.output(read))?;

        let mut accounts = FxHashMap::default();
        for (entry, (name, balance)) in entries.iter().zip(balances(operations, operations.output(read))?) {
            let start = i128::from((*initial.get(&name)?)?);
            let account = Self {
                entry: *entry,
                transfers: Vec::new(),
                name,
                balance: balance?.into(),
                least: start,
                most: start,
            };
            accounts.insert(name, account);
        }

        let end = operations.ret(read)?;
        for at in (0..operations.len()).filter(|at| operations.call(*at) <= end) {
            let row = Row::read(operations, at).ok()?;
            match row.function() {
                _ if row.outcome == Outcome::Fail || row.output == ValueId::FALSE => {}
                "transfer" => {
                    let [from, to, amount] = row.tuple(row.input)?;
                    let amount = i128::from(values.integer(amount)?);
                    let is_certain = row.is_ok && operations.ret(at)? < operations.call(read);
                    accounts.get_mut(&from)?.add(at, -amount, is_certain);
                    accounts.get_mut(&to)?.add(at, amount, is_certain);
                }
                "insert" | "delete" => return None,
                _ => {}
            }
        }

        let excess = |one: &Self| if error > 0 { one.balance - one.most } else { one.least - one.balance };
        accounts
            .into_values()
            .filter(|one| excess(one) > 0)
            .min_by_key(|one| (excess(one).abs_diff(error.abs()), one.name.0))
    }

    fn add(&mut self, at: usize, change: i128, is_certain: bool) {
        self.least += if is_certain { change } else { change.min(0) };
        self.most += if is_certain { change } else { change.max(0) };

        if self.transfers.len() == MAX_TRANSFERS {
            self.transfers.remove(0);
        }
        self.transfers.push(at);
    }

    /// From its name on, without a full stop.
    pub(super) fn sentence(&self, text: Text) -> String {
        let Self { balance, least, most, .. } = self;
        let possible = if least == most { least.to_string() } else { format!("{least} to {most}") };
        format!(
            "{} had {balance}, but the transfers until then leave it with {possible}",
            text.show(self.name)
        )
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::Budget;
    use crate::rows::Rows;

    #[test]
    fn lost_withdrawal_is_named_with_its_account_its_transfers_and_all_wrong_reads() {
        let mut rows = Rows::default();
        let done = || (Outcome::Ok, Value::Null);
        rows.push(0, ("open", json!([["a", 10], ["b", 10], ["c", 10]])), done(), (1, 2));
        rows.push(1, ("read", Value::Null), (Outcome::Ok, json!([["a", 10], ["b", 10], ["c", 10]])), (3, 4));
        rows.push(1, ("transfer", json!(["c", "a", 2])), done(), (5, 8));
        rows.push(2, ("transfer", json!(["c", "b", 3])), done(), (6, 7));
        rows.push(3, ("transfer", json!(["a", "b", 1])), (Outcome::Info, Value::Null), (9, 10));
        rows.push(1, ("read", Value::Null), (Outcome::Ok, json!([["a", 12], ["b", 13], ["c", 8]])), (11, 12));
        rows.push(
            1,
            ("read", Value::Null),
            (Outcome::Ok, json!([["a", 12], ["b", 13], ["c", 30]])),
            (13, 14),
        );

        let finding = super::super::bank(&rows.history(), &Budget::default()).unwrap();
        expect_test::expect![[r#"Money appeared: 3 accounts had 33 in total instead of 30. Process 1 (via n2) read a: 12, b: 13, c: 8 at 0.000000012 s. 2 of 3 reads had a wrong total, from 33 to 55. Account "c" had 8, but the transfers until then leave it with 5."#]].assert_eq(&finding.anomalies[0].explanation);
        assert_eq!(finding.anomalies[0].operations.len(), 3);
    }

    #[test]
    fn stale_balance_is_not_blamed_for_the_money_of_another_account() {
        let mut rows = Rows::default();
        rows.push(0, ("open", json!([["a", 10], ["b", 10], ["c", 10]])), (Outcome::Ok, Value::Null), (1, 2));
        rows.push(1, ("transfer", json!(["a", "b", 8])), (Outcome::Ok, Value::Null), (3, 4));
        rows.push(2, ("read", Value::Null), (Outcome::Ok, json!([["a", 10], ["b", 10], ["c", 11]])), (5, 6));

        let finding = super::super::bank(&rows.history(), &Budget::default()).unwrap();
        assert!(finding.anomalies[0].explanation.contains(r#"Account "c" had 11"#), "{finding:?}");
    }
}
