//! Reusable buffers for decided values, by size.
//!
//! A value stays in the log until a snapshot covers it, much longer than the frame or batch that contained it is
//! needed. It is therefore copied into a buffer of its own that is not much larger than the value. Frames can then
//! share a few buffers, and the buffers of discarded values are reused for new ones. In a steady state nothing is
//! allocated, and no small value keeps a large frame in memory.

use crate::buffer::{Buffer, BufferMut};
use alloc::vec::Vec;

/// Capacity in bytes of the buffers on the first shelf. The capacity doubles with every fourth shelf.
const SMALLEST: usize = 64;
/// Number of buffers. A buffer on the last one can hold the largest batch of the default configuration; larger buffers
/// are not kept.
const SIZE_CLASSES: usize = 49;
/// Maximum total capacity of the spare buffers in bytes: the default limit of a log's values.
const MOST: usize = 64 << 20;

/// Buffers that no slot of the log needs any more.
pub(crate) struct ValueBuffers {
    buffers: [Vec<BufferMut>; SIZE_CLASSES],
    /// Total capacity of the spare buffers in bytes.
    bytes: usize,
}

impl Default for ValueBuffers {
    fn default() -> Self {
        ValueBuffers { buffers: [const { Vec::new() }; SIZE_CLASSES], bytes: 0 }
    }
}

/// Returns the capacity in bytes of the buffers on a shelf.
fn room(class: usize) -> usize {
    (SMALLEST << (class / 4)) / 4 * (4 + class % 4)
}

/// Returns the last shelf whose buffers have a capacity of at most `bytes` bytes.
fn below(bytes: usize) -> Option<usize> {
    let doublings = (bytes / SMALLEST).checked_ilog2()? as usize;
    Some(4 * doublings + (bytes >> doublings) / (SMALLEST / 4) % 4)
}

impl ValueBuffers {
    /// Copies `bytes` into a spare buffer, or into a new one if there is none.
    pub(crate) fn copy_of(&mut self, bytes: &[u8]) -> Buffer {
        let class = below(bytes.len().saturating_sub(1)).map_or(0, |class| class + 1);
        if class >= SIZE_CLASSES {
            return Buffer::copy_from(bytes);
        }
        // A buffer that is a little too large is better than an allocation.
        let spare = (class..SIZE_CLASSES).take(2).find_map(|class| Some((class, self.buffers[class].pop()?)));
        let mut buffer = match spare {
            Some((class, spare)) => {
                self.bytes -= room(class);
                spare
            }
            None => BufferMut::with_capacity(room(class)),
        };
        buffer.extend_from_slice(bytes);
        buffer.freeze()
    }

    /// Takes a buffer back unless it has other references. Above the limit, buffers are deallocated from the shelf with
    /// the largest total capacity, so that there is room for other sizes when the sizes of new values change.
    pub(crate) fn recycle(&mut self, buffer: Buffer) {
        let Ok(spare) = BufferMut::try_from(buffer) else { return };
        let Some(class) = below(spare.capacity()).filter(|class| *class < SIZE_CLASSES) else { return };
        self.buffers[class].push(spare);
        self.bytes += room(class);
        while self.bytes > MOST {
            let fullest = (0..SIZE_CLASSES).max_by_key(|class| self.buffers[*class].len() * room(*class));
            let Some(fullest) = fullest.filter(|class| self.buffers[*class].pop().is_some()) else { return };
            self.bytes -= room(fullest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    #[test]
    fn a_buffer_is_reused_if_it_wastes_at_most_a_third() {
        let mut buffers = ValueBuffers::default();
        let first = buffers.copy_of(&[1; 128]);
        let address = first.as_ptr();
        buffers.recycle(first);
        let small = buffers.copy_of(&[2; 96]);
        assert_ne!(small.as_ptr(), address, "it would waste the rest");
        let second = buffers.copy_of(&[3; 97]);
        assert_eq!((second.as_ptr(), &second[..]), (address, &[3; 97][..]));
        assert_eq!([0, 1, 2, 3, SIZE_CLASSES - 1].map(room), [64, 80, 96, 112, 256 << 10]);
        for class in 0..SIZE_CLASSES {
            assert_eq!(below(room(class)), Some(class));
            assert_eq!(below(room(class) - 1), class.checked_sub(1));
            assert!(buffers.copy_of(&vec![0; room(class)]).len() == room(class));
        }
        assert_eq!(buffers.copy_of(&[]).len(), 0);
    }

    #[test]
    fn a_buffer_with_other_handles_is_not_reused() {
        let mut buffers = ValueBuffers::default();
        let first = buffers.copy_of(&[1; 100]);
        buffers.recycle(first.clone());
        let second = buffers.copy_of(&[2; 100]);
        assert_ne!(first.as_ptr(), second.as_ptr());
        assert_eq!(&first[..], &[1; 100]);
    }

    #[test]
    fn unused_buffers_are_limited_and_other_sizes_are_evicted() {
        let mut buffers = ValueBuffers::default();
        let held = |buffers: &ValueBuffers, class: usize| buffers.buffers[class].len();
        let large = room(SIZE_CLASSES - 1);
        for _ in 0..MOST / large + 3 {
            buffers.recycle(Buffer::from(vec![0; large]));
        }
        assert_eq!((buffers.bytes, held(&buffers, SIZE_CLASSES - 1)), (MOST, MOST / large));
        buffers.recycle(Buffer::from(vec![0; 64]));
        assert_eq!((held(&buffers, 0), held(&buffers, SIZE_CLASSES - 1)), (1, MOST / large - 1));
        assert!(buffers.bytes <= MOST);
        buffers.recycle(Buffer::from(vec![0; 2 * large]));
        buffers.recycle(Buffer::from(vec![0; 63]));
        assert_eq!(buffers.bytes, MOST - large + 64, "neither fits a shelf");
    }
}
