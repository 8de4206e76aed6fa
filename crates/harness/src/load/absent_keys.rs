//! The final reads of keys that no client has written, in a system that answers such a read with an error.
//!
//! That error counts as an answer only for these keys, and only if such keys got it before the first fault.

use std::collections::HashSet;

use history::{Nanos, Operations, Outcome};
use judge::coverage::is_same_refusal;
use workloads::outcome::is_silence;
use workloads::{Invocation, Request, Template};

#[derive(Default)]
pub(crate) struct AbsentKeys {
    keys: Vec<String>,
    errors: Vec<String>,
}

impl AbsentKeys {
    /// Takes the reads of such keys out of the final `templates`. It takes none if they got no error, or if no other read would remain.
    pub(crate) fn take(
        templates: &mut Vec<Template>,
        operations: &Operations,
        first_fault: Option<Nanos>,
    ) -> Self {
        let mut written = HashSet::new();
        let mut errors: Vec<String> = Vec::new();
        for operation in operations.iter() {
            let Some(key) = operation.key else { continue };
            if operation.f != "read" {
                written.extend((operation.outcome != Outcome::Fail).then_some(key));
                continue;
            }

            let is_early = operation.ret.is_some_and(|end| first_fault.is_none_or(|fault| end < fault));
            let error =
                operation.error.filter(|error| is_early && !written.contains(&key) && !is_silence(error));
            errors.extend(error.filter(|error| errors.iter().all(|known| !is_same_refusal(known, error))));
        }

        let unwritten = templates.iter().filter_map(key_of).filter(|key| !written.contains(*key));
        let keys = Vec::from_iter(unwritten.cloned());
        if errors.is_empty() || keys.len() == templates.len() {
            return Self::default();
        }

        let absent = Self { keys, errors };
        absent.remove_from(templates);
        absent
    }

    pub(crate) fn remove_from(&self, templates: &mut Vec<Template>) {
        let keys = HashSet::<_>::from_iter(&self.keys);
        templates.retain(|template| key_of(template).is_none_or(|key| !keys.contains(key)));
    }

    pub(super) fn reads(&self) -> impl Iterator<Item = Template> {
        self.keys.iter().map(|key| Request::Read { key: key.clone() }.into())
    }

    pub(super) fn is_usual(&self, error: &str) -> bool {
        self.errors.iter().any(|usual| is_same_refusal(usual, error))
    }
}

/// The key of a template that reads one register.
pub(crate) fn key_of(template: &Template) -> Option<&String> {
    match template {
        Template::Known(Invocation::Request(Request::Read { key })) => Some(key),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use history::Operation;

    use super::*;

    const ERROR: &str = "500: no key k1";

    /// Each operation has a function, a key and an outcome. The first fault comes after two of them.
    fn absent(history: &[(&str, &str, Outcome)]) -> (AbsentKeys, Vec<String>) {
        let operation = |(index, &(f, key, outcome)): (u64, &(&str, &str, Outcome))| Operation {
            index,
            f: f.to_owned(),
            key: Some(key.to_owned()),
            ret: Some(Nanos(index)),
            outcome,
            error: (outcome != Outcome::Ok).then(|| ERROR.to_owned()),
            ..Operation::default()
        };
        let mut templates =
            Vec::from(["k1", "k2", "k3"].map(|key| Request::Read { key: key.to_owned() }.into()));
        let absent =
            AbsentKeys::take(&mut templates, &(0..).zip(history).map(operation).collect(), Some(Nanos(2)));
        (absent, templates.iter().filter_map(key_of).cloned().collect())
    }

    #[test]
    fn early_error_of_an_unwritten_key_is_an_answer_only_for_unwritten_keys() {
        let (absent, others) = absent(&[
            ("read", "k1", Outcome::Fail),
            ("write", "k1", Outcome::Ok),
            ("write", "k2", Outcome::Info),
        ]);

        assert_eq!(absent.keys, ["k3"]);
        assert_eq!(others, ["k1", "k2"]);
        assert!(absent.is_usual("500: no key k3") && !absent.is_usual("500: corrupt page"));
    }

    #[test]
    fn error_of_a_written_key_or_after_a_fault_is_no_answer() {
        let (absent, others) = absent(&[
            ("write", "k1", Outcome::Ok),
            ("read", "k1", Outcome::Fail),
            ("read", "k2", Outcome::Fail),
        ]);
        assert!(others.len() == 3 && !absent.is_usual(ERROR));
    }
}
