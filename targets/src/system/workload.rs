//! The workloads that a description defines: `docs/own-workloads.md`.

use std::collections::{BTreeMap, BTreeSet};

use toml::Spanned;
use workloads::Feature;
use workloads::own::{Definition, JudgedBy};

use super::System;
use super::check::check_characters;
use super::file::{Client, Description, OwnWorkload, TextError, Words, suggested};
use super::template::Template;
use crate::declared::Offered;
use crate::program::ProgramError;
use crate::template::variable;

impl System {
    /// The workloads that its description defines, in the order of the file.
    pub fn own_workloads(&self) -> Vec<Definition> {
        let mut all: Vec<(&Spanned<String>, &OwnWorkload)> = self.description.workload.iter().collect();
        all.sort_by_key(|(name, _)| name.span().start);
        all.into_iter().map(|(name, workload)| self.definition(name.get_ref(), workload)).collect()
    }

    /// The one with that name.
    pub fn own_workload(&self, name: &str) -> Option<Definition> {
        let (_, workload) = self.description.workload.iter().find(|(known, _)| known.get_ref() == name)?;
        Some(self.definition(name, workload))
    }

    /// Names of files stay relative to the folder of the description, because a run keeps a copy of them.
    fn definition(&self, name: &str, workload: &OwnWorkload) -> Definition {
        let values = self.common().with("here", ".");
        let words = |words: &Words| words.iter().map(|word| word.get_ref().fill(&values)).collect();
        Definition {
            name: name.to_owned(),
            about: workload.about.clone(),
            judged_by: match workload.model.is_empty() {
                true => JudgedBy::Check(words(&workload.check)),
                false => JudgedBy::Model(words(&workload.model)),
            },
            keys: workload.keys,
            operations: workload.operations.clone(),
        }
    }

    /// Checks the workloads and the functions that the client offers, and adds those that workloads use to the features.
    pub(super) fn check_workloads(&mut self) -> Result<(), TextError> {
        for (name, workload) in &self.description.workload {
            let definition = self.definition(name.get_ref(), workload);
            definition.check().map_err(|reason| TextError::at(name.span(), reason))?;
        }
        let functions: Vec<&'static str> =
            self.own_workloads().iter().flat_map(Definition::functions).collect();
        let offered: Vec<&'static str> = match &self.description.client {
            Client::Program(words) => {
                let offered = &self.offer.functions;
                if let Some(unknown) = offered.unknown(&functions) {
                    let error = ProgramError::UnknownFunction(unknown.to_owned());
                    return Err(TextError::at(words[0].span(), error.to_string()));
                }
                functions.into_iter().filter(|name| offered.has(name)).collect()
            }
            Client::Http(calls) => self.in_table(&calls.offered(), &functions)?,
            Client::Redis(calls) => self.in_table(&calls.offered(), &functions)?,
        };
        let offered: BTreeSet<&str> = offered.into_iter().collect();
        self.features.extend(offered.into_iter().map(Feature::Function));
        Ok(())
    }

    /// The functions of workloads that a table has.
    fn in_table(
        &self,
        table: &BTreeMap<&'static str, Offered>,
        functions: &[&'static str],
    ) -> Result<Vec<&'static str>, TextError> {
        let known = crate::declared::function_names();
        if let Some((name, offered)) =
            table.iter().find(|(name, _)| !known.contains(name) && !functions.contains(name))
        {
            let all: String = known.iter().chain(functions).map(|name| format!(" `{name}`")).collect();
            let message = format!("unknown field `{name}`, expected one of{all}");
            return Err(TextError::at(offered.place.clone(), suggested(&message)));
        }
        for workload in self.own_workloads() {
            for operation in &workload.operations {
                let Some(offered) = table.get(operation.function()) else { continue };
                let uses = [
                    ("key", offered.has_key, workload.keys.is_some()),
                    ("value", offered.has_argument, operation.has_argument()),
                ];
                if let Some((placeholder, is_used, _)) = uses.iter().find(|(_, is_used, has)| is_used != has)
                {
                    let (request, operation) =
                        if *is_used { ("uses", "has none") } else { ("does not use", "has one") };
                    let name = &workload.name;
                    return Err(TextError::at(
                        offered.place.clone(),
                        format!(
                            "the request {request} {{{placeholder}}}, but the operation of the workload `{name}` {operation}"
                        ),
                    ));
                }
            }
        }
        Ok(functions.iter().copied().filter(|name| table.contains_key(name)).collect())
    }
}

/// Checks the names of workloads, and the commands of their programs.
pub(super) fn check(description: &Description) -> Result<(), TextError> {
    for (name, workload) in &description.workload {
        let wrong = |reason: &str| Err(TextError::at(name.span(), reason));
        check_characters(name.get_ref()).map_err(|reason| TextError::at(name.span(), reason))?;
        let words = match (&workload.model[..], &workload.check[..]) {
            ([], []) => return wrong("name the program that judges it with `model` or `check`"),
            (words, []) | ([], words) => words,
            _ => return wrong("it has a `model` and a `check`; keep one"),
        };
        let secret = |word: &&Spanned<Template>| word.get_ref().names().any(|name| variable(name).is_some());
        if let Some(word) = words.iter().find(secret) {
            return Err(TextError::at(
                word.span(),
                "the program inherits all environment variables; read it there",
            ));
        }
    }
    Ok(())
}
