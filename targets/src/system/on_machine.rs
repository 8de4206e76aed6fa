//! Which programs of a description run in the network of the machine while the nodes run in theirs.

use super::file::{Client, Question, Words};
use super::{System, check};

impl System {
    /// Such programs of all roles, as a message names them.
    pub(super) fn all_programs_on_machine(&self) -> Vec<&'static str> {
        internal::lists::distinct(self.each_role().flat_map(Self::own_programs_on_machine))
    }

    fn own_programs_on_machine(&self) -> Vec<&'static str> {
        let description = &self.description;
        let is_outside = |words: &Words| {
            let words = self.common().words(words);
            self.containers.is_empty()
                || self.containers.iter().any(|container| container.own_command(&words).is_none())
        };

        let question = description.status.as_ref().and_then(|status| status.ask.as_ref());
        let mut actions = check::actions(description).flat_map(|(action, _)| action.commands());
        let programs = [
            (
                "the client program",
                matches!(&description.client, Client::Program(words) if !words.is_empty()),
            ),
            ("`ask` of [status]", matches!(question, Some(Question::Command(words)) if is_outside(words))),
            ("the commands of actions", actions.any(is_outside)),
            ("the commands of faults", !description.fault.is_empty()),
        ];
        programs.into_iter().filter_map(|(name, is_used)| is_used.then_some(name)).collect()
    }
}
