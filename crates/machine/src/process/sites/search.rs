//! Searches a program for sites in the background, for as long as the result is awaited.

use std::path::PathBuf;

use sites::{NoSites, Sites};
use tokio::sync::oneshot;

/// The runtime would wait for one of its own blocking threads when the run ends, so this search has another.
pub(super) async fn search(program: PathBuf, cache: Option<PathBuf>) -> Result<Sites, NoSites> {
    let (sender, found) = oneshot::channel();
    let search = move || {
        let sites = Sites::of_file_while(&program, cache.as_deref(), &|| !sender.is_closed());
        let _not_awaited = sender.send(sites);
    };

    let thread = std::thread::Builder::new().name("sites".to_owned()).spawn(search);
    thread.map_err(|error| NoSites::Unreadable(error.to_string()))?;
    found.await.unwrap_or_else(|_| Err(NoSites::Unreadable("the search has panicked".to_owned())))
}
