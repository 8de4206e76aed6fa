//! Roles that run once during the start.

use crate::common::{Folder, assert_has, has};

const RUN: &str = "run jobs.toml --workload set --rate 100 --concurrency 2 --time-limit 1s --faults none";

/// A front end that starts only after a migration of its store. `keys` belong to that role.
fn system(keys: &str) -> Folder {
    let description = format!(
        r#"name = "jobs"
clients = "front"

[client.http]
add = {{ send = "POST /", body = "{{value}}" }}
elements = {{ send = "GET /" }}

[role.store]
command = ["python3", "retrying.py", "store", "{{ip}}", "once"]
port = 8001

[role.front]
command = ["sh", "-ec", "cat ~/migrated; exec python3 {{here}}/retrying.py front {{ip}} {{store.ip}}"]
port = 8001
after = ["migrate"]

[role.migrate]
{keys}
"#
    );

    let dir = Folder::new();
    dir.write("retrying.py", include_str!("../clients/retrying.py"));
    dir.write("jobs.toml", &description);
    dir
}

#[test]
fn job_reaches_an_earlier_role_and_ends_before_a_later_one() {
    let dir = system(
        r#"once = true
        command = ["sh", "-ec", "python3 -c \"import socket; socket.create_connection(('{store.ip}', 8001))\"; touch ~/migrated"]"#,
    );

    dir.run(0, &format!("{RUN} --net links"));
    if has("network namespaces (switch)") {
        dir.run(0, &format!("{RUN} --net switch"));
    }
}

#[test]
fn role_that_does_not_do_what_once_says_ends_the_run_with_advice() {
    for (keys, expected) in [
        (
            "once = true\ncommand = ['sh', '-c', 'echo no table; exit 3']",
            ["job migrate1 ended with exit status 3", "no table"],
        ),
        (
            "once = true\ncommand = ['sleep', '60']\nstart_timeout = '1s'",
            ["job migrate1 took longer", "`once = false`"],
        ),
        ("command = ['true']", ["node migrate1 did not start", "`once = true` in [role.migrate]"]),
    ] {
        assert_has(&system(keys).run(5, RUN), &expected);
    }
}
