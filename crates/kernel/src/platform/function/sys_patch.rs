//! Patches the [sites](crate::platform::processor::sites) in a job's private copy of the code.
//!
//! `cpuid`, `rdrand` and `rdseed` become an invalid instruction, whose handler emulates them. An atomic instruction or a
//! `pause` becomes a jump to a trampoline, which decrements the site's countdown, executes a copy of the instruction and
//! jumps back. Only a countdown that expires costs a signal, in which the kernel may preempt the thread.
//!
//! A jump has five bytes and many sites have fewer. The bytes behind them stay as they are and serve as the upper part of
//! the distance, which decides where the trampoline has to be (instruction punning). If those addresses are taken, the jump
//! leads to a *relay*, a second jump that needs little room, and prefixes may shift it onto other bytes. If that fails
//! too, the site raises a signal each time. Runs are the same either way.
#![expect(unsafe_code, reason = "the executable's own code is changed")]

use crate::platform::addresses::PAGE;
use crate::platform::function::sys_thread::{Fiber, call, current_offset, raw_call, tls_base};
use crate::platform::function::sys_traps::read_cycles;
use crate::platform::processor::identity::ProcessorModel;
use crate::platform::processor::sites::{CodeOrigin, CodeSite, SiteKind};
use crate::platform::sys_mappings::map;
use crate::platform::{SystemCall, pseudo};
use libc::*;
use seedfast_sim::{BTreeMap, BTreeSet};
use std::cell::Cell;
use std::{io, ptr};

/// An opcode that raises `SIGILL`. Unlike `int3`, a debugger can pass it on, but it is slower in a virtual machine.
const INVALID: u8 = 0x06;
const INT3: u8 = 0xcc;
const JMP: u8 = 0xe9;
const JUMP_LENGTH: usize = 5;
/// A segment prefix, which has no effect on a jump.
const PADDING: u8 = 0x2e;
/// A relay is `jmp [rip]` and an address.
const RELAY: [u8; 6] = [0xff, 0x25, 0, 0, 0, 0];
const RELAY_LENGTH: usize = RELAY.len() + size_of::<usize>();
/// The lowest addresses have to stay inaccessible, for null pointers.
const LOWEST_ADDRESS: isize = 1 << 20;
const EXECUTABLE: c_int = PROT_READ | PROT_WRITE | PROT_EXEC;
/// The addresses of one trampoline, and the offsets of its parts: two copies of the instruction, of which the first
/// jumps back and the second raises a signal, and between them the signal of an expired countdown.
const TRAMPOLINE: usize = 128;
const COPY: usize = 48;
const EXPIRED: usize = 77;
const TRAPPING_COPY: usize = 78;
/// The distances at which there may be room for a trampoline. Operands that are relative to a copy have to stay in reach.
const NEARBY: [isize; 6] = [-1 << 28, 1 << 28, -1 << 29, 1 << 29, -1 << 30, 3 << 29];
/// A distance of which each byte leads far from the code if it is the highest of a pun.
const SCATTERED: isize = 0x3030_3030;
/// The registers in the order of their numbers.
pub(crate) const REGISTERS: [c_int; 16] = [
    REG_RAX, REG_RCX, REG_RDX, REG_RBX, REG_RSP, REG_RBP, REG_RSI, REG_RDI, REG_R8, REG_R9, REG_R10, REG_R11,
    REG_R12, REG_R13, REG_R14, REG_R15,
];
pub(crate) const ARITHMETIC_FLAGS: i64 = 0x8d5;
pub(crate) const CARRY_FLAG: i64 = 1;

thread_local! {
    /// The countdown of each site. It is null on a thread that is not preempted, and on the simulator, which shares
    /// generic code with the programs.
    pub(crate) static COUNTDOWNS: Cell<*const Cell<u32>> = const { Cell::new(ptr::null()) };
}

/// Returns the distance from the base of a thread to its [`COUNTDOWNS`].
pub(crate) fn countdowns_offset() -> isize {
    COUNTDOWNS.with(|own| own.as_ptr().addr().wrapping_sub(tls_base()) as isize)
}

/// The patches of one job.
pub(crate) struct CodePatches {
    pub(crate) sites: &'static [CodeSite],
    pub(crate) model: ProcessorModel,
    /// The trampoline of each site, and the reverse. Both are empty until a program has a second thread or has read
    /// the cycle counter.
    trampolines: Vec<usize>,
    owners: BTreeMap<usize, usize>,
    /// Whether a debugger was attached at that time.
    pub(crate) is_debugged: bool,
}

impl CodePatches {
    /// Makes the code writable, and patches the instructions that are emulated.
    ///
    /// # Safety
    /// The caller must be the only thread of the process, and pass `SIGILL` to [`Self::intercept`] from now on.
    pub(crate) unsafe fn new(sites: &'static [CodeSite]) -> Result<Self, String> {
        let model = ProcessorModel::of_this_machine();
        for near in sites.chunk_by(|first, second| first.object == second.object) {
            let (start, end) =
                (near[0].address & !(PAGE - 1), near[near.len() - 1].address + 2 * JUMP_LENGTH);
            // SAFETY: the pages only become more accessible.
            if unsafe { mprotect(start as *mut c_void, end - start, EXECUTABLE) } != 0 {
                let why = io::Error::last_os_error();
                return Err(format!(
                    "the code of the programs cannot be patched ({why}): allow memory that is writable and executable"
                ));
            }
        }
        for site in sites.iter().filter(|site| matches!(site.kind, SiteKind::Cpuid | SiteKind::Random)) {
            // SAFETY: this is the first byte of an instruction, which the handler replaces.
            unsafe { *(site.address as *mut u8) = INVALID };
        }
        Ok(CodePatches { sites, model, trampolines: Vec::new(), owners: BTreeMap::new(), is_debugged: false })
    }

    /// Writes the trampolines, and returns the new bytes of the sites that lead to them.
    unsafe fn build_trampolines(&mut self) -> BTreeMap<usize, u8> {
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        self.is_debugged = status.contains("TracerPid:") && !status.contains("TracerPid:\t0");
        let trap = if self.is_debugged { INVALID } else { INT3 };
        self.trampolines = vec![0; self.sites.len()];
        let (mut changes, mut room) = (BTreeMap::new(), TrampolineRoom::default());
        // A jump may include bytes of the next site, so those have to be final.
        for (index, site) in self.sites.iter().enumerate().rev() {
            if matches!(site.kind, SiteKind::Cpuid | SiteKind::Random) {
                continue;
            }
            let (end, free_bytes) =
                (site.address + JUMP_LENGTH, site.instruction.length.min(JUMP_LENGTH) - 1);
            // SAFETY: at least a `ret` and the padding or the code of another function follow a site.
            let byte = |at: usize| changes.get(&at).copied().unwrap_or(unsafe { *(at as *const u8) });
            let present = std::array::from_fn(|at| byte(site.address + 1 + at));
            // A debugger that sets or removes a breakpoint in a jump would change its distance.
            let has_breakpoint = byte(site.address) == INT3 || present.contains(&INT3);
            let target = match free_bytes {
                _ if self.is_debugged && (has_breakpoint || site.origin == CodeOrigin::Program) => None,
                4 => room.near(end),
                _ => room.within_pun(end, i32::from_le_bytes(present), free_bytes),
            };
            changes.insert(site.address, if target.is_some() { JMP } else { trap });
            if let Some(target) = target {
                changes.extend((site.address + 1..).zip(distance(end, target)).take(free_bytes));
            }
            let trampoline =
                target.or_else(|| room.near(end)).expect("there are unused addresses near the code");
            if target.is_none() && !self.is_debugged {
                // SAFETY: as above.
                let byte = |at: usize| changes.get(&at).copied().unwrap_or(unsafe { *(at as *const u8) });
                let code = std::array::from_fn(|at| byte(site.address + at));
                changes.extend(
                    (site.address..).zip(room.relayed_jump(site, code, trampoline).unwrap_or_default()),
                );
            }
            let code = match site.kind {
                SiteKind::CycleCounter => cycle_counter_code(site, trampoline),
                _ => countdown_code(site, index, trampoline, trap),
            };
            // SAFETY: the room was mapped for this trampoline.
            unsafe { ptr::copy_nonoverlapping(code.as_ptr(), trampoline as *mut u8, code.len()) };
            self.trampolines[index] = trampoline;
            self.owners.insert(trampoline, index);
        }
        changes
    }

    /// Patches the sites that have trampolines, unless that was done.
    ///
    /// # Safety
    /// No simulated thread may be running.
    pub(crate) unsafe fn add_trampolines(&mut self) {
        if self.trampolines.is_empty() {
            // SAFETY: `new` made the sites writable. The loop does not allocate or free, so it passes no site that is
            // patched only in part.
            unsafe { self.build_trampolines().iter().for_each(|(at, byte)| *(*at as *mut u8) = *byte) };
        }
    }

    /// Returns the site whose trampoline contains an address, and the offset in that.
    fn locate(&self, address: usize) -> Option<(usize, usize)> {
        self.owners.get(&(address & !(TRAMPOLINE - 1))).map(|index| (*index, address % TRAMPOLINE))
    }

    pub(crate) fn is_trampoline(&self, address: usize) -> bool {
        self.locate(address).is_some()
    }

    /// Returns the address of the instruction of which `address` is a copy, or else that address.
    pub(crate) fn original(&self, address: usize) -> usize {
        match self.locate(address) {
            Some((index, COPY | TRAPPING_COPY)) => self.sites[index].address,
            _ => address,
        }
    }

    /// Handles `SIGILL` or `SIGTRAP`, and returns whether a patch raised it. This runs on the interrupted stack, so it must not
    /// allocate or pass a site itself.
    ///
    /// # Safety
    /// `fiber` must be the current one, or null if the kernel cannot be called.
    pub(crate) unsafe fn intercept(&self, fiber: *mut Fiber, registers: &mut [i64; 23]) -> bool {
        let at = registers[REG_RIP as usize] as usize;
        let in_place = || Some((self.sites.binary_search_by_key(&at, |site| site.address).ok()?, 0));
        let Some((index, offset)) = self.locate(at).or_else(in_place) else { return false };
        let site = &self.sites[index];
        // The kernel may take a backtrace, and a trampoline has no unwind information.
        let resume_at = |registers: &mut [i64; 23], at: usize| {
            // SAFETY: the place is borrowed. The unwinder reads it during a call, so the store must not be elided.
            unsafe { ptr::write_volatile(&mut registers[REG_RIP as usize], at as i64) }
        };
        resume_at(registers, site.address + site.instruction.length);
        // SAFETY: the caller passes the current fiber, and a thread that has countdowns has one for each site.
        unsafe {
            match (site.kind, offset) {
                (SiteKind::Cpuid, _) => {
                    let words = self
                        .model
                        .cpuid(registers[REG_RAX as usize] as u32, registers[REG_RCX as usize] as u32);
                    for (register, word) in [REG_RAX, REG_RBX, REG_RCX, REG_RDX].into_iter().zip(words) {
                        registers[register as usize] = word.into();
                    }
                }
                (SiteKind::Random, _) => emulate_random(fiber, site, registers),
                (_, 0) => resume_at(registers, self.trampolines[index]),
                (_, EXPIRED) if fiber.is_null() => {
                    (*COUNTDOWNS.get().add(index)).set(1);
                    resume_at(registers, self.trampolines[index] + COPY);
                }
                (_, EXPIRED) => {
                    // A backtrace looks up the byte before each address.
                    resume_at(registers, site.address + 1);
                    // The watchdog leaves a thread that keeps being resumed to this place, where it is not in a switch.
                    if (*fiber).watch.since_call >= (*(*fiber).control).status.tick_limit() {
                        call(
                            fiber,
                            SystemCall { may_be_preempted: false, ..SystemCall::new(pseudo::SPIN, &[]) },
                        );
                    }
                    let reached =
                        SystemCall::new(pseudo::BEFORE_SITE, &[index, registers[REG_RSP as usize] as usize]);
                    let copy = if call(fiber, reached) == 0 { COPY } else { TRAPPING_COPY };
                    resume_at(registers, self.trampolines[index] + copy);
                }
                _ => _ = call(fiber, SystemCall::new(pseudo::AFTER_SITE, &[])),
            }
        }
        true
    }
}

unsafe fn emulate_random(fiber: *mut Fiber, site: &CodeSite, registers: &mut [i64; 23]) {
    let (register, width) = (REGISTERS[site.instruction.register()] as usize, site.instruction.width);
    // A write of 32 bits clears the rest of a register, and one of 16 bits keeps it.
    let mut value = if width == 2 { registers[register] } else { 0 };
    let draw = SystemCall::new(SYS_getrandom, &[&raw mut value as usize, width]);
    // SAFETY: the call writes at most the eight bytes of the value.
    unsafe {
        if fiber.is_null() {
            raw_call(draw.number, draw.arguments)
        } else {
            call(fiber, draw)
        };
    }
    registers[register] = value;
    registers[REG_EFL as usize] = registers[REG_EFL as usize] & !ARITHMETIC_FLAGS | CARRY_FLAG;
}

fn distance(from: usize, to: usize) -> [u8; 4] {
    i32::try_from(to.wrapping_sub(from) as isize).expect("a trampoline is in reach of its site").to_le_bytes()
}

/// A trampoline changes no flags, and leaves the 128 bytes below the stack pointer alone. It begins with
/// `lea rsp, [rsp - 128]; push rcx; mov rcx, fs:[..]`, and ends with `pop rcx; lea rsp, [rsp + 128]`.
const SAVE_AND_LOAD: &[u8] = &[0x48, 0x8d, 0x64, 0x24, 0x80, 0x51, 0x64, 0x48, 0x8b, 0x0c, 0x25];
const RESTORE: &[u8] = &[0x59, 0x48, 0x8d, 0xa4, 0x24, 0x80, 0, 0, 0];

fn cycle_counter_code(site: &CodeSite, address: usize) -> Vec<u8> {
    let function = (read_cycles as *const () as usize).to_le_bytes();
    #[rustfmt::skip]
    let code = [
        SAVE_AND_LOAD, &(current_offset() as i32).to_le_bytes(),
        &[0xe3, 14],                  // jrcxz to rdtsc
        &[0x48, 0xb8], &function,     // mov rax, function
        &[0xff, 0xd0, 0xeb, 2],       // call rax; jmp to RESTORE
        &[0x0f, 0x31],                // rdtsc
        RESTORE,
    ].concat();
    let back = distance(address + code.len() + JUMP_LENGTH, site.address + site.instruction.length);
    [&code[..], &[JMP], &back].concat()
}

fn countdown_code(site: &CodeSite, index: usize, address: usize, trap: u8) -> Vec<u8> {
    let (countdowns, entry) = ((countdowns_offset() as i32).to_le_bytes(), (4 * index as u32).to_le_bytes());
    let length = site.instruction.length;
    let copy = |offset: usize| {
        let mut copy = site.bytes[..length].to_vec();
        if let Some(field) = site.instruction.relative_at.and_then(|at| copy[at..].first_chunk_mut()) {
            *field = distance(
                address + offset,
                site.address.wrapping_add_signed(i32::from_le_bytes(*field) as isize),
            );
        }
        // A `pause` would only waste real time.
        if site.kind == SiteKind::Pause { vec![0x90; length] } else { copy }
    };
    #[rustfmt::skip]
    let mut code = [
        SAVE_AND_LOAD, &countdowns,
        &[0xe3, 22],                                   // jrcxz to RESTORE
        &[0x50, 0x48, 0x89, 0xc8],                     // push rax; mov rax, rcx
        &[0x8b, 0x88], &entry,                         // mov ecx, [rax + entry]
        &[0x8d, 0x49, 0xff],                           // lea ecx, [rcx - 1]
        &[0x89, 0x88], &entry,                         // mov [rax + entry], ecx
        &[0x58, 0xe3, (EXPIRED - COPY) as u8],         // pop rax; jrcxz to the second RESTORE
        RESTORE, &copy(COPY),
        &[JMP], &distance(address + COPY + JUMP_LENGTH, site.address),
    ].concat();
    code.resize(EXPIRED - RESTORE.len(), INT3);
    [&code, RESTORE, &[trap], &copy(TRAPPING_COPY), &[trap]].concat()
}

/// The addresses around the code, as far as they are used.
#[derive(Default)]
struct TrampolineRoom {
    /// For each page that was tried, a bit for each trampoline that still fits into it.
    pages: BTreeMap<usize, u32>,
    relays: BTreeSet<usize>,
    /// The places of trampolines that hold relays instead.
    for_relays: BTreeSet<usize>,
}

impl TrampolineRoom {
    /// Takes the room at `address`, or at the first free place behind it in the same page that is below `end`.
    fn take(&mut self, address: usize, end: usize) -> Option<usize> {
        let page = address & !(PAGE - 1);
        // SAFETY: the mapping replaces nothing.
        let is_mapped = || unsafe { map(page..page + PAGE, EXECUTABLE, MAP_FIXED_NOREPLACE).is_ok() };
        let free = self.pages.entry(page).or_insert_with(|| if is_mapped() { u32::MAX } else { 0 });
        let place = (*free & u32::MAX << (address % PAGE / TRAMPOLINE)).trailing_zeros();
        let found = page + place as usize * TRAMPOLINE;
        (found < end.min(page + PAGE)).then(|| {
            *free &= !(1 << place);
            found
        })
    }

    /// Takes room among `count` addresses. Round ones are tried first, so that sites share pages.
    fn within(&mut self, first: isize, count: usize) -> Option<usize> {
        let first = (first >= LOWEST_ADDRESS).then_some(first as usize)?;
        let mut starts = (first.next_multiple_of(count / 2)..first + count).step_by(count / 2);
        starts.find_map(|start| {
            (start..first + count).step_by(PAGE).take(256).find_map(|at| self.take(at, first + count))
        })
    }

    /// Takes room for a jump that ends at `end`, and of whose distance only the lowest bytes can be chosen.
    fn within_pun(&mut self, end: usize, present: i32, free_bytes: usize) -> Option<usize> {
        let count = 1 << (8 * free_bytes);
        let found = self.within(end as isize + (present as isize & -count), count as usize)?;
        // The jump back begins a little further away.
        (found.abs_diff(end) < i32::MAX as usize - PAGE).then_some(found)
    }

    /// Writes a relay to `target` at one of the first of `count` addresses.
    fn relay(&mut self, first: isize, count: usize, target: usize) -> Option<usize> {
        let first = (first >= LOWEST_ADDRESS).then_some(first as usize)?;
        let address = (first..first + count.min(PAGE)).step_by(RELAY_LENGTH).find(|&at| {
            let places = [at, at + RELAY_LENGTH - 1].map(|byte| byte & !(TRAMPOLINE - 1));
            self.relays.range(at + 1 - RELAY_LENGTH..at + RELAY_LENGTH).next().is_none()
                && places.into_iter().all(|place| {
                    self.for_relays.contains(&place)
                        || (self.take(place, place + 1).is_some() && self.for_relays.insert(place))
                })
        })?;
        self.relays.insert(address);
        let code = [&RELAY[..], &target.to_le_bytes()].concat();
        // SAFETY: the room was mapped for relays, and no other overlaps this one.
        unsafe { ptr::copy_nonoverlapping(code.as_ptr(), address as *mut u8, code.len()) };
        Some(address)
    }

    /// Returns the bytes that lead from a site that is shorter than a jump through a relay to its trampoline. `code` begins at the site.
    fn relayed_jump(
        &mut self,
        site: &CodeSite,
        mut code: [u8; 2 * JUMP_LENGTH],
        trampoline: usize,
    ) -> Option<Vec<u8>> {
        let length = site.instruction.length;
        let distance_in = |jump: &[u8]| i32::from_le_bytes([jump[1], jump[2], jump[3], jump[4]]) as isize;
        // The distance of a jump that ends a loop is small, so a pun on it points into the code. A relay changes it.
        // The jump of a following site has a large one, and has to stay because it may be a pun itself.
        if code[length] == JMP && distance_in(&code[length..]).abs() < 1 << 16 {
            let end = site.address + length + JUMP_LENGTH;
            let target = end.wrapping_add_signed(distance_in(&code[length..]));
            let relay = self.relay(end as isize + SCATTERED, TRAMPOLINE, target)?;
            code[length + 1..][..4].copy_from_slice(&distance(end, relay));
        }
        (0..length).find_map(|padding| {
            let (end, count) = (site.address + padding + JUMP_LENGTH, 1 << (8 * (length - 1 - padding)));
            let relay = self.relay(
                end as isize + (distance_in(&code[padding..]) & -count),
                count as usize,
                trampoline,
            )?;
            let rest = &code[padding + JUMP_LENGTH..length + JUMP_LENGTH];
            Some([&vec![PADDING; padding], &[JMP][..], &distance(end, relay), rest].concat())
        })
    }

    fn near(&mut self, address: usize) -> Option<usize> {
        NEARBY.iter().find_map(|distance| self.within(address as isize + distance, 1 << 24))
    }
}
