//! Errors of histories that cannot be checked: an adapter recorded an invalid operation, or a hand-written
//! history breaks the rules of histories. Inconsistent results of the system are anomalies, not errors.

/// Why a history cannot be checked. An operation is named by the index of its invocation.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CheckError {
    /// A function that the object does not have.
    #[error("operation {index}: the {object} has no function `{function}`; it knows {known}")]
    UnknownFunction {
        /// The index of the invocation.
        index: u64,
        /// The object, such as `register`.
        object: &'static str,
        /// The function that was recorded.
        function: String,
        /// The functions that exist.
        known: &'static str,
    },
    /// An input of the wrong shape.
    #[error("operation {index}: `{function}` takes {expected}, but its argument is {found}")]
    MalformedInput {
        /// The index of the invocation.
        index: u64,
        /// The function that was recorded.
        function: String,
        /// The expected shape.
        expected: &'static str,
        /// The recorded input, shortened.
        found: String,
    },
    /// An output of the wrong shape.
    #[error("operation {index}: `{function}` observes {expected}, but {found} was recorded")]
    MalformedOutput {
        /// The index of the invocation.
        index: u64,
        /// The function that was recorded.
        function: String,
        /// The expected shape.
        expected: &'static str,
        /// The recorded output, shortened.
        found: String,
    },
    /// An `ok` operation without a completion time has no place in the real-time order.
    #[error("operation {index}: it is `ok`, but has no completion time")]
    NoCompletion {
        /// The index of the invocation.
        index: u64,
    },
    /// The completion is earlier than the invocation.
    #[error("operation {index}: it completes before it is invoked")]
    EndsBeforeCall {
        /// The index of the invocation.
        index: u64,
    },
    /// A check that a user has written does not say whether the history is valid.
    #[error("{0}")]
    Program(String),
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::simulation::sequence;
    use crate::*;

    #[test]
    fn malformed_operation_is_an_error_that_names_it() {
        let error = |f: &str, input: &Value, output: Value| {
            let history = sequence(json!([[f, input, output]])).history();
            linearizable(Spec::Register, &history, &Budget::default()).unwrap_err().to_string()
        };
        for input in [json!(1), json!([1]), json!([1, 2, 3]), json!([1, null]), Value::Null] {
            let pair = "a pair [expected, new] whose second value is not null";
            let expected = format!("operation 0: `cas` takes {pair}, but its argument is `{input}`");
            assert_eq!(error("cas", &input, json!(true)), expected);
        }
        let expected = "operation 0: `cas` observes true (it matched) or false, but `\"yes\"` was recorded";
        assert_eq!(error("cas", &json!([1, 2]), json!("yes")), expected);
        let expected = "operation 0: `write` takes a value other than null, but its argument is `null`";
        assert_eq!(error("write", &Value::Null, Value::Null), expected);
    }

    #[test]
    fn value_sent_twice_to_a_partition_is_an_error() {
        let twice = sequence(json!([["send", [0, 5], 1], ["send", [0, 5], 1]]));
        let error = log(&twice.history(), &Budget::default()).unwrap_err();
        assert!(matches!(error, CheckError::MalformedInput { index: 1, .. }), "{error}");
    }

    #[test]
    fn every_check_names_an_unknown_function_and_those_that_it_knows() {
        let history = sequence(json!([["jump"]])).history();
        for check in
            [bank, causal_reverse, lease, lock, log, long_fork, membership, unique_ids, watch, write_skew]
        {
            let error = check(&history, &Budget::default()).unwrap_err().to_string();
            assert!(error.contains("has no function `jump`; it knows `"), "{error}");
        }
        let known = "it knows `read`, `write`, `cas` and `delete`";
        let expected = format!("operation 0: the register has no function `jump`; {known}");
        let error = linearizable(Spec::Register, &history, &Budget::default()).unwrap_err();
        assert_eq!(error.to_string(), expected);
        let error = session_guarantees(&history, &Budget::default()).unwrap_err();
        assert!(matches!(error, CheckError::UnknownFunction { .. }), "{error}");
    }

    #[test]
    fn completed_operation_must_end_after_its_call() {
        for (ret, expected) in [
            (None, CheckError::NoCompletion { index: 0 }),
            (Some(history::Nanos(5)), CheckError::EndsBeforeCall { index: 0 }),
        ] {
            let mut rows = sequence(json!([["read"]]));
            (rows.operations[0].call, rows.operations[0].ret) = (history::Nanos(10), ret);
            assert_eq!(linearizable(Spec::Register, &rows.history(), &Budget::default()), Err(expected));
        }
    }
}
