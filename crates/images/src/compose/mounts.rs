//! The keys `volumes`, `tmpfs`, `configs` and `secrets`, and which folders several containers share.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use serde::Deserialize;

use super::Project;
use super::keys::{Keys, MALFORMED};
use super::remarks::Remarks;
use crate::{Mount, MountSource, Service};

/// The keys that mount single files, and the folders in which their targets begin.
const FILE_KEYS: [(&str, &str); 2] = [("configs", "/"), ("secrets", "/run/secrets")];

/// An entry of `volumes`. Its other keys are options of the engine, such as labels for SELinux.
#[derive(Deserialize)]
struct Volume {
    #[serde(rename = "type")]
    kind: String,
    source: Option<String>,
    target: PathBuf,
    #[serde(default)]
    read_only: bool,
    #[serde(default)]
    volume: VolumeOptions,
}

#[derive(Default, Deserialize)]
struct VolumeOptions {
    subpath: Option<PathBuf>,
}

/// An entry of `configs` or `secrets`.
#[derive(Deserialize)]
struct File {
    source: String,
    target: Option<String>,
}

/// The mounts of a service, and the files of its `secrets`. Each named volume is shared, as `NAME` or `NAME/SUBPATH`, until
/// [`find_shared`].
pub(super) fn read(project: &Project, keys: &mut Keys<'_>) -> (Vec<Mount>, Vec<PathBuf>) {
    let mut found = Vec::new();
    for volume in keys.take_all::<Vec<Volume>>("volumes") {
        found.push(("volumes", source_of(project, &volume, keys.remarks), volume.target, volume.read_only));
    }

    for entry in keys.take_all::<Vec<String>>("tmpfs") {
        let target = entry.split_once(':').map_or(&*entry, |(target, _options)| target);
        found.push(("tmpfs", Ok(MountSource::Memory), target.into(), false));
    }

    let mut secret_files = Vec::new();
    for (key, folder) in FILE_KEYS {
        for File { source, target } in keys.take_all::<Vec<File>>(key) {
            let path =
                project.definition(key, &source)["file"].as_str().map(|path| project.folder.join(path));
            secret_files.extend(path.clone().filter(|_| key == "secrets"));

            let copy = path.map(|path| MountSource::Copy { path });
            let copy = copy.ok_or("is supported only with `file`");
            found.push((key, copy, Path::new(folder).join(target.unwrap_or(source)), true));
        }
    }

    let mut mounts = Vec::new();
    for (key, source, target, is_read_only) in found {
        match (source, below_root(&target)) {
            (Ok(source), Some(inner)) => {
                mounts.push(Mount { target: Path::new("/").join(inner), source, is_read_only })
            }
            (Err(reason), _) => keys.refuse(key, reason),
            (_, None) => {
                keys.refuse(key, "has a target that is not an absolute path below `/`, without `..`")
            }
        }
    }
    (mounts, secret_files)
}

fn below_root(target: &Path) -> Option<PathBuf> {
    descending(target.strip_prefix("/").ok()?)
}

/// A relative path in its shortest form, if it leads only down.
fn descending(path: &Path) -> Option<PathBuf> {
    let parts: Vec<Component<'_>> = path.components().filter(|part| *part != Component::CurDir).collect();
    let descends = parts.iter().all(|part| matches!(part, Component::Normal(_)));
    (descends && !parts.is_empty()).then(|| parts.iter().collect())
}

fn source_of(project: &Project, volume: &Volume, remarks: &mut Remarks) -> Result<MountSource, &'static str> {
    let copy = |path: &Path| MountSource::Copy { path: project.folder.join(path) };
    let name = match (volume.kind.as_str(), volume.source.as_deref()) {
        ("tmpfs", _) => return Ok(MountSource::Memory),
        ("bind", Some(path)) => return Ok(copy(path.as_ref())),
        ("volume", None | Some("")) => return Ok(MountSource::Volume),
        ("volume", Some(name)) => name,
        _ => return Err("has a type other than bind, volume and tmpfs"),
    };

    let definition = project.definition("volumes", name);
    let options = &definition["driver_opts"];
    let subpath = volume.volume.subpath.clone().unwrap_or_default();

    // The usual way to give a named volume a place on the machine.
    let is_bound = options["o"].as_str().is_some_and(|flags| flags.split(',').any(|flag| flag == "bind"));
    if let Some(device) = options["device"].as_str().filter(|_| is_bound) {
        return Ok(copy(&Path::new(device).join(subpath)));
    }

    if !options.is_null() {
        remarks.ignore("volumes.driver_opts");
    }
    if definition["external"] == true {
        remarks.note("external volumes are new in each run, like the others".to_owned());
    }
    let path = descending(&Path::new(name).join(subpath)).ok_or(MALFORMED)?;
    Ok(MountSource::Shared(path.to_string_lossy().into_owned()))
}

/// Gives each volume that is mounted only once to its container, where disk faults reach it.
pub(super) fn find_shared(services: &mut [Service], remarks: &mut Remarks) {
    let is_written_copy =
        |mount: &Mount| matches!(mount.source, MountSource::Copy { .. }) && !mount.is_read_only;
    if services.iter().flat_map(|service| &service.mounts).any(is_written_copy) {
        remarks.note("bind mounts are copies, and their sources are never written".to_owned());
    }

    let mut uses: BTreeMap<String, usize> = BTreeMap::new();
    for mount in services.iter().flat_map(|service| &service.mounts) {
        if let MountSource::Shared(name) = &mount.source {
            *uses.entry(name.clone()).or_default() += 1;
        }
    }

    for service in services {
        for mount in &mut service.mounts {
            let MountSource::Shared(name) = &mount.source else { continue };
            if Path::new(name).ancestors().skip(1).any(|outer| uses.contains_key(&*outer.to_string_lossy())) {
                remarks.refuse(
                    &service.name,
                    "volumes.subpath",
                    "is inside another mount of the same volume",
                );
            }

            mount.source = match uses[name] {
                1 => MountSource::Volume,
                // The name is that of one folder, and no name of a volume has a `+`.
                _ => MountSource::Shared(name.replace('/', "+")),
            };
        }
    }
}
