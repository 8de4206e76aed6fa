//! Which values in the `environment` of a service are removed from the files of a run.
//!
//! shakedown stores none of the values, but servers print them. Removing all would leave no address and no `true` in a log, so
//! a value counts as a secret by the name of its variable, or if it looks like a key.

use reqwest::Url;

use crate::system::System;

const SECRET_WORDS: [&str; 9] =
    ["AUTH", "CREDENTIAL", "KEY", "PASS", "PRIVATE", "PWD", "SALT", "SECRET", "TOKEN"];
/// The values of settings such as `AUTH_ENABLED`.
const PLAIN_VALUES: [&str; 6] = ["disabled", "enabled", "false", "none", "true", "trust"];
/// A shorter word of letters and digits is more likely a name.
const LEAST_KEY_CHARS: usize = 10;

impl System {
    pub(super) fn add_secrets_of_services(&mut self) {
        let services =
            Vec::from_iter(self.each_role().flat_map(|role| role.description.role.services.clone()));
        let names = services.iter().flat_map(|service| service.host_names.iter().chain([&service.image]));
        let names = Vec::from_iter(names.map(String::as_str));

        for service in &services {
            let variables =
                service.environment.iter().filter(|(name, _)| !self.description.public_env.contains(name));
            for (name, value) in variables {
                let key = format!("{name} of {}", service.name);
                self.secrets.0.extend(secret_in(name, value, &names).map(|secret| (key, secret)));
            }
        }
    }
}

/// `names` are those of hosts and images, which a run shows in any case.
fn secret_in(variable: &str, value: &str, names: &[&str]) -> Option<String> {
    let password = Url::parse(value).ok().and_then(|url| url.password().map(str::to_owned));
    let has_secret_name = SECRET_WORDS.iter().any(|word| variable.to_uppercase().contains(word));

    let looks_like_key = value.len() >= LEAST_KEY_CHARS
        && value.contains(|c: char| c.is_ascii_digit())
        && value.contains(|c: char| c.is_ascii_alphabetic())
        && !value.contains([' ', ':', ',']);

    let secret = password.or_else(|| (has_secret_name || looks_like_key).then(|| value.to_owned()))?;
    let is_public = secret.starts_with('/')
        || PLAIN_VALUES.contains(&secret.to_lowercase().as_str())
        || names.iter().any(|name| name.contains(&secret));
    (!is_public).then_some(secret)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_and_keys_are_secrets_and_addresses_are_not() {
        for (variable, value, secret) in [
            ("POSTGRES_PASSWORD", "hunter", Some("hunter")),
            ("POSTGRES_PASSWORD", "postgres", None),
            ("DATABASE_URL", "postgres://app:hunter@db:5432/shop", Some("hunter")),
            ("LICENCE", "a81f-77c0-d2e4", Some("a81f-77c0-d2e4")),
            ("ETCD_PEERS", "http://etcd0:2380", None),
            ("AUTH_ENABLED", "False", None),
            ("KEY_FILE", "/run/secrets/key1", None),
            ("MODE", "cluster", None),
        ] {
            assert_eq!(
                secret_in(variable, value, &["db", "postgres:17"]).as_deref(),
                secret,
                "{variable}={value}"
            );
        }
    }
}
