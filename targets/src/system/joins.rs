//! How the nodes of a description form a cluster: the arguments of each start, and the requests that follow it.
//!
//! **Invariant:** a node that has lost its data gets none of the arguments that create a cluster, also if it
//! was the first node.

use std::path::PathBuf;
use std::slice;

use async_trait::async_trait;
use internal::cluster::Reply;
use serde::Deserialize;

use super::System;
use super::action::{Action, Parties};
use super::file::{Description, TextError, Words};
use super::template::{Values, index, names};
use crate::{Joins, Launch, Peer};

/// The element of `command` that stands for the arguments of a start.
pub(super) const START_ARGS: &str = "start_args...";

/// The working directory of a node.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(super) enum Workdir {
    Node,
    Data,
    /// The folder of the description.
    Here,
    /// A folder of an image.
    Inner(PathBuf),
}

impl TryFrom<String> for Workdir {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        match text.as_str() {
            "{dir}" => Ok(Self::Node),
            "{data}" => Ok(Self::Data),
            "{here}" => Ok(Self::Here),
            _ if text.starts_with('/') => Ok(Self::Inner(text.into())),
            _ => Err("write `{dir}`, `{data}` or `{here}`; for an image also an absolute path"),
        }
    }
}

impl Description {
    /// Moves `args` to the end of `command`.
    pub(super) fn join_args(&mut self) -> Result<(), TextError> {
        self.replaces_entrypoint = !self.lacks_command();
        let Some(args) = self.args.take() else { return Ok(()) };

        if self.replaces_entrypoint {
            self.command.get_mut().extend(args.into_inner());
        } else if self.describes_container() {
            self.command = args;
        } else {
            return Err(TextError::at(
                args.span(),
                "these are added to a command; write `command`, `image` or `from`",
            ));
        }
        Ok(())
    }

    /// The keys with arguments for some starts.
    pub(super) fn start_arguments(&self) -> [(&'static str, &Words); 5] {
        [
            ("first_node", &self.first_node),
            ("other_nodes", &self.other_nodes),
            ("first_start", &self.first_start),
            ("bootstrap", &self.bootstrap),
            ("join", &self.join),
        ]
    }

    pub(super) fn start_requests(&self) -> impl Iterator<Item = &Action> {
        self.bootstrap_request.iter().chain(&self.join_request)
    }

    /// Whether the first node differs from the others, so that they have to wait for it.
    pub(super) fn starts_in_order(&self) -> bool {
        let arguments = [&self.first_node, &self.other_nodes, &self.bootstrap, &self.join];
        arguments.iter().any(|words| !words.is_empty()) || self.start_requests().next().is_some()
    }

    /// Checks that `{start_args...}` occurs only where it can be replaced by any number of arguments.
    pub(super) fn check_start_args(&self) -> Result<(), TextError> {
        let command = self.command.get_ref().iter().enumerate();
        let partial = command.filter(|(at, word)| {
            *at == 0 && self.replaces_entrypoint || word.get_ref().0.as_name().is_none()
        });
        let further = self.start_arguments().into_iter().flat_map(|(_, words)| words);

        for word in partial.map(|(_, word)| word).chain(further).chain(self.env.values()) {
            if names(slice::from_ref(word)).any(|name| name == START_ARGS) {
                let reason = "`{start_args...}` must be a whole argument in `command`";
                return Err(TextError::at(word.span(), reason));
            }
        }
        Ok(())
    }

    /// The command with the arguments of one start.
    pub(super) fn command_of(&self, launch: &Launch) -> Words {
        let has_lost_data = launch.joins.is_some();
        let is_first = index(&launch.node) == "1" && !has_lost_data;
        let creates_cluster = launch.is_empty && !has_lost_data;

        let keys = [
            is_first.then_some(&self.first_node),
            (!is_first).then_some(&self.other_nodes),
            creates_cluster.then_some(&self.first_start),
            (creates_cluster && is_first).then_some(&self.bootstrap),
            (launch.is_empty && !is_first).then_some(&self.join),
            self.members.as_ref().filter(|_| has_lost_data).map(|members| &members.join),
        ];
        let arguments = keys.into_iter().flatten().flatten().cloned();

        let mut words = self.command.get_ref().clone();
        match words.iter().position(|word| word.get_ref().0.as_name() == Some(START_ARGS)) {
            Some(at) => drop(words.splice(at..=at, arguments)),
            None => words.extend(arguments),
        }
        words
    }
}

impl Values {
    /// Adds `{first.ip}` and the like: the node through which this one joins.
    pub(super) fn with_first(self, launch: &Launch) -> Self {
        let first = launch.contact.as_ref().or_else(|| launch.peers.keys().find(|node| index(node) == "1"));
        match first {
            Some(node) => self.of_other("first", node, launch.peers[node].ip()),
            None => self,
        }
    }
}

impl System {
    async fn request(&self, action: Option<&Action>, parties: Parties<'_>) -> Reply<()> {
        let Some(action) = action else { return Ok(()) };
        self.perform(action, parties, self.description.start_timeout).await.map(drop)
    }
}

#[async_trait]
impl Joins for System {
    async fn bootstrap(&self, first: &Peer) -> Reply<()> {
        let parties = Parties { peers: slice::from_ref(first), ..Parties::new(first, first) };
        self.request(self.description.bootstrap_request.as_ref(), parties).await
    }

    async fn join(&self, contact: &Peer, member: &Peer, members: &[Peer]) -> Reply<()> {
        let parties = Parties { peers: members, ..Parties::new(contact, member) };
        self.request(self.description.join_request.as_ref(), parties).await
    }

    async fn rejoin(&self, contact: &Peer, member: &Peer, members: &[Peer]) -> Reply<()> {
        let parties = Parties { peers: members, ..Parties::new(contact, member) };
        let steps = self.description.join_request.as_ref().map(Action::of_member);
        self.request(steps.as_ref(), parties).await
    }
}
