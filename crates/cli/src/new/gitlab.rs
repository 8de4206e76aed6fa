//! Fits the GitLab jobs into a project that has a configuration already.
//!
//! GitLab rejects the whole configuration if a job names a stage that `stages` lacks. And as soon as one job runs in merge request
//! pipelines, only these count for "Pipelines must succeed", even if the project's own tests are not in them.

use yaml_rust2::{Yaml, YamlLoader};

const NEEDS: &str = "  needs: []\n";
const MERGE_REQUESTS: &str = r#"$CI_PIPELINE_SOURCE == "merge_request_event""#;
const BRANCHES: &str =
    r#"$CI_PIPELINE_SOURCE == "push" && $CI_COMMIT_BRANCH && $CI_COMMIT_BRANCH != $CI_DEFAULT_BRANCH"#;
/// The stage of a job that names none.
const USUAL_STAGE: &str = "test";

/// The jobs for a project with this `.gitlab-ci.yml`, and what its owner has to know.
pub(super) fn fitted(jobs: &str, project: &str) -> (String, Vec<String>) {
    let mut jobs = jobs.to_owned();
    let mut notes = Vec::new();
    let advice =
        format!("if your `stages` lack `{USUAL_STAGE}`, give `.shakedown` one of them as its `stage`");

    // A header with the inputs of the pipeline can come first.
    let project = YamlLoader::load_from_str(project)
        .inspect_err(|error| notes.push(format!("your configuration was not read ({error}); {advice}")))
        .map_or(Yaml::Null, |mut documents| documents.pop().unwrap_or(Yaml::Null));
    let has_key = |key: &str| !project[key].is_badvalue();

    let stages = stages(&project).unwrap_or_default();
    match stages.last() {
        // In the last stage, a failure keeps no other job from running.
        Some(last) if !stages.contains(&USUAL_STAGE) => {
            let quoted = serde_json::Value::from(*last);
            jobs = jobs.replacen(NEEDS, &format!("{NEEDS}  stage: {quoted}\n"), 1);
        }
        None if has_key("include") || has_key("stages") => notes.push(advice),
        _ => {}
    }

    if !has_merge_request_pipelines(&project) {
        jobs = jobs
            .replace(MERGE_REQUESTS, BRANCHES)
            .replace("for each merge request", "for each push to another branch");
    }
    if has_key("workflow") {
        notes.push("see that the rules of your `workflow` allow scheduled pipelines".to_owned());
    }
    notes.push(
        "a schedule also starts your other jobs, such as a deployment, unless their rules exclude it"
            .to_owned(),
    );
    (jobs, notes)
}

/// The stages in which a job can run alone. `None` unless all are plain names in a list.
fn stages(project: &Yaml) -> Option<Vec<&str>> {
    let mut names: Vec<&str> = project["stages"].as_vec()?.iter().map(Yaml::as_str).collect::<Option<_>>()?;
    names.retain(|name| !matches!(*name, ".pre" | ".post"));

    // `!reference` is read as a list that begins with a hidden key, and `$[[ inputs.stage ]]` has a value only in this file.
    names.iter().all(|name| !name.starts_with('.') && !name.contains('$')).then_some(names)
}

/// In doubt there are none: a job in branch pipelines does no harm to a project that has both.
fn has_merge_request_pipelines(part: &Yaml) -> bool {
    match part {
        Yaml::Array(items) => items.iter().any(has_merge_request_pipelines),
        Yaml::Hash(entries) => {
            let condition = part["if"].as_str().unwrap_or_default().replace([' ', '"', '\''], "");
            let is_rule =
                condition.contains("==merge_request_event") && part["when"].as_str() != Some("never");
            is_rule || entries.values().any(has_merge_request_pipelines)
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const JOBS: &str = include_str!("gitlab-ci.yml");

    fn stage(project: &str) -> Option<String> {
        let jobs = YamlLoader::load_from_str(&fitted(JOBS, project).0).unwrap();
        jobs[0][".shakedown"]["stage"].as_str().map(str::to_owned)
    }

    #[test]
    fn jobs_get_a_stage_that_the_project_has() {
        for (project, expected) in [
            ("stages: [build, verify]\n", Some("verify")),
            (
                "stages: # all\n  - build\n\n  - 'end to end' # slow\n  - .post\njob:\n  script: [a]\n",
                Some("end to end"),
            ),
            ("\"stages\": [build, verify]\n", Some("verify")),
            ("stages : [build, 'a: #1']\n", Some("a: #1")),
            (".all: &all [build, ship]\nstages: *all\n", Some("ship")),
            ("spec:\n  inputs: {}\n---\nstages: [ship]\n", Some("ship")),
            ("stages:\n- build\n- lint\n", Some("lint")),
            ("stages: [\n  build,\n  ship\n]\n", Some("ship")),
            ("stages: [build, \"test\", deploy]\n", None),
            ("job:\n  script: [make]\n", None),
            ("stages: !reference [.setup, stages]\n", None),
        ] {
            assert_eq!(stage(project).as_deref(), expected, "{project}");
        }
    }

    #[test]
    fn merge_request_pipelines_are_used_only_where_they_exist() {
        let rule = "job:\n  rules:\n    - if: $CI_PIPELINE_SOURCE == 'merge_request_event'\n";
        let has_rule = |project: &str| fitted(JOBS, project).0.contains(MERGE_REQUESTS);

        assert!(has_rule(rule));
        assert!(!has_rule(&format!("{rule}      when: never\n")));
        assert!(!has_rule(&rule.replace("    - if", "    # - if")));
        assert!(!has_rule(&rule.replace("==", "!=")));
    }

    proptest! {
        #[test]
        fn no_text_of_the_project_adds_more_than_a_stage(project in "(stages:|[ \n,'\"#$:ä\\[\\]a-]){0,40}") {
            let added = fitted(JOBS, &project).0.lines().count() - JOBS.lines().count();
            prop_assert_eq!(added, usize::from(stage(&project).is_some()));
        }
    }
}
