//! The option `--node-env`: `NAME=VALUE`, or `NAME` for a secret from the environment of shakedown.
//!
//! A run stores and prints the option as it was typed, so the value of a secret stays in memory.

use std::str::FromStr;

use serde::Serialize;
use targets::{Target, passwords};

use super::Plan;

#[derive(Clone, PartialEq, Eq, Serialize, derive_more::Debug, derive_more::Display)]
#[serde(transparent)]
#[debug("{typed:?}")]
#[display("{typed}")]
pub struct NodeVariable {
    typed: String,
    #[serde(skip)]
    value: Option<String>,
    #[serde(skip)]
    secrets: Vec<String>,
}

impl NodeVariable {
    pub(crate) fn name(&self) -> &str {
        self.typed.split('=').next().unwrap_or_default()
    }

    pub(crate) fn value(&self) -> &str {
        self.value.as_deref().unwrap_or_default()
    }

    /// A value that was not typed, and the passwords and other parts inside it.
    pub fn secrets(&self) -> impl Iterator<Item = &str> {
        self.secrets.iter().map(String::as_str)
    }

    /// The secrets of those variables that `public_env` does not name.
    pub(crate) fn private<'a>(
        all: &'a [Self],
        target: Option<&dyn Target>,
    ) -> impl Iterator<Item = &'a str> + use<'a> {
        let public = target.map(|target| target.inheritance().public).unwrap_or_default();
        all.iter().filter(move |one| !public.iter().any(|name| name == one.name())).flat_map(Self::secrets)
    }

    /// Parses the option of one layer. Its variable need not be set if a higher layer replaces it.
    pub(super) fn perhaps_unset(typed: &str) -> Result<Self, String> {
        let (name, given) = typed.split_once('=').map_or((typed, None), |(name, value)| (name, Some(value)));
        if name.is_empty() || name.contains(char::is_whitespace) || typed.contains('\0') {
            return Err("write NAME=VALUE, or NAME for a variable of this environment".to_owned());
        }

        let value = given.map(str::to_owned).or_else(|| std::env::var(name).ok());
        let secrets = match (given, &value) {
            (None, Some(value)) => {
                [vec![value.clone()], passwords::in_text(value), passwords::parts(value)].concat()
            }
            _ => Vec::new(),
        };
        Ok(Self { typed: typed.to_owned(), value, secrets })
    }

    pub(super) fn check(&self) -> Result<(), String> {
        match self.value {
            Some(_) => Ok(()),
            None => Err(format!("the environment variable {} is not set", self.name())),
        }
    }
}

impl FromStr for NodeVariable {
    type Err = String;

    fn from_str(typed: &str) -> Result<Self, String> {
        let variable = Self::perhaps_unset(typed)?;
        variable.check().map(|()| variable)
    }
}

impl Plan {
    /// The secrets that must not appear in the files of the run: those of the target, and of `--node-env`.
    pub(crate) fn secrets(&self) -> Vec<&str> {
        let mut all = self.target.configuration().secrets();

        // The run directory shows the name of the target in any case, and `rerun` needs it.
        let passed = NodeVariable::private(&self.options.node_env, Some(&*self.target));
        all.extend(
            passed
                .filter(|value| !self.target.origin().contains(value) && !self.target.name().contains(value)),
        );
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_may_be_empty_or_contain_the_separator() {
        for value in ["", "a=b, c"] {
            let variable: NodeVariable = format!("LOG={value}").parse().unwrap();
            assert_eq!((variable.name(), variable.value(), variable.secrets().next()), ("LOG", value, None));
        }
    }

    #[test]
    fn name_must_be_given_and_have_a_value() {
        for typed in ["", "=1", "A B=1", "SHAKEDOWN_NOT_SET"] {
            assert!(typed.parse::<NodeVariable>().is_err(), "{typed}");
        }
    }
}
