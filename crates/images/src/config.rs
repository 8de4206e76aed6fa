//! The configuration of an image as it is stored: `config.md` of the OCI image specification, and Docker's `Healthcheck`.
//!
//! Go writes `null` for empty lists and maps, so every field is optional.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use internal::lists;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use crate::{Config, HealthSettings, paths};

#[derive(Deserialize)]
pub(crate) struct ConfigFile {
    #[serde(flatten)]
    pub(crate) platform: Platform,
    pub(crate) config: Option<Execution>,
    pub(crate) rootfs: RootFs,
}

#[derive(Deserialize)]
pub(crate) struct RootFs {
    /// The digests of the layers after decompression, from the lowest.
    pub(crate) diff_ids: Option<Vec<String>>,
}

#[derive(Clone, Deserialize)]
pub(crate) struct Platform {
    os: Option<String>,
    architecture: Option<String>,
    variant: Option<String>,
}

impl Platform {
    pub(crate) fn native() -> Self {
        // Images use the names of Go.
        let architecture = match std::env::consts::ARCH {
            "x86_64" => "amd64",
            "x86" => "386",
            "aarch64" => "arm64",
            "powerpc64" => "ppc64le",
            "loongarch64" => "loong64",
            same => same,
        };
        Self { os: Some("linux".into()), architecture: Some(architecture.into()), variant: None }
    }

    /// What an image does not state fits every machine.
    pub(crate) fn is_native(&self) -> bool {
        let native = Self::native();
        let fits =
            |stated: &Option<String>, own| stated.as_deref().is_none_or(str::is_empty) || *stated == own;
        fits(&self.os, native.os) && fits(&self.architecture, native.architecture)
    }

    /// BuildKit lists attestations as images for `unknown/unknown`.
    pub(crate) fn is_attestation(&self) -> bool {
        self.os.as_deref() == Some("unknown")
    }

    /// The level of the instruction set, such as `v3`. The lowest sorts first.
    pub(crate) fn variant(&self) -> &str {
        self.variant.as_deref().unwrap_or_default()
    }
}

impl fmt::Display for Platform {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [&self.os, &self.architecture, &self.variant].into_iter().flatten();
        f.write_str(&Vec::from_iter(parts.map(String::as_str)).join("/"))
    }
}

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Execution {
    entrypoint: Option<Vec<String>>,
    cmd: Option<Vec<String>>,
    env: Option<Vec<String>>,
    working_dir: Option<String>,
    user: Option<String>,
    volumes: Option<BTreeMap<String, Unused>>,
    exposed_ports: Option<BTreeMap<String, Unused>>,
    stop_signal: Option<String>,
    healthcheck: Option<Health>,
    shell: Option<Vec<String>>,
}

/// The value in a map that stands for a set.
#[derive(Serialize, Deserialize)]
#[serde(from = "IgnoredAny")]
struct Unused;

impl From<IgnoredAny> for Unused {
    fn from(_: IgnoredAny) -> Self {
        Self
    }
}

/// Times are in nanoseconds. Zero means the default.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Health {
    test: Option<Vec<String>>,
    interval: Option<u64>,
    timeout: Option<u64>,
    start_period: Option<u64>,
    retries: Option<u32>,
}

impl From<Execution> for Config {
    fn from(stored: Execution) -> Self {
        let stated = |text: Option<String>| text.filter(|text| !text.is_empty());
        let variable = |text: &String| text.split_once('=').map(|(name, value)| (name.into(), value.into()));
        let volumes = stored.volumes.unwrap_or_default();
        let ports = stored.exposed_ports.unwrap_or_default();

        Self {
            entrypoint: stored.entrypoint.unwrap_or_default(),
            command: stored.cmd.unwrap_or_default(),
            environment: stored.env.iter().flatten().filter_map(variable).collect(),
            working_dir: stated(stored.working_dir).as_deref().map(absolute),
            user: stated(stored.user),
            volumes: lists::distinct(volumes.keys().map(|path| absolute(path)).filter(|path| path != "/")),
            exposed_ports: lists::distinct(ports.keys().filter_map(|port| tcp_port(port))),
            stop_signal: stated(stored.stop_signal),
            health: stored.healthcheck.map(HealthSettings::from).unwrap_or_default(),
            shell: stored.shell.unwrap_or_default(),
        }
    }
}

fn absolute(path: &str) -> PathBuf {
    Path::new("/").join(paths::clean(path.as_bytes()))
}

fn tcp_port(text: &str) -> Option<u16> {
    text.strip_suffix("/tcp").unwrap_or(text).parse().ok()
}

impl From<Health> for HealthSettings {
    fn from(stored: Health) -> Self {
        let time = |time_ns: Option<u64>| time_ns.filter(|time_ns| *time_ns > 0).map(Duration::from_nanos);
        Self {
            test: stored.test.unwrap_or_default(),
            interval: time(stored.interval),
            timeout: time(stored.timeout),
            start_period: time(stored.start_period),
            retries: stored.retries.filter(|retries| *retries > 0),
        }
    }
}
