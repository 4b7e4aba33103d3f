//! Preempts a thread that spins on plain loads, where there is no site, at a place that does not depend on real time.
//!
//! The watchdog interrupts it anywhere, and it is then single-stepped. If two rounds pass through the same registers and
//! everything that they store comes from registers, the thread is in a cycle that it cannot leave. How long it has been
//! there makes no difference, so it is preempted in the least state of the cycle. Any other thread continues unchanged.
#![expect(unsafe_code, reason = "the registers and the next instruction of an interrupted thread are read")]

use crate::platform::function::sys_patch::ARITHMETIC_FLAGS;
use crate::platform::function::sys_thread::{Fiber, call};
use crate::platform::processor::decode::{DecodedInstruction, LONGEST};
use crate::platform::{SystemCall, pseudo};
use libc::{REG_EFL, REG_RIP, REG_RSP, mcontext_t};
use seedfast_boundary::random::mix;

const TRAP_FLAG: i64 = 0x100;

/// A thread's registers. The least state of a cycle is in its outermost function.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct SteppedState {
    depth: i64,
    instruction: i64,
    digest: u64,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum SearchPhase {
    #[default]
    Idle,
    FirstRound,
    /// With the digest of the first round.
    SecondRound(u64),
    /// The cycle is proven, and the thread is on its way to the least state.
    Approaching,
    /// The thread was preempted, and makes one more round unless another thread has changed its memory.
    Resumed,
}

/// The search for a cycle in one thread.
#[derive(Clone, Copy, Default)]
pub(crate) struct CycleSearch {
    phase: SearchPhase,
    /// The state in which the current round ends.
    goal: SteppedState,
    least: SteppedState,
    /// The digest and the steps of the current round, and the most that it may have.
    digest: u64,
    steps: u32,
    period: u32,
}

unsafe fn state_of(machine: &mcontext_t) -> SteppedState {
    let registers = &machine.gregs;
    // SAFETY: Linux has saved the floating-point and vector registers there.
    let saved = unsafe { &*(&raw const (*machine.fpregs)._st).cast::<[i64; 48]>() };
    let words = registers[..REG_RIP as usize].iter().chain(saved);
    let flags = (registers[REG_EFL as usize] & ARITHMETIC_FLAGS) as u64;
    let digest = words.fold(flags, |digest, word| mix(digest) ^ *word as u64);
    SteppedState { depth: -registers[REG_RSP as usize], instruction: registers[REG_RIP as usize], digest }
}

/// Steps over the next instruction if it can be part of a cycle, and otherwise ends the search.
unsafe fn proceed(fiber: *mut Fiber, machine: &mut mcontext_t) {
    let next = machine.gregs[REG_RIP as usize] as usize;
    // SAFETY: the decoder reads no byte beyond the instruction, which the thread is about to execute.
    unsafe {
        let instruction = DecodedInstruction::decode(std::slice::from_raw_parts(next as *const u8, LONGEST));
        let is_pure = instruction.is_some_and(|instruction| {
            // These are `int3`, `pushf`, `movs`, `syscall`, the cycle counter, and the `wrfsbase` of a switch.
            !instruction.modifies_memory()
                && !matches!(
                    instruction.opcode,
                    0xcc | 0x9c | 0xa4 | 0xa5 | 0x0f05 | 0x0f01 | 0x0f31 | 0x0fae
                )
        });
        let search = &mut (*fiber).watch.search;
        if is_pure && search.steps < search.period && !(*(*fiber).control).patches.is_trampoline(next) {
            machine.gregs[REG_EFL as usize] |= TRAP_FLAG;
        } else {
            search.phase = SearchPhase::Idle;
        }
    }
}

/// Begins to search for a cycle of at most `period` instructions, unless a search is under way.
///
/// # Safety
/// `fiber` must be the current one, and `machine` its interrupted context.
pub(crate) unsafe fn begin(fiber: *mut Fiber, machine: &mut mcontext_t, period: u32) {
    // SAFETY: this is the caller's promise.
    unsafe {
        if (*fiber).watch.search.phase == SearchPhase::Idle {
            let goal = state_of(machine);
            (*fiber).watch.search = CycleSearch {
                phase: SearchPhase::FirstRound,
                goal,
                least: goal,
                digest: 0,
                steps: 0,
                period,
            };
            proceed(fiber, machine);
        }
    }
}

/// Handles the trap after a step.
///
/// # Safety
/// As for [`begin`].
pub(crate) unsafe fn step(fiber: *mut Fiber, machine: &mut mcontext_t) {
    machine.gregs[REG_EFL as usize] &= !TRAP_FLAG;
    // SAFETY: this is the caller's promise.
    unsafe {
        let (state, mut search) = (state_of(machine), (*fiber).watch.search);
        (search.steps, search.digest) = (search.steps + 1, mix(search.digest) ^ state.digest);
        search.least = search.least.min(state);
        if state == search.goal {
            match search.phase {
                SearchPhase::FirstRound => search.phase = SearchPhase::SecondRound(search.digest),
                // A single instruction reads no memory, so no other thread can end its loop.
                SearchPhase::SecondRound(first) if first == search.digest && search.steps > 1 => {
                    (search.phase, search.goal, search.period) =
                        (SearchPhase::Approaching, search.least, search.steps);
                }
                SearchPhase::Approaching | SearchPhase::Resumed => {
                    call(
                        fiber,
                        SystemCall::new(pseudo::CYCLE, &[(search.phase == SearchPhase::Resumed).into()]),
                    );
                    search.phase = SearchPhase::Resumed;
                }
                _ => search.period = 0,
            }
            (search.steps, search.digest) = (0, 0);
        }
        (*fiber).watch.search = search;
        proceed(fiber, machine);
    }
}
