//! The descriptions and scenarios that exist only to show a bug. They are in the binary as the shipped systems are, but no other command knows them.

use anyhow::Context;
use targets::shipped::Shipped;

macro_rules! folder {
    ($name:literal: $($file:literal),+) => {
        Shipped { name: $name, files: &[$(($file, include_bytes!(concat!($name, "/", $file)))),+] }
    };
}

static ALL: [Shipped; 6] = [
    folder!("elasticsearch": "1.yml", "7.yml", "elasticsearch.toml", "pom.xml", "start.sh"),
    folder!("etcd-20653": "defragment.scenario"),
    folder!("etcd-locks": "client.py", "etcd-locks.toml", "shakedown_client.py"),
    folder!("hazelcast-3": "Client.java", "hazelcast-3.toml", "hazelcast.xml", "pom.xml"),
    folder!("jetcd": "Client.java", "jetcd.toml", "pom.xml"),
    folder!("kafka-lists": "client.py", "connection.py", "kafka-lists.toml", "lists.py", "shakedown_client.py", "transactions.py"),
];

/// A word in which `{NAME}` is replaced by the path of that folder. The folder is written to the cache for this.
pub(super) fn with_path(word: &str) -> anyhow::Result<String> {
    let placeholder = |folder: &Shipped| format!("{{{}}}", folder.name);
    let Some(folder) = ALL.iter().find(|folder| word.contains(&placeholder(folder))) else {
        return Ok(word.to_owned());
    };

    let mut path = folder.unpacked().with_context(|| format!("cannot write the files of {}", folder.name))?;
    path.pop();
    Ok(word.replace(&placeholder(folder), &path.display().to_string()))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs;

    use super::*;

    #[test]
    fn each_has_all_files_of_its_folder() {
        for Shipped { name, files } in &ALL {
            let folder =
                fs::read_dir(format!("{}/src/reproduce/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap();
            let paths = folder.map(|entry| entry.unwrap().path()).filter(|path| path.is_file());
            let found =
                BTreeSet::from_iter(paths.map(|path| path.file_name().unwrap().display().to_string()));

            assert_eq!(found, files.iter().map(|(file, _)| (*file).to_owned()).collect());
        }
    }
}
