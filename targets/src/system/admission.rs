//! Whether the nodes of a description admit its clients and its status requests.

use std::net::SocketAddr;

use history::NodeId;
use reqwest::Url;
use workloads::outcome::Exchange;
use workloads::{Completion, Request};

use super::file::Client;
use super::{System, check};
use crate::Target;
use crate::access::{Connector, Destination, NotAdmitted, Wire};
use crate::declared::Table;

/// How the errors of Redis about a login begin.
const LOGIN_ERRORS: [&str; 6] =
    ["NOAUTH", "WRONGPASS", "NOPERM", "ERR AUTH", "ERR invalid password", "ERR DB index"];

impl System {
    pub(super) async fn check_admission(
        &self,
        connector: &Connector,
        node: &NodeId,
        route: SocketAddr,
    ) -> Result<(), NotAdmitted> {
        let destination = connector.to(node, route);
        if let Client::Table(table) = &self.description.client {
            destination.check_tls(table.wire()).await?;
            self.check_login(table, &destination).await?;
        }

        let values = self.common().of(node).reaching(&destination);
        for (template, _) in check::urls(&self.description) {
            let url = Url::parse(&values.fill(template)).ok();
            if let Some(asked) = url.and_then(|url| destination.of_url(&url)) {
                asked.check_tls(Wire::Http).await?;
            }
        }
        Ok(())
    }

    /// Reads a key of the run on an existing node. Most errors are no obstacle: a follower may refuse reads.
    async fn check_login(&self, table: &Table, destination: &Destination) -> Result<(), NotAdmitted> {
        let Some(prefix) = self.key_prefix().filter(|_| table.entry("read").is_some()) else { return Ok(()) };

        let read = Request::Read { key: format!("{prefix}shakedown") };
        let mut client = table.client(destination.clone(), self.request_timeout());
        let Completion::Fail(error) = client.invoke(&read).await else { return Ok(()) };

        let exchange = Exchange::parse(&error);
        let reply = if let Some(Exchange::NotConnected(reply)) = &exchange { reply } else { &error };
        if LOGIN_ERRORS.iter().any(|start| reply.starts_with(start)) {
            return Err(NotAdmitted::Refused(format!("the login was refused: {reply}")));
        }

        let Some(exchange) = exchange else { return Ok(()) };
        match destination.diagnose(&exchange).await {
            NotAdmitted::Unavailable(_) => Ok(()),
            refused => Err(refused),
        }
    }
}
