//! Existing clusters with TLS, passwords and names: real servers that the tests start on loopback.

mod site;

use std::net::TcpListener;
use std::time::Duration;

use self::site::{SHORT, Site, free_port};
use crate::common::{Folder, assert_has, ended, has_server, is_available, wait_for};

const LOOPBACK: &str = "127.0.0.1";
const CA: &str = "--tls-ca ca.pem";
const MUTUAL: &str = "--tls-ca ca.pem --tls-cert client.pem --tls-key client.key";

/// The end of a description of `named_store.py`.
const STORE: &str = r#"
ready = "https://{ip}:{port}/status"
status = { ask = "https://{host}:{port}/status", leader = "leader" }
client.http.read = { send = "GET /{key}", absent = 404 }
client.http.write = { send = "PUT /{key}", body = "{value}" }
"#;

fn site_with(server: &str, package: &str) -> Option<Site> {
    (has_server("openssl", "openssl") && has_server(server, package)).then(Site::new)
}

/// Starts Redis with a certificate. Returns its ports with and without TLS.
fn redis(site: &mut Site, certificate: &str) -> [u16; 2] {
    let port = free_port();
    let plain = free_port();
    let line = format!(
        "redis-server --bind {LOOPBACK} --port {plain} --tls-port {port} --save '' --requirepass $PASSWORD \
         --tls-cert-file {certificate}.pem --tls-key-file {certificate}.key --tls-ca-cert-file ca.pem"
    );
    site.serve((LOOPBACK, port), &line);
    [port, plain]
}

fn redis_at(port: u16) -> String {
    format!("redis --at rediss://:{{env.PASSWORD}}@localhost:{port}")
}

#[track_caller]
fn assert_only_foreign(keys: &str, expected: &[&str]) {
    let (own, mut foreign): (Vec<_>, Vec<_>) =
        keys.split_whitespace().partition(|key| key.starts_with("shakedown-"));
    foreign.sort_unstable();

    assert!(!own.is_empty());
    assert_eq!(foreign, expected);
}

#[test]
fn redis_passes_and_neither_password_nor_address_is_stored() {
    let Some(mut site) = site_with("redis-server", "redis-server") else { return };
    let [port, plain] = redis(&mut site, "server");
    let cli = format!("REDISCLI_AUTH=$PASSWORD redis-cli -p {plain} -n 3");
    site.shell(&format!("{cli} set k0 theirs; {cli} sadd all 77"));

    let shakedown = format!("URL=rediss://:s3cr3t%2Fp%40ss@localhost:{port}/3 $0");
    let at = format!("--at {{env.URL}} {MUTUAL}");
    site.shell(&format!("{shakedown} run redis {at} --workload set {SHORT}"));
    assert!(site.folder.info().nemesis.is_empty());
    site.shell(&format!("cd store; {shakedown} rerun latest"));
    assert_has(&ended(2, &site.output("$0 rerun store/latest")), &["variable URL is not set"]);

    let cell = "target = 'redis'\nworkload = 'set'\noptions = { extend = '120s', rate = 200 }";
    site.folder.write("night.toml", &format!("time-limit = '1s'\n[[cells]]\n{cell}"));
    site.shell(&format!("{shakedown} campaign --date 2027-01-01 --config night.toml {at} --out night"));
    let typed = format!("$0 campaign --target redis --at redis://:$PASSWORD@localhost:{plain}");
    assert_has(&ended(2, &site.output(&typed)), &["a URL cannot have a password"]);

    site.assert_not_stored("store night", &["localhost"]);
    assert_only_foreign(&site.shell(&format!("{cli} keys '*'")), &["all", "k0"]);
    assert_eq!(site.shell(&format!("{cli} get k0; {cli} smembers all")), "theirs\n77\n");
}

#[test]
fn each_mistake_in_tls_or_login_is_refused_with_its_cause() {
    let Some(mut site) = site_with("redis-server", "redis-server") else { return };
    let [port, plain] = redis(&mut site, "server");
    let at = redis_at(port);

    for (arguments, cause) in [
        (at.clone(), "not signed by a trusted CA"),
        (format!("{at} --tls-ca other.pem"), "not signed by a trusted CA"),
        (format!("{at} {MUTUAL} --tls-server-name else.test"), "is for another name"),
        (format!("redis --at {LOOPBACK}:{port} {MUTUAL}"), "is for another name"),
        (format!("{at} {CA}"), "requires a client certificate"),
        (format!("{} {MUTUAL}", redis_at(plain)), "does not use TLS"),
        (format!("redis --at localhost:{port}"), "expects TLS"),
        (format!("redis --at localhost:{port} {MUTUAL}"), "NOAUTH"),
        (format!("redis --at rediss://:s3cr3t2@localhost:{port} {MUTUAL}"), "WRONGPASS"),
    ] {
        site.assert_refused(&arguments, cause);
    }

    // It is valid for the second in which it was made.
    let made = site.folder.join("expired.pem").metadata().unwrap().modified().unwrap();
    wait_for("the expiry", || made.elapsed().ok().filter(|age| *age > Duration::from_secs(2)));
    let expired = redis_at(redis(&mut site, "expired")[0]);
    site.assert_refused(&format!("{expired} {MUTUAL}"), "has expired");

    let insecure = MUTUAL.replace(CA, "--tls-insecure");
    let printed = ended(0, &site.output(&format!("$0 run {expired} {insecure} --workload set {SHORT}")));
    for text in [printed, site.folder.read("store/latest/report.html")] {
        assert_has(&text, &["certificates are not verified"]);
    }
    site.assert_not_stored("store", &[]);
}

/// Starts PostgreSQL with a table of others. Returns its port, and the command for SQL.
fn postgres(site: &mut Site) -> (u16, String) {
    let port = free_port();
    let programs =
        site.shell("PATH+=$(printf :%s /usr/lib/postgresql/*/bin); dirname $(realpath $(which initdb))");
    let programs = programs.trim();

    let mut user = "";
    if rustix::process::geteuid().is_root() {
        site.shell("chown -R 65534 .");
        user = "setpriv --reuid 65534 --regid 65534 --clear-groups";
    }
    site.shell(&format!(
        "{user} {programs}/initdb -D db -U postgres --no-sync --no-locale --wal-segsize 1
         printf 'local all all trust\\nhostssl all all all scram-sha-256\\n' > db/pg_hba.conf"
    ));
    let line = format!(
        "{user} {programs}/postgres -D db -h {LOOPBACK} -p {port} -k $PWD -c ssl=on \
         -c ssl_cert_file=../other.pem -c ssl_key_file=../other.key"
    );
    site.serve((LOOPBACK, port), &line);

    let sql = format!("{programs}/psql -h $PWD -p {port} -U postgres -Atc");
    wait_for("PostgreSQL", || site.output(&format!("{sql} ''")).status.success().then_some(()));
    site.shell(&format!(
        "{sql} \"create user app password '$PASSWORD'; grant create on database postgres to app;
         create table objects (key text primary key, value bigint, elements bigint[]);
         insert into objects values ('k0', 77); grant all on objects to app\""
    ));
    (port, sql)
}

#[test]
fn raft_needs_no_certificates_and_refuses_workloads_beyond_the_prefix() {
    let Some(mut site) = site_with("python3", "python3") else { return };
    let port = free_port();
    let peer = format!("{LOOPBACK}:{}", free_port());
    let line = format!("$0 node --id a --data a --client {LOOPBACK}:{port} --peer {peer} --cluster a={peer}");
    site.serve((LOOPBACK, port), &line);

    // A second run would find the elements of the first.
    let run = format!("$0 run raft --at localhost:{port} {SHORT} --workload");
    site.shell(&format!("{run} set; {run} set"));
    assert_has(&ended(2, &site.output(&format!("{run} exactly-once"))), &["cannot keep to the keys"]);
}

#[test]
fn host_and_sni_keep_the_name_under_faults_of_the_clients_links() {
    let Some(mut site) = site_with("python3", "python3") else { return };
    let port = free_port();
    let line = format!("python3 $FILES/named_store.py {LOOPBACK} {port} localhost server.pem server.key");
    site.serve((LOOPBACK, port), &line);

    let keys = format!("name = 'kv'\nnodes = ['localhost:{port}']\nelection_timeout = '200ms'");
    site.folder.write("kv.toml", &format!("{keys}\ntls.ca = 'ca.pem'{STORE}"));
    let load = "--time-limit 4s --extend 120s --rate 100 --seed 1";
    site.shell(&format!("$0 run kv.toml --faults partition,latency,reset,lost-reply {load}"));

    let faults = site.folder.verdict().faults;
    assert_eq!(faults.iter().filter(|fault| fault.effective > 0).count(), 4, "{faults:?}");
}

#[test]
fn what_a_client_cannot_do_on_an_existing_cluster_is_refused() {
    let folder = Folder::new();
    for (arguments, reason) in [
        ("zookeeper --at tls://localhost:1", "does not support TLS"),
        ("kafka --at app:secret@localhost:1", "does not support a user or password"),
        ("redis --at localhost:1 --setting no-log", "sets `log` of the server"),
        ("etcd --at http://localhost:1 --tls-insecure", "disagree on whether clients use TLS"),
        ("etcd --at redis://localhost:1", "has the wrong scheme"),
        ("etcd --tls-insecure", "the TLS options need --at"),
    ] {
        assert_has(&folder.run(2, &format!("run {arguments} --dry-run")), &[reason]);
    }
}

#[test]
fn node_is_reached_over_ipv6() {
    let Some(mut site) = site_with("python3", "python3") else { return };
    if TcpListener::bind("[::1]:0").is_err() {
        return internal::skip::report("this machine has no IPv6");
    }
    let port = free_port();
    site.serve(
        ("::1", port),
        &format!("python3 $FILES/named_store.py ::1 {port} '[::1]' server.pem server.key"),
    );

    site.folder.write("kv.toml", &format!("name = 'kv'\nnodes = ['https://[::1]:{port}']{STORE}"));
    site.shell(&format!("SSL_CERT_FILE=ca.pem $0 run kv.toml {SHORT}"));
}

#[test]
fn started_node_is_verified_by_name_and_its_key_is_not_stored() {
    let Some(site) = site_with("python3", "python3") else { return };
    site.shell("cp $FILES/named_store.py .");
    let keys = "name = 'kv'\nnodes = 1\nport = 8443\nfaults = []\nfiles.copy = 'server.key'
        command = ['python3', 'named_store.py', '{ip}', '{port}', 'kv.test', 'server.pem', 'server.key']
        tls = { ca = 'ca.pem', server_name = 'kv.test' }";
    site.folder.write("kv.toml", &format!("{keys}{STORE}"));

    site.shell(&format!("$0 run kv.toml {SHORT}"));
    site.assert_refused("kv.toml --tls-ca other.pem", "not signed by a trusted CA");
    site.assert_not_stored("store", &[]);
}

#[test]
fn name_is_followed_to_its_new_address() {
    let Some(mut site) = site_with("redis-server", "redis-server") else { return };
    let with_hosts = "unshare -rm sh -ec 'mount --bind hosts /etc/hosts; exec \"$@\"' -";
    site.folder.write("hosts", "127.0.0.2 kv.test\n");
    if !is_available(site.output(&format!("{with_hosts} true")).status.success(), "no mount namespaces") {
        return;
    }

    let port = free_port();
    let line = format!("redis-server --bind 127.0.0.2 --port {port} --unixsocket admin --save ''");
    site.serve(("127.0.0.2", port), &line);

    // The file is never empty, so that no lookup goes to a name server.
    let script = "#!/bin/sh -e
        redis-cli -s admin config set bind 127.0.0.3
        echo '127.0.0.3 kv.test' 1<> hosts
        redis-cli -s admin client kill type normal";
    site.folder.write("move.sh", script);
    let description = format!(
        "name = 'kv'\nnodes = ['kv.test:{port}']\nelection_timeout = '200ms'\nfault.move.start = ['./move.sh']
         client.redis = {{ read = 'GET {{key}}', write = 'SET {{key}} {{value}}' }}"
    );
    site.folder.write("kv.toml", &description);

    // With `reset`, the proxy has to follow too.
    let run = format!(
        "{with_hosts} $0 run kv.toml --faults move,reset --quorum at-most --time-limit 3s --extend 120s --seed 1"
    );
    assert_has(&ended(2, &site.output(&run)), &["add --yes"]);
    site.shell(&format!("{run} --yes"));
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn etcd_passes_with_a_user_who_may_use_only_the_prefix() {
        let Some(mut site) = site_with("etcd", "etcd-server") else { return };
        let [port, plain, peer] = [(); 3].map(|()| free_port());
        let urls = format!("https://{LOOPBACK}:{port},http://{LOOPBACK}:{plain}");
        let peer = format!("http://{LOOPBACK}:{peer}");
        let line = format!(
            "etcd --listen-client-urls {urls} --advertise-client-urls {urls} --listen-peer-urls {peer} \
             --initial-advertise-peer-urls {peer} --initial-cluster default={peer} --bcrypt-cost 4 \
             --cert-file server.pem --key-file server.key"
        );
        site.serve((LOOPBACK, port), &line);
        site.shell(&format!("python3 $FILES/etcd_admin.py {plain} prepare"));

        let at = format!("etcd --at https://app:{{env.PASSWORD}}@localhost:{port}");
        for workload in ["set", "watch"] {
            site.shell(&format!("$0 run {at} {CA} --workload {workload} {SHORT}"));
        }

        for (arguments, cause) in [
            (format!("{at} --tls-ca other.pem"), "not signed by a trusted CA"),
            (format!("etcd --at https://app:wrong@localhost:{port} {CA}"), "authentication failed"),
            (format!("etcd --at https://localhost:{port} {CA}"), "the login was refused"),
            (format!("etcd --at https://localhost:{plain} {CA}"), "does not use TLS"),
            (format!("etcd --at http://localhost:{port}"), "expects TLS"),
        ] {
            site.assert_refused(&arguments, cause);
        }
        for fault in ["operation:compact", "membership", "transfer", "kill"] {
            let refused = site.output(&format!("$0 run {at} {CA} --faults {fault}"));
            assert_has(&ended(2, &refused), &["does not control"]);
        }

        site.assert_not_stored("store", &[]);
        assert_only_foreign(&site.shell(&format!("python3 $FILES/etcd_admin.py {plain} keys")), &["set/7"]);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn postgres_passes_in_a_schema_of_the_run() {
        let Some(mut site) = site_with("postgres", "postgresql") else { return };
        let (port, sql) = postgres(&mut site);
        let at = format!("postgres --at postgres://app:$PASSWORD@localhost:{port}/postgres");

        // The certificate is self-signed.
        let trusted = format!("{at}'?sslmode=verify-full&sslrootcert=other.pem'");
        site.shell(&format!("$0 run {trusted} --workload list-append {SHORT}"));
        assert_has(&site.shell(&format!("$0 doctor {trusted}")), &["the run is without faults"]);
        site.shell("SHAKEDOWN_PASSWORD=$PASSWORD $0 rerun store/latest");

        for (arguments, cause) in [
            (format!("{at} {CA}"), "certificate is not trusted"),
            (format!("{trusted} --tls-server-name else.test"), "is for another name"),
            (trusted.replace("$PASSWORD", "wrong"), "password authentication failed"),
            (trusted.replace(":$PASSWORD", ""), "password missing"),
            (at, "without TLS"),
        ] {
            site.assert_refused(&arguments, cause);
        }

        site.assert_not_stored("store", &[]);
        assert_eq!(site.shell(&format!("{sql} 'table objects'")), "k0|77|\n");
        let schemas =
            "select left(schemaname, 10) from pg_tables where tableowner = 'app' group by schemaname";
        assert_eq!(site.shell(&format!("{sql} \"{schemas}\"")), "shakedown_\n".repeat(2));

        site.shell(&format!("{sql} 'revoke create on database postgres from app'"));
        site.assert_refused(&trusted, "permission denied");
    }
}
