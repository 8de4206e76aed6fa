//! Puts the folders of `systems` into the binary.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

fn main() -> io::Result<()> {
    println!("cargo:rerun-if-changed=systems");
    // Not `env!`: a compiled build script is reused when the checkout is moved or copied.
    let package = std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets CARGO_MANIFEST_DIR");
    let root = Path::new(&package).join("systems");
    let mut text = "[\n".to_owned();
    for folder in sorted(&root)? {
        let name = file_name(&folder);
        if !folder.join(format!("{name}.toml")).is_file() {
            continue;
        }
        text += &format!("Shipped {{ name: {name:?}, files: &[");
        for file in sorted(&folder)?.iter().filter(|file| file.is_file()) {
            text += &format!("({:?}, include_bytes!({:?})), ", file_name(file), file.display().to_string());
        }
        text += "] },\n";
    }
    text += "]";
    let out = PathBuf::from(std::env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"));
    fs::write(out.join("systems.rs"), text)
}

/// What a folder contains, in the order of names.
fn sorted(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    paths.sort();
    Ok(paths)
}

fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}
