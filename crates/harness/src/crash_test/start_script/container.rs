//! The lines of `start.sh` that run a node in a copy of its image, with bubblewrap.

use history::NodeId;
use images::MountSource;
use internal::shell::{quoted, quoted_path};
use machine::guardian;
use targets::Container;

use super::{REQUIRED_VARIABLE, Words};
use crate::cluster::restarts::NodeStart;

pub(super) fn lines(node: &NodeId, start: &NodeStart, container: &Container, words: &Words) -> Vec<String> {
    let own = format!("{}/nodes/{node}", guardian::Container::RUN);
    let directory = match &container.directory {
        Some(directory) => quoted_path(directory),
        None => format!("{own}{}", if start.options.starts_in_data { "/data" } else { "" }),
    };
    let hostname = quoted(&start.hostname);

    let root = format!("root-{node}");
    let mut lines = vec![
        format!("copy_image {} {root}", quoted_path(&container.image.root)),
        format!("printf %s {} > {root}.hosts", words.of(&start.hosts)),
        format!("read_only=$(read_only {})", guardian::Container::READ_ONLY_PATHS.join(" ")),
        format!("masked=$(masked {})", guardian::Container::MASKED_PATHS.join(" ")),
    ];
    let mut mounts = vec![format!("--bind nodes/{node} {own} --bind {root}.hosts /etc/hosts")];
    mounts.push(format!("--bind {0} {1}/{0}", crate::files::STATE_FOLDER, guardian::Container::RUN));

    // bubblewrap would follow an absolute link of the image out of it.
    let inner = |path: &std::path::Path| {
        quoted_path(&container.image.canonical(path).unwrap_or_else(|| path.to_owned()))
    };
    for (target, name) in container.volumes() {
        mounts.push(format!("--bind {} {}", quoted(&format!("nodes/{node}/data/{name}")), inner(target)));
    }
    for mount in &container.mounts {
        match &mount.source {
            MountSource::Volume => {}
            MountSource::OfNode { node, path } => {
                mounts.push(format!(
                    "--bind nodes/{node}/data/{} {}",
                    quoted_path(path),
                    inner(&mount.target)
                ));
            }
            MountSource::Copy { path } => {
                mounts.push(format!(
                    "--ro-bind {} {}",
                    words.of(&path.to_string_lossy()),
                    inner(&mount.target)
                ));
            }
            MountSource::Shared(_) | MountSource::Memory => {
                mounts.push(format!("--tmpfs {}", inner(&mount.target)))
            }
        }
    }
    for (number, (target, text)) in start.files.iter().filter(|(path, _)| path.is_absolute()).enumerate() {
        lines.push(format!("printf %s {} > {root}.{number} && chmod 755 {root}.{number}", words.of(text)));
        mounts.push(format!("--bind {root}.{number} {}", inner(target)));
    }

    let arguments = container.entrypoint.iter().chain(&start.arguments).map(|argument| words.of(argument));
    let images::Account { uid, gid, .. } = container.account;
    lines.extend([
        format!("exec env -i {} \"$bwrap\" \\", variables(start, container, words).join(" ")),
        format!("  --unshare-user --unshare-pid --unshare-uts --die-with-parent --cap-drop CAP_SYS_ADMIN --uid {uid} --gid {gid} --hostname {hostname} \\"),
        format!("  --bind {root} / --dev /dev --proc /proc --ro-bind /sys /sys $read_only $masked {} --chdir {directory} \\", mounts.join(" ")),
        format!("  {} ;;", Vec::from_iter(arguments).join(" ")),
    ]);
    lines
}

/// A value from a Compose file is not stored, so the user has to set it.
fn variables(start: &NodeStart, container: &Container, words: &Words) -> Vec<String> {
    let of_container = container.environment.iter().map(|(name, value)| {
        let is_plain_name = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let is_of_image = container.image.config.environment.contains(&(name.clone(), value.clone()));

        if is_of_image || ["PATH", "HOME"].contains(&name.as_str()) {
            quoted(&format!("{name}={value}"))
        } else if is_plain_name {
            format!(r#"{name}="${{{name}{REQUIRED_VARIABLE}"#)
        } else {
            format!(r#"{0}="$(printenv {0})""#, quoted(name))
        }
    });
    let of_node = start.environment.iter().map(|(name, value)| words.of(&format!("{name}={value}")));
    of_container.chain(of_node).collect()
}
