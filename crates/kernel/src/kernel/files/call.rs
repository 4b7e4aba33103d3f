//! What the file system borrows from the kernel, and what it returns to it. No other file of `files` names [`Kernel`].

use super::power::{LONGEST_ACCOUNT, loss_action};
use super::system::NodeView;
use super::{InodeId, NodeFiles};
use crate::kernel::crash_points::CrashCounter;
use crate::kernel::descriptors::ObjectTable;
use crate::kernel::file_system::FileSystem;
use crate::kernel::memory::MappingSource;
use crate::kernel::{CallResult, CallStop, Caller, ClusterProgress, ClusterSettings, Kernel};
use seedfast_boundary::Range as DiskRange;
use seedfast_boundary::random::Random;
use seedfast_sim::explanation::ActionVerb;
use seedfast_sim::{FailureName, Formatted, Loss};

/// Declares a table like [`calls`](crate::kernel::calls::calls), whose handlers get a [`FileCall`].
macro_rules! file_calls {
    (|$call:ident| $($(#[doc = $note:literal])* $number:ident $arguments:tt $(with $fields:tt)? => $body:expr;)*) => {
        $crate::kernel::calls::calls! { |kernel, _| $(
            $(#[doc = $note])* $number $arguments $(with $fields)? => kernel.with_files(|$call| $body);
        )* }
    };
}
pub(super) use file_calls;

/// An operation on the files of a node, with all that it can reach.
pub(in crate::kernel) struct FileCall<'a> {
    pub(in crate::kernel) files: &'a mut NodeFiles,
    pub(in crate::kernel) caller: &'a mut Caller,
    pub(in crate::kernel) objects: &'a mut ObjectTable,
    pub(super) cluster: &'a ClusterSettings,
    pub(super) progress: &'a ClusterProgress,
    pub(super) random: &'a mut Random,
    pub(super) crashes: CrashCounter<'a>,
    pub(super) node: NodeView<'a>,
    pub(super) effect: Option<FileEffect>,
}

/// What the kernel has to do after an operation has failed.
#[derive(Clone, Copy)]
pub(super) enum FileEffect {
    Crash(Loss),
    /// A signal for the calling thread.
    Signal(i32),
}

impl<'a> FileCall<'a> {
    /// Counts a step, and ends the call if a crash is due at it.
    pub(super) fn pass(
        &mut self,
        count: impl FnOnce(&mut CrashCounter<'a>) -> Option<Loss>,
    ) -> CallResult<()> {
        let Some(loss) = count(&mut self.crashes) else { return Ok(()) };
        self.effect = Some(FileEffect::Crash(loss));
        Err(CallStop::Ended)
    }

    /// Passes a crash point that belongs to no call.
    pub(in crate::kernel) fn pass_crash_point(&mut self) {
        self.effect = self.crashes.pass_point().map(FileEffect::Crash);
    }
}

impl Kernel {
    /// Runs an operation on the files, and carries out its effect.
    #[inline]
    pub(in crate::kernel) fn with_files<T>(&mut self, operation: impl FnOnce(&mut FileCall<'_>) -> T) -> T {
        let has_borrowed = self.files.borrow_volumes();
        let mut call = self.file_call();
        let result = operation(&mut call);
        if let Some(effect) = call.effect {
            self.carry_out(effect);
        }
        self.files.return_volumes(has_borrowed);
        result
    }

    #[inline]
    fn file_call(&mut self) -> FileCall<'_> {
        FileCall {
            files: &mut self.files,
            caller: &mut self.caller,
            objects: &mut self.objects,
            cluster: &self.cluster,
            progress: &self.progress,
            random: &mut self.random,
            crashes: CrashCounter {
                points: &mut self.crash_points,
                aimed: &mut self.supervisor.crashes.current,
                setup: &self.setup,
                cluster: &self.cluster,
                progress: &self.progress,
                out: &mut self.out,
            },
            node: NodeView {
                setup: &self.setup,
                network: &self.network,
                processes: &mut self.program.processes,
                terminals: &mut self.program.terminals,
            },
            effect: None,
        }
    }

    #[cold]
    fn carry_out(&mut self, effect: FileEffect) {
        match effect {
            FileEffect::Crash(loss) => _ = self.crash_in_call(loss),
            FileEffect::Signal(signal) => self.caller.process.signal_caller(signal, &mut self.objects),
        }
    }

    /// Replaces the file system with that of a new node, and returns the contents of its disk.
    pub fn format(&mut self) -> Formatted {
        self.files.format(&self.setup)
    }

    /// Notes that the fault has begun or ended during which the disk has no free block.
    pub fn set_disk_full(&mut self, is_full: bool) {
        self.files.store.is_full = is_full;
    }

    /// Begins a turn. What the turn writes is no part of the first boot, if the warm-up is over.
    #[inline]
    pub(in crate::kernel) fn check_first_boot(&mut self) {
        if self.files.is_first_boot_over(self.caller.world_time) {
            self.with_files(|call| call.finish_first_boot_if_ready());
        }
    }

    /// Ends a turn: enforces the limits of the files, runs the flusher, and starts the next task of the disk.
    #[inline]
    pub(in crate::kernel) fn drive_disk(&mut self) {
        if let Some(what) = self.files.excess() {
            self.violate(FailureName::FileDataLimit, &what);
        }
        self.files.limit_former_pages(self.cluster.files.crash_rules);
        if self.cluster.files.file_system != FileSystem::Posix && self.files.poll_flusher(self.caller.now()) {
            self.with_files(|call| call.run_flusher());
        }
        self.files.submit_to_disk(self.turn.incarnation, &mut self.out);
    }

    /// Prepares the file system after a crash. The log gets the first losses, and a diagnosis all of them.
    pub(in crate::kernel) fn mount(&mut self, is_same_incarnation: bool) {
        for mut losses in self.with_files(|call| call.mount(is_same_incarnation)) {
            losses.iter_mut().for_each(|loss| loss.text.insert_str(0, "power loss: "));
            let unlogged = losses.split_off(losses.len().min(LONGEST_ACCOUNT));
            if !unlogged.is_empty() {
                losses.push(loss_action(
                    ActionVerb::LoseData,
                    "",
                    format!("power loss: and {} more", unlogged.len()),
                ));
            }
            losses.into_iter().for_each(|loss| self.log_action(loss));
            unlogged.into_iter().for_each(|loss| self.record_unlogged(loss));
        }
    }

    /// Whether threads have to wait for the next turn. A crash may drop the outputs of this one, but not a later store.
    /// A strike may also be waiting for one of them.
    #[inline]
    pub(in crate::kernel) fn has_outputs_before_stores(&self) -> bool {
        (self.files.program.stores_to_files | self.files.program.yields_to_strike)
            && !self.out.outputs().is_empty()
    }

    /// Opens an [executable file](FileCall::executable_file) for the loader's mappings.
    pub(in crate::kernel) fn open_executable(&mut self, inode: InodeId) -> CallResult<MappingSource> {
        let fd = self.with_files(|call| call.open_descriptor(inode, libc::O_RDONLY))? as i32;
        let source = self.with_files(|call| call.open_mapping(call.caller.object_id(fd)?, false, false));
        self.close_descriptor(fd).and(source)
    }

    /// Lists the files at an absolute path, or all that the node has written. The run cannot continue afterwards.
    ///
    /// # Errors
    /// If the path leads to nothing that can be copied.
    pub fn exported_files(
        &mut self,
        path: Option<&str>,
        is_up: bool,
    ) -> Result<Vec<super::ExportedFile>, String> {
        if !is_up {
            // The kernel otherwise learns of a crash only at the next start.
            self.with_files(|call| call.release_files());
            self.discard_processes();
        }
        self.with_files(|call| call.exported_files(path))
    }

    /// Writes the contents of one of the [exported files](Self::exported_files) to an empty file of the machine.
    ///
    /// # Errors
    /// If that cannot be written.
    pub fn export_contents(&mut self, file: &super::ExportedFile, to: &std::fs::File) -> std::io::Result<()> {
        self.with_files(|call| call.export_contents(file.inode, to))
    }

    /// Translates a range of the disk to ranges of the file at the absolute `path`, if that holds all of it.
    pub fn offsets_in_file(&self, path: &str, range: DiskRange) -> Option<Vec<DiskRange>> {
        self.files.offsets_in_file(path, range)
    }
}
