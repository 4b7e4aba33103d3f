//! Threads and their attributes: `pthreads(7)`, `sched(7)`, `membarrier(2)`.

use crate::sys_support::*;
use std::hint::black_box;
use std::thread::{Builder, spawn};

cases![
    more_than_a_thousand,
    ids,
    names,
    joining,
    detaching,
    the_last_thread_ends_the_program,
    stacks_have_their_size,
    a_small_stack_overflows,
    the_main_stack_overflows,
    stack_attributes,
    keys,
    key_destructors,
    affinity,
    attributes_of_scheduling,
    policies,
    niceness,
    priorities_of_io,
    barriers
];

const NO_THREAD: i32 = i32::MAX;

extern "C" fn nap(millis: *mut c_void) -> *mut c_void {
    pause_for(millis as u64);
    millis
}

/// Starts a thread that sleeps, with the attributes that `change` sets.
unsafe fn sleeper(millis: usize, change: impl FnOnce(*mut pthread_attr_t) -> i32) -> pthread_t {
    let (mut thread, mut attributes) = (0, zeroed());
    pthread_attr_init(&mut attributes);
    code("attributes", change(&mut attributes));
    code("create", pthread_create(&mut thread, &attributes, nap, millis as _));
    thread
}

unsafe fn ids() {
    let [first, second] = [(); 2].map(|()| spawn(|| gettid()).join().unwrap());
    say("equal", [gettid() == getpid(), first == getpid(), first == second]);
    settle();
    show("ended", sched_getscheduler(first));
}

unsafe fn names() {
    let name = |thread, room| {
        let mut name = [0; 16];
        say(
            "name",
            (pthread_getname_np(thread, name.as_mut_ptr(), room), std::ffi::CStr::from_ptr(name.as_ptr())),
        );
    };
    code("set", pthread_setname_np(pthread_self(), path("parent")));
    let child = sleeper(60_000, |_| 0);
    for new in ["sixteen letters!", "fifteen letters", ""] {
        code("set", pthread_setname_np(child, path(new)));
        name(child, 16);
    }
    name(pthread_self(), 15);
    Builder::new()
        .name("a name that is much too long".into())
        .spawn(move || name(pthread_self(), 16))
        .unwrap()
        .join()
        .unwrap();
}

unsafe fn joining() {
    let (slow, mut result) = (sleeper(60_000, |_| 0), null_mut());
    code("itself", pthread_join(pthread_self(), null_mut()));
    code("try", pthread_tryjoin_np(slow, null_mut()));
    code("timed", pthread_timedjoin_np(slow, null_mut(), &from_now(CLOCK_REALTIME, 5)));
    code("join", pthread_join(sleeper(3, |_| 0), &mut result));
    say("result", result);
}

unsafe fn detaching() {
    for state in [PTHREAD_CREATE_JOINABLE, PTHREAD_CREATE_DETACHED] {
        let thread = sleeper(60_000, |attributes| pthread_attr_setdetachstate(attributes, state));
        (0..2).for_each(|_| code("detach", pthread_detach(thread)));
        code("join", pthread_join(thread, null_mut()));
    }
}

unsafe fn the_last_thread_ends_the_program() {
    spawn(|| (settle(), println!("outlasted the main thread")));
    syscall(SYS_exit, 0);
}

/// Uses this many bytes of the stack.
fn descend(bytes: usize) {
    fn until(floor: usize) {
        let mut frame = std::mem::MaybeUninit::<[u8; 2_048]>::uninit();
        if black_box(&raw mut frame).addr() > floor {
            until(floor);
        } else {
            // SAFETY: the call has no arguments. It is trapped, which takes further stack.
            unsafe { getppid() };
        }
        black_box(&mut frame);
    }
    until((&raw const bytes).addr() - bytes);
    say("used", bytes);
}

unsafe fn stacks_have_their_size() {
    for (size, used) in [(64 << 10, 40 << 10), (4 << 20, 3 << 20), (256 << 20, 1 << 20), (256 << 20, 1 << 20)]
    {
        Builder::new().stack_size(size).spawn(move || descend(used)).unwrap().join().unwrap();
    }
    descend(7 << 20);
}

unsafe fn a_small_stack_overflows() {
    Builder::new().stack_size(128 << 10).spawn(|| descend(200 << 10)).unwrap().join().unwrap();
}

unsafe fn the_main_stack_overflows() {
    setrlimit(RLIMIT_STACK, &rlimit { rlim_cur: 8 << 20, rlim_max: 8 << 20 });
    descend(9 << 20);
}

unsafe fn stack_attributes() {
    let stack_of = |thread| {
        let (mut attributes, mut start, mut length, mut guard) = (zeroed(), null_mut(), 0, 0);
        code("get", pthread_getattr_np(thread, &mut attributes));
        pthread_attr_getstack(&attributes, &mut start, &mut length);
        pthread_attr_getguardsize(&attributes, &mut guard);
        say("guard", guard);
        start.addr()..start.addr() + length
    };
    let own = vec![0u128; 1 << 14].leak().as_mut_ptr();
    say("main", stack_of(pthread_self()).contains(&(&raw const own).addr()));
    say(
        "sized",
        stack_of(sleeper(60_000, |attributes| pthread_attr_setstacksize(attributes, 1 << 20))).len(),
    );
    say(
        "own",
        stack_of(sleeper(60_000, |attributes| pthread_attr_setstack(attributes, own.cast(), 1 << 18))).start
            == own.addr(),
    );
    stack_of(sleeper(60_000, |attributes| pthread_attr_setguardsize(attributes, 5_000)));
    sleeper(0, |attributes| pthread_attr_setstacksize(attributes, 1 << 60));
}

unsafe fn keys() {
    let mut key = 0;
    for _ in 0..2_000 {
        assert!(pthread_key_create(&mut key, None) == 0 && pthread_getspecific(key).is_null());
        assert!(pthread_setspecific(key, 8 as _) == 0 && pthread_key_delete(key) == 0);
    }
    code("deleted", pthread_key_delete(key));
    code("set", pthread_setspecific(key, 8 as _));
    say("hundreds", (0..).take_while(|_| pthread_key_create(&mut key, None) == 0).count() / 100);
    code("one more", pthread_key_create(&mut key, None));
}

unsafe fn key_destructors() {
    static mut KEY: pthread_key_t = 0;
    unsafe extern "C" fn again(value: *mut c_void) {
        put(1, format!("{value:?} {:?}\n", pthread_getspecific(KEY)).as_bytes());
        pthread_setspecific(KEY, value.wrapping_byte_add(1));
    }
    pthread_key_create(&raw mut KEY, Some(again));
    spawn(|| pthread_setspecific(KEY, 8 as _)).join().unwrap();
    say("own", pthread_getspecific(KEY));
}

unsafe fn only(processor: i32) -> cpu_set_t {
    let mut set = zeroed();
    CPU_SET(processor as usize, &mut set);
    set
}

unsafe fn processors_of(thread: pthread_t) -> i32 {
    let mut set = zeroed();
    code("get", pthread_getaffinity_np(thread, size_of_val(&set), &mut set));
    CPU_COUNT(&set)
}

unsafe fn affinity() {
    let (own, size) = (sched_getcpu(), size_of::<cpu_set_t>());
    show("none", sched_setaffinity(0, size, &zeroed()));
    show("absent", sched_setaffinity(0, size, &only(1_023)));
    show("no thread", sched_setaffinity(NO_THREAD, size, &only(own)));
    show("short", sched_getaffinity(0, 3, &mut zeroed()));
    show("pin", sched_setaffinity(0, size, &only(own)));
    say("inherited", spawn(move || (processors_of(pthread_self()), sched_getcpu() == own)).join().unwrap());
    io("parallelism", std::thread::available_parallelism());
}

unsafe fn attributes_of_scheduling() {
    let pinned = |to| {
        sleeper(60_000, |attributes| {
            pthread_attr_setaffinity_np(attributes, size_of::<cpu_set_t>(), &only(to))
        })
    };
    say("pinned", processors_of(pinned(sched_getcpu())));
    pinned(1_023);
    let (thread, mut policy) = (sleeper(60_000, |_| 0), -1);
    code("set", pthread_setschedparam(thread, SCHED_BATCH, &zeroed()));
    say("get", (pthread_getschedparam(thread, &mut policy, &mut zeroed()), policy, sched_getscheduler(0)));
}

unsafe fn policies() {
    for policy in [SCHED_OTHER, SCHED_FIFO, SCHED_RR, SCHED_BATCH, SCHED_IDLE, 4, -1] {
        say("range", (sched_get_priority_min(policy), sched_get_priority_max(policy)));
        show("too high", sched_setscheduler(0, policy, &sched_param { sched_priority: 100 }));
    }
    [-1, NO_THREAD, 0].into_iter().for_each(|id| show("parameters", sched_getparam(id, &mut zeroed())));
    show("null", sched_setparam(0, null()));
    show("batch", sched_setscheduler(0, SCHED_BATCH | SCHED_RESET_ON_FORK, &zeroed()));
    say("policies", (sched_getscheduler(0), spawn(|| sched_getscheduler(0)).join().unwrap()));
    show("interval", sched_rr_get_interval(0, &mut zeroed()));
}

unsafe fn niceness() {
    let own = || getpriority(PRIO_PROCESS, 0);
    let before = own();
    let child = spawn(move || (setpriority(PRIO_PROCESS, 0, 99), own(), nice(1), spawn(own).join().unwrap()));
    say("child", (child.join().unwrap(), own() == before));
    show("scope", getpriority(7, 0));
    show("no thread", setpriority(PRIO_PROCESS, NO_THREAD as u32, 19));
}

unsafe fn priorities_of_io() {
    for priority in [2 << 13 | 7, 3 << 13, 5 << 13, 1] {
        show("set", syscall(SYS_ioprio_set, 1, 0, priority));
        show("get", syscall(SYS_ioprio_get, 1, 0));
    }
}

unsafe fn barriers() {
    say("offered", syscall(SYS_membarrier, 0, 0, 0) & 0x7e);
    for (command, flags) in [(8, 0), (16, 0), (8, 0), (32, 0), (64, 0), (32, 0), (2, 0), (3, 0), (8, 1)] {
        show("barrier", syscall(SYS_membarrier, command, flags, 0));
    }
}

unsafe fn more_than_a_thousand() {
    const COUNT: usize = 1_100;
    let all = &std::sync::Barrier::new(COUNT);
    std::thread::scope(|scope| {
        let threads = Vec::from_iter((0..COUNT).map(|_| scope.spawn(|| all.wait())));
        say("joined", threads.into_iter().flat_map(|thread| thread.join()).count());
    });
}
