//! Finds the first frame of the program in a stack trace of Go, Rust, Java, .NET, JavaScript, Python, C or C++.
//!
//! A frame is known by its function. Lines, addresses and the numbers of closures change with unrelated edits, and are left out.

use std::sync::LazyLock;

use regex_lite::Regex;

/// How many frames of one stack are kept.
const MOST_FRAMES: usize = 200;

/// The first parts of the import paths of Go's standard library. A program's own module can lack a domain too.
const OF_GO: &str = "bufio bytes container context crypto database encoding errors fmt internal io log maps math net os reflect \
    runtime slices sort strconv strings sync syscall text time";
/// How the functions of other runtimes begin.
const OF_RUST: &str = "core:: std:: alloc:: rust_ __ _start";
const OF_MACHINES: &str = "java. javax. jdk. sun. com.sun. scala. kotlin. com.google.common.base. System.";
const OF_C: &str = "__ _start _IO_ std:: _ZSt _ZNSt _ZN9__gnu google:: _ZN6google absl:: boost:: folly:: _serverAssert _serverPanic";
const C_FUNCTIONS: &str = "abort raise gsignal kill killpg pthread_kill start_thread clone clone3 malloc calloc realloc free new \
    new[] delete delete[] strdup strlen strcpy strcmp memcpy memmove memset memcmp";
/// Parts of the names of functions that handle a signal, in lower case and without `_`.
const HANDLERS: &str =
    "backtrace stacktrace signalhandler sighandler segvhandler crashhandler fatalsignal crashsignal";
/// A stack passes through one of these between the handler of a signal and the frame that has caused it.
const TRAMPOLINES: [&str; 4] = ["libc.so", "libpthread", "__restore_rt", "<signal handler called>"];
const DEPENDENCIES: [&str; 6] =
    ["/pkg/mod/", "/vendor/", "/.cargo/", "node_modules", "site-packages", "dist-packages"];

#[derive(Debug)]
struct Frame {
    function: String,
    is_of_dependency: bool,
}

/// The frames of a trace that are not of the language's own library, the innermost first.
#[derive(Debug, Default)]
pub(super) struct Frames {
    frames: Vec<Frame>,
    /// Those of a handler or a wrapping exception, which count only if no others follow.
    outer: Vec<Frame>,
    goroutines: usize,
    pub(super) is_of_go: bool,
    is_of_rust: bool,
    has_passed_trampoline: bool,
    /// Whether the last line was the last of `frames`. Go and Rust write its file in the next line.
    lacks_file: bool,
    pub(super) has_any: bool,
    pub(super) is_native: bool,
}

impl Frames {
    /// Returns whether the line is a part of a trace.
    pub(super) fn add(&mut self, line: &str) -> bool {
        let text = line.trim();
        if self.add_file(line) {
            return true;
        }

        let is_frame = self.add_of_go(line)
            || self.add_of_python(text)
            || line.starts_with([' ', '\t']) && (self.add_of_rust(text) || self.add_of_machine(text))
            || self.add_native(text);
        self.has_any |= is_frame;
        is_frame
    }

    /// The frames that follow are nearer to the cause.
    pub(super) fn begin_inner(&mut self) {
        if !self.frames.is_empty() {
            self.outer = std::mem::take(&mut self.frames);
        }
    }

    /// A program that was installed as a package has only frames of dependencies.
    pub(super) fn first(&self) -> Option<&str> {
        let all = || self.frames.iter().chain(&self.outer);
        let own = all().find(|frame| !frame.is_of_dependency);
        own.or_else(|| all().next()).map(|frame| &*frame.function)
    }

    fn push(&mut self, function: &str, line: &str) {
        if self.frames.len() < MOST_FRAMES && !function.is_empty() {
            self.frames.push(Frame { function: function.to_owned(), is_of_dependency: is_dependency(line) });
            self.lacks_file = true;
        }
    }

    fn add_file(&mut self, line: &str) -> bool {
        let is_kept = std::mem::take(&mut self.lacks_file);
        let is_file = self.is_of_go && line.starts_with('\t')
            || self.is_of_rust && line.trim_start().starts_with("at ");
        if !is_file || !is_kept {
            return is_file;
        }

        if line.contains("/rustc/") {
            self.frames.pop();
        } else if let Some(frame) = self.frames.last_mut() {
            frame.is_of_dependency |= is_dependency(line);
        }
        true
    }

    /// `main.(*Log).append(0xc000010000)`. The first goroutine is the one that has failed.
    fn add_of_go(&mut self, line: &str) -> bool {
        let is_goroutine = line.starts_with("goroutine ") && line.ends_with("]:");
        if is_goroutine || line == "runtime stack:" {
            self.goroutines += usize::from(is_goroutine);
            self.is_of_go = true;
            return true;
        }
        if !self.is_of_go {
            return false;
        }
        if line.starts_with("created by ") || line.starts_with("...") {
            return true;
        }

        let call = line.strip_suffix(')').and_then(|call| call.rsplit_once('('));
        let Some((path, _)) = call.filter(|(path, _)| !path.contains(char::is_whitespace)) else {
            return false;
        };
        let package = path.split(['/', '.']).next().unwrap_or_default();

        // A deferred function that recovers is above the panic.
        if self.goroutines == 1 && path == "panic" {
            self.begin_inner();
        } else if self.goroutines == 1 && !OF_GO.split(' ').any(|own| own == package) {
            let function = path.rsplit('/').next().unwrap_or(path);
            let is_closure = |part: &&str| {
                let word = part.trim_end_matches(|c: char| c.is_ascii_digit());
                word.len() < part.len() && ["", "func", "gowrap", "deferwrap"].contains(&word)
            };
            let parts = Vec::from_iter(function.split('.').take_while(|part| !is_closure(part)));
            self.push(&parts.join("."), "");
        }
        true
    }

    /// `File "/app/kv.py", line 3, in load`. A traceback ends with the innermost frame, and `faulthandler` begins with it.
    fn add_of_python(&mut self, text: &str) -> bool {
        let frame = text.trim_start_matches(['|', ' ']).strip_prefix("File \"");
        let Some((path, place)) = frame.and_then(|rest| rest.split_once("\", line ")) else { return false };
        let Some((number, function)) = place.split_once(" in ") else { return true };

        let is_of_python =
            path.starts_with("<frozen") || path.contains("/lib/python") && !is_dependency(path);
        if !is_of_python {
            let module = path.rsplit('/').next().unwrap_or(path).trim_end_matches(".py");
            let frame =
                Frame { function: format!("{module}.{function}"), is_of_dependency: is_dependency(path) };
            self.frames.insert(if number.ends_with(',') { 0 } else { self.frames.len() }, frame);
            self.frames.truncate(MOST_FRAMES);
        }
        true
    }

    /// `6: store::log::append`, and in a full backtrace `6: 0x55d0 - store::log::append::h0123456789abcdef`.
    fn add_of_rust(&mut self, text: &str) -> bool {
        static FRAME: LazyLock<Regex> = LazyLock::new(|| {
            pattern(r"^\d{1,3}: +(?:0x[0-9a-f]+ - )?([\w<].*?)(?:::\{\{?closure[^:]*)*(?:::h[0-9a-f]{16})?$")
        });
        let is_numbered = text.split_once(": ").is_some_and(|(number, _)| number.parse::<u8>().is_ok());
        let Some(found) = is_numbered.then(|| FRAME.captures(text)).flatten() else { return false };

        self.is_of_rust = true;

        // A full backtrace has the hash of each crate in brackets.
        let function = String::from_iter(found[1].split(['[', ']']).step_by(2));
        let owner = function.trim_start_matches(['<', '&']).split([' ', '<']).next().unwrap_or_default();
        if owner.contains("::") && !begins_with_any(owner, OF_RUST) {
            self.push(&function, "");
        }
        true
    }

    /// `at org.example.Log.append(Log.java:7)` and `at Log.append (/app/log.js:7:1)`.
    fn add_of_machine(&mut self, text: &str) -> bool {
        let Some(frame) = text.strip_prefix("at ") else { return false };
        let frame = frame.trim_start_matches("async ").trim_start_matches("new ");
        let called = frame.split(['(', ' ']).next().unwrap_or_default();

        // What precedes a slash is a module of Java, or the folder of a script.
        let function = called.rsplit('/').next().unwrap_or(called).split(':').next().unwrap_or_default();
        let is_of_runtime = frame.contains("node:") || frame.ends_with("(<anonymous>)");
        if !is_of_runtime && !begins_with_any(function, OF_MACHINES) {
            let parts = Vec::from_iter(function.split('.'));
            let method = parts[parts.len().saturating_sub(2)..].join(".");
            let named = method.split('$').map(|part| part.trim_start_matches(|c: char| c.is_ascii_digit()));
            self.push(Vec::from_iter(named).join("$").replace("$.", ".").trim_end_matches('$'), frame);
        }
        true
    }

    fn add_native(&mut self, text: &str) -> bool {
        let Some(function) = native_function(text) else { return false };
        self.is_native = true;

        if TRAMPOLINES.iter().any(|name| text.contains(name)) {
            if !std::mem::replace(&mut self.has_passed_trampoline, true) {
                self.begin_inner();
            }
            return true;
        }

        let word = function.to_lowercase().replace('_', "");
        let is_of_runtime = begins_with_any(&function, OF_C)
            || C_FUNCTIONS.split(' ').any(|own| own == function)
            || HANDLERS.split(' ').any(|part| word.contains(part));
        if !is_of_runtime {
            self.push(&function, "");
        }
        true
    }
}

/// The function of a frame as glibc, the sanitizers, gdb, glog, Boost and the JVM print it. It is empty without a symbol.
pub(super) fn native_function(text: &str) -> Option<String> {
    static FRAME: LazyLock<Regex> = LazyLock::new(|| {
        let of_glibc = r"\(([\w.]*)\+0x[0-9a-f]+\) ?\[0x[0-9a-f]+\]$|^[^\s(]+(?:\(\))? ?\[0x[0-9a-f]+\]$";
        let numbered = r"^(?:#\d+ +(?:0x[0-9a-f]+ +(?:in +)?)?|@ +0x[0-9a-f]+ +|\d+# )(.*)";
        pattern(&[of_glibc, numbered, r"^# [CV] +\[\S+\] *(.*)"].join("|"))
    });
    let is_numbered =
        text.starts_with(['#', '@']) || text.split(' ').next().is_some_and(|word| word.ends_with('#'));
    let found = (is_numbered || text.contains("[0x")).then(|| FRAME.captures(text))??;

    let rest = found.iter().skip(1).flatten().next().map_or("", |part| part.as_str());
    let rest = rest.replace("(anonymous namespace)::", "");
    let signature = rest.split(['(', '<', '+']).next().unwrap_or_default();

    // A return type can precede the name, and a file follows it. gcc adds `.part.0` to its copies of a function.
    let is_place = |word: &&str| word.contains('/') || word.replace("::", "").contains(':');
    let words =
        signature.split_whitespace().take_while(|word| !is_place(word) && !["at", "in"].contains(word));
    let name = words.last().unwrap_or_default().split('.').next().unwrap_or_default();
    Some(if name.starts_with(|c: char| c.is_alphabetic() || c == '_') {
        name.to_owned()
    } else {
        String::new()
    })
}

fn is_dependency(place: &str) -> bool {
    DEPENDENCIES.iter().any(|folder| place.contains(folder))
}

fn begins_with_any(function: &str, beginnings: &str) -> bool {
    beginnings.split(' ').any(|beginning| function.starts_with(beginning))
}

pub(super) fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("invariant: the pattern is valid")
}
