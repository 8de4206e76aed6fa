//! A program with a lock, a reference count, a file, and a closure that is inlined into the standard library.

use std::fs::File;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

static VERSION: AtomicU64 = AtomicU64::new(0);

#[inline(never)]
fn put(rows: &Arc<Mutex<u64>>, file: &File) -> Arc<Mutex<u64>> {
    if let Ok(mut rows) = rows.lock() {
        *rows += u64::from(file.sync_all().is_ok());
    }
    Arc::clone(rows)
}

fn main() {
    let thread = std::thread::spawn(|| VERSION.fetch_add(7, Ordering::SeqCst));
    put(&Arc::default(), &File::create("rows").unwrap());
    println!("{}", thread.join().unwrap());
}
