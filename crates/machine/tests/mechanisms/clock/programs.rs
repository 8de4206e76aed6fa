//! Programs in other languages that print the time repeatedly, compiled by the test.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use machine::clock::{Area, Movement};

use super::{DAY, SECOND, Watched};
use crate::common::cluster::TestHost;
use crate::common::{eventually, n};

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
pub(crate) fn has(program: &str, package: &str) -> bool {
    internal::skip::is_available(find(program).is_some(), &format!("{program} not found (install {package})"))
}

pub(crate) fn find(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path).map(|directory| directory.join(program)).find(|program| program.is_file())
}

impl Watched {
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
}

fn now() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_nanos() as i64
}

/// A host with a source file that a line of the shell has compiled.
pub(crate) fn compiled(file: &str, source: &str, line: &str) -> TestHost {
    let host = TestHost::new();
    fs::write(host.path(file), source).unwrap();
    let output = Command::new("sh").args(["-c", line]).current_dir(&host.directory).output().unwrap();
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    host
}

/// Starts the file `program` of a host. Its clock must go a day forwards, a week backwards, and be correct again.
async fn assert_is_moved(host: TestHost) {
    let command = host.command(&n(1), host.path("program").to_str().unwrap(), &["clock"]).await;
    let watched = Watched::start(command.unwrap(), host).await;
    watched.tells(0).await;
    for off in [DAY, -7 * DAY] {
        watched.clock.change(Area::Wall, Movement::Jump(off));
        watched.tells(off).await;
        watched.clock.make_right(Area::Wall);
    }
    watched.tells(0).await;
    assert!(watched.clock.is_seen(Area::Wall));
}

#[tokio::test]
async fn processes_of_c_have_the_clock_of_their_node() {
    if has("gcc", "gcc") {
        assert_is_moved(compiled("clock.c", C, "gcc -O1 -o program clock.c")).await;
        assert_is_moved(compiled("clock.c", C, "gcc -O1 -static -o program clock.c")).await;
    }
}

#[tokio::test]
async fn static_go_program_has_the_clock_of_its_node() {
    if has("go", "golang-go") {
        let build = "CGO_ENABLED=0 GO111MODULE=off go build -o program clock.go";
        assert_is_moved(compiled("clock.go", GO, build)).await;
    }
}

#[tokio::test]
async fn java_behind_a_launch_script_has_the_clock_of_its_node() {
    if has("javac", "default-jdk-headless") {
        let host = TestHost::new();
        fs::write(host.path("Clock.java"), JAVA).unwrap();
        let launch = "cd $(dirname $0)\nOPTIONS=$(echo -Xint | cat)\nexec java $OPTIONS";
        host.script("program", &format!("{launch} {}", host.path("Clock.java").display()));
        assert_is_moved(host).await;
    }
}
