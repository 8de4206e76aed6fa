//! What `-h` shows of each command, and the headings of `--help`.

/// The short help of a command.
pub(super) struct Page {
    pub(super) command: &'static str,
    /// The options of daily use; `None` if all fit.
    pub(super) options: Option<&'static [&'static str]>,
    /// Without the name of the program.
    pub(super) example: &'static str,
    pub(super) exits: Option<&'static str>,
}

impl Page {
    const fn new(command: &'static str, example: &'static str) -> Self {
        Self { command, options: None, example, exits: None }
    }

    const fn showing(self, options: &'static [&'static str]) -> Self {
        Self { options: Some(options), ..self }
    }

    const fn with_verdict(self) -> Self {
        Self { exits: Some("0 valid, 1 violation, 2 usage, 3 unknown, 5 infrastructure"), ..self }
    }
}

pub(super) const DAILY_COMMANDS: [&str; 10] =
    ["run", "new", "try", "crashes", "campaign", "check", "rerun", "logs", "doctor", "list"];

pub(super) const PAGES: &[Page] = &[
    Page::new("run", "run etcd --faults kill,partition").with_verdict().showing(&[
        "workload", "faults", "nodes", "time-limit", "seed", "binary", "image", "setting", "at", "test",
        "expects-faults", "dry-run",
    ]),
    Page::new("new", "new mykv").showing(&["from", "test", "ci", "target"]),
    Page::new("try", "try mykv/mykv.toml").showing(&["setting", "image", "at", "test"]),
    Page::new("crashes", "crashes etcd --budget 2m")
        .with_verdict()
        .showing(&["budget", "workload", "faults", "nodes", "seed", "binary", "image", "setting", "dry-run"]),
    Page::new("campaign", "campaign --target etcd --explore --budget 30m")
        .showing(&["config", "target", "explore", "baseline", "faults", "budget"]),
    Page::new("campaign plan", "campaign plan --config campaign.toml")
        .showing(&["config", "target", "workload", "faults", "seeds", "out"]),
    Page::new("campaign run", "campaign run plan.jsonl --shard 3/8"),
    Page::new("campaign merge", "campaign merge shard-1 shard-2 --out report"),
    Page::new("campaign submit", "campaign submit plan.jsonl --engine slurm --shards 8"),
    Page::new("campaign retest", "campaign retest shakedown-out/report 5f3a09c1"),
    Page::new("check", "check history.jsonl --consistency serializable")
        .with_verdict()
        .showing(&["model", "workload", "consistency", "format", "merge", "follow", "json"]),
    Page::new("rerun", "rerun store/latest --shrink")
        .with_verdict()
        .showing(&["times", "resolved", "shrink", "binary", "image"]),
    Page::new("logs", "logs store/latest --around A1"),
    Page::new("doctor", "doctor etcd clock").showing(&["at"]),
    Page::new("list", "list workloads etcd"),
    Page::new("compare", "compare campaigns/monday campaigns/tuesday --limit latency=10%"),
    Page::new("generate", "generate --model kv --operations 100000 --out kv.jsonl")
        .showing(&["model", "operations", "concurrency", "keys", "violations", "seed", "out"]),
    Page::new("export", "export store/latest --format trace --out trace.json"),
    Page::new("report", "report store/latest").showing(&["model", "workload", "consistency", "format", "out"]),
    Page::new("maelstrom", "maelstrom test -w echo --bin ./echo.py --node-count 1"),
    Page::new("reproduce", "reproduce etcd-14370"),
    Page::new("prune", "prune store --older-than 30d"),
    Page::new("install", "install etcd"),
    Page::new("completions", "completions bash"),
    #[cfg(feature = "mutants")]
    Page::new("selftest", "selftest --seeds 3").showing(&["only", "seeds", "seconds", "time-limit", "json"]),
    Page::new("node", "node --id n1 --data data/n1 --client 127.0.0.1:8001 --peer 127.0.0.1:7001 --cluster n1=127.0.0.1:7001")
        .showing(&["id", "data", "client", "peer", "cluster", "join"]),
    Page::new("node ctl", "node ctl --at 127.0.0.1:8001 status").showing(&["at"]),
    Page::new("node ctl status", "node ctl --at 127.0.0.1:8001 status"),
    Page::new("node ctl members", "node ctl --at 127.0.0.1:8001 members"),
    Page::new("node ctl add", "node ctl --at 127.0.0.1:8001 add n4=127.0.0.1:7004"),
    Page::new("node ctl promote", "node ctl --at 127.0.0.1:8001 promote n4"),
    Page::new("node ctl remove", "node ctl --at 127.0.0.1:8001 remove n1"),
    Page::new("node ctl replace", "node ctl --at 127.0.0.1:8001 replace n1 n4=127.0.0.1:7004"),
    Page::new("node ctl transfer", "node ctl --at 127.0.0.1:8001 transfer n2"),
    Page::new("node ctl get", "node ctl --at 127.0.0.1:8001 get colour"),
    Page::new("node ctl put", "node ctl --at 127.0.0.1:8001 put colour green"),
    Page::new("node ctl delete", "node ctl --at 127.0.0.1:8001 delete colour"),
    Page::new("node ctl txn", "node ctl --at 127.0.0.1:8001 txn -"),
    Page::new("node ctl watch", "node ctl --at 127.0.0.1:8001 watch users/"),
];

/// An option has the same heading in every command. Those that are not here come first, under "Options".
pub(super) const HEADINGS: &[(&str, &[&str])] = &[
    (
        "Server",
        &[
            "binary",
            "image",
            "baseline",
            "upgrade-to",
            "setting",
            "value",
            "net",
            "node-arg",
            "node-env",
            "mutant",
        ],
    ),
    (
        "Load",
        &[
            "rate",
            "concurrency",
            "extend",
            "clients",
            "keys",
            "vary",
            "read-consistency",
            "isolation",
            "settle",
        ],
    ),
    (
        "Faults",
        &[
            "faults",
            "accept-missing",
            "nemesis-interval",
            "quiet",
            "quorum",
            "situations",
            "min-cases",
            "only-situation",
            "disk",
            "first-start",
        ],
    ),
    (
        "Your own tests",
        &["test", "expects-faults", "inconclusive", "test-timeout", "test-junit", "assertions"],
    ),
    (
        "An existing cluster, and TLS",
        &["at", "yes", "tls-ca", "tls-cert", "tls-key", "tls-server-name", "tls-insecure"],
    ),
    ("Maelstrom programs", &["latency", "latency-dist", "topology"]),
    (
        "Reading a history",
        &[
            "format",
            "independent",
            "merge",
            "common-clock",
            "clock-error",
            "order",
            "nil",
            "unsuccessful",
            "cas-result",
            "initial",
        ],
    ),
    (
        "Checks",
        &["consistency", "availability", "expect", "fail-fast", "check-time-limit", "check-memory-limit"],
    ),
    ("Output", &["out", "verbose", "json", "draw", "about"]),
];
