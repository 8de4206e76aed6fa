//! A built-in target at the addresses of an existing cluster.
//!
//! Its clients keep to the data of their run. It has no operator and no membership client, so that no run can
//! compact, defragment or reconfigure a cluster of others.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use history::NodeId;
use workloads::Feature;

use crate::access::{Access, AccessOptions, Connector, Wire};
use crate::{
    Clients, Configuration, Control, DefaultFaults, FaultPolicy, IsolationLevel, Promise, Properties,
    Provider, Routes, StatusFields, StatusProbe, Target,
};

/// The name of the run before there is one.
pub(crate) const NO_RUN: &str = "shakedown-0";

/// A built-in target whose clients can use a cluster beside others.
pub(crate) trait Shareable: Target + Clone + 'static {
    const WIRE: Wire;
    const PORT: Option<u16>;
    /// The features that use more than the keys of a run.
    const UNCONFINED: &[Feature] = &[];

    fn confined_clients(connector: Connector, prefix: String) -> Arc<dyn Clients>;

    fn confined_probe(connector: Connector, prefix: String) -> Box<dyn StatusProbe>;

    /// See [`Target::tool_variables`].
    fn shared_tool_variables(_access: &Access, _addresses: &[SocketAddr]) -> Vec<(String, String)> {
        Vec::new()
    }
}

#[derive(Clone)]
pub(crate) struct Existing<T> {
    base: T,
    options: AccessOptions,
    access: Access,
    offers: Vec<Feature>,
    prefix: String,
}

impl<T: Shareable> Existing<T> {
    pub(crate) fn target(base: T, options: &AccessOptions) -> Result<Arc<dyn Target>, String> {
        let name = base.name();
        if options.at.is_empty() {
            return Err(format!("shakedown starts `{name}` without TLS; the TLS options need --at"));
        }

        let access = Access::new(options, T::WIRE, T::PORT).map_err(|why| format!("--at: {why}"))?;
        if access.nodes.len() > 1 && !base.is_replicated() {
            return Err(format!("--at: `{name}` is a single server; give the address of the primary"));
        }

        let offers = base.offers().iter().copied().filter(|feature| !T::UNCONFINED.contains(feature));
        let offers = offers.collect();
        Ok(Arc::new(Self { base, options: options.clone(), access, offers, prefix: format!("{NO_RUN}-") }))
    }
}

impl<T: Shareable> Target for Existing<T> {
    fn properties(&self) -> Properties<'_> {
        let base = self.base.properties();
        Properties {
            default_nodes: self.access.nodes.len(),
            offers: &self.offers,
            // Only the nodes that shakedown starts have shortened timeouts.
            election_timeout: base.election_timeout.max(Properties::USUAL.election_timeout),
            ..base
        }
    }

    fn provider(&self) -> Provider {
        // The client is all that identifies what is tested.
        Provider::existing(self.access.nodes.clone(), std::env::current_exe().unwrap_or_default())
    }

    fn clients(&self, routes: &Routes) -> Arc<dyn Clients> {
        T::confined_clients(self.access.connector(routes), self.prefix.clone())
    }

    fn control(&self) -> &dyn Control {
        self
    }

    fn tool_variables(&self, reached: &BTreeMap<NodeId, SocketAddr>) -> Vec<(String, String)> {
        T::shared_tool_variables(&self.access, &Vec::from_iter(reached.values().copied()))
    }

    fn configuration(&self) -> &dyn Configuration {
        self
    }

    fn faults(&self) -> FaultPolicy {
        let defaults = DefaultFaults::Only(Vec::new());
        FaultPolicy { defaults, survived: Some(Vec::new()), ..FaultPolicy::default() }
    }

    fn promise(&self, isolation: Option<IsolationLevel>) -> Option<Promise> {
        self.base.promise(isolation)
    }

    fn with_access(&self, options: &AccessOptions) -> Result<Arc<dyn Target>, String> {
        Self::target(self.base.clone(), options)
    }

    fn for_run(&self, run: &str) -> Option<Arc<dyn Target>> {
        Some(Arc::new(Self { prefix: format!("{run}-"), ..self.clone() }))
    }

    fn key_prefix(&self) -> Option<String> {
        Some(self.prefix.clone())
    }

    fn unconfined_features(&self) -> &[Feature] {
        T::UNCONFINED
    }

    fn version_command(&self, _executable: &Path) -> Option<Vec<String>> {
        Some(Vec::new())
    }
}

impl<T: Shareable> Control for Existing<T> {
    fn status_probe(&self, routes: &Routes) -> Box<dyn StatusProbe> {
        T::confined_probe(self.access.connector(routes), self.prefix.clone())
    }

    fn has_shards(&self) -> Option<bool> {
        self.base.control().has_shards()
    }

    fn reports(&self) -> StatusFields {
        self.base.control().reports()
    }
}

impl<T: Shareable> Configuration for Existing<T> {
    /// A password such as `postgres` is in the name of the run in any case, and `rerun` needs that.
    fn secrets(&self) -> Vec<&str> {
        let is_public = |secret: &str| self.name().contains(secret) || NO_RUN.contains(secret);
        self.access.secrets().filter(|secret| !is_public(secret)).collect()
    }

    fn chosen_access(&self) -> Option<&AccessOptions> {
        Some(&self.options)
    }

    fn skips_verification(&self) -> bool {
        self.access.tls.options.insecure
    }
}
