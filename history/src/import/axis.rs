//! Assigns index and time to the events of Jepsen's family of formats. The documentation of [`super`] has the rules.
//! [`crate::timeline`] determines the order of the events.

use serde_json::Value;

use crate::import::edn::atom::shortened;
use crate::import::record::Record;
use crate::{Nanos, stamp};

/// The fields of the first record, which all others must have too.
#[derive(Debug, Clone, Copy)]
struct Fields {
    has_times: bool,
    has_indices: bool,
}

/// Assigns indices and times, record by record.
#[derive(Debug)]
pub(super) struct Axis {
    fields: Option<Fields>,
    /// The time of the last record that had one.
    last_time: Option<u64>,
    next_index: u64,
    /// The number of records so far.
    count: u64,
    /// Whether the recorded indices increase from record to record.
    is_continuous: bool,
}

impl Default for Axis {
    fn default() -> Self {
        Self { fields: None, last_time: None, next_index: 0, count: 0, is_continuous: true }
    }
}

impl Axis {
    /// Whether all records have an index, and each is larger than the previous one.
    pub(super) fn has_continuous_indices(&self) -> bool {
        self.is_continuous && self.fields.is_some_and(|fields| fields.has_indices)
    }

    /// The index and the time of the next record.
    pub(super) fn place(&mut self, record: &Record) -> Result<(u64, Nanos), String> {
        let fields = *self
            .fields
            .get_or_insert(Fields { has_times: record.time.is_some(), has_indices: record.index.is_some() });
        let index = if fields.has_indices {
            let own = record.index.ok_or("the operation has no `index`, although the first one has")?;
            self.is_continuous &= self.count == 0 || own >= self.next_index;
            own.max(self.next_index)
        } else {
            self.count
        };
        self.next_index = index.saturating_add(1);
        let recorded = record.time.filter(|time| fields.has_times && *time > 0);
        let recorded = recorded.map(|time| stamp::among(time, self.last_time.unwrap_or(0)));
        self.last_time = recorded.or(self.last_time);
        // Before the first timestamp, the number of the event is its time.
        let time = self.last_time.unwrap_or(self.count);
        self.count += 1;
        Ok((index, Nanos(time)))
    }
}

/// The time of an operation. In Jepsen, -1 means that there is none.
pub(super) fn time(name: &str, value: &Value) -> Result<Option<u64>, String> {
    if value.is_null() || value.as_i64() == Some(-1) {
        return Ok(None);
    }
    let error = || format!("{name} `{}` is not {}", shortened(&value.to_string()), stamp::FORMS);
    stamp::nanos(value).map(Some).ok_or_else(error)
}

/// An integer from 0. In Jepsen, -1 means that there is none.
pub(super) fn natural(name: &str, value: &Value) -> Result<Option<u64>, String> {
    if value.is_null() || value.as_i64() == Some(-1) {
        return Ok(None);
    }
    let error = || format!("{name} `{}` is not an integer from 0", shortened(&value.to_string()));
    let text = value.as_str().and_then(|text| text.parse().ok());
    value.as_u64().or(text).map(Some).ok_or_else(error)
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use serde_json::json;

    use super::*;

    /// The index and the time of every record, from the recorded ones.
    fn places(records: &[(Option<u64>, Option<u64>)]) -> Result<Vec<(u64, u64)>, String> {
        let mut axis = Axis::default();
        let mut place = |(index, time)| axis.place(&Record { index, time, ..Record::default() });
        records.iter().map(|record| place(*record).map(|(index, time)| (index, time.0))).collect()
    }

    #[test]
    fn missing_zero_and_repeated_values_are_replaced() {
        let second = 1_000_000_000;
        let start = 1_700_000_000 * second;
        for (records, expected) in [
            // Without a time the event has that of the previous one.
            (vec![(None, Some(5)), (None, Some(3)), (None, None)], vec![(0, 5), (1, 3), (2, 3)]),
            (vec![(Some(5), Some(0)), (Some(5), Some(0)), (Some(9), Some(0))], vec![(5, 0), (6, 1), (9, 2)]),
            // A small integer among fractional seconds is in seconds.
            (
                vec![(None, Some(start + 5)), (None, Some(1_700_000_001))],
                vec![(0, start + 5), (1, start + second)],
            ),
            (vec![(None, Some(start)), (None, Some(7))], vec![(0, start), (1, 7)]),
            // Events are numbered if the first one has no index.
            (vec![(None, None), (Some(7), None)], vec![(0, 0), (1, 1)]),
            (vec![(Some(4), None), (Some(7), None)], vec![(4, 0), (7, 1)]),
        ] {
            assert_eq!(places(&records), Ok(expected), "{records:?}");
        }
        expect!["the operation has no `index`, although the first one has"]
            .assert_eq(&places(&[(Some(4), None), (None, None)]).unwrap_err());
    }

    #[test]
    fn minus_one_means_that_there_is_no_value() {
        assert_eq!((time("time", &json!(-1)), natural("index", &json!(-1))), (Ok(None), Ok(None)));
        assert!(time("time", &json!(-2)).is_err() && natural("index", &json!(-2)).is_err());
    }
}
