//! The clients of one etcd cluster, and their login: a user and a password give a token for later requests.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;
use history::NodeId;
use parking_lot::Mutex;
use reqwest::Method;
use reqwest::header::AUTHORIZATION;
use serde_json::json;
use workloads::outcome::Exchange;
use workloads::{Client, Prefixed, Reads};

use super::ETCD;
use super::client::{EtcdClient, encode};
use crate::access::{ADMISSION_TIMEOUT, Connector, HttpServer, NotAdmitted, Wire};
use crate::http::{self, Answer, Call};
use crate::watch::Watcher;
use crate::{ClientOptions, Clients, Target};

/// etcd's errors for a token from before a change of users or roles, and for a login that it does not need.
const OLD_TOKEN: &str = "revision of auth store is old";
const NO_AUTHENTICATION: &str = "authentication is not enabled";

/// The clients of a member share it, because a login costs the member tens of milliseconds of CPU time.
#[derive(Default)]
pub(super) struct Token {
    /// Empty if the cluster needs none.
    value: Mutex<Option<String>>,
    renewing: tokio::sync::Mutex<()>,
}

impl Token {
    pub(super) fn attach(&self, request: Call) -> Call {
        match self.value.lock().as_deref() {
            None | Some("") => request,
            Some(token) => request.with(|request| request.header(AUTHORIZATION, token)),
        }
    }

    /// Logs in, unless there is a token or no user.
    pub(super) async fn obtain(&self, server: &HttpServer) -> Result<(), Exchange> {
        let Some(user) = &server.login().user else { return Ok(()) };
        if self.value.lock().is_some() {
            return Ok(());
        }

        // Clients that waited for a login that failed give up too: their waits would add up.
        let Ok(_renewing) = self.renewing.try_lock() else {
            drop(self.renewing.lock().await);
            let failed = || Exchange::NotConnected("the login of another client failed".to_owned());
            return self.value.lock().as_ref().map(|_| ()).ok_or_else(failed);
        };

        let body = json!({ "name": user, "password": server.login().password });
        let request = server.without_login(Method::POST, "/v3/auth/authenticate").json(&body);
        let answer = http::exchange(request).await?;

        let token = match answer.value()["token"].as_str() {
            Some(token) => token.to_owned(),
            None if answer.text().contains(NO_AUTHENTICATION) => String::new(),
            None => return Err(answer.rejected()),
        };
        *self.value.lock() = Some(token);
        Ok(())
    }

    /// Tokens expire, and a member forgets them when it restarts. The request is not sent again.
    pub(super) fn forget_if_refused(&self, answer: &Answer) {
        if answer.status == 401 || answer.status != 200 && answer.text().contains(OLD_TOKEN) {
            *self.value.lock() = None;
        }
    }
}

#[derive(Default)]
pub(super) struct EtcdClients {
    pub(super) connector: Connector,
    /// Empty for a cluster that the run has started.
    pub(super) prefix: String,
    pub(super) tokens: Mutex<BTreeMap<NodeId, Arc<Token>>>,
}

impl EtcdClients {
    fn of(&self, node: &NodeId, server: HttpServer, serializable: bool) -> EtcdClient {
        let token = self.tokens.lock().entry(node.clone()).or_default().clone();
        EtcdClient { server, token, prefix: self.prefix.clone(), serializable }
    }
}

#[async_trait]
impl Clients for EtcdClients {
    fn client(&self, options: &ClientOptions) -> Box<dyn Client> {
        let ClientOptions { home, endpoints, reads, connections, .. } = options;
        let server = self
            .connector
            .with(connections)
            .to(home, endpoints[home])
            .http(options.timeouts * ETCD.request_timeout());
        let client = Watcher::new(self.of(home, server, *reads == Reads::Local));

        Prefixed::around(Box::new(client), &self.prefix)
    }

    async fn check_admission(&self, node: &NodeId, route: SocketAddr) -> Result<(), NotAdmitted> {
        let destination = self.connector.to(node, route);
        destination.check_tls(Wire::Http).await?;

        let client = self.of(node, destination.http(ADMISSION_TIMEOUT), true);
        let read = async {
            client.token.obtain(&client.server).await?;
            let range = json!({ "key": encode(&self.prefix), "serializable": true });
            client.call("kv/range", &range).await?.json::<serde_json::Value>()
        };
        let Err(failed) = read.await else { return Ok(()) };

        Err(match (destination.diagnose(&failed).await, failed) {
            (NotAdmitted::Unavailable(why), Exchange::Rejected(400 | 403, _)) => {
                NotAdmitted::Refused(format!(
                    "the login was refused: {why}; the URL needs a user who may write keys that begin with \
                 `shakedown-`"
                ))
            }
            (NotAdmitted::Unavailable(why), Exchange::Rejected(404, _)) => NotAdmitted::Refused(format!(
                "there is no JSON gateway of etcd (--enable-grpc-gateway): {why}"
            )),
            (diagnosis, _) => diagnosis,
        })
    }
}
