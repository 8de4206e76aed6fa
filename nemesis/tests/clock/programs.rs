//! Programs in other languages that print the time repeatedly, compiled by the test.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use nemesis::{Area, Movement};

use crate::common::cluster::TestHost;
use crate::common::{eventually, n};
use crate::{DAY, SECOND, Watched};

const PROGRAM: &str = "program";

/// Prints its time of day by three functions, also in a child process.
const C: &str = r#"
#include <stdio.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

int main(void) {
    const char *who = fork() ? "parent" : "child";
    for (;;) {
        struct timespec fine;
        struct timeval coarse;
        clock_gettime(CLOCK_REALTIME, &fine);
        gettimeofday(&coarse, NULL);
        printf("%s %lld%09ld\n", who, (long long)fine.tv_sec, fine.tv_nsec);
        printf("%s %lld%06ld000\n", who, (long long)coarse.tv_sec, coarse.tv_usec);
        printf("%s %lld000000000\n", who, (long long)time(NULL));
        fflush(stdout);
        usleep(2000);
    }
}
"#;

/// Prints its time of day in two threads.
const GO: &str = r#"
package main

import (
	"fmt"
	"runtime"
	"time"
)

func tell(who string) {
	runtime.LockOSThread()
	for {
		fmt.Printf("%s %d\n", who, time.Now().UnixNano())
		time.Sleep(2 * time.Millisecond)
	}
}

func main() {
	go tell("child")
	tell("parent")
}
"#;

/// Prints its time of day in two threads.
const JAVA: &str = r#"
class Clock {
    static void tell(String who) {
        while (true) {
            System.out.println(who + " " + System.currentTimeMillis() + "000000");
            try { Thread.sleep(2); } catch (InterruptedException e) { return; }
        }
    }

    public static void main(String[] arguments) {
        new Thread(() -> tell("child")).start();
        tell("parent");
    }
}
"#;

/// Whether a compiler is installed. If not, the test is skipped with a message, or fails if the compiler is required.
fn has(program: &str, package: &str) -> bool {
    let found = find(program).is_some();
    let required = std::env::var_os("SHAKEDOWN_REQUIRE_TARGETS").is_some_and(|value| value == "1");
    assert!(found || !required, "{program} not found, and SHAKEDOWN_REQUIRE_TARGETS=1 (install {package})");
    if !found {
        println!("skipped: {program} not found (install {package})");
        eprintln!("skipped: {program} not found (install {package})");
    }
    found
}

pub(crate) fn find(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path).map(|directory| directory.join(program)).find(|program| program.is_file())
}

/// Runs a compiler in the directory of a host.
fn compile(host: &TestHost, command: &mut Command) {
    let output = command.current_dir(&host.directory).output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
}

impl Watched {
    /// Starts the file [`PROGRAM`] in the directory of a host.
    async fn program(host: TestHost) -> Self {
        let command = host.command(&n(1), host.path(PROGRAM).to_str().unwrap(), &["clock"]).await;
        Self::start(command.unwrap(), host).await
    }

    /// Waits until both processes print a time with this offset from the true one, read after this call.
    async fn tells(&self, off: i64) {
        let (begin, skipped) = (now(), self.log().len());
        let latest = |who: &str| {
            let log = self.log();
            let times =
                log[skipped..].lines().rev().filter_map(|line| line.strip_prefix(who)?.trim().parse().ok());
            times.take(3).collect::<Vec<i64>>()
        };
        for who in ["parent", "child"] {
            // Seconds and the coarse clock lag behind by up to a tick.
            eventually(&format!("the {who} is off by {off} ns"), || {
                let reported = latest(who);
                let possible = begin + off - 2 * SECOND..=now() + off;
                reported.len() == 3 && reported.iter().all(|time| possible.contains(time))
            })
            .await;
        }
    }

    /// A day forwards, a week backwards, and correct again.
    async fn is_moved(&self) {
        self.tells(0).await;
        for off in [DAY, -7 * DAY] {
            self.clock.make_right(Area::Wall);
            self.clock.change(Area::Wall, Movement::Jump(off));
            self.tells(off).await;
        }
        self.clock.make_right(Area::Wall);
        self.tells(0).await;
        assert!(self.clock.is_seen(Area::Wall));
    }
}

fn now() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_nanos() as i64
}

#[tokio::test]
async fn processes_of_c_have_the_clock_of_their_node() {
    if !has("gcc", "gcc") {
        return;
    }
    for options in [&["-O1"][..], &["-O1", "-static"]] {
        let host = TestHost::new();
        fs::write(host.path("clock.c"), C).unwrap();
        compile(&host, Command::new("gcc").args(options).args(["-o", PROGRAM, "clock.c"]));
        Watched::program(host).await.is_moved().await;
    }
}

#[tokio::test]
async fn static_go_program_has_the_clock_of_its_node() {
    if !has("go", "golang-go") {
        return;
    }
    let host = TestHost::new();
    fs::write(host.path("clock.go"), GO).unwrap();
    let environment = [("CGO_ENABLED", "0"), ("GO111MODULE", "off")];
    compile(&host, Command::new("go").args(["build", "-o", PROGRAM, "clock.go"]).envs(environment));
    Watched::program(host).await.is_moved().await;
}

#[tokio::test]
async fn java_behind_a_launch_script_has_the_clock_of_its_node() {
    if !has("javac", "default-jdk-headless") {
        return;
    }
    let host = TestHost::new();
    let source = host.path("Clock.java");
    fs::write(&source, JAVA).unwrap();
    let script =
        format!("cd $(dirname $0)\nOPTIONS=$(echo -Xint | cat)\nexec java $OPTIONS {}", source.display());
    host.script(PROGRAM, &script);
    Watched::program(host).await.is_moved().await;
}
