//! Reports to the kernel when the waker of an async task is cloned or consumed, in a diagnostic replay.
//!
//! The tables of the wakers' functions are found among the executable's constants, and their entries are replaced. The
//! job process is not used for another run afterwards.
#![expect(unsafe_code, reason = "constants of the executable are replaced")]

use crate::platform::addresses::PAGE;
use crate::platform::function::symbols::{self, KnownFunction};
use crate::platform::function::sys_thread::{call, current};
use crate::platform::{SystemCall, pseudo};
use std::cell::RefCell;
use std::mem::transmute;
use std::task::RawWaker;

/// The entries of a `RawWakerVTable`.
pub(crate) const CLONE: usize = 0;
const WAKE: usize = 1;
const DROP: usize = 3;
type WakerTable = [usize; 4];

thread_local! {
    static ORIGINALS: RefCell<Vec<WakerTable>> = const { RefCell::new(Vec::new()) };
}

/// Returns the address of a function that was replaced.
pub(crate) fn original(table: usize, entry: usize) -> usize {
    ORIGINALS.with_borrow(|tables| tables[table][entry])
}

unsafe fn replacement<const TABLE: usize, const ENTRY: usize, T>(task: *const ()) -> T {
    let (fiber, report) = (current(), SystemCall::new(pseudo::WAKER, &[TABLE, ENTRY, task.addr()]));
    // SAFETY: the kernel returns the function that this one replaces, which has the same signature.
    unsafe {
        let function = if fiber.is_null() { original(TABLE, ENTRY) } else { call(fiber, report) as usize };
        transmute::<usize, unsafe fn(*const ()) -> T>(function)(task)
    }
}

fn replace<const TABLE: usize>(table: &mut WakerTable) {
    table[CLONE] = replacement::<TABLE, CLONE, RawWaker> as *const () as usize;
    table[WAKE] = replacement::<TABLE, WAKE, ()> as *const () as usize;
    table[DROP] = replacement::<TABLE, DROP, ()> as *const () as usize;
}

/// Replaces the entries of the first 24 tables. It is called once, in a job process.
pub fn install() {
    macro_rules! replacers {
        ($($table:literal)*) => { [$(replace::<$table> as fn(&mut WakerTable)),*] };
    }
    let replacers = replacers!(0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23);
    let constants = symbols::relocated_constants();
    let first_page = constants.start / PAGE * PAGE;
    // SAFETY: the section is mapped and aligned, the process has one thread, and only a table of a waker points to
    // the function that clones it.
    unsafe {
        if libc::mprotect(
            first_page as *mut _,
            constants.end - first_page,
            libc::PROT_READ | libc::PROT_WRITE,
        ) != 0
        {
            return;
        }
        let is_table =
            |at: &usize| symbols::known_function(*(*at as *const usize)) == Some(KnownFunction::CloneWaker);
        for (address, replace) in constants.step_by(size_of::<usize>()).filter(is_table).zip(replacers) {
            let table = &mut *(address as *mut WakerTable);
            ORIGINALS.with_borrow_mut(|tables| tables.push(*table));
            replace(table);
        }
    }
}
