//! Permissions, times, attributes, locks, and the files that describe the process.

use crate::sys_support::*;
use std::ffi::CStr;
use std::fs;

cases![
    permissions_of_files,
    permissions_of_directories,
    modes_and_owners,
    counts_and_sizes,
    what_changes_which_time,
    setting_times,
    extended_attributes,
    whole_file_locks,
    ranges_of_locks,
    errors_of_locks,
    what_releases_locks,
    waiting_for_locks,
    devices,
    own_descriptors,
    own_threads,
    own_limits_and_status,
    users_and_groups,
];

/// Gives up the privileges of root, which the model does not have.
pub unsafe fn become_ordinary() {
    if geteuid() == 0 {
        assert_eq!([chown(path("."), 1000, 1000), setgroups(0, null()), setgid(1000), setuid(1000)], [0; 4]);
    }
}

unsafe fn permissions_of_files() {
    become_ordinary();
    let fd = open(path("f"), O_CREAT | O_RDWR, 0);
    show("the creator writes", put(fd, b"x"));
    for mode in [0o077, 0o100, 0o200, 0o400] {
        fchmod(fd, mode);
        [O_RDONLY, O_WRONLY, O_RDWR, O_TRUNC, O_PATH]
            .into_iter()
            .for_each(|flags| ok("open", open_with("f", flags)));
        [F_OK, R_OK, W_OK, X_OK].into_iter().for_each(|wanted| ok("access", access(path("f"), wanted)));
        ok("truncate", truncate(path("f"), 1));
        ok("ftruncate", ftruncate(fd, 1));
    }
    ok("unlink", unlink(path("f")));
}

unsafe fn permissions_of_directories() {
    become_ordinary();
    for mode in [0o100, 0o300, 0o500, 0o600] {
        fs::create_dir_all("d").and_then(|()| fs::write("d/f", "")).unwrap();
        chmod(path("d"), mode);
        ok("list", open_with("d", 0));
        ok("existing", open_with("d/f", O_CREAT | O_RDWR));
        ok("new", open_with("d/g", O_CREAT));
        ok("mkdir", mkdir(path("d/f"), 0o777));
        ok("rename", rename(path("d/f"), path("f")));
        ok("unlink", unlink(path("d/g")));
        chmod(path("d"), 0o700);
    }
}

unsafe fn modes_and_owners() {
    become_ordinary();
    say("masks", [umask(0o7027), umask(0o027)]);
    mkdir(path("d"), 0o7777);
    mknod(path("s"), S_IFSOCK | 0o777, 0);
    let fd = open(path("f"), O_CREAT | O_RDWR, 0o7777);
    say("modes", ["d", "s", "f"].map(|name| status(open_with(name, O_PATH)).st_mode));
    say("own", (status(fd).st_uid, status(fd).st_gid) == (getuid(), getgid()));
    ok("to another user", fchown(fd, 4321, !0));
    ok("to itself", fchown(fd, getuid(), getgid()));
    say("mode", status(fd).st_mode);
    fchmod(fd, 0o6777);
    put(fd, b"x");
    say("after a write", status(fd).st_mode);
    ok("socket", open_with("s", 0));
}

unsafe fn counts_and_sizes() {
    fs::create_dir_all("d/e").unwrap();
    symlink(path("abc"), path("l"));
    mkfifo(path("p"), 0o600);
    file("f", &[1; 5000]);
    link(path("f"), path("d/g"));
    for name in ["l", "p", "f"] {
        let (about, mut more) = (status(open_with(name, O_PATH | O_NOFOLLOW)), zeroed());
        statx(AT_FDCWD, path(name), AT_SYMLINK_NOFOLLOW, STATX_ALL, &mut more);
        say(
            name,
            (about.st_nlink, about.st_size, about.st_blocks, about.st_blksize, more.stx_mask & STATX_ALL),
        );
        say(
            "agree",
            (more.stx_ino, makedev(more.stx_dev_major, more.stx_dev_minor)) == (about.st_ino, about.st_dev),
        );
    }
    say("directories", ["d", "d/e"].map(|name| status(open_with(name, 0)).st_nlink));
    say("open FIFO", status(open_with("p", O_RDWR)).st_mode);
}

unsafe fn times_of(fd: i32) -> [(i64, i64); 3] {
    let about = status(fd);
    [
        (about.st_atime, about.st_atime_nsec),
        (about.st_mtime, about.st_mtime_nsec),
        (about.st_ctime, about.st_ctime_nsec),
    ]
}

unsafe fn what_changes_which_time() {
    let (fd, directory) = (file("f", b""), open_with(".", 0));
    let steps: [(&str, &dyn Fn() -> i32); 9] = [
        ("O_TRUNC", &|| open_with("f", O_RDWR | O_TRUNC)),
        ("write", &|| put(fd, b"x") as i32),
        ("empty write", &|| put(fd, b"") as i32),
        ("ftruncate", &|| ftruncate(fd, 1)),
        ("chmod", &|| fchmod(fd, 0o600)),
        ("link", &|| link(path("f"), path("g"))),
        ("rename", &|| rename(path("g"), path("h"))),
        ("unlink", &|| unlink(path("h"))),
        ("futimens", &|| futimens(fd, null())),
    ];
    for (name, step) in steps {
        let before = [fd, directory].map(|fd| (fd, times_of(fd)));
        pause_for(25);
        step();
        say(name, before.map(|(fd, before)| [0, 1, 2].map(|index| times_of(fd)[index] > before[index])));
    }
}

unsafe fn setting_times() {
    let fd = file("f", b"");
    for pair in
        [[(1, 2), (3, 4)], [(9, UTIME_OMIT), (-5, 6)], [(7, 1_000_000_000), (7, 0)], [(1 << 33, 1), (0, 0)]]
    {
        ok("futimens", futimens(fd, pair.map(|(tv_sec, tv_nsec)| timespec { tv_sec, tv_nsec }).as_ptr()));
        say("times", &times_of(fd)[..2]);
    }
    for number in [SYS_utimes, SYS_utime] {
        ok("older call", syscall(number, path("f"), &[1i64, 2, 3, 4]));
        say("times", &times_of(fd)[..2]);
    }
}

unsafe fn extended_attributes() {
    become_ordinary();
    let (fd, mut value) = (file("f", b""), [0u8; 9]);
    for name in ["user.a", "user.", "other.a", "trusted.a", ""].map(path) {
        for flags in [XATTR_REPLACE, XATTR_CREATE, XATTR_CREATE, 0, 4] {
            ok("set", fsetxattr(fd, name, b"abc".as_ptr().cast(), 3, flags));
        }
        [0, 2, 9]
            .into_iter()
            .for_each(|room| show("get", getxattr(path("f"), name, value.as_mut_ptr().cast(), room)));
        say("value", value);
        show("list", flistxattr(fd, value.as_mut_ptr().cast(), 9));
        (0..2).for_each(|_| ok("remove", fremovexattr(fd, name)));
    }
    symlink(path("f"), path("l"));
    ok("on a link", lsetxattr(path("l"), path("user.a"), null(), 0, 0));
}

unsafe fn whole_file_locks() {
    let fds = [file("f", b""), open_with("f", 0)];
    for (index, kind) in [
        (0, LOCK_SH),
        (1, LOCK_SH),
        (0, LOCK_EX),
        (1, LOCK_EX),
        (0, LOCK_SH),
        (1, LOCK_UN),
        (0, LOCK_EX),
        (0, 0),
        (0, 3),
    ] {
        ok("flock", flock(fds[index], kind | LOCK_NB));
    }
    ok("independent of records", lock(fds[1], F_OFD_SETLK, F_RDLCK, 0, 0));
    (0..2).for_each(|_| ok("directory", flock(open_with(".", 0), LOCK_EX | LOCK_NB)));
}

unsafe fn lock(fd: i32, command: i32, kind: i32, l_start: i64, l_len: i64) -> i32 {
    fcntl(fd, command, &mut flock { l_type: kind as i16, l_start, l_len, ..zeroed() })
}

unsafe fn holder(fd: i32, l_start: i64) -> (i16, i64, i64, bool) {
    let mut asked = flock { l_type: F_WRLCK as i16, l_start, l_len: 1, ..zeroed() };
    fcntl(fd, F_OFD_GETLK, &mut asked);
    (asked.l_type, asked.l_start, asked.l_len, asked.l_pid == getpid())
}

unsafe fn ranges_of_locks() {
    for (name, command) in [("f", F_SETLK), ("g", F_OFD_SETLK)] {
        let (fd, other) = (file(name, b""), open_with(name, O_RDWR));
        for step in 0..60 {
            let kind = [F_WRLCK, F_RDLCK, F_RDLCK, F_UNLCK, F_WRLCK][step as usize % 5];
            ok("lock", lock(fd, command, kind, step * 5 % 11, step * 3 % 7 - 2));
            say("held", Vec::from_iter((0..14).map(|at| holder(other, at))));
        }
    }
}

unsafe fn errors_of_locks() {
    let fd = file("f", b"abcdef");
    ok("reader", lock(open_with("f", O_RDONLY), F_SETLK, F_WRLCK, 0, 0));
    ok("writer", lock(open_with("f", O_WRONLY), F_SETLK, F_RDLCK, 0, 0));
    ok("type", lock(fd, F_SETLK, 9, 0, 0));
    ok("test for none", lock(fd, F_GETLK, F_UNLCK, 0, 0));
    ok("overflow", lock(fd, F_SETLK, F_RDLCK, i64::MAX, 2));
    ok("pid", fcntl(fd, F_OFD_SETLK, &flock { l_pid: 1, ..zeroed() }));
    ok("from the end", fcntl(fd, F_SETLK, &flock { l_whence: SEEK_END as i16, l_start: -2, ..zeroed() }));
    say("held", holder(fd, 5));
    ok("against the process", lock(fd, F_OFD_SETLK, F_WRLCK, 0, 0));
}

unsafe fn what_releases_locks() {
    let (fd, other) = (file("f", b"x"), open_with("f", O_RDWR));
    lock(fd, F_SETLK, F_WRLCK, 0, 1);
    lock(fd, F_OFD_SETLK, F_WRLCK, 1, 1);
    flock(fd, LOCK_EX);
    let held = |label| say(label, (holder(other, 0), holder(other, 1), flock(other, LOCK_SH | LOCK_NB)));
    close(open_with("f", O_PATH));
    held("O_PATH");
    close(open_with("f", 0));
    held("another descriptor");
    let mapping = mmap(null_mut(), 1, PROT_READ, MAP_SHARED, fd, 0);
    close(fd);
    held("still mapped");
    munmap(mapping, 1);
    held("unmapped");
}

unsafe fn waiting_for_locks() {
    let ways: [unsafe fn(i32) -> i32; 2] =
        [|fd| flock(fd, LOCK_EX), |fd| lock(fd, F_OFD_SETLKW, F_WRLCK, 0, 0)];
    for acquire in ways {
        let fd = file("f", b"");
        acquire(fd);
        let waiter = std::thread::spawn(move || acquire(open_with("f", O_RDWR)));
        settle();
        say("granted early", waiter.is_finished());
        close(fd);
        say("granted", waiter.join().unwrap());
    }
}

unsafe fn devices() {
    for name in ["/dev/null", "/dev/zero", "/dev/full", "/dev/stdin"] {
        let fd = open_with(name, O_RDWR);
        get(name, fd, 3);
        show("write", put(fd, b"x"));
        show("lseek", lseek(fd, 5, SEEK_SET));
        show("fsync", fsync(fd));
        say("status", (status(fd).st_mode, status(fd).st_rdev));
        ok("mmap", mmap(null_mut(), 1, PROT_READ, MAP_PRIVATE, fd, 0) as isize);
    }
    io("stdout", fs::write("/dev/stdout", "a line\n"));
}

unsafe fn own_descriptors() {
    let count = || fs::read_dir("/proc/self/fd").unwrap().count();
    let (before, fd) = (count(), file("f", b"abc"));
    let name = |fd| fs::read_link(format!("/dev/fd/{fd}")).map(|link| link.file_name().unwrap().to_owned());
    say("more", count() - before);
    io("link", name(fd));
    unlink(path("f"));
    io("removed", name(fd));
    io("contents", fs::read(format!("/proc/{}/fd/{fd}", getpid())));
    close(fd);
    io("closed", name(fd));
    io("eventfd", name(eventfd(0, 0)));
    get("executable", open_with("/proc/self/exe", 0), 4);
}

fn line_of(name: &str, start: &str) {
    say(name, fs::read_to_string(name).unwrap().lines().find(|line| line.starts_with(start)));
}

unsafe fn own_threads() {
    let worker = std::thread::Builder::new().name("worker".into()).spawn(|| {
        line_of("/proc/self/status", "Threads");
        say("tasks", fs::read_dir("/proc/self/task").unwrap().count());
        io("name", fs::read_to_string(format!("/proc/self/task/{}/comm", gettid())));
    });
    worker.unwrap().join().unwrap();
}

unsafe fn own_limits_and_status() {
    setrlimit(RLIMIT_NOFILE, &rlimit { rlim_cur: 100, rlim_max: 200 });
    umask(0o027);
    line_of("/proc/self/limits", "Limit");
    line_of("/proc/self/limits", "Max open files");
    line_of("/proc/self/status", "Umask");
    for name in ["/proc/self/stat", "/proc/self/statm", "/proc/loadavg", "/proc/uptime"] {
        say(name, (fs::read_to_string(name).unwrap().split(' ').count(), fs::metadata(name).unwrap().len()));
    }
    let start = mmap(null_mut(), 1, PROT_READ, MAP_SHARED, file("f", b""), 4096) as usize;
    say(
        "mapped",
        fs::read_to_string("/proc/self/maps")
            .unwrap()
            .contains(&format!("{start:x}-{:x} r--s 00001000", start + 4096)),
    );
    let processors = fs::read_to_string("/proc/cpuinfo").unwrap().matches("processor\t").count();
    say("processors agree", processors as i64 == sysconf(_SC_NPROCESSORS_ONLN));
}

unsafe fn users_and_groups() {
    say("root", (CStr::from_ptr((*getpwuid(0)).pw_name), (*getgrnam(path("root"))).gr_gid));
    let (mut entry, mut buffer, mut result) = (zeroed(), [0; 999], null_mut());
    for (name, room) in [("root", 999), ("root", 4), ("no-such-user", 999)] {
        code(name, getpwnam_r(path(name), &mut entry, buffer.as_mut_ptr(), room, &mut result));
        say("id", result.as_ref().map(|entry| entry.pw_uid));
    }
}
