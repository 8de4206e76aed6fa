//! Prints the sites of a program: `cargo run --release -p sites --example list -- PROGRAM [CACHE]`.

use std::io::{self, BufWriter, Write};
use std::path::PathBuf;
use std::time::Instant;

use sites::Sites;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut arguments = std::env::args_os().skip(1).map(PathBuf::from);
    let program = arguments.next().ok_or("usage: list PROGRAM [CACHE]")?;
    let cache = arguments.next();

    let start = Instant::now();
    let found = Sites::of_file(&program, cache.as_deref());
    eprintln!("{} ms", start.elapsed().as_millis());
    let sites = found.map_err(|reason| reason.to_string())?;

    let mut output = BufWriter::new(io::stdout().lock());
    for site in &sites.sites {
        let origin = if sites.functions[site.function as usize].is_own { "own" } else { "dependency" };
        writeln!(output, "{:#x}\t{:?}\t{origin}\t{}", site.offset, site.kind, sites.name(site))?;
    }
    Ok(output.flush()?)
}
