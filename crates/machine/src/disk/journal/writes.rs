//! The data that is on its way to an ordered disk, and that a commit saves without an fsync of its file.
//!
//! * A write with `O_DIRECT` is in the cache of the device, which the next commit flushes.
//! * The data of a flush needs one commit more. Since Linux 5.6 (`dioread_nolock`, commit 244adf6426) ext4 writes it into
//!   unwritten extents, for which a commit does not wait. They read as zeros until a later transaction converts them.

use std::collections::VecDeque;
use std::time::Instant;

use super::Mark;
use crate::disk::image::Part;
use crate::disk::inodes::SharedImage;

#[derive(Debug)]
pub(super) struct Write {
    /// The first moment at which a commit that saves it can begin.
    pub(super) due: Mark,
    pub(super) time: Instant,
    pub(super) image: SharedImage,
    pub(super) part: Part,
}

/// In the order in which they are due.
#[derive(Debug, Default)]
pub(super) struct Writes(pub(super) VecDeque<Write>);

impl Writes {
    pub(super) fn add(&mut self, write: Write) {
        let position = self.0.partition_point(|earlier| earlier.due.commits <= write.due.commits);
        self.0.insert(position, write);
    }

    pub(super) fn save_while(&mut self, is_saved: impl Fn(&Write) -> bool) {
        while let Some(write) = self.0.pop_front_if(|write| is_saved(write)) {
            write.image.lock().keep_part(&write.part);
        }
    }
}
