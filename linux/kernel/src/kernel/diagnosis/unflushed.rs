//! Finds the lines that an executable has printed into the buffer of glibc's `stdout`, where no judge reads them.
//!
//! The layout of a `FILE` is part of glibc's ABI (`bits/types/struct_FILE.h`), because `putc` is inlined.

use crate::kernel::Kernel;
use crate::kernel::descriptors::ObjectKind;
use crate::platform::go_home;
use libc::{PROT_WRITE, STDOUT_FILENO};

/// The upper half of the flags of every `FILE`.
const MAGIC: usize = 0xfbad;
/// The places of `_IO_write_base`, `_IO_write_ptr` and `_fileno` in a `FILE`, in words.
const WRITE_BASE: usize = 4;
const WRITE_POINTER: usize = 5;
const DESCRIPTOR: usize = 14;

impl Kernel {
    /// Returns the first line that a waiting process has not flushed.
    pub fn unflushed_line(&mut self) -> Option<String> {
        if !self.supervisor.is_running {
            return None;
        }
        let line = self.find_in_processes(Self::buffered_line);
        go_home();
        line
    }

    fn buffered_line(&mut self) -> Option<String> {
        let process = &self.caller.process;
        // A ready thread may be about to flush.
        if !process.space.has_own_runtime()
            || !process.threads.ready().is_empty()
            || !matches!(
                self.objects.kind_of(self.caller.object_id(STDOUT_FILENO).ok()?),
                Some(ObjectKind::Console(_))
            )
        {
            return None;
        }
        let data = process.mappings.regions().find(|region| {
            region.protection & PROT_WRITE != 0
                && region
                    .source
                    .as_ref()
                    .is_some_and(|source| self.files.path_of(source.inode).ends_with("/libc.so.6"))
        });
        let data = data?.range.clone();
        let (words, _) = self.caller.bytes(data.start, data.len()).ok()?.as_chunks::<8>();
        let buffer = words.windows(DESCRIPTOR + 1).find_map(|file| {
            let word = |index: usize| usize::from_ne_bytes(file[index]);
            let is_output = (word(0) >> 16) & 0xffff == MAGIC && word(DESCRIPTOR) as i32 == STDOUT_FILENO;
            is_output.then(|| word(WRITE_BASE)..word(WRITE_POINTER))
        });
        let buffer = buffer.filter(|buffer| !buffer.is_empty())?;
        let text = String::from_utf8_lossy(self.caller.bytes(buffer.start, buffer.len()).ok()?);
        text.trim_start().split_once('\n').map(|(line, _)| line.to_owned())
    }
}
