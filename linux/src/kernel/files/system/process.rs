//! The contents of the files in `/proc/self`. Source: `proc(5)`.

use crate::kernel::USER_ID;
use crate::kernel::files::FileCall;
use crate::kernel::files::status::inode_number;
use crate::kernel::machine::{CLOCK_TICK, RESIDENT};
use crate::kernel::processes::ProcessIds;
use crate::platform::sys_mappings::MAPPED;
use crate::platform::sys_space::PAGE;
use libc::*;

/// The names and the units of the limits, in the order of their numbers.
const LIMITS: [(&str, &str); 16] = [
    ("cpu time", "seconds"),
    ("file size", "bytes"),
    ("data size", "bytes"),
    ("stack size", "bytes"),
    ("core file size", "bytes"),
    ("resident set", "bytes"),
    ("processes", "processes"),
    ("open files", "files"),
    ("locked memory", "bytes"),
    ("address space", "bytes"),
    ("file locks", "locks"),
    ("pending signals", "signals"),
    ("msgqueue size", "bytes"),
    ("nice priority", ""),
    ("realtime priority", ""),
    ("realtime timeout", "us"),
];

pub(super) fn thread_ids(call: &FileCall<'_>) -> Vec<i32> {
    call.caller
        .process
        .threads
        .records()
        .filter(|(_, record)| record.is_running())
        .map(|(_, record)| record.id)
        .collect()
}

fn virtual_size(call: &FileCall<'_>) -> u64 {
    RESIDENT + call.caller.process.mappings.regions().map(|region| region.range.len() as u64).sum::<u64>()
}

pub(super) fn name(call: &mut FileCall<'_>, id: i32) -> String {
    let name = call
        .caller
        .process
        .threads
        .by_id(id)
        .map_or(&[][..], |thread| call.caller.process.threads.name(thread));
    format!("{}\n", String::from_utf8_lossy(name))
}

pub(super) fn stat(call: &mut FileCall<'_>, id: i32) -> String {
    let (name, ticks, threads) =
        (name(call, id), call.caller.processor_time() / CLOCK_TICK, thread_ids(call).len());
    let ProcessIds { parent, group, session, .. } = call.caller.process.attributes.ids;
    let (size, resident, limit) =
        (virtual_size(call), RESIDENT / PAGE as u64, call.caller.soft_limit(RLIMIT_RSS));
    format!(
        "{id} ({}) R {parent} {group} {session} 0 -1 0 0 0 0 0 {ticks} 0 0 0 20 0 {threads} 0 0 {size} {resident} {limit}{}\n",
        name.trim_end(),
        " 0".repeat(27)
    )
}

pub(super) fn memory(call: &mut FileCall<'_>) -> String {
    let [size, resident] = [virtual_size(call), RESIDENT].map(|bytes| bytes / PAGE as u64);
    format!("{size} {resident} 0 0 0 {resident} 0\n")
}

pub(super) fn status(call: &mut FileCall<'_>, id: i32) -> String {
    let (name, umask, ids) = (name(call, id), call.caller.process.umask, format!("\t{USER_ID}").repeat(4));
    let ProcessIds { own, parent, .. } = call.caller.process.attributes.ids;
    let (size, locked) = (virtual_size(call), call.caller.locked_memory(&MAPPED) as u64);
    let memory =
        [("Peak", size), ("Size", size), ("Lck", locked), ("HWM", RESIDENT), ("RSS", RESIDENT), ("Swap", 0)];
    let memory = memory.map(|(name, bytes)| format!("Vm{name}:\t{:>8} kB\n", bytes >> 10)).concat();
    let sets = ["SigPnd", "ShdPnd", "SigBlk", "SigIgn", "SigCgt", "CapInh", "CapPrm", "CapEff"];
    let sets = sets.map(|name| format!("{name}:\t{:016x}\n", 0)).concat();
    format!(
        "Name:\t{name}Umask:\t{umask:04o}\nState:\tR (running)\nTgid:\t{own}\nPid:\t{id}\nPPid:\t{parent}\nTracerPid:\t0\n\
         Uid:{ids}\nGid:{ids}\nFDSize:\t{}\nGroups:\t\n{memory}Threads:\t{}\nSigQ:\t0/{}\n{sets}\
         Cpus_allowed:\t3\nCpus_allowed_list:\t0-1\n",
        call.caller.process.descriptors.capacity(),
        thread_ids(call).len(),
        call.caller.soft_limit(RLIMIT_SIGPENDING),
    )
}

pub(super) fn limits(call: &mut FileCall<'_>) -> String {
    let row = |name: &str, soft: &str, hard: &str, unit: &str| {
        format!("{name:<25} {soft:<20} {hard:<20} {unit:<10}\n")
    };
    let rows = (0..).zip(LIMITS).map(|(resource, (name, unit))| {
        let [soft, hard] = call
            .caller
            .process
            .attributes
            .limits(resource)
            .map(|limit| if limit == RLIM_INFINITY { "unlimited".into() } else { limit.to_string() });
        row(&format!("Max {name}"), &soft, &hard, unit)
    });
    row("Limit", "Soft Limit", "Hard Limit", "Units") + &rows.collect::<String>()
}

/// Lists the heap, the main stack, the program's own mappings, and the executable under a path that backtraces can open.
pub(super) fn maps(call: &mut FileCall<'_>) -> String {
    let own = call.caller.process.mappings.regions().map(|region| {
        let letters = [(PROT_READ, "r"), (PROT_WRITE, "w"), (PROT_EXEC, "x")];
        let access =
            letters.map(|(bit, letter)| if region.protection & bit != 0 { letter } else { "-" }).concat();
        let file = region.source.as_ref().map_or("00000000 00:00 0 ".into(), |source| {
            let (device, path) =
                (call.files.inode(source.inode).mount as u64, call.files.path_of(source.inode));
            format!(
                "{:08x} {:02x}:{:02x} {} {path}",
                region.offset,
                major(device),
                minor(device),
                inode_number(source.inode)
            )
        });
        let sharing = if region.is_shared { 's' } else { 'p' };
        format!("{:x}-{:x} {access}{sharing} {file}\n", region.range.start, region.range.end)
    });
    let Some([heap, stack, code]) = call.caller.process.space.unlisted_ranges() else {
        return own.collect();
    };
    let fixed = [(heap, "[heap]"), (stack, "[stack]")]
        .into_iter()
        .map(|(range, name)| format!("{:x}-{:x} rw-p 00000000 00:00 0 {name}\n", range.start, range.end));
    let number = inode_number(super::EXECUTABLE);
    let executable = format!("{:x}-{:x} r-xp 00000000 08:01 {number} /proc/self/exe\n", code.start, code.end);
    fixed.chain(own).chain([executable]).collect()
}
