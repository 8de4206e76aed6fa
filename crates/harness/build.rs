//! Compiles the library through which the programs in some images report their assertions.

use std::path::PathBuf;

const SOURCE: &str = "src/cluster/assertions/library.c";

fn main() {
    println!("cargo:rerun-if-changed={SOURCE}");
    let folder = PathBuf::from(std::env::var_os("OUT_DIR").expect("invariant: Cargo sets it"));

    // It is not linked to a C library, so that it takes the one of its image: any glibc, or musl.
    let mut compiler = cc::Build::new().debug(false).opt_level(1).get_compiler().to_command();
    compiler.args([
        "-shared",
        "-nostdlib",
        "-ffreestanding",
        "-fno-stack-protector",
        "-Wl,-soname,libvoidstar.so",
    ]);
    compiler.arg(SOURCE).arg("-o").arg(folder.join("libvoidstar.so"));

    let status = compiler.status();
    assert!(status.as_ref().is_ok_and(|status| status.success()), "{compiler:?} failed: {status:?}");
}
