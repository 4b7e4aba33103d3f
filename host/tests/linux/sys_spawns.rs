//! What threads, rings, signals and mutexes do while a process is in `vfork(2)` or `execve(2)`, is stopped, or ends.

use crate::sys_children::{child, status_of};
use crate::sys_jobs::{block, change_of};
use crate::sys_support::*;
use io_uring::IoUring;
use io_uring::opcode::{MsgRingData, Read, Timeout};
use io_uring::squeue::Entry;
use io_uring::types::{Fd, Timespec};
use std::os::fd::AsRawFd;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::thread::spawn;

cases![
    other_threads_run_during_vfork,
    a_handler_waits_for_the_end_of_vfork,
    a_child_of_vfork_outlasts_its_parent,
    a_ring_of_a_stopped_process,
    a_ring_outlasts_its_creator,
    a_message_to_the_ring_of_another_process,
    operations_end_with_their_program,
    a_signal_does_not_end_the_wait_for_a_mutex,
    an_owner_ends_before_it_lists_its_mutex,
    a_program_inherits_signals_but_no_mutexes,
];

static WORD: AtomicU32 = AtomicU32::new(0);

/// Runs a function in a child that shares the memory, and returns when that has ended.
unsafe fn vfork_child(mut main: impl FnMut()) -> i32 {
    extern "C" fn enter(main: *mut c_void) -> i32 {
        // SAFETY: the parent keeps the closure for as long as it is suspended.
        unsafe { (*main.cast::<&mut dyn FnMut()>())() };
        0
    }
    let mut main: &mut dyn FnMut() = &mut main;
    let stack = vec![0_u128; 8_192].leak().as_mut_ptr_range().end;
    clone(enter, stack.cast(), CLONE_VM | CLONE_VFORK | SIGCHLD, (&raw mut main).cast())
}

unsafe fn shared_mutex(protocol: i32, robustness: i32) -> *mut pthread_mutex_t {
    let mutex = mmap(null_mut(), 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0).cast();
    let mut attributes = zeroed();
    pthread_mutexattr_setpshared(&mut attributes, PTHREAD_PROCESS_SHARED);
    pthread_mutexattr_setprotocol(&mut attributes, protocol);
    pthread_mutexattr_setrobust(&mut attributes, robustness);
    pthread_mutex_init(mutex, &attributes);
    mutex
}

/// Installs a handler for `SIGUSR1` that sets [`WORD`], without `SA_RESTART`.
unsafe fn handle_signal() {
    extern "C" fn handler(_: i32) {
        WORD.store(1, SeqCst);
    }
    sigaction(SIGUSR1, &sigaction { sa_sigaction: handler as *const () as usize, ..zeroed() }, null_mut());
}

unsafe fn execute(command: &str) {
    let words = Vec::from_iter(command.split(' ').map(path).chain([null()]));
    execvp(words[0], words.as_ptr());
}

unsafe fn submit(ring: &mut IoUring, entry: Entry) {
    ring.submission().push(&entry).unwrap();
    ring.submit().unwrap();
}

fn timeout(millis: u64) -> Entry {
    Timeout::new(Box::leak(Box::new(Timespec::from(Duration::from_millis(millis))))).build()
}

fn next_result(ring: &mut IoUring) -> Option<i32> {
    while ring.submit_and_wait(1).is_err_and(|error| error.raw_os_error() == Some(EINTR)) {}
    ring.completion().next().map(|entry| entry.result())
}

unsafe fn other_threads_run_during_vfork() {
    let (reader, writer) = new_pipe(0);
    let other = spawn(move || {
        get("from the child", reader, 9);
        let mut ring = IoUring::new(2).unwrap();
        submit(&mut ring, timeout(1));
        say("timeout", next_result(&mut ring));
        say("a second child", status_of(vfork_child(|| WORD.store(7, SeqCst))));
        syscall(SYS_futex, WORD.as_ptr(), FUTEX_WAKE | FUTEX_PRIVATE_FLAG, 1);
    });
    let id = vfork_child(|| {
        write(writer, c"hello".as_ptr().cast(), 5);
        while WORD.load(SeqCst) == 0 {
            syscall(SYS_futex, WORD.as_ptr(), FUTEX_WAIT | FUTEX_PRIVATE_FLAG, 0, 0);
        }
    });
    other.join().unwrap();
    say("the first child", (status_of(id), WORD.load(SeqCst)));
}

unsafe fn a_handler_waits_for_the_end_of_vfork() {
    handle_signal();
    let (mut seen, mut maps) = (9, 0);
    let parent_maps = path(&format!("/proc/{}/maps", getpid()));
    let id = vfork_child(|| {
        kill(getppid(), SIGUSR1);
        settle();
        seen = WORD.load(SeqCst);
        maps = read(open(parent_maps, O_RDONLY), [0_u8; 9].as_mut_ptr().cast(), 9);
    });
    say("during and after", (seen, WORD.load(SeqCst), maps, status_of(id)));
}

unsafe fn a_child_of_vfork_outlasts_its_parent() {
    prctl(PR_SET_CHILD_SUBREAPER, 1);
    let (reader, writer) = new_pipe(0);
    let parent = child(|| {
        vfork_child(|| {
            kill(getppid(), SIGKILL);
            let mut status = 0_u8;
            read(reader, (&raw mut status).cast(), 1);
            _exit(status.into());
        });
    });
    say("parent", status_of(parent));
    put(writer, &[5]);
    say("orphan", status_of(-1));
}

unsafe fn a_ring_of_a_stopped_process() {
    let (reader, writer) = new_pipe(0);
    let id = child(|| {
        let mut ring = IoUring::new(2).unwrap();
        submit(&mut ring, timeout(1));
        raise(SIGSTOP);
        say("expired during the stop", next_result(&mut ring));
        put(writer, b"waiting");
        say("a stop ends the wait", ring.submit_and_wait(1).map_err(|error| error.kind()));
    });
    change_of(id, WUNTRACED);
    settle();
    kill(id, SIGCONT);
    drain(reader, 7);
    settle();
    kill(id, SIGSTOP);
    change_of(id, WUNTRACED);
    kill(id, SIGCONT);
    say("status", status_of(id));
}

unsafe fn a_ring_outlasts_its_creator() {
    prctl(PR_SET_CHILD_SUBREAPER, 1);
    status_of(child(|| {
        let mut ring = IoUring::new(2).unwrap();
        child(|| {
            settle();
            submit(&mut ring, timeout(1));
            say("timeout", next_result(&mut ring));
        });
        _exit(0);
    }));
    say("orphan", status_of(-1));
}

unsafe fn a_message_to_the_ring_of_another_process() {
    let mut ring = IoUring::new(2).unwrap();
    status_of(child(|| {
        let mut own = IoUring::new(2).unwrap();
        submit(&mut own, MsgRingData::new(Fd(ring.as_raw_fd()), 7, 0, None).build());
        say("sent", next_result(&mut own));
    }));
    say("received", next_result(&mut ring));
}

unsafe fn operations_end_with_their_program() {
    prctl(PR_SET_CHILD_SUBREAPER, 1);
    for command in ["true", "sleep 0.3"] {
        let ((reader, writer), (held, release)) = (new_pipe(0), new_pipe(0));
        let (closed, closes) = new_pipe(O_CLOEXEC);
        let id = child(|| {
            let mut ring = IoUring::new(2).unwrap();
            // This child keeps the ring open.
            child(|| {
                close(closes);
                drain(held, 1);
            });
            submit(&mut ring, Read::new(Fd(reader), vec![0; 9].leak().as_mut_ptr(), 9).build());
            submit(&mut ring, timeout(20));
            execute(command);
        });
        close(closes);
        get("executed", closed, 1);
        put(writer, b"unread");
        say(command, status_of(id));
        settle();
        get("left in the pipe", nonblocking(reader), 9);
        put(release, b"x");
        status_of(-1);
    }
}

unsafe fn a_signal_does_not_end_the_wait_for_a_mutex() {
    handle_signal();
    let mutex = shared_mutex(PTHREAD_PRIO_INHERIT, PTHREAD_MUTEX_STALLED);
    pthread_mutex_lock(mutex);
    let id = child(|| {
        code("lock", pthread_mutex_lock(mutex));
        code("unlock", pthread_mutex_unlock(mutex));
    });
    settle();
    kill(id, SIGUSR1);
    settle();
    println!("releasing");
    pthread_mutex_unlock(mutex);
    say("status", status_of(id));
}

unsafe fn an_owner_ends_before_it_lists_its_mutex() {
    const OFFSET: usize = 8;
    let word = shared_mutex(PTHREAD_PRIO_NONE, PTHREAD_MUTEX_STALLED).cast::<u32>();
    // The list is empty, and only its pending entry names the futex.
    let end_with = |value: fn(u32) -> u32| {
        child(|| {
            let head = Box::leak(Box::new([0_usize; 3]));
            *head = [head.as_ptr() as usize, OFFSET, word as usize - OFFSET];
            syscall(SYS_set_robust_list, head.as_ptr(), size_of_val(head));
            word.write_volatile(value(gettid() as u32));
            settle();
        })
    };
    status_of(end_with(|own| own));
    say("it had locked it", word.read_volatile() == FUTEX_OWNER_DIED);
    word.write_volatile(0);
    let id = end_with(|_| 0);
    show("it had unlocked it", syscall(SYS_futex, word, FUTEX_WAIT, 0, &nanos(5_000)));
    status_of(id);
}

unsafe fn a_program_inherits_signals_but_no_mutexes() {
    let mutex = shared_mutex(PTHREAD_PRIO_NONE, PTHREAD_MUTEX_ROBUST);
    status_of(child(|| {
        pthread_mutex_lock(mutex);
        block(&[SIGUSR1]);
        raise(SIGUSR1);
        execute("grep SigPnd /proc/self/status");
    }));
    code("its owner has executed a program", pthread_mutex_trylock(mutex));
}
