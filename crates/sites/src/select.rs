//! The names of sites: how a sentence shows one, and how `:NAME` selects some.

use internal::lists::{self, Order};

use crate::{Site, Sites};

/// The number of names or offsets that an error suggests.
const SUGGESTIONS: usize = 3;

/// A name that selects no site.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no site matches `{name}`{}", suggestion(nearest))]
pub struct NoMatch {
    pub name: String,
    /// The nearest names or offsets, the best first. Each of them selects a site.
    pub nearest: Vec<String>,
}

fn suggestion(nearest: &[String]) -> String {
    match nearest {
        [] => String::new(),
        [only] => format!("; the nearest is `{only}`"),
        several => format!("; the nearest are `{}`", several.join("`, `")),
    }
}

impl Sites {
    /// The indices of the sites whose function's name contains `name`, or that of the site at an offset `0x…`.
    pub fn select(&self, name: &str) -> Result<Vec<usize>, NoMatch> {
        let selected = match offset(name) {
            Some(offset) => self.at_offset(offset).map(|index| vec![index]),
            None => self.in_functions(name),
        };
        selected.map_err(|nearest| NoMatch { name: name.to_owned(), nearest })
    }

    /// The short name of a site's function, or else the site's offset. [`Sites::select`] accepts both.
    pub fn name(&self, site: &Site) -> String {
        match self.function_name(site) {
            Some(name) => without_folders(name).to_owned(),
            None => format!("{:#x}", site.offset),
        }
    }

    /// The position of a site among those of its function. Unlike its offset, that mostly outlasts a build.
    pub fn place_in_function(&self, index: usize) -> usize {
        let function = self.sites[index].function;
        self.sites[..index].iter().rev().take_while(|site| site.function == function).count()
    }

    fn function_name(&self, site: &Site) -> Option<&str> {
        let function = self.functions.get(site.function as usize)?;
        offset(&function.name).is_none().then_some(&function.name)
    }

    fn at_offset(&self, offset: u64) -> Result<usize, Vec<String>> {
        self.sites.binary_search_by_key(&offset, |site| site.offset).map_err(|next| {
            let around = self.sites.iter().skip(next.saturating_sub(SUGGESTIONS)).take(2 * SUGGESTIONS);
            let mut offsets = Vec::from_iter(around.map(|site| site.offset));

            offsets.order_by_key(|other| other.abs_diff(offset));
            offsets.iter().take(SUGGESTIONS).map(|offset| format!("{offset:#x}")).collect()
        })
    }

    fn in_functions(&self, part: &str) -> Result<Vec<usize>, Vec<String>> {
        if part.is_empty() {
            return Err(Vec::new());
        }

        let matches = |site: &Site| self.function_name(site).is_some_and(|name| name.contains(part));
        let selected = Vec::from_iter((0..self.sites.len()).filter(|index| matches(&self.sites[*index])));
        if selected.is_empty() { Err(self.nearest_names(part)) } else { Ok(selected) }
    }

    fn nearest_names(&self, part: &str) -> Vec<String> {
        let names = self.sites.iter().filter_map(|site| self.function_name(site));
        let mut names = lists::distinct(names.map(without_folders));

        // A program without symbols can only offer offsets.
        if names.is_empty() {
            return self.at_offset(0).err().unwrap_or_default();
        }

        let part = part.to_lowercase();
        names.order_by_key(|name| (distance(&part, &name.to_lowercase()), name.len()));
        names.into_iter().take(SUGGESTIONS).map(str::to_owned).collect()
    }
}

/// Users mostly give the end of a name, so its package and type must not count against it.
fn distance(part: &str, name: &str) -> usize {
    if name.contains(part) {
        return 0;
    }

    let length = part.chars().count();
    let ending =
        |length: usize| name.char_indices().rev().take(length).last().map_or("", |(at, _)| &name[at..]);

    // A missing or an extra letter changes the length.
    let endings = [length.saturating_sub(1), length, length + 1].map(ending);
    endings.iter().map(|ending| strsim::osa_distance(part, ending)).min().unwrap_or(length)
}

fn offset(name: &str) -> Option<u64> {
    u64::from_str_radix(name.strip_prefix("0x")?, 16).ok()
}

/// Shortens the package path of a Go name. The result is a part of the name, so it selects the same function.
fn without_folders(name: &str) -> &str {
    let is_in_path = |letter: char| letter.is_ascii_alphanumeric() || "/._-~%".contains(letter);
    let path = name.split(|letter| !is_in_path(letter)).next().unwrap_or(name);
    let Some((folders, last)) = path.rsplit_once('/').filter(|(_, last)| last.contains('.')) else {
        return name;
    };

    // The package `raft/v3` is not known as `v3`.
    let package = last.split('.').next().unwrap_or(last);
    let is_version = package.strip_prefix('v').is_some_and(|number| number.parse::<u32>().is_ok());
    let start = if is_version { folders.rfind('/').map_or(0, |slash| slash + 1) } else { folders.len() + 1 };
    &name[start..]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Function, Kind};

    /// Two sites in each function, 16 bytes apart.
    fn sites() -> Sites {
        let names = [
            "go.etcd.io/etcd/mvcc.(*store).Write",
            "go.etcd.io/raft/v3.(*raft).Step",
            "Ratio::operator/",
            "0x60",
        ];
        let site = |index: u32| Site {
            offset: u64::from(index) * 16,
            byte: 0,
            function: index / 2,
            kind: Kind::Lock,
        };

        Sites {
            functions: names.map(|name| Function { name: name.to_owned(), is_own: true }).into(),
            sites: (0..8).map(site).collect(),
        }
    }

    #[test]
    fn names_are_short_and_select_their_sites() {
        let sites = sites();
        let names = [1, 3, 5, 7].map(|index| sites.name(&sites.sites[index]));

        assert_eq!(names, ["mvcc.(*store).Write", "raft/v3.(*raft).Step", "Ratio::operator/", "0x70"]);
        assert_eq!(names.map(|name| sites.select(&name).unwrap()), [&[0, 1][..], &[2, 3], &[4, 5], &[7]]);
    }

    #[test]
    fn wrong_name_is_refused_with_the_nearest_ones() {
        assert_eq!(sites().select("Wirte").unwrap_err().nearest[0], "mvcc.(*store).Write");
        assert_eq!(sites().select("step").unwrap_err().nearest[0], "raft/v3.(*raft).Step");
        assert_eq!(
            sites().select("0x21").unwrap_err().to_string(),
            "no site matches `0x21`; the nearest are `0x20`, `0x30`, `0x10`"
        );
    }

    #[test]
    fn offset_of_an_unnamed_function_is_no_name() {
        assert!(sites().select("60").is_err());
        assert!(sites().select("").is_err());
    }
}
