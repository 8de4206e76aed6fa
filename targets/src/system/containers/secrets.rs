//! Which values of a Compose file are removed from the files of a run.
//!
//! shakedown stores none of the values, but servers print them. Removing all would leave no address and no `true` in a log, so
//! a value of `environment` counts as a secret by the name of its variable, or if it looks like a key. So do the [`passwords`]
//! inside values and commands, and the lines of the files of `secrets`.
//!
//! No image is needed for this, because `report` and `logs` load none.

use std::path::Path;

use images::Service;
use internal::files::{TEXT_LIMIT_MIB, read_text};
use internal::lists::distinct;
use internal::text::LEAST_SECRET_CHARS;

use crate::passwords;
use crate::system::System;
use crate::template::variable;

/// The most of a file of `secrets` that is not a certificate. Each line slows down the search of all logs.
const FILE_LIMIT_KIB: usize = 32;

impl System {
    /// Adds the secrets of all services, and the passwords and parts of the values of `{env.NAME}`. `text` is the description.
    pub(in crate::system) fn add_found_secrets(&mut self, text: &str) {
        let services =
            Vec::from_iter(self.each_role().flat_map(|role| role.description.role.services.clone()));
        let public = &self.description.public_env;
        let mut found = Vec::from_iter(services.iter().flat_map(|service| in_service(service, public)));

        let is_private = |name: &str| variable(name).is_some_and(|name| public.iter().all(|one| one != name));
        let named = self.secrets.0.iter().filter(|(name, _)| is_private(name));
        let named = Vec::from_iter(named.map(|(_, value)| value));
        found.extend(named.iter().flat_map(|value| passwords::in_text(value)));

        // The files of the run show the description and its folder in any case.
        let folder = self.here.to_string_lossy();
        let parts = named.into_iter().chain(&found).flat_map(|value| passwords::parts(value));
        let parts = Vec::from_iter(parts.filter(|part| !text.contains(part) && !folder.contains(part)));
        found.extend(parts);

        for file in distinct(services.iter().flat_map(|service| &service.secret_files)) {
            // A line such as `port = 5432` must stay in the copy of the description.
            let is_described = |line: &String| line.contains(' ') && text.contains(line);
            match in_file(file) {
                Some(secrets) => found.extend(secrets.into_iter().filter(|line| !is_described(line))),
                None => self.description.role.notes.push(format!(
                    "the secret {} is not a text of at most {FILE_LIMIT_KIB} KiB, so it is not removed from logs",
                    file.display()
                )),
            }
        }

        // A run shows the names of hosts and images in any case.
        let names = services.iter().flat_map(|service| service.host_names.iter().chain([&service.image]));
        found.retain(|secret| {
            !passwords::is_switch(secret) && !names.clone().any(|name| name.contains(secret))
        });

        let numbered = distinct(found).into_iter().enumerate();
        self.secrets.0.extend(numbered.map(|(number, secret)| (format!("found secret {number}"), secret)));
    }
}

/// `public` names the variables that have no secrets.
fn in_service(service: &Service, public: &[String]) -> Vec<String> {
    let mut found = Vec::new();
    let of_hooks = service.post_start.iter().flat_map(|hook| &hook.environment);
    for (name, value) in service.environment.iter().chain(of_hooks).filter(|(name, _)| !public.contains(name))
    {
        found.extend(is_secret(name, value).then(|| value.clone()));
        found.extend(passwords::in_text(value));
    }

    // An option may be the last word of the entrypoint, and its value the first of the command.
    let start =
        Vec::from_iter([&service.entrypoint, &service.command].into_iter().flatten().flatten().cloned());
    found.extend(passwords::in_command(&start));
    found.extend(service.post_start.iter().flat_map(|hook| passwords::in_command(&hook.command)));
    found.extend(service.health.own_check().iter().flat_map(|check| passwords::in_command(&check.command)));
    found
}

/// Whether the whole value of a variable is a secret.
fn is_secret(variable: &str, value: &str) -> bool {
    (passwords::is_secret_name(variable) || passwords::looks_like_key(value)) && !value.starts_with('/')
}

/// The lines of a file without the space around them, and the passwords in them. `None` if they cannot be searched for.
fn in_file(path: &Path) -> Option<Vec<String>> {
    // A pipe would block, and a missing file has nothing to hide.
    if !path.is_file() {
        return (!path.exists()).then(Vec::new);
    }

    let text = without_certificates(&read_text(path, TEXT_LIMIT_MIB).ok()?);
    if text.len() > FILE_LIMIT_KIB << 10 {
        return None;
    }

    let lines = text.lines().map(str::trim).filter(|line| line.chars().count() >= LEAST_SECRET_CHARS);
    Some(lines.map(str::to_owned).chain(passwords::in_text(&text)).collect())
}

/// Certificates are public, and a bundle has thousands of lines.
fn without_certificates(text: &str) -> String {
    let mut blocks = text.split("-----BEGIN CERTIFICATE-----");
    let first = blocks.next();
    let others =
        blocks.map(|block| block.split_once("-----END CERTIFICATE-----").map_or(block, |(_, rest)| rest));
    Vec::from_iter(first.into_iter().chain(others)).join("\n")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::Configuration;

    /// A system with one service, whose image does not exist. It has each of the files as a secret.
    fn system(mut service: Value, files: &[&[u8]]) -> System {
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, bytes: &[u8]| std::fs::write(dir.path().join(name), bytes).unwrap();

        let mut project = json!({ "name": "shop" });
        let mut sources = Vec::new();
        for (number, bytes) in files.iter().enumerate() {
            let name = format!("file{number}");
            write(&name, bytes);
            project["secrets"][&name] = json!({ "file": name });
            sources.push(json!({ "source": name }));
        }

        service["secrets"] = sources.into();
        service["image"] = "postgres:17".into();
        service["ports"] = json!([{ "target": 6379 }]);
        project["services"]["db"] = service;
        write("compose.json", project.to_string().as_bytes());

        let description = "name = 'shop'\ncompose = 'compose.json'\npublic_env = ['PUBLIC_DSN']\n\
                           client.redis = { read = 'GET {key}', write = 'SET {key} {value}' }";
        write("shop.toml", description.as_bytes());
        System::read(&dir.path().join("shop.toml"), None).unwrap()
    }

    fn secrets(system: &System) -> Vec<&str> {
        distinct(system.secrets())
    }

    #[test]
    fn passwords_and_keys_are_secrets_and_addresses_are_not() {
        for (variable, value, secret) in [
            ("POSTGRES_PASSWORD", "hunter", Some("hunter")),
            ("POSTGRES_PASSWORD", "postgres", None),
            ("DATABASE_URL", "postgres://app:hunter@db:5432/shop", Some("hunter")),
            ("DSN", "host=db password=hunter", Some("hunter")),
            ("DSN", "host=db password=postgres", None),
            ("DSN", "host=db password=2", None),
            ("PUBLIC_DSN", "host=db password=hunter", None),
            ("LICENCE", "a81f-77c0-d2e4", Some("a81f-77c0-d2e4")),
            ("ETCD_PEERS", "http://etcd0:2380", None),
            ("AUTH_ENABLED", "False", None),
            ("KEY_FILE", "/run/secrets/key1", None),
            ("MODE", "cluster", None),
        ] {
            let system = system(json!({ "environment": { variable: value } }), &[]);
            assert_eq!(secrets(&system), Vec::from_iter(secret), "{variable}={value}");
        }
    }

    #[test]
    fn commands_and_health_checks_have_secrets() {
        let service = json!({
            "entrypoint": ["redis-server", "--masterauth", "first one", "--requirepass"],
            "command": ["second"],
            "healthcheck": { "test": ["CMD-SHELL", "redis-cli -a third ping"] },
        });
        assert_eq!(secrets(&system(service, &[])), ["first one", "second", "third"]);
    }

    #[test]
    fn lines_of_secret_files_are_secrets_and_certificates_are_not() {
        let bundle =
            "-----BEGIN CERTIFICATE-----\npublic\n-----END CERTIFICATE-----\n".repeat(1000) + "private";
        let files: [&[u8]; 4] = [
            b"/token \r\n",
            b"{\n  \"password\": \"hunter\"\n}\n",
            b"postgres\nname = 'shop'\n",
            bundle.as_bytes(),
        ];

        let system = system(json!({}), &files);
        assert_eq!(secrets(&system), ["\"password\": \"hunter\"", "/token", "hunter", "private"]);
        assert!(!system.description.role.notes.concat().contains("not removed"));
    }

    #[test]
    fn secret_file_that_cannot_be_searched_for_gets_a_note() {
        let system = system(json!({}), &[b"\xfe\xed\xfe\xed", &[b'a'; (FILE_LIMIT_KIB << 10) + 1]]);

        let notes =
            system.description.role.notes.iter().filter(|note| note.contains("not removed from logs"));
        assert_eq!(notes.count(), 2);
    }
}
