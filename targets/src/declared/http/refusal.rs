//! Recognizes the common ways in which a response with a status of success reports a failure.
//!
//! Such a response may also mean something else, so its operation gets an unknown outcome, and never `fail`. Only the response itself
//! and the results of its statements are looked at: other fields may hold the data of the user, or statistics.

use serde_json::{Map, Value};

// Names are compared without case, `_` and `-`.
/// Where JSON-RPC, GraphQL and many other protocols report an error.
const ERROR_FIELDS: [&str; 10] = [
    "error",
    "errors",
    "err",
    "errorcode",
    "errcode",
    "errno",
    "errormessage",
    "errmsg",
    "writeerrors",
    "exception",
];
/// What such a field has after a success.
const NO_ERROR: [&str; 8] = ["", "0", "ok", "none", "null", "success", "noerror", "200"];
/// These are `false` or 0 after a failure.
const SUCCESS_FIELDS: [&str; 7] =
    ["success", "successful", "succeeded", "issuccess", "ok", "acknowledged", "committed"];
/// These have one of the [`FAILURES`], or an HTTP status.
const STATUS_FIELDS: [&str; 6] = ["status", "statuscode", "code", "result", "outcome", "type"];
const FAILURES: [&str; 9] =
    ["error", "err", "fail", "failed", "failure", "rejected", "refused", "unavailable", "timeout"];
/// These have the results of the statements of a request.
const RESULT_FIELDS: [&str; 5] = ["result", "results", "response", "responses", "status"];

/// The part of a body that reports a failure. `is_sent` says whether the request has a word, which the server may only repeat.
pub(super) fn find(body: &[u8], is_sent: &dyn Fn(&str) -> bool) -> Option<String> {
    let is_failure = |text: &str| {
        let word = text.trim_start().split([' ', ':', '\r', '\n']).next().unwrap_or_default();
        is_among(word, &FAILURES) && !is_sent(word)
    };

    match serde_json::from_slice(body) {
        Ok(Value::Bool(false)) => Some("the body `false`".to_owned()),
        Ok(Value::String(text)) => is_failure(&text).then(|| "an error message".to_owned()),
        Ok(value) => field(&value, &is_failure).map(|name| format!("a failure in the field `{name}`")),
        Err(_) => is_failure(&String::from_utf8_lossy(body)).then(|| "an error message".to_owned()),
    }
}

fn field<'a>(result: &'a Value, is_failure: &dyn Fn(&str) -> bool) -> Option<&'a str> {
    match result {
        Value::Array(results) => results.iter().find_map(|result| field(result, is_failure)),
        Value::Object(fields) => own_field(fields, is_failure).or_else(|| {
            let mut results = fields.iter().filter(|(name, _)| is_among(name, &RESULT_FIELDS));
            results.find_map(|(_, result)| field(result, is_failure))
        }),
        _ => None,
    }
}

fn own_field<'a>(fields: &'a Map<String, Value>, is_failure: &dyn Fn(&str) -> bool) -> Option<&'a str> {
    let reports_failure = |(name, value): &(&String, &Value)| {
        let is_error_status = || match value {
            Value::String(text) => is_failure(text),
            // `result` may be a stored number.
            _ => {
                !is_among(name, &["result"]) && value.as_u64().is_some_and(|code| (400..600).contains(&code))
            }
        };
        is_among(name, &ERROR_FIELDS) && is_error(value)
            || is_among(name, &SUCCESS_FIELDS)
                && (**value == false || **value == 0 || **value == 0.0 || **value == "false")
            || is_among(name, &STATUS_FIELDS) && is_error_status()
    };
    fields.iter().find(reports_failure).map(|(name, _)| name.as_str())
}

fn is_error(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(has_failed) => *has_failed,
        Value::Number(code) => !matches!(code.as_i64(), Some(0 | 200)),
        Value::String(text) => !is_among(text, &NO_ERROR),
        Value::Array(errors) => !errors.is_empty(),
        Value::Object(details) => !details.is_empty(),
    }
}

fn is_among(name: &str, names: &[&str]) -> bool {
    let letters = || name.bytes().filter(|byte| !b"_- ".contains(byte)).map(|byte| byte.to_ascii_lowercase());
    names.iter().any(|other| letters().eq(other.bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_refusal(body: &str) -> bool {
        find(body.as_bytes(), &|word| word == "rejected").is_some()
    }

    #[test]
    fn common_refusals_are_recognized() {
        for body in [
            "false\n",
            "ERROR: read only",
            r#""failed""#,
            r#"{"success": false, "message": "recovering"}"#,
            r#"{"Status": "Error"}"#,
            r#"{"ok": 0.0}"#,
            r#"{"code": 503}"#,
            r#"{"error_code": 7}"#,
            r#"{"results": [{}, {"error": "recovering"}]}"#,
            r#"[{"status": {"code": "UNAVAILABLE"}}]"#,
        ] {
            assert!(is_refusal(body), "{body}");
        }
    }

    #[test]
    fn acknowledgements_data_and_statistics_are_none() {
        for body in [
            "",
            "true",
            "0",
            "503",
            "error-7f3a",
            r#"{"success": true, "errorCode": 0, "errmsg": "ok", "status": 200}"#,
            r#"{"created": false, "result": "updated", "_shards": {"failed": 0}}"#,
            r#"{"result": 503}"#,
            r#"{"result": false}"#,
            r#"{"results": [{"rows_affected": 1, "error": null}]}"#,
            r#"{"value": {"status": "failed"}, "stats": {"errors": 3}}"#,
            r#"{"status": "rejected"}"#,
        ] {
            assert!(!is_refusal(body), "{body}");
        }
    }
}
