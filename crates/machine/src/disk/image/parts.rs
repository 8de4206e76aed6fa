//! Saves less than an fsync does: the size or the data of a flush, or the bytes of one write.

use std::ops::Range;

use super::{Image, Layer, Sync, pages_of};

/// Some bytes of a file, with the contents that they had at one moment.
#[derive(Debug, Clone)]
pub(in crate::disk) struct Part {
    pub(in crate::disk) layers: Sync,
    pub(in crate::disk) bytes: Range<u64>,
}

impl Image {
    /// Begins to write the file. ext4 does so only if a page has no block yet (`ext4_alloc_da_blocks`).
    pub(in crate::disk) fn flush(&mut self, size: u64) -> Option<Part> {
        let needs_blocks = self.new_pages(size).any(|page| !self.preallocated.contains(&page));
        let layers = self.begin_sync();
        needs_blocks.then(|| {
            self.unflushed = layers.0;
            Part { layers, bytes: 0..size }
        })
    }

    /// Saves that the file reaches to the end of a part.
    pub(in crate::disk) fn keep_size(&mut self, part: &Part) {
        for layer in self.layers.iter_mut().take_while(|layer| layer.number < part.layers.0) {
            // A later truncation that is saved already has the last word.
            let end = if layer.truncated_by > part.layers.0 { layer.size } else { part.bytes.end };
            layer.size = layer.size.max(end);
            layer.growths.retain(|growth| growth.to > end);
            layer.growths.iter_mut().for_each(|growth| growth.from = growth.from.max(end));
        }
    }

    /// Ends the fsync of a write with `O_DSYNC`.
    pub(in crate::disk) fn sync_part(&mut self, part: &Part) {
        self.keep_size(part);

        let mut saved = Layer::new(0, 0);
        let covered = self.layers.partition_point(|layer| layer.number < part.layers.0);
        for layer in &mut self.layers[..covered] {
            saved.pages.extend(layer.pages.extract_if(pages_of(part.bytes.clone()), |_, _| true));
        }

        let is_saved =
            |layer: &mut Layer| layer.pages.is_empty() && layer.growths.is_empty() && !layer.is_resize;
        self.layers.extract_if(..covered, is_saved).for_each(drop);
        self.save(vec![saved]);
    }

    /// Saves a part without the knowledge of the server, so that no page becomes settled by it.
    pub(in crate::disk) fn keep_part(&mut self, part: &Part) {
        let saves = self.saves;
        self.sync_part(part);
        self.saves = saves;
    }
}
