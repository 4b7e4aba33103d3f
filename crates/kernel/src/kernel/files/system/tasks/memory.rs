//! The files about the memory of a process. Sources: `proc_pid_maps(5)`, `proc_pid_statm(5)`, `proc_pid_cmdline(5)`.

use super::view::TaskView;
use crate::kernel::files::inodes::Mount;
use crate::kernel::files::status::inode_number;
use crate::kernel::files::system::EXECUTABLE;
use crate::kernel::machine::RESIDENT;
use crate::kernel::processes::NodeProcess;
use crate::platform::PAGE;
use libc::{PROT_EXEC, PROT_READ, PROT_WRITE, major, minor};
use std::ops::Range;

/// Amounts of memory in bytes.
#[derive(Default)]
pub(super) struct MemorySizes {
    pub(super) total: usize,
    pub(super) resident: usize,
    locked: usize,
}

impl MemorySizes {
    pub(super) fn of(task: &TaskView<'_>) -> Self {
        let Some(mappings) = task.mappings() else { return Self::default() };
        let regions = || mappings.regions();
        MemorySizes {
            total: RESIDENT as usize + regions().map(|region| region.range.len()).sum::<usize>(),
            resident: RESIDENT as usize,
            locked: regions().filter(|region| region.is_locked).map(|region| region.range.len()).sum(),
        }
    }

    /// Returns the lines of `status`.
    pub(super) fn named(&self) -> [(&'static str, usize); 10] {
        [
            ("VmPeak", self.total),
            ("VmSize", self.total),
            ("VmLck", self.locked),
            ("VmHWM", self.resident),
            ("VmRSS", self.resident),
            ("RssAnon", self.resident),
            ("RssFile", 0),
            ("RssShmem", 0),
            ("VmData", self.resident),
            ("VmSwap", 0),
        ]
    }
}

pub(super) fn pages(task: &TaskView<'_>) -> String {
    let sizes = MemorySizes::of(task);
    format!("{0} {1} 0 0 0 {1} 0\n", sizes.total / PAGE, sizes.resident / PAGE)
}

/// Formats a line of `maps`.
fn mapping(range: &Range<usize>, access: &str, [offset, device, inode]: [u64; 3], name: &str) -> String {
    let head = format!(
        "{:08x}-{:08x} {access} {offset:08x} {:02x}:{:02x} {inode}",
        range.start,
        range.end,
        major(device),
        minor(device)
    );
    if name.is_empty() { format!("{head} \n") } else { format!("{head:<72} {name}\n") }
}

/// For a function, this adds the heap, the main stack, and the test under a path that backtraces can open.
pub(super) fn maps(task: &TaskView<'_>) -> String {
    let Some((NodeProcess { space, attributes, .. }, mappings)) = task.process.zip(task.mappings()) else {
        return String::new();
    };
    let files = task.node.files;
    let own = mappings.regions().map(|region| {
        let letters = [(PROT_READ, "r"), (PROT_WRITE, "w"), (PROT_EXEC, "x")];
        let letters = letters.map(|(bit, letter)| if region.protection & bit != 0 { letter } else { "-" });
        let access = letters.concat() + if region.is_shared { "s" } else { "p" };
        let (place, name) = match &region.source {
            Some(source) => (
                [region.offset, files.device(source.inode), inode_number(source.inode)],
                files.path_of(source.inode),
            ),
            None if mappings.heap.contains(&region.range.start) => ([0; 3], "[heap]".into()),
            None if region.range.contains(&attributes.strings[0]) => ([0; 3], "[stack]".into()),
            None => ([0; 3], String::new()),
        };
        mapping(&region.range, &access, place, &name)
    });
    let Some([heap, stack, code]) = space.unlisted_ranges() else { return own.collect() };
    [
        mapping(&heap, "rw-p", [0; 3], "[heap]"),
        mapping(&stack, "rw-p", [0; 3], "[stack]"),
        own.collect(),
        mapping(&code, "r-xp", [0, Mount::Disk as u64, inode_number(EXECUTABLE)], "/proc/self/exe"),
    ]
    .concat()
}

/// Returns the bytes of the arguments and of the variables. Those of a function, and of a process whose memory is
/// lent, are the original ones.
fn strings(process: &mut NodeProcess) -> [Vec<u8>; 2] {
    let [arguments, variables, end] = process.attributes.strings;
    if !process.mappings.is_unmapped(arguments)
        && let Ok(bytes) = process.space.bytes(arguments, end - arguments)
    {
        let (arguments, variables) = bytes.split_at(variables - arguments);
        return [arguments.to_vec(), variables.to_vec()];
    }
    let launch = process.space.launch();
    [&launch.arguments, &launch.environment]
        .map(|strings| strings.iter().flat_map(|string| string.bytes().chain([0])).collect())
}

pub(super) fn command_line(process: &mut NodeProcess) -> Vec<u8> {
    let [mut line, variables] = strings(process);
    if line.last().is_some_and(|byte| *byte != 0) {
        // A title has overwritten the last terminator, so it continues where the variables were.
        line.extend(variables);
        line.truncate(line.iter().take(PAGE - 1).take_while(|byte| **byte != 0).count() + 1);
    }
    line
}

pub(super) fn environment(process: &mut NodeProcess) -> Vec<u8> {
    let [_, variables] = strings(process);
    variables
}
