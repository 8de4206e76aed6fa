//! The health check of a container. Its service and its image each state some of it, and Docker merges the two field by field
//! (`merge` in moby's `daemon/commit.go`).

use std::time::Duration;

use crate::Config;

/// Docker's defaults.
const INTERVAL: Duration = Duration::from_secs(30);
const TIMEOUT: Duration = Duration::from_secs(30);
const RETRIES: u32 = 3;
const SHELL: [&str; 2] = ["/bin/sh", "-c"];
/// Longer times are cut to this, so that they can be added to any instant.
pub(crate) const TIME_LIMIT: Duration = Duration::from_secs(24 * 60 * 60);

/// What one of them states.
#[derive(Clone, Default, PartialEq, Eq, derive_more::Debug)]
pub struct HealthSettings {
    /// `CMD`, `CMD-SHELL` or `NONE`, and the arguments, which can have secrets.
    #[debug(skip)]
    pub test: Vec<String>,
    pub interval: Option<Duration>,
    pub timeout: Option<Duration>,
    pub start_period: Option<Duration>,
    pub retries: Option<u32>,
}

/// A command that succeeds inside a container when that is ready.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HealthCheck {
    /// The program and its arguments.
    pub command: Vec<String>,
    /// The time limit of one execution.
    pub timeout: Duration,
    /// How long after the start an engine would call the container unhealthy, at the latest.
    pub patience: Duration,
}

impl HealthSettings {
    /// The check of a service with these settings, in this image.
    pub fn check(&self, image: &Config) -> Option<HealthCheck> {
        let inherited = &image.health;
        let (kind, words) = self.test.split_first().or(inherited.test.split_first())?;
        let command = match kind.as_str() {
            "CMD" if !words.is_empty() => words.to_vec(),
            "CMD-SHELL" if image.shell.is_empty() => [&SHELL.map(str::to_owned), words].concat(),
            "CMD-SHELL" => [&image.shell, words].concat(),
            _ => return None,
        };

        let interval = self.interval.or(inherited.interval).unwrap_or(INTERVAL);
        let timeout = self.timeout.or(inherited.timeout).unwrap_or(TIMEOUT);
        let start_period = self.start_period.or(inherited.start_period).unwrap_or_default();
        let retries = self.retries.or(inherited.retries).unwrap_or(RETRIES);

        let patience = (interval + timeout).saturating_mul(retries).saturating_add(start_period);
        Some(HealthCheck { command, timeout, patience: patience.min(TIME_LIMIT) })
    }

    /// The same as far as it does not depend on the image.
    pub fn own_check(&self) -> Option<HealthCheck> {
        self.check(&Config::default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_and_image_are_merged_field_by_field() {
        let seconds = |seconds| Some(Duration::from_secs(seconds));
        let with_test = |test: &[&str]| HealthSettings {
            test: test.iter().map(ToString::to_string).collect(),
            ..HealthSettings::default()
        };
        let health =
            HealthSettings { interval: seconds(2), timeout: seconds(1), ..with_test(&["CMD", "probe"]) };
        let image = Config { health, shell: vec!["ash".into()], ..Config::default() };
        let merged = |service: HealthSettings| {
            service.check(&image).map(|check| (check.command.join(" "), check.patience.as_secs()))
        };

        assert_eq!(
            merged(HealthSettings { start_period: seconds(300), ..with_test(&[]) }),
            Some(("probe".into(), 309))
        );
        assert_eq!(merged(with_test(&["CMD-SHELL", "true"])), Some(("ash true".into(), 9)));
        assert_eq!(merged(with_test(&["NONE"])), None);
    }
}
