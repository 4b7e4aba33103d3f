//! Pseudo-terminals. Sources: `pty(7)`, `pts(4)`, `tty(4)`.
//!
//! What the master writes passes the [`discipline`] and becomes the slave's input. What the slave writes becomes
//! [`output`], which the master reads. Both arrive at once, whereas Linux leaves that to a worker thread.

mod control;
mod discipline;
mod modes;
mod output;
mod sessions;

pub(super) use control::TerminalRequest;

use super::CallStop::Errno;
use super::descriptors::{IoBuffers, ObjectKind, ObjectTable};
use super::processes::ProcessFamily;
use super::{Awaited, CallResult, Caller, Kernel};
use crate::kernel::base::{FAILED, HUNG_UP, ObjectId, READABLE, WRITABLE, when};
use discipline::LineDiscipline;
use libc::{
    EAGAIN, EBUSY, EIO, ENOSPC, ENXIO, ICANON, O_ACCMODE, O_NOCTTY, O_WRONLY, SIGTTIN, SIGTTOU, TOSTOP, VMIN,
    VTIME, makedev,
};
use seedfast_sim::BTreeMap;
use sessions::TerminalSession;

/// Number of bytes that can be ready for a read, in each direction.
const READ_BUFFER: usize = 4_095;
/// Number of further bytes that a writer can leave. In Linux it depends on the sizes of the writes.
const BACKLOG: usize = 16 << 10;
/// The default of `kernel.pty.max`.
const MOST_TERMINALS: u32 = 4_096;
/// The unit of `VTIME`, in nanoseconds.
const DECISECOND: u64 = 100_000_000;

/// The device files of terminals.
#[derive(Clone, Copy)]
pub(super) enum TerminalDevice {
    /// `/dev/ptmx`, which creates a terminal and opens its master.
    Multiplexer,
    /// `/dev/tty`.
    Controlling,
    /// `/dev/pts/N`.
    Slave(u32),
}

impl TerminalDevice {
    pub(super) fn number(self) -> u64 {
        match self {
            Self::Multiplexer => makedev(5, 2),
            Self::Controlling => makedev(5, 0),
            Self::Slave(number) => makedev(136, number),
        }
    }
}

/// An open master or slave.
#[derive(Clone, Copy)]
pub(super) struct TerminalEnd {
    pub(super) number: u32,
    pub(super) is_master: bool,
}

#[derive(Default)]
struct PseudoTerminal {
    discipline: LineDiscipline,
    /// `None` once the terminal is hung up.
    master: Option<ObjectId>,
    slaves: Vec<ObjectId>,
    /// Whether the slave was open, and is not now.
    is_deserted: bool,
    is_locked: bool,
    is_exclusive: bool,
    /// The `winsize`.
    window: [u16; 4],
    session: Option<TerminalSession>,
}

impl PseudoTerminal {
    fn ends(&self) -> impl Iterator<Item = ObjectId> {
        self.master.iter().chain(&self.slaves).copied()
    }

    fn room(&self, end: TerminalEnd) -> usize {
        if end.is_master { self.discipline.room() } else { self.discipline.output.room() }
    }
}

/// The terminals of a node that have an open end, by number.
#[derive(Default)]
pub(super) struct TerminalTable {
    terminals: BTreeMap<u32, PseudoTerminal>,
    /// The sessions whose terminal was hung up, and whose leader has not ended yet.
    hung_up: Vec<TerminalSession>,
}

impl TerminalTable {
    fn get(&mut self, number: u32) -> &mut PseudoTerminal {
        self.terminals.get_mut(&number).expect("a terminal exists while an end is open")
    }

    /// Whether `/dev/pts` has a terminal.
    pub(super) fn is_listed(&self, number: u32) -> bool {
        self.terminals.get(&number).is_some_and(|terminal| terminal.master.is_some())
    }

    pub(super) fn open(
        &mut self,
        caller: &mut Caller,
        objects: &mut ObjectTable,
        device: TerminalDevice,
        flags: i32,
    ) -> CallResult {
        let id = objects.next_id();
        let number = match device {
            TerminalDevice::Multiplexer => {
                let number = (0..MOST_TERMINALS)
                    .find(|number| !self.terminals.contains_key(number))
                    .ok_or(Errno(ENOSPC))?;
                let fd = objects.open(
                    caller,
                    ObjectKind::Terminal(TerminalEnd { number, is_master: true }),
                    flags,
                )?;
                self.terminals.insert(
                    number,
                    PseudoTerminal { master: Some(id), is_locked: true, ..PseudoTerminal::default() },
                );
                return Ok(fd);
            }
            TerminalDevice::Controlling => caller.process.attributes.terminal.ok_or(Errno(ENXIO))?,
            TerminalDevice::Slave(number) => number,
        };
        let terminal = self
            .terminals
            .get_mut(&number)
            .filter(|own| own.master.is_some() && !own.is_locked)
            .ok_or(Errno(EIO))?;
        if terminal.is_exclusive {
            return Err(Errno(EBUSY));
        }
        let fd =
            objects.open(caller, ObjectKind::Terminal(TerminalEnd { number, is_master: false }), flags)?;
        terminal.slaves.push(id);
        terminal.is_deserted = false;
        if flags & O_NOCTTY == 0 && flags & O_ACCMODE != O_WRONLY {
            self.try_attach(number, &mut caller.process.attributes);
        }
        Ok(fd)
    }

    pub(super) fn readiness(&self, end: TerminalEnd) -> u32 {
        let terminal = &self.terminals[&end.number];
        let reading = match terminal.master {
            None => return READABLE | WRITABLE | FAILED | HUNG_UP,
            Some(_) if end.is_master => {
                when(terminal.discipline.output.unread() > 0, READABLE) | when(terminal.is_deserted, HUNG_UP)
            }
            Some(_) => when(terminal.discipline.is_readable(), READABLE),
        };
        reading | when(terminal.room(end) > 0, WRITABLE)
    }
}

impl ObjectTable {
    #[inline]
    pub(super) fn terminal(&self, id: ObjectId) -> Option<TerminalEnd> {
        if let ObjectKind::Terminal(end) = self.peek(id)?.kind { Some(end) } else { None }
    }
}

/// The terminals of a node, with the processes to which they send signals.
pub(super) struct TerminalCalls<'a> {
    table: &'a mut TerminalTable,
    family: ProcessFamily<'a>,
}

impl Kernel {
    pub(super) fn terminals(&mut self) -> TerminalCalls<'_> {
        let family = ProcessFamily::new(&mut self.caller, &mut self.objects, &mut self.program.processes);
        TerminalCalls { table: &mut self.program.terminals, family }
    }
}

impl TerminalCalls<'_> {
    pub(super) fn close(&mut self, id: ObjectId, end: TerminalEnd) {
        if end.is_master {
            self.hang_up(end.number);
        }
        let terminal = self.table.get(end.number);
        terminal.slaves.retain(|slave| *slave != id);
        terminal.is_deserted = terminal.slaves.is_empty();
        if end.is_master || terminal.is_deserted {
            terminal.ends().for_each(|end| self.family.objects.edge(end));
        }
        if terminal.ends().next().is_none() {
            self.table.terminals.remove(&end.number);
        }
    }

    /// Moves bytes on after a change, and wakes the calls that may continue.
    fn advance(&mut self, number: u32) {
        let PseudoTerminal { discipline, master, slaves, session, .. } = self.table.get(number);
        let has_input = discipline
            .advance(|signal| session.iter().for_each(|session| session.signal(&mut self.family, signal)));
        let has_output = discipline.output.send();
        slaves
            .iter()
            .for_each(|slave| self.family.objects.wake(*slave, WRITABLE | when(has_input, READABLE)));
        master
            .iter()
            .for_each(|master| self.family.objects.wake(*master, WRITABLE | when(has_output, READABLE)));
    }

    /// Writes as many as fit of the bytes that the call has not transferred yet.
    pub(super) fn write(&mut self, end: TerminalEnd, buffers: IoBuffers) -> CallResult {
        let modes = self.table.get(end.number).discipline.modes();
        if !end.is_master && modes.local(TOSTOP) {
            self.check_foreground(end.number, SIGTTOU)?;
        }
        if self.table.get(end.number).master.is_none() {
            return Err(Errno(EIO));
        }
        let before = self.family.caller.call.transferred;
        let left = self.family.caller.length_of(buffers)? - before;
        let mut done = 0;
        // The discipline may make room again at once, and no later event would wake the writer for that.
        while done < left
            && let room @ 1.. = self.table.get(end.number).room(end)
        {
            let caller = &mut *self.family.caller;
            caller.call.transferred = before + done;
            let gathered = caller.gather(buffers, room);
            caller.call.transferred = before;
            gathered?;
            let discipline = &mut self.table.get(end.number).discipline;
            if end.is_master {
                discipline.backlog.extend(&caller.scratch);
                done += caller.scratch.len();
            } else {
                done += discipline.output.write(&modes, &caller.scratch);
            }
            self.advance(end.number);
        }
        if done == 0 && left > 0 { Err(Errno(EAGAIN)) } else { Ok(done as i64) }
    }

    /// Reads what is there, without waiting for it.
    pub(super) fn read_once(&mut self, end: TerminalEnd, buffers: IoBuffers) -> CallResult {
        if !end.is_master {
            self.check_foreground(end.number, SIGTTIN)?;
        }
        let terminal = self.table.get(end.number);
        let caller = &mut *self.family.caller;
        let most = caller.length_of(buffers)?.saturating_sub(caller.call.transferred);
        caller.scratch.clear();
        match terminal.master {
            // Only a read that is waiting at the hang-up fails.
            None if caller.call.held.is_some() => return Err(Errno(EIO)),
            None => return Ok(0),
            Some(_) if most == 0 => return Ok(0),
            Some(master) if end.is_master => {
                if terminal.discipline.output.unread() == 0 {
                    return Err(Errno(if terminal.is_deserted { EIO } else { EAGAIN }));
                }
                let unread = terminal.discipline.output.unread();
                terminal.discipline.output.read(most, &mut caller.scratch);
                // Bytes that move up from the backlog are a new edge.
                if terminal.discipline.output.unread() > unread - caller.scratch.len() {
                    self.family.objects.wake(master, READABLE);
                }
            }
            Some(_) => {
                if !terminal.discipline.read(most, &mut caller.scratch) {
                    return Err(Errno(EAGAIN));
                }
            }
        }
        self.advance(end.number);
        self.family.caller.scatter(buffers)
    }

    /// Continues a read, which waits for a line, or as `VMIN` and `VTIME` ask.
    pub(super) fn read(&mut self, id: ObjectId, end: TerminalEnd, buffers: IoBuffers) -> CallResult {
        let modes = self.table.get(end.number).discipline.modes();
        let [least, time] = if end.is_master || modes.local(ICANON) {
            [1, 0]
        } else {
            [VMIN, VTIME].map(|index| modes.value(index))
        };
        let result = self.read_once(end, buffers);
        let caller = &mut *self.family.caller;
        match result {
            Ok(count @ 1..) => {
                caller.call.transferred += count as usize;
                // The timer measures the gap since the last byte.
                caller.call.deadline = None;
            }
            Err(Errno(EAGAIN)) => {}
            Ok(_) | Err(Errno(_)) if caller.call.transferred > 0 => return Ok(caller.call.transferred as i64),
            result => return result,
        }
        let done = caller.call.transferred;
        let is_complete = done >= caller.length_of(buffers)?.min(least.into()) && (done > 0 || time == 0);
        if !is_complete && !self.family.objects.get(id)?.is_nonblocking {
            let is_timed = time > 0 && (least == 0 || done > 0);
            caller.wait_at_most(Awaited::Object(id), is_timed.then_some(u64::from(time) * DECISECOND))?;
        } else if !is_complete && done == 0 {
            return Err(Errno(EAGAIN));
        }
        Ok(done as i64)
    }
}
