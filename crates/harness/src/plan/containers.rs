//! What a plan with images needs of the machine, and what a run records about them.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use anyhow::{Context, ensure};
use machine::doctor::{self, Root};
use machine::shortage;
use targets::{Container, Target};

use super::machine::Mechanism;
use super::{Net, Plan, guardian};
use crate::exit::{self, usage};
use crate::files;

const ALTERNATIVE: &str = "Allow them as `shakedown doctor` explains, or use your image as that of the CI job, and start the \
                           server with a plain `command`";

/// The containers of all nodes and jobs of a target, with their usual numbers.
pub(crate) fn of_target(target: &dyn Target) -> Vec<Arc<Container>> {
    let nodes = target.nodes(None).unwrap_or_default().into_iter().chain(target.jobs());
    nodes.filter_map(|node| node.container().cloned()).collect()
}

/// The id of each image, by its name.
pub fn image_ids(target: &dyn Target) -> BTreeMap<String, String> {
    of_target(target).iter().map(|container| (container.name.clone(), container.image.id.clone())).collect()
}

/// Refuses images where they cannot run. Returns how they get their root directory, if the plan has any.
pub fn check(plan: &Plan) -> anyhow::Result<Option<Root>> {
    let containers = of_target(&*plan.target);
    let Some(first) = containers.first() else { return Ok(None) };

    let lacking = |cause: &str| {
        let message = format!(
            "cannot run the image {}: images need namespaces, and {cause}. {ALTERNATIVE}",
            first.name
        );
        exit::with(exit::INFRASTRUCTURE, message)
    };
    let root = root()?.map_err(|reason| lacking(&format!("this machine does not allow them ({reason})")))?;

    // They listen on all addresses, and find each other by names.
    if containers.iter().any(|container| !container.is_adopted) && plan.net() != Net::Switch {
        ensure!(Mechanism::Switch.works()?, lacking(Mechanism::Switch.cause()));
        return Err(usage("--net links: nodes from images need the switch"));
    }
    Ok(Some(root))
}

/// The folder in which runs keep the layers of their containers. It is beside the cache of images, and so on a real disk.
pub(crate) fn layers_folder() -> anyhow::Result<PathBuf> {
    let folder = targets::system::packages().join("containers");
    files::create_folder(&folder)
        .context("images need a folder on a disk; set XDG_DATA_HOME to one that you can write")?;
    Ok(folder)
}

/// It is tested once.
fn root() -> anyhow::Result<Result<Root, String>> {
    static KNOWN: OnceLock<Result<Root, String>> = OnceLock::new();
    if let Some(known) = KNOWN.get() {
        return Ok(known.clone());
    }

    let folder = layers_folder()?;
    let runtime = tokio::runtime::Runtime::new().context("cannot start the runtime")?;
    let tested = runtime.block_on(shortage::watch(doctor::containers(guardian()?, &folder)))?;
    Ok(KNOWN.get_or_init(|| tested).clone())
}
