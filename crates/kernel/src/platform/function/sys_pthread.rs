//! The functions of POSIX threads that glibc cannot provide, because they create threads or keep state in its statics.
//!
//! Mutexes, condition variables, semaphores and barriers are glibc's own, on the simulated futexes.
#![expect(unsafe_code, reason = "functions of libc are replaced")]

use crate::platform::addresses::{PAGE, SIMULATED};
use crate::platform::function::sys_names::{names, real, simulate};
use crate::platform::function::sys_patch::COUNTDOWNS;
use crate::platform::function::sys_thread::{Destructor, Fiber, call, current, end};
use crate::platform::{SystemCall, pseudo};
use libc::{EAGAIN, EBUSY, EDEADLK, EINVAL, ETIMEDOUT, pthread_attr_t};
use std::cell::Cell;
use std::ffi::{c_int, c_void};
use std::{mem, ptr};

/// Keys below this were created by glibc, for a shared library.
const FIRST_KEY: usize = 1 << 20;
/// `PTHREAD_KEYS_MAX` and `PTHREAD_DESTRUCTOR_ITERATIONS`.
const KEYS: usize = 1_024;
const DESTRUCTOR_ROUNDS: usize = 4;

unsafe extern "C" {
    fn pthread_attr_getdetachstate(attributes: *const pthread_attr_t, state: *mut c_int) -> c_int;
}

names! {
    pthread_create(fiber, [to, attributes, function, argument, ..]) => create(fiber, to, attributes as _, function, argument);
    pthread_exit(fiber, [result, ..]) => end(fiber, result);
    pthread_join(fiber, [thread, to, ..]) => -simulate(fiber, pseudo::JOIN, &[thread, to]);
    pthread_timedjoin_np(fiber, [thread, to, deadline, ..]) => {
        -simulate(fiber, pseudo::JOIN, &[thread, to, libc::CLOCK_REALTIME as usize, deadline])
    };
    pthread_clockjoin_np(fiber, arguments) => -simulate(fiber, pseudo::JOIN, &arguments);
    pthread_tryjoin_np(fiber, [thread, to, ..]) => {
        let past = libc::timespec { tv_sec: 0, tv_nsec: 0 };
        match -simulate(fiber, pseudo::JOIN, &[thread, to, libc::CLOCK_MONOTONIC as usize, &raw const past as usize]) as i32 {
            ETIMEDOUT | EDEADLK | EINVAL => EBUSY.into(),
            result => result.into(),
        }
    };
    pthread_detach(fiber, [thread, ..]) => -simulate(fiber, pseudo::DETACH, &[thread]);
    pthread_cancel(fiber, _) => simulate(fiber, pseudo::CANCEL, &[]);
    pthread_setname_np(fiber, arguments) => -simulate(fiber, pseudo::SET_NAME, &arguments);
    pthread_getname_np(fiber, arguments) => -simulate(fiber, pseudo::GET_NAME, &arguments);
    pthread_getattr_np(fiber, [thread, to, ..]) => {
        let (mut words, to) = ([0usize; 4], to as *mut pthread_attr_t);
        let result = -simulate(fiber, pseudo::GET_ATTRIBUTES, &[thread, &raw mut words as usize]);
        let [stack, length, guard, is_detached] = words;
        libc::pthread_attr_init(to);
        libc::pthread_attr_setstack(to, stack as *mut c_void, length);
        libc::pthread_attr_setguardsize(to, guard);
        libc::pthread_attr_setdetachstate(to, is_detached as c_int);
        result
    };
    pthread_mutex_lock(fiber, [mutex, ..]) => {
        pass_site(fiber, mutex);
        real!(pthread_mutex_lock)(mutex, 0, 0, 0, 0, 0)
    };
    pthread_mutex_unlock(fiber, [mutex, ..]) => {
        let result = real!(pthread_mutex_unlock)(mutex, 0, 0, 0, 0, 0);
        pass_site(fiber, mutex);
        result
    };
    // The callback runs with a lock of the loader, which all nodes share, so it must not be preempted.
    dl_iterate_phdr(_, [callback, argument, ..]) => {
        let countdowns = COUNTDOWNS.replace(ptr::null());
        let result = real!(dl_iterate_phdr)(callback, argument, 0, 0, 0, 0);
        COUNTDOWNS.set(countdowns);
        result
    };
    // glibc would spin in its own code, where no thread is preempted.
    pthread_spin_lock(fiber, [lock, ..]) => {
        while libc::pthread_spin_trylock(lock as _) != 0 {
            simulate(fiber, libc::SYS_sched_yield, &[]);
        }
        0
    };
    // glibc would ask the real processor.
    getcpu(fiber, arguments) => simulate(fiber, libc::SYS_getcpu, &arguments);
    sched_getcpu(fiber, _) => {
        let mut processor = 0u32;
        simulate(fiber, libc::SYS_getcpu, &[&raw mut processor as usize]);
        processor.into()
    };

    pthread_key_create(fiber, [to, destructor, ..]) => {
        let keys = &mut (*(*fiber).shared).keys;
        let Some(key) = (0..KEYS).find(|key| !keys.get(*key).is_in_use()) else { return EAGAIN.into() };
        keys.set(key, KeyEntry { generation: keys.get(key).generation + 1, word: destructor });
        *(to as *mut u32) = (FIRST_KEY + key) as u32;
        0
    };
    pthread_key_delete(fiber, [key, ..]) => match own_key(fiber, key) {
        Some((key, generation)) => {
            (*(*fiber).shared).keys.set(key, KeyEntry { generation: generation + 1, word: 0 });
            0
        }
        None => EINVAL.into(),
    };
    pthread_getspecific(fiber, [key, ..]) => match own_key(fiber, key) {
        Some((key, generation)) => value_of(key, generation) as i64,
        None => real!(pthread_getspecific)(key, 0, 0, 0, 0, 0),
    };
    pthread_setspecific(fiber, [key, word, ..]) => match own_key(fiber, key) {
        Some((key, generation)) => {
            set_value(key, KeyEntry { generation, word });
            0
        }
        None => real!(pthread_setspecific)(key, word, 0, 0, 0, 0),
    };
}

/// Executes an atomic instruction in place of those of glibc, which are no sites. Mutexes of the C runtime are left out,
/// because their use depends on earlier runs.
#[inline(always)]
unsafe fn pass_site(fiber: *mut Fiber, mutex: usize) {
    // SAFETY: the control block is never freed, and the instruction changes nothing but flags.
    unsafe {
        if SIMULATED.contains(&mutex) || (*(*fiber).control).layout.contains(mutex) {
            std::arch::asm!("lock or dword ptr [rsp], 0");
        }
    }
}

unsafe fn create(
    fiber: *mut Fiber,
    to: usize,
    attributes: *const pthread_attr_t,
    function: usize,
    argument: usize,
) -> i64 {
    // SAFETY: the arguments are those of `pthread_create`.
    unsafe {
        if attributes.is_null() {
            return -simulate(fiber, pseudo::SPAWN, &[to, function, argument, 0, 0, PAGE]);
        }
        // Both the end and the length are 0 unless the program has set them.
        let (mut stack, mut length, mut guard) = (ptr::null_mut(), 0, 0);
        libc::pthread_attr_getguardsize(attributes, &mut guard);
        libc::pthread_attr_getstack(attributes, &mut stack, &mut length);
        let spawn = [to, function, argument, stack.addr().wrapping_add(length), length, guard];
        // The new thread must not run before it has all of its attributes.
        let result = -unpreempted(fiber, pseudo::SPAWN, &spawn);
        if result != 0 {
            return result;
        }
        let (thread, mut state) = (*(to as *const usize), 0);
        let result = apply_scheduling(thread as libc::pthread_t, attributes);
        pthread_attr_getdetachstate(attributes, &mut state);
        if result != 0 {
            unpreempted(fiber, pseudo::DISCARD_THREAD, &[thread]);
        } else if state == libc::PTHREAD_CREATE_DETACHED {
            unpreempted(fiber, pseudo::DETACH, &[thread]);
        }
        simulate(fiber, pseudo::THREAD_STARTED, &[]);
        result.into()
    }
}

unsafe fn unpreempted(fiber: *mut Fiber, number: i64, arguments: &[usize]) -> i64 {
    // SAFETY: the caller passes the current fiber and valid arguments.
    unsafe { call(fiber, SystemCall { may_be_preempted: false, ..SystemCall::new(number, arguments) }) }
}

/// Gives a new thread the affinity and the policy of its attributes, and returns the number of an error or 0.
unsafe fn apply_scheduling(thread: libc::pthread_t, attributes: *const pthread_attr_t) -> c_int {
    // SAFETY: the attributes are initialised, and zeros are valid for all that is read from them.
    unsafe {
        let (mut mask, mut inheritance, mut policy, mut priority) = ([0u64; 16], 0, 0, mem::zeroed());
        let mut result =
            libc::pthread_attr_getaffinity_np(attributes, size_of_val(&mask), mask.as_mut_ptr().cast());
        if result == 0 && mask != [u64::MAX; 16] {
            result = libc::pthread_setaffinity_np(thread, size_of_val(&mask), mask.as_ptr().cast());
        }
        libc::pthread_attr_getinheritsched(attributes, &mut inheritance);
        if result == 0 && inheritance == libc::PTHREAD_EXPLICIT_SCHED {
            libc::pthread_attr_getschedpolicy(attributes, &mut policy);
            libc::pthread_attr_getschedparam(attributes, &mut priority);
            result = libc::pthread_setschedparam(thread, policy, &priority);
        }
        result
    }
}

/// A key's destructor, or a thread's value for it.
#[derive(Clone, Copy, Default)]
struct KeyEntry {
    /// How often the key was created and deleted. A value of an earlier generation counts as null.
    generation: usize,
    word: usize,
}

impl KeyEntry {
    fn is_in_use(self) -> bool {
        self.generation % 2 == 1
    }
}

/// An entry for each key, on the node's heap. Global allocators use keys, so this cannot be a `Vec`.
#[derive(Clone, Copy)]
pub(crate) struct KeyTable {
    entries: *mut KeyEntry,
    length: usize,
}

impl KeyTable {
    pub(crate) const EMPTY: Self = KeyTable { entries: ptr::null_mut(), length: 0 };

    fn get(self, key: usize) -> KeyEntry {
        // SAFETY: `set` has initialised this number of entries.
        if key < self.length { unsafe { *self.entries.add(key) } } else { KeyEntry::default() }
    }

    fn set(&mut self, key: usize, entry: KeyEntry) {
        // SAFETY: the allocation is extended to the entry before that is written.
        unsafe {
            if key >= self.length {
                self.entries = libc::realloc(self.entries.cast(), (key + 1) * size_of::<KeyEntry>()).cast();
                self.entries.add(self.length).write_bytes(0, key - self.length);
                self.length = key + 1;
            }
            self.entries.add(key).write(entry);
        }
    }
}

thread_local! {
    static VALUES: Cell<KeyTable> = const { Cell::new(KeyTable::EMPTY) };
}

/// Returns the index and the generation of a key that the program has created and not deleted.
unsafe fn own_key(fiber: *mut Fiber, key: usize) -> Option<(usize, usize)> {
    let key = (key as u32 as usize).checked_sub(FIRST_KEY)?;
    // SAFETY: the caller passes the current fiber.
    let entry = unsafe { (*(*fiber).shared).keys.get(key) };
    entry.is_in_use().then_some((key, entry.generation))
}

fn value_of(key: usize, generation: usize) -> usize {
    let entry = VALUES.get().get(key);
    if entry.generation == generation { entry.word } else { 0 }
}

fn set_value(key: usize, entry: KeyEntry) {
    let mut values = VALUES.get();
    values.set(key, entry);
    VALUES.set(values);
}

/// Runs the destructors of the thread's keys. A destructor may set a value again, so there are several rounds.
///
/// # Safety
/// `fiber` must be the current one, and about to end.
pub(crate) unsafe fn destroy_values(fiber: *mut Fiber) {
    // SAFETY: each destructor receives a value that was set for its key, once.
    unsafe {
        for key in (0..DESTRUCTOR_ROUNDS).flat_map(|_| 0..VALUES.get().length) {
            let KeyEntry { generation, word: destructor } = (*(*fiber).shared).keys.get(key);
            let value = value_of(key, generation);
            set_value(key, KeyEntry::default());
            if value != 0 && destructor != 0 {
                mem::transmute::<usize, Destructor>(destructor)(value as *mut c_void);
            }
        }
        libc::free(VALUES.replace(KeyTable::EMPTY).entries.cast());
    }
}
