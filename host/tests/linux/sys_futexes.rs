//! Futexes, and the locks of glibc on them: `futex(2)`, `pthread_mutex_lock(3p)`.

use crate::sys_support::*;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::thread::spawn;

cases![
    invalid_futex_calls,
    deadlines,
    bitsets,
    order_of_waking,
    requeueing,
    wake_operations,
    owned_futexes,
    kinds_of_mutexes,
    robust_mutexes,
    timed_locks,
    barriers_and_spin_locks
];

static WORDS: [AtomicU32; 2] = [const { AtomicU32::new(0) }; 2];

unsafe fn futex(word: usize, operation: i32, value: i32, fourth: usize, last: i32) -> i64 {
    syscall(SYS_futex, &WORDS[word], operation ^ FUTEX_PRIVATE_FLAG, value, fourth, &WORDS[1 - word], last)
}

/// Lets a thread wait for each of these bitsets.
unsafe fn waiters(word: usize, bitsets: &[i32]) {
    for &bitset in bitsets {
        spawn(move || futex(word, FUTEX_WAIT_BITSET, 0, 0, bitset));
        settle();
    }
}

/// Returns the result of a function of a lock on another thread.
unsafe fn elsewhere<T: 'static>(function: unsafe extern "C" fn(*mut T) -> i32, lock: *mut T) -> i32 {
    let lock = lock as usize;
    spawn(move || function(lock as *mut T)).join().unwrap()
}

unsafe fn mutex(kind: i32, protocol: i32, robustness: i32) -> *mut pthread_mutex_t {
    let (mutex, mut attributes) = (Box::into_raw(Box::new(zeroed())), zeroed());
    pthread_mutexattr_init(&mut attributes);
    pthread_mutexattr_settype(&mut attributes, kind);
    pthread_mutexattr_setprotocol(&mut attributes, protocol);
    pthread_mutexattr_setrobust(&mut attributes, robustness);
    code("init", pthread_mutex_init(mutex, &attributes));
    mutex
}

unsafe fn invalid_futex_calls() {
    show("other value", futex(0, FUTEX_WAIT, 1, 0, 0));
    show("unknown", futex(0, 99, 0, 0, 0));
    show("removed", futex(0, FUTEX_FD, 0, 0, 0));
    for operation in [FUTEX_WAIT, FUTEX_WAKE, FUTEX_WAIT_BITSET, FUTEX_WAKE_BITSET] {
        show("wall clock", futex(0, operation | FUTEX_CLOCK_REALTIME, 1, 0, 1));
        show("no bits", futex(0, operation, 1, 0, 0));
        show("misaligned", syscall(SYS_futex, WORDS.as_ptr().byte_add(1), operation, 1, 0usize, 0usize, 1));
        show("null", syscall(SYS_futex, 0usize, operation, 1, 0usize, 0usize, 1));
    }
    for time in [[0i64, 1_000_000_000], [-1, 0], [0, -1], [0, 0]] {
        show("timeout", futex(0, FUTEX_WAIT, 0, time.as_ptr().addr(), 0));
    }
}

unsafe fn deadlines() {
    for (clock, flag) in [(CLOCK_MONOTONIC, 0), (CLOCK_REALTIME, FUTEX_CLOCK_REALTIME)] {
        let (began, deadline) = (Instant::now(), from_now(clock, 20));
        show("wait", futex(0, FUTEX_WAIT_BITSET | flag, 0, &raw const deadline as usize, -1));
        took_at_least(began, 19);
        show("left", futex(0, FUTEX_WAKE, 9, 0, 0));
    }
}

unsafe fn bitsets() {
    waiters(0, &[1, 2, 3]);
    show("shared", futex(0, FUTEX_WAKE | FUTEX_PRIVATE_FLAG, 9, 0, 0));
    [4, 2, 2, -1].into_iter().for_each(|bitset| show("woken", futex(0, FUTEX_WAKE_BITSET, 9, 0, bitset)));
}

unsafe fn order_of_waking() {
    waiters(0, &[1, 2, 4]);
    [0, -1].into_iter().for_each(|count| show("woken", futex(0, FUTEX_WAKE, count, 0, 0)));
    show("the last", futex(0, FUTEX_WAKE_BITSET, 9, 0, 4));
}

unsafe fn requeueing() {
    waiters(0, &[1; 4]);
    show("other value", futex(0, FUTEX_CMP_REQUEUE, 1, 1, 7));
    show("negative", futex(0, FUTEX_REQUEUE, -1, 1, 0));
    show("compared", futex(0, FUTEX_CMP_REQUEUE, 1, 1, 0));
    show("plain", futex(0, FUTEX_REQUEUE, 0, 1, 0));
    (0..2).for_each(|word| show("left", futex(word, FUTEX_WAKE, 9, 0, 0)));
}

unsafe fn wake_operations() {
    waiters(0, &[1]);
    waiters(1, &[1; 4]);
    for (change, operand, comparison) in
        [(0, 5, 0), (1, -2, 1), (10, 4, 3), (3, 1, 2), (4, 7, 4), (1, 1, 5), (7, 0, 0), (0, 1, 9)]
    {
        show("woken", futex(0, FUTEX_WAKE_OP, 1, 1, FUTEX_OP(change, operand, comparison, 3)));
        say("word", &WORDS[1]);
    }
}

unsafe fn owned_futexes() {
    for operation in [FUTEX_UNLOCK_PI, FUTEX_LOCK_PI, FUTEX_LOCK_PI, FUTEX_TRYLOCK_PI] {
        show("own", futex(0, operation, 0, 0, 0));
    }
    let other = spawn(|| {
        show("try", futex(0, FUTEX_TRYLOCK_PI, 0, 0, 0));
        show("lock", futex(0, FUTEX_LOCK_PI, 0, 0, 0));
        say("is the owner", WORDS[0].load(SeqCst) & FUTEX_TID_MASK == gettid() as u32);
        futex(0, FUTEX_UNLOCK_PI, 0, 0, 0)
    });
    settle();
    say("marks", WORDS[0].load(SeqCst) ^ gettid() as u32);
    say("unlocked", (futex(0, FUTEX_UNLOCK_PI, 0, 0, 0), other.join().unwrap(), &WORDS[0]));
}

unsafe fn kinds_of_mutexes() {
    for kind in [PTHREAD_MUTEX_RECURSIVE, PTHREAD_MUTEX_ERRORCHECK] {
        for protocol in [PTHREAD_PRIO_NONE, PTHREAD_PRIO_INHERIT] {
            let mutex = mutex(kind, protocol, PTHREAD_MUTEX_STALLED);
            (0..2).for_each(|_| code("lock", pthread_mutex_lock(mutex)));
            code("another tries", elsewhere(pthread_mutex_trylock, mutex));
            code("another unlocks", elsewhere(pthread_mutex_unlock, mutex));
            (0..3).for_each(|_| code("unlock", pthread_mutex_unlock(mutex)));
            (0..2).for_each(|_| code("a new thread tries", elsewhere(pthread_mutex_trylock, mutex)));
        }
    }
}

unsafe fn robust_mutexes() {
    unsafe extern "C" fn hold(mutex: *mut c_void) -> *mut c_void {
        pthread_mutex_lock(mutex.cast());
        WORDS[0].store(1, SeqCst);
        settle();
        null_mut()
    }
    for protocol in [PTHREAD_PRIO_NONE, PTHREAD_PRIO_INHERIT] {
        let mutex = mutex(PTHREAD_MUTEX_NORMAL, protocol, PTHREAD_MUTEX_ROBUST);
        elsewhere(pthread_mutex_lock, mutex);
        code("after the end", pthread_mutex_lock(mutex));
        say("repair", (pthread_mutex_consistent(mutex), pthread_mutex_unlock(mutex)));
        let address = mutex as usize;
        spawn(move || _ = hold(address as _));
        while WORDS[0].swap(0, SeqCst) == 0 {
            pause_for(1);
        }
        code("during the wait", pthread_mutex_lock(mutex));
        pthread_mutex_unlock(mutex);
        code("unrepaired", pthread_mutex_lock(mutex));
    }
}

unsafe fn timed_locks() {
    let (mutex, soon) = (mutex(0, 0, 0), || from_now(CLOCK_REALTIME, 5));
    let (mut condition, mut shared, mut semaphore) =
        (PTHREAD_COND_INITIALIZER, PTHREAD_RWLOCK_INITIALIZER, zeroed());
    (0..2).for_each(|_| code("mutex", pthread_mutex_timedlock(mutex, &soon())));
    code("condition", pthread_cond_timedwait(&mut condition, mutex, &soon()));
    (0..2).for_each(|_| code("write", pthread_rwlock_wrlock(&mut shared)));
    code("read", elsewhere(pthread_rwlock_tryrdlock, &mut shared));
    sem_init(&mut semaphore, 0, 1);
    (0..2).for_each(|_| show("semaphore", sem_timedwait(&mut semaphore, &soon())));
}

unsafe fn barriers_and_spin_locks() {
    let (mut barrier, lock) = (zeroed(), || WORDS[0].as_ptr().cast());
    pthread_barrier_init(&mut barrier, null(), 3);
    pthread_spin_init(lock(), 0);
    let barrier = &raw mut barrier as usize;
    let work = move || {
        pthread_spin_lock(lock());
        let count = WORDS[1].load(SeqCst);
        pause_for(1);
        WORDS[1].store(count + 1, SeqCst);
        pthread_spin_unlock(lock());
        pthread_barrier_wait(barrier as _)
    };
    say("leaders", [work; 3].map(spawn).map(|thread| thread.join().unwrap()).iter().sum::<i32>());
    say("count", &WORDS[1]);
}
