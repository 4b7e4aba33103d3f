//! The files with the state of a task. Sources: `proc_pid_stat(5)`, `proc_pid_status(5)`, `proc_pid_fdinfo(5)`.

use super::memory::MemorySizes;
use super::view::TaskView;
use crate::kernel::base::CLOCK_TICK;
use crate::kernel::descriptors::ObjectKind;
use crate::kernel::files::status::{ANONYMOUS_DEVICE, inode_number};
use crate::kernel::processes::ProcessIds;
use crate::kernel::terminals::TerminalDevice;
use crate::platform::PAGE;
use libc::{O_CLOEXEC, O_NONBLOCK, RLIM_INFINITY, RLIMIT_RSS, RLIMIT_SIGPENDING, SIGCHLD};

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

impl TaskView<'_> {
    /// Returns the signals that are pending for the thread and for the process, blocked, ignored and caught.
    fn signal_sets(&self) -> [u64; 5] {
        let Some(process) = self.process else { return [0; 5] };
        let signals = &process.signals;
        let blocked = self.record().map_or(0, |record| record.mask);
        [
            signals.pending_for(Some(self.id)),
            signals.pending_for(None),
            blocked,
            signals.ignored(),
            signals.caught(),
        ]
    }
}

/// Page faults and the time in the kernel and in children are zero, as in `getrusage`.
pub(super) fn stat(task: &TaskView<'_>) -> String {
    let ProcessIds { own, parent, group, session, .. } = task.ids;
    let terminal = task.attributes().and_then(|attributes| attributes.terminal);
    let device = terminal.map_or(0, |number| TerminalDevice::Slave(number).number());
    let foreground = terminal.and_then(|number| task.node.terminals.foreground(number)).unwrap_or(-1);
    let ticks = task.attributes().map_or(0, |attributes| attributes.processor_time) / CLOCK_TICK;
    let scheduling = task.record().map(|record| record.scheduling).unwrap_or_default();
    let [priority, nice, real_time, policy] = scheduling.priorities();
    let started = task.node.processes.start_time(task.id) / CLOCK_TICK;
    let sizes = MemorySizes::of(task);
    // These fields are older than real-time signals.
    let [pending, _, blocked, ignored, caught] = task.signal_sets().map(|set| set & 0x7fff_ffff);
    let exit_signal = if task.id == own { SIGCHLD } else { -1 };
    let [arguments, variables, end] = task.process.map_or([0; 3], |process| process.attributes.strings);
    [
        format!(
            "{} ({}) {} {parent} {group} {session} {device} {foreground}",
            task.id,
            task.name(),
            &task.state()[..1]
        ),
        format!("0 0 0 0 0 {ticks} 0 0 0 {priority} {nice} {} 0 {started}", task.thread_ids().count()),
        format!("{} {} {} 0 0 0 0 0", sizes.total, sizes.resident / PAGE, task.limits(RLIMIT_RSS)[0]),
        format!("{pending} {blocked} {ignored} {caught} 0 0 0 {exit_signal}"),
        format!("{} {real_time} {policy} 0 0 0 0 0 0", scheduling.processor(task.thread.unwrap_or(0))),
        format!(
            "{arguments} {variables} {variables} {end} {}\n",
            task.zombie.map_or(0, |zombie| zombie.status())
        ),
    ]
    .join(" ")
}

pub(super) fn status(task: &TaskView<'_>) -> String {
    let mut text = String::new();
    let mut line = |name: &str, value: &dyn std::fmt::Display| text += &format!("{name}:\t{value}\n");
    let ProcessIds { own, parent, group, session, .. } = task.ids;
    line("Name", &task.name().replace('\\', "\\\\").replace('\n', "\\n"));
    if let Some(process) = task.process {
        line("Umask", &format!("{:04o}", process.umask));
    }
    line("State", &task.state());
    for (name, id) in [("Tgid", own), ("Ngid", 0), ("Pid", task.id), ("PPid", parent), ("TracerPid", 0)] {
        line(name, &id);
    }
    let held = task.credentials();
    for (name, ids) in [("Uid", held.user), ("Gid", held.group)] {
        line(name, &format!("{}\t{}\t{}\t{}", ids.real, ids.effective, ids.saved, ids.for_files));
    }
    line("FDSize", &task.process.map_or(0, |process| process.descriptors.capacity()));
    line("Groups", &(Vec::from_iter(held.groups.iter().map(u32::to_string)).join(" ") + " "));
    for (name, id) in [("NStgid", own), ("NSpid", task.id), ("NSpgid", group), ("NSsid", session)] {
        line(name, &id);
    }
    if task.zombie.is_none() {
        for (name, bytes) in MemorySizes::of(task).named() {
            line(name, &format!("{:>8} kB", bytes >> 10));
        }
    }
    line("Threads", &task.thread_ids().count());
    let queued: usize = task.node.live().map(|process| process.signals.queued()).sum();
    line("SigQ", &format!("{queued}/{}", task.limits(RLIMIT_SIGPENDING)[0]));
    let signals = ["SigPnd", "ShdPnd", "SigBlk", "SigIgn", "SigCgt"].into_iter().zip(task.signal_sets());
    for (name, set) in signals.chain([
        ("CapInh", held.inheritable),
        ("CapPrm", held.permitted),
        ("CapEff", held.effective),
        ("CapBnd", held.bounding),
        ("CapAmb", held.ambient),
    ]) {
        line(name, &format!("{set:016x}"));
    }
    line("NoNewPrivs", &u8::from(task.attributes().is_some_and(|own| own.has_no_new_privileges())));
    let affinity = task.record().map(|record| record.scheduling).unwrap_or_default().affinity();
    line("Cpus_allowed", &affinity);
    line("Cpus_allowed_list", &["", "0", "1", "0-1"][usize::from(affinity)]);
    line("voluntary_ctxt_switches", &0);
    line("nonvoluntary_ctxt_switches", &0);
    text
}

pub(super) fn oom_adjustment(task: &TaskView<'_>) -> i32 {
    task.attributes().map_or(0, |attributes| attributes.oom_adjustment)
}

/// All children count as those of the main thread.
pub(super) fn children(task: &TaskView<'_>) -> String {
    task.node.process_ids().filter(|ids| ids.parent == task.id).map(|ids| format!("{} ", ids.own)).collect()
}

pub(super) fn limits(task: &TaskView<'_>) -> String {
    let row = |name: &str, soft: &str, hard: &str, unit: &str| {
        format!("{name:<25} {soft:<20} {hard:<20} {unit:<10}\n")
    };
    let rows = (0..).zip(LIMITS).map(|(resource, (name, unit))| {
        let [soft, hard] = task
            .limits(resource)
            .map(|limit| if limit == RLIM_INFINITY { "unlimited".into() } else { limit.to_string() });
        row(&format!("Max {name}"), &soft, &hard, unit)
    });
    row("Limit", "Soft Limit", "Hard Limit", "Units") + &rows.collect::<String>()
}

/// Returns a file of `fdinfo`, if the descriptor is open.
pub(super) fn descriptor(task: &TaskView<'_>, fd: i32) -> Option<String> {
    let node = task.node;
    let entry = task.process?.descriptors.entry(fd).ok()?;
    let object = node.objects.peek(entry.object)?;
    let flags = object.flags
        | (O_NONBLOCK * i32::from(object.is_nonblocking))
        | (O_CLOEXEC * i32::from(entry.closes_on_exec));
    let (mount, inode) = match node.files.inode_of_object(entry.object) {
        Some(inode) => (node.files.mount_id(inode), inode_number(inode)),
        None => (ANONYMOUS_DEVICE, node.objects.object_inode_number(entry.object)),
    };
    let (position, more) = match &object.kind {
        ObjectKind::File(open) => (open.position, String::new()),
        ObjectKind::Process(id) => (0, format!("Pid:\t{}\n", node.get(*id).map_or(-1, |task| task.id))),
        ObjectKind::Terminal(end) if end.is_master => (0, format!("tty-index:\t{}\n", end.number)),
        _ => (0, String::new()),
    };
    Some(format!("pos:\t{position}\nflags:\t0{flags:o}\nmnt_id:\t{mount}\nino:\t{inode}\n{more}"))
}
