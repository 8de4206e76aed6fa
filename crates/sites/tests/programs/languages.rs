//! The sites that each compiler leaves, with and without symbols.

use sites::Kind::{Atomic, Channel, Entry, File, Lock};
use sites::{NoSites, Sites};

use crate::built::{Built, kinds, names};

#[test]
fn c_has_the_same_sites_however_it_is_linked() {
    for options in ["-pie", "-fno-plt", "-no-pie -fcf-protection -Wl,-z,ibtplt", "-static"] {
        let Some(built) = Built::new(&format!("gcc -std=c2x -O2 {options}"), "server.c") else { return };
        let sites = built.sites();

        assert_eq!(names(&sites), ["commit", "main", "put"], "{options}");
        assert_eq!(kinds(&sites, "put"), [Entry, Atomic, Lock, File], "{options}");
        assert_eq!(kinds(&sites, "commit").last(), Some(&File), "{options}");
    }
}

#[test]
fn stripped_c_has_offsets_as_names_and_no_entries() {
    let Some(built) = Built::new("gcc -std=c2x -O2 -s", "server.c") else { return };
    let sites = built.sites();

    assert_eq!(Vec::from_iter(sites.sites.iter().map(|site| site.kind)), [Lock, Atomic, File, File]);
    for (index, site) in sites.sites.iter().enumerate() {
        assert_eq!(sites.name(site), format!("{:#x}", site.offset));
        assert_eq!(sites.select(&sites.name(site)), Ok(vec![index]));
    }
    built.assert_sites_begin_instructions();
}

#[test]
fn exports_name_the_functions_of_a_stripped_program() {
    let Some(built) = Built::new("gcc -std=c2x -O2 -s -rdynamic", "server.c") else { return };

    assert_eq!(kinds(&built.sites(), "put"), [Atomic, Lock, File]);
}

#[test]
fn cpp_keeps_the_body_of_a_thread_but_not_its_standard_library() {
    let Some(built) = Built::new("g++ -std=c++17 -O2 -pthread -static-libstdc++", "server.cpp") else {
        return;
    };
    let sites = built.sites();

    let ["main", thread, "store::Table::put"] = names(&sites)[..] else { panic!("{:?}", names(&sites)) };
    assert_eq!(kinds(&sites, "store::Table::put"), [Entry, Lock]);
    assert_eq!(kinds(&sites, thread), [Atomic]);
}

#[test]
fn rust_keeps_its_closures_but_not_unlocks_or_reference_counts() {
    let Some(built) = Built::new("rustc --edition=2024 -O", "server.rs") else { return };
    let sites = built.sites();

    assert_eq!(kinds(&sites, "server::put"), [Entry, Atomic, File]);
    assert!(kinds(&sites, "server::main::{closure#0}").contains(&Atomic));
    assert!(names(&sites).iter().all(|name| name.starts_with("server::")), "{:?}", names(&sites));
    assert!(sites.functions.iter().all(|function| function.is_own));
    built.assert_sites_begin_instructions();
}

#[test]
fn go_has_the_same_sites_without_symbols() {
    // An external linker, as for cgo, puts other code before Go's.
    for options in ["-ldflags=-s", "-ldflags=-linkmode=external"] {
        let Some(built) = Built::new(&format!("go build {options}"), "server.go") else { return };
        let sites = built.sites();

        assert_eq!(names(&sites), ["main.(*store).put", "main.main"], "{options}");
        assert_eq!(kinds(&sites, "main.(*store).put"), [Entry, Atomic, Channel, File], "{options}");
    }
}

#[test]
fn stripped_programs_need_no_signature_of_their_compiler() {
    let builds = [
        ("gcc -std=c2x -O2 -s", "server.c"),
        ("gcc -std=c2x -O2 -s -static", "server.c"),
        ("g++ -std=c++17 -O2 -s -pthread", "server.cpp"),
        ("rustc --edition=2024 -O -Cstrip=symbols", "server.rs"),
    ];
    for (command, source) in builds {
        let Some(built) = Built::new(command, source) else { return };
        let mut bytes = built.bytes();

        let name = memchr::memmem::rfind(&bytes, b".comment\0").unwrap();
        bytes[name] = b'_';
        assert_eq!(Sites::find(&bytes), Ok(built.sites()), "{command}");
    }
}

#[test]
fn runtime_in_c_does_not_give_another_language_sites() {
    for (options, reason) in [
        ("-DTABLES", NoSites::UnknownLanguage),
        ("-DTABLES -s", NoSites::UnknownLanguage),
        ("-DNAMES", NoSites::UnknownLanguage),
        ("-DSOURCE", NoSites::UnknownLanguage),
        ("-Dput=caml_program -s -rdynamic", NoSites::OtherLanguage("OCaml")),
    ] {
        let Some(built) = Built::new(&format!("gcc -std=c2x -O2 {options}"), "other.c") else { return };
        assert_eq!(Sites::find(&built.bytes()), Err(reason), "{options}");
    }
}
