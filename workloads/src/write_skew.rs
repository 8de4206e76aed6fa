//! Pairs of inserts that each check first that the other row is absent: at most one may succeed.
//!
//! Both read the same two rows and write different ones, so a store that only detects write-write conflicts lets both succeed
//! (write skew). The operation is an [`Update`], a guarded transaction, whose guards require the absence of both rows.

use checker::write_skew;
use serde_json::{Value, json};

use crate::old_data::Stored;
use crate::{Decision, Properties, Simple, Step, Template, Update};

/// The tables. A row is inserted into one of them after a look into both.
const TABLES: [&str; 2] = ["left", "right"];
/// The pairs that the final phase tries again.
const FINAL_PAIRS: u64 = 50;

pub(crate) const WRITE_SKEW: Simple = Simple {
    properties: || Properties {
        name: "write-skew",
        description: "insert a row unless another one exists, with guarded transactions; at most one row per key",
        details: "Two clients read the same rows and write different ones, so a store that detects only \
                  write-write conflicts lets both succeed.",
        needs: &Update::FEATURES,
        default_rate: 500.0,
        checks: &[write_skew],
        functions: &[("insert", 100)],
        readers: &["insert"],
        writers: &["insert"],
        overlaps: 20,
        stored: Stored::Rows,
        ..Properties::default()
    },
    template,
    // Rows are never removed, so every final insert must be refused.
    final_templates: |_| (0..FINAL_PAIRS).map(|pair| insert(pair, 0)).collect(),
};

/// Two neighbouring workers insert for the same key.
fn template(_seed: u64, worker: u32, workers: u32, i: u64) -> Template {
    let pairs = u64::from(workers.div_ceil(2));
    insert(i * pairs + u64::from(worker / 2), worker as usize % TABLES.len())
}

fn insert(pair: u64, table: usize) -> Template {
    let key = format!("p{pair}");
    let reads = TABLES.iter().map(|table| format!("{key}.{table}")).collect();
    let decide = |update: &Update, rows: &[Option<i64>]| {
        if rows.iter().any(Option::is_some) {
            return Decision::Observe(json!(false));
        }
        let table = TABLES.iter().position(|table| update.argument == *table);
        let row = update.reads[table.expect("invariant: a row is of one of the tables")].clone();
        Decision::Change(vec![Step::Write { key: row, value: 1 }], Value::Null)
    };
    Update { function: "insert", key: Some(key), argument: json!(TABLES[table]), reads, decide }.into()
}
