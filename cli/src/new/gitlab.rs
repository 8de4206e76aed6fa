//! Fits the GitLab jobs into a project that has a configuration already.
//!
//! GitLab rejects the whole configuration if a job names a stage that `stages` lacks. And as soon as one job runs in merge request
//! pipelines, only these count for "Pipelines must succeed", even if the project's own tests are not in them.

const NEEDS: &str = "  needs: []\n";
const MERGE_REQUESTS: &str = r#"$CI_PIPELINE_SOURCE == "merge_request_event""#;
const BRANCHES: &str =
    r#"$CI_PIPELINE_SOURCE == "push" && $CI_COMMIT_BRANCH && $CI_COMMIT_BRANCH != $CI_DEFAULT_BRANCH"#;
/// The stage of a job that names none.
const USUAL_STAGE: &str = "test";

/// The jobs for a project with this `.gitlab-ci.yml`, and what its owner has to know.
pub(super) fn fitted(jobs: &str, project: &str) -> (String, Vec<String>) {
    let lines = Vec::from_iter(project.lines().map(without_comment).filter(|line| !line.trim().is_empty()));
    let has_key = |key: &str| lines.iter().any(|line| line.starts_with(key));
    let mut jobs = jobs.to_owned();
    let mut notes = Vec::new();

    let stages = stages(&lines);
    match stages.last() {
        // In the last stage, a failure keeps no other job from running.
        Some(last) if !stages.iter().any(|stage| unquoted(stage) == USUAL_STAGE) => {
            jobs = jobs.replacen(NEEDS, &format!("{NEEDS}  stage: {last}\n"), 1);
        }
        None if has_key("include:") || has_key("stages:") => {
            notes.push(format!(
                "if your `stages` lack `{USUAL_STAGE}`, give `.shakedown` one of them as its `stage`"
            ));
        }
        _ => {}
    }

    if !has_merge_request_pipelines(&lines) {
        jobs = jobs
            .replace(MERGE_REQUESTS, BRANCHES)
            .replace("for each merge request", "for each push to another branch");
    }
    if has_key("workflow:") {
        notes.push("see that the rules of your `workflow` allow scheduled pipelines".to_owned());
    }
    notes.push(
        "a schedule also starts your other jobs, such as a deployment, unless their rules exclude it"
            .to_owned(),
    );
    (jobs, notes)
}

fn without_comment(line: &str) -> &str {
    if line.starts_with('#') { "" } else { line.split(" #").next().unwrap_or_default() }
}

fn unquoted(name: &str) -> &str {
    name.trim_matches(['"', '\''])
}

/// The stages in which a job can run alone, as they are written. Empty unless all are plain names in a list.
fn stages(lines: &[&str]) -> Vec<String> {
    let mut rest = lines.iter().skip_while(|line| !line.starts_with("stages:"));
    let Some(first) = rest.next() else { return Vec::new() };
    let below = rest.take_while(|line| line.starts_with([' ', '-', ']']));

    let items =
        std::iter::once(&first["stages:".len()..]).chain(below.copied()).flat_map(|line| line.split(','));
    let names = items.map(|item| item.trim().trim_start_matches("- ").trim_matches(['[', ']', ' ']));
    let mut names = Vec::from_iter(names.filter(|name| !matches!(unquoted(name), "" | ".pre" | ".post")));

    let is_plain = |name: &&str| {
        let inner = ["\"", "'"]
            .iter()
            .find_map(|quote| name.strip_prefix(quote)?.strip_suffix(quote))
            .unwrap_or(name);
        inner.starts_with(char::is_alphanumeric)
            && inner.chars().all(|c| c.is_alphanumeric() || " -_./".contains(c))
    };
    if !names.iter().all(is_plain) {
        names.clear();
    }
    names.into_iter().map(str::to_owned).collect()
}

/// In doubt there are none: a job in branch pipelines does no harm to a project that has both.
fn has_merge_request_pipelines(lines: &[&str]) -> bool {
    let is_rule = |line: &str| line.replace([' ', '"', '\''], "").contains("==merge_request_event");
    let is_refused = |rule: &[&str]| {
        let further = rule[1..].iter().take_while(|line| !line.trim_start().starts_with('-'));
        further.take(3).chain(&rule[..1]).any(|line| line.contains("never"))
    };
    (0..lines.len()).any(|at| is_rule(lines[at]) && !is_refused(&lines[at..]))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const JOBS: &str = include_str!("gitlab-ci.yml");

    fn stage(project: &str) -> Option<String> {
        fitted(JOBS, project).0.lines().find_map(|line| Some(line.strip_prefix("  stage: ")?.to_owned()))
    }

    #[test]
    fn jobs_get_a_stage_that_the_project_has() {
        for (project, expected) in [
            ("stages: [build, verify]\n", Some("verify")),
            (
                "stages: # all\n  - build\n\n  - 'end to end' # slow\n  - .post\njob:\n  script: [a]\n",
                Some("'end to end'"),
            ),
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
            prop_assert!(!stage(&project).unwrap_or_default().contains(['$', ':', '#']));
        }
    }
}
