//! The options `--at` and `--tls-…`, which `run`, `try`, `doctor` and `campaign` share.

use anyhow::Context;
use serde::Serialize;
use targets::access::{AccessOptions, AddressList, TlsOptions, anchored};

use crate::store::RecordedAccess;

/// What a run and its report say under `--tls-insecure`.
pub(crate) const UNVERIFIED: &str = "certificates are not verified";

/// They are serialized as they are recorded: without passwords, and with the names of variables.
#[derive(Debug, Clone, Default, PartialEq, clap::Args, Serialize)]
#[serde(into = "RecordedAccess")]
pub struct AccessArguments {
    /// Test an existing cluster with nodes at these URLs or HOST:PORT, such as
    /// `postgres://user:{env.PASSWORD}@host/database` or `{env.URL}`. Passwords and the values of variables
    /// are not stored
    #[arg(long, value_name = "URL", num_args = 1..)]
    pub at: Vec<AddressList>,
    /// Use TLS, and trust the certificate authorities in this PEM file [default: those of this machine]
    #[arg(long, value_name = "FILE")]
    pub(super) tls_ca: Option<String>,
    /// Use TLS with the client certificate in this PEM file
    #[arg(long, value_name = "FILE")]
    pub(super) tls_cert: Option<String>,
    /// The private key of the client certificate [default: the one in the same file]
    #[arg(long, value_name = "FILE")]
    pub(super) tls_key: Option<String>,
    /// Use TLS, and expect this name in the certificates of the nodes [default: the host of each node]
    #[arg(long, value_name = "NAME")]
    pub(super) tls_server_name: Option<String>,
    /// Use TLS, and accept any certificate. The report says so
    #[arg(long, conflicts_with = "tls_ca")]
    pub(super) tls_insecure: bool,
}

impl AccessArguments {
    /// With absolute paths: `rerun` and the runs of a campaign may start in another directory.
    pub fn anchored(&self) -> anyhow::Result<Self> {
        let mut access = self.clone();
        for path in [&mut access.tls_ca, &mut access.tls_cert, &mut access.tls_key].into_iter().flatten() {
            *path = anchored(&std::env::current_dir().context("cannot find the current folder")?, path);
        }
        Ok(access)
    }

    pub fn options(&self) -> AccessOptions {
        let tls = TlsOptions {
            ca: self.tls_ca.clone(),
            cert: self.tls_cert.clone(),
            key: self.tls_key.clone(),
            server_name: self.tls_server_name.clone(),
            insecure: self.tls_insecure,
            clients: None,
        };
        AccessOptions { at: self.at.clone(), tls }
    }
}

impl From<AccessOptions> for AccessArguments {
    fn from(AccessOptions { at, tls }: AccessOptions) -> Self {
        let TlsOptions { ca, cert, key, server_name, insecure, clients: _ } = tls;
        Self {
            at,
            tls_ca: ca,
            tls_cert: cert,
            tls_key: key,
            tls_server_name: server_name,
            tls_insecure: insecure,
        }
    }
}

impl From<AccessArguments> for RecordedAccess {
    fn from(typed: AccessArguments) -> Self {
        let AccessArguments { at, tls_ca, tls_cert, tls_key, tls_server_name, tls_insecure } = typed;
        let at = at.iter().map(ToString::to_string).collect();
        Self { at, tls_ca, tls_cert, tls_key, tls_server_name, tls_insecure }
    }
}

impl From<RecordedAccess> for AccessArguments {
    fn from(recorded: RecordedAccess) -> Self {
        let RecordedAccess { at, tls_ca, tls_cert, tls_key, tls_server_name, tls_insecure } = recorded;
        let at = at.iter().map(|list| list.as_str().into()).collect();
        Self { at, tls_ca, tls_cert, tls_key, tls_server_name, tls_insecure }
    }
}
