//! `shakedown new --from compose.yaml`: the short description that refers to a Compose file. It needs no images.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use harness::exit::usage;
use harness::plan::Named;
use harness::print;
use images::compose::{Project, override_of};
use targets::Target;
use targets::system::{check_name, role_name_like};

use super::{Draft, Schema};

/// The name of a system whose project has none that a system can have.
const FALLBACK_NAME: &str = "stack";

/// The description, and its path.
pub(super) fn draft(file: &Path, name: Option<&str>) -> anyhow::Result<(Draft, String)> {
    let files = Vec::from_iter([file.to_owned()].into_iter().chain(override_of(file)));
    let project =
        Project::read(&files).map_err(|reason| usage(format!("--from {}: {reason}", file.display())))?;
    let name = name.map_or_else(|| system_name(project.name()), str::to_owned);
    check_name(&name).map_err(usage)?;

    let path = format!("{name}/{name}.toml");
    let mut draft = Draft::default();
    let text = description(&name, &files, &project.images());
    draft.add_with_schema(&path, &text, Schema::DESCRIPTION);
    draft.steps = vec![
        "make sure that Docker or Podman has the images; shakedown does not pull or build them".to_owned(),
        format!("{path}: add a client or a workload, unless the images have a template of test commands"),
        format!("shakedown run {path}: tests your system under faults"),
    ];
    Ok((draft, path))
}

/// Prints the notes of the written description.
///
/// # Errors
/// The keys that are refused. The description stays, so that it can leave their services out.
pub(super) fn check(description: &str) -> anyhow::Result<()> {
    let target: Named<dyn Target> = description.parse().map_err(usage)?;
    target.configuration().notes().iter().for_each(|note| print::line("note:", note));
    Ok(())
}

fn system_name(project: &str) -> String {
    let name = project.replace('_', "-");
    let candidates = [name.clone(), format!("{name}-{FALLBACK_NAME}")];
    candidates.into_iter().find(|name| check_name(name).is_ok()).unwrap_or_else(|| FALLBACK_NAME.to_owned())
}

/// `images` has the image of each service.
fn description(name: &str, files: &[PathBuf], images: &BTreeMap<&str, String>) -> String {
    // A string of JSON is also one of TOML.
    let quoted = |text: &str| serde_json::Value::from(text).to_string();
    let from_folder =
        |file| quoted(&Path::new("..").join(file).components().collect::<PathBuf>().to_string_lossy());
    let files = match files {
        [file] => from_folder(file),
        _ => format!("[{}]", Vec::from_iter(files.iter().map(from_folder)).join(", ")),
    };

    let mut text = format!("name    = {}\ncompose = {files}\n", quoted(name));
    let groups = groups(images);
    if !groups.is_empty() {
        text += "\n# Replicas are one role, so that faults know their majority.\n";
    }
    for (role, services) in groups {
        let services: Vec<String> = services.into_iter().map(quoted).collect();
        text += &format!("role.{role}.services = [{}]\n", services.join(", "));
    }
    text
}

/// The services that have the same image and differ in the number at the end of their names, by a name for their role.
fn groups<'a>(images: &BTreeMap<&'a str, String>) -> Vec<(String, Vec<&'a str>)> {
    let mut numbered: BTreeMap<(&str, &str), Vec<&str>> = BTreeMap::new();
    for (service, image) in images {
        let stem = service.trim_end_matches(|c: char| c.is_ascii_digit());
        if stem.len() < service.len() {
            numbered.entry((stem.trim_end_matches(['-', '_', '.']), image)).or_default().push(service);
        }
    }
    numbered.retain(|_, services| services.len() > 1);

    let is_alone = |service: &&&str| !numbered.values().flatten().any(|grouped| grouped == *service);
    let mut taken: Vec<String> = images.keys().filter(is_alone).map(ToString::to_string).collect();

    let mut groups = Vec::new();
    for ((stem, _), mut services) in numbered {
        services.sort_by_key(|service| (service.len(), *service));

        // Nodes count from 1. The node of the service `pd0` must not have the name of the service `pd1`.
        let misleads = |(service, number): (&&str, usize)| {
            let node = format!("{stem}{number}");
            node != *service && images.contains_key(node.as_str())
        };
        let wanted =
            if services.iter().zip(1..).any(misleads) { format!("{stem}-node") } else { stem.to_owned() };

        let role = role_name_like(&wanted, &taken);
        taken.push(role.clone());
        groups.push((role, services));
    }
    groups
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    #[test]
    fn numbered_services_of_one_image_become_one_role() {
        let services =
            "pd0=pd pd1=pd kafka-10=kafka kafka-9=kafka node1=a node2=a db=x db1=pg db2=pg s3=s3 s4=s4";
        let images = services.split(' ').filter_map(|entry| entry.split_once('='));
        let images = images.map(|(service, image)| (service, image.to_owned())).collect();

        expect![[r#"
            name    = "shop"
            compose = "../compose.yaml"

            # Replicas are one role, so that faults know their majority.
            role.db-svc.services = ["db1", "db2"]
            role.kafka.services = ["kafka-9", "kafka-10"]
            role.node-svc.services = ["node1", "node2"]
            role.pd-node.services = ["pd0", "pd1"]
        "#]]
        .assert_eq(&description("shop", &["./compose.yaml".into()], &images));
    }

    #[test]
    fn override_is_listed_after_its_file() {
        let text =
            description("shop", &["compose.yaml".into(), "compose.override.yaml".into()], &BTreeMap::new());
        assert!(text.contains(r#"compose = ["../compose.yaml", "../compose.override.yaml"]"#), "{text}");
    }

    #[test]
    fn system_is_named_after_its_project_where_that_is_possible() {
        assert_eq!(["my_shop", "etcd", ""].map(system_name), ["my-shop", "etcd-stack", "stack"]);
    }
}
