//! The memory of a device's visible and durable image. Only the pages that were written are copied or cleared.

use super::DeviceModel;

/// The length of a page, in bytes.
pub(super) const PAGE: usize = 4096;

/// The parts of `first..last` that lie on written pages.
pub(super) fn written_in(
    written: &[bool],
    first: usize,
    last: usize,
) -> impl Iterator<Item = core::ops::Range<usize>> + '_ {
    let pages = first / PAGE..last.div_ceil(PAGE).min(written.len());
    let written = pages.filter(|page| written[*page]);
    written.map(move |page| (page * PAGE).max(first)..(page * PAGE + PAGE).min(last))
}

/// Resizes `image`, which has an element for every `unit` bytes, to `length` elements. Only the written pages
/// are copied, so that the others need not be touched.
#[cold]
fn reallocate<T: Copy + Default>(image: &mut Vec<T>, length: usize, written: &[bool], unit: usize) {
    let mut moved = vec![T::default(); length];
    for place in written_in(written, 0, image.len().min(length) * unit) {
        let units = place.start / unit..place.end.div_ceil(unit);
        moved[units.clone()].copy_from_slice(&image[units]);
    }
    *image = moved;
}

impl DeviceModel {
    /// Sets both images to zero, and forgets what was written.
    pub(super) fn erase(&mut self) {
        let Some(unit) = self.geometry.map(|geometry| geometry.atomic as usize) else { return };
        for place in written_in(&self.written, 0, self.extent as usize) {
            self.visible[place.clone()].fill(0);
            self.durable[place.clone()].fill(0);
            self.orders[place.start / unit..place.end.div_ceil(unit)].fill(0);
        }
        self.written.clear();
        self.extent = 0;
    }

    /// Prepares a write to `at..end`: extends both images at least to `end`, rounded up to a unit, and marks the
    /// pages as written.
    pub(super) fn reach(&mut self, at: u64, end: u64) {
        let unit = self.unit();
        let end = end.div_ceil(unit) * unit;
        self.extent = self.extent.max(end);
        // The allocator may clear every byte of a new image, so doubling stops at the end of the device.
        let length = |former: u64| self.extent.max(self.geometry().capacity.min(2 * former));
        let (bytes, ordered) = (length(self.visible.len() as u64), length(self.orders.len() as u64 * unit));
        if self.extent > self.visible.len() as u64 {
            reallocate(&mut self.visible, bytes as usize, &self.written, 1);
            reallocate(&mut self.durable, bytes as usize, &self.written, 1);
        }
        if self.extent / unit > self.orders.len() as u64 {
            reallocate(&mut self.orders, ordered.div_ceil(unit) as usize, &self.written, unit as usize);
        }
        let pages = at as usize / PAGE..(end as usize).div_ceil(PAGE);
        if pages.end > self.written.len() {
            self.written.resize(pages.end, false);
        }
        if !pages.is_empty() {
            self.written[pages].fill(true);
        }
    }

    /// Returns the bytes of memory that former devices have left, and that this run cannot use.
    pub(crate) fn spare_memory(&self, is_in_use: bool) -> u64 {
        let Some(geometry) = self.geometry else { return 0 };
        let capacity = if is_in_use { geometry.capacity } else { 0 };
        let images = (self.visible.len() as u64).saturating_sub(capacity);
        let orders = (self.orders.len() as u64).saturating_sub(capacity.div_ceil(self.unit()));
        2 * images + 8 * orders
    }

    /// Frees the memory beyond what was written.
    pub(crate) fn release_memory(&mut self) {
        let (extent, unit) = (self.extent as usize, self.unit() as usize);
        reallocate(&mut self.visible, extent, &self.written, 1);
        reallocate(&mut self.durable, extent, &self.written, 1);
        reallocate(&mut self.orders, extent / unit, &self.written, unit);
    }

    /// Resets the visible contents to the durable ones.
    pub(super) fn discard_volatile(&mut self) {
        for place in written_in(&self.written, 0, self.extent as usize) {
            self.visible[place.clone()].copy_from_slice(&self.durable[place]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_boundary::Geometry;

    #[test]
    fn an_image_doubles_but_not_beyond_the_device_and_keeps_its_contents() {
        let mut device = DeviceModel::default();
        device.format(Geometry::disk(1 << 20), &[(299 << 10, vec![7; 1 << 10])]);
        assert_eq!(device.visible.len(), 300 << 10);
        for (at, length) in [(300 << 10, 600 << 10), (600 << 10, 1 << 20), ((1 << 20) - 512, 1 << 20)] {
            device.reach(at, at + 512);
            assert_eq!([device.visible.len(), device.durable.len(), 512 * device.orders.len()], [length; 3]);
            assert_eq!([device.visible[299 << 10], device.durable[299 << 10]], [7, 7]);
        }
    }
}
