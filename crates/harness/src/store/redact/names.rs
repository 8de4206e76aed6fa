//! Removes secrets from the names of symptoms. A name has `#` for what can vary, so a secret with digits is not there as it is.

use checker::symptom::{name_of_line, without_ids};
use internal::lists::distinct;
use judge::incident::Incident;

use super::in_place;

/// A form with fewer letters says nothing about its secret, and may be that of any number.
const LEAST_LETTERS: usize = 6;

/// From this length on, no value occurs by chance. With letters and digits, the second length is enough.
pub(crate) const LONG_CHARS: usize = 12;
const MIXED_CHARS: usize = 8;

pub(crate) fn is_distinctive(value: &[u8]) -> bool {
    let is_mixed = value.iter().any(u8::is_ascii_alphabetic) && value.iter().any(u8::is_ascii_digit);
    value.len() >= if is_mixed { MIXED_CHARS } else { LONG_CHARS }
}

/// What the name of a symptom makes of a secret, if that differs from the secret and is still a part of it.
pub(crate) fn forms(secret: &str) -> impl Iterator<Item = String> {
    let is_telling = move |form: &String| {
        form != secret && form.contains('#') && form.matches(char::is_alphabetic).count() >= LEAST_LETTERS
    };
    std::iter::once(name_of_line(secret)).filter(is_telling).chain(in_kinds(secret))
}

/// What the kind of a failed assertion makes of a secret in its message: words in lower case, with or without `#` for ids.
pub(crate) fn in_kinds(secret: &str) -> Vec<String> {
    let words = |text: &str| {
        let words =
            text.split(|c: char| !c.is_ascii_alphanumeric() && c != '#').filter(|word| !word.is_empty());
        Vec::from_iter(words).join("-").to_ascii_lowercase()
    };
    let all = [secret.replace('#', " "), secret.to_owned(), without_ids(secret)].map(|text| words(&text));
    distinct(all.into_iter().filter(|form| form != secret && is_distinctive(form.as_bytes())))
}

/// The incidents without secrets.
pub(crate) fn incidents(mut incidents: Vec<Incident>, secrets: &[&str]) -> Vec<Incident> {
    let forms = Vec::from_iter(secrets.iter().flat_map(|secret| forms(secret)));
    let clean = in_place(&Vec::from_iter(forms.iter().map(String::as_str).chain(secrets.iter().copied())));

    for Incident { symptom, explanation, hints, .. } in &mut incidents {
        hints.iter_mut().for_each(&clean);
        [explanation, &mut symptom.name].into_iter().for_each(&clean);
    }
    incidents
}

#[cfg(test)]
mod tests {
    use checker::symptom::Symptom;
    use judge::incident::Standing;

    use super::*;

    #[test]
    fn secret_whose_digits_a_name_has_replaced_is_removed() {
        let symptom = Symptom::of_line("login with sesame-42-open failed");
        let incident = Incident::new(symptom, Standing::Violation, String::new());

        let cleaned = incidents(vec![incident], &["sesame-42-open"]).remove(0).symptom;
        assert_eq!(cleaned.name, "login with [removed] failed");
    }
}
