//! Names of faults, as they are typed and as `run.json` has them.

use anyhow::anyhow;
use nemesis::scenario::{SHIPPED, UnknownScenario};
use nemesis::{Kind, Nemesis, UnknownNemesis};
use serde::Serializer;

use crate::exit::usage;
use crate::spelling;

/// The names of a list that was separated by commas, perhaps with blanks beside them.
pub(crate) fn separated(list: &[String]) -> Vec<String> {
    list.iter().map(|name| name.trim().to_owned()).filter(|name| !name.is_empty()).collect()
}

pub(crate) fn parse_nemeses(names: &[String]) -> anyhow::Result<Vec<Nemesis>> {
    let parse = |name: &String| {
        name.parse().map_err(|error| match error {
            UnknownNemesis::Kind(name) if name == "none" => {
                anyhow!("`none` means no faults and stands alone")
            }
            UnknownNemesis::Kind(name) => {
                let kind = name.split([':', '@']).next().unwrap_or_default();
                anyhow!(spelling::unknown("nemesis", kind, &Kind::ALL.map(Kind::name), Some("nemeses")))
            }
            error => anyhow!("{error} (see `shakedown list nemeses`)"),
        })
    };
    names.iter().map(parse).collect()
}

/// The names of faults, separated by commas.
pub(super) fn joined(nemeses: &[Nemesis]) -> String {
    nemeses.iter().map(Nemesis::to_string).collect::<Vec<_>>().join(",")
}

pub(super) fn no_scenario(error: UnknownScenario) -> anyhow::Error {
    match error {
        UnknownScenario::Unreadable { name, error } => {
            let shipped: Vec<&str> = SHIPPED.iter().map(|scenario| scenario.name).collect();
            let instead = spelling::instead(&name, &shipped, Some("nemeses"));
            usage(format!(
                "--nemesis scenario:{name}: no such scenario and no such file ({error}); {instead}"
            ))
        }
        wrong => usage(wrong),
    }
}

/// Faults as a list of names.
pub(super) fn serialize<S: Serializer>(nemeses: &[Nemesis], to: S) -> Result<S::Ok, S::Error> {
    to.collect_seq(nemeses.iter().map(Nemesis::to_string))
}
