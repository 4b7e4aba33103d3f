//! Mappings, anonymous and of files: `mmap(2)`, `mremap(2)`, `madvise(2)`, `memfd_create(2)`.

use crate::sys_support::*;

cases![
    invalid_mappings,
    access_modes,
    coherence,
    private_copies,
    changes_of_length,
    beyond_the_end,
    huge_and_sparse,
    after_close_and_unlink,
    holes_and_fixed_addresses,
    after_unmapping,
    store_to_protected_heap,
    faults_in_calls,
    resizing,
    resizing_a_file,
    advice,
    residence_and_locks,
    ring_buffer,
    seals,
];

const PAGE: usize = 4096;
const WRITABLE: i32 = PROT_READ | PROT_WRITE;
const ANONYMOUS: i32 = MAP_PRIVATE | MAP_ANONYMOUS;

unsafe fn map(pages: usize, flags: i32, fd: i32) -> *mut c_void {
    mmap(null_mut(), pages * PAGE, WRITABLE, flags, fd, 0)
}

unsafe fn peek(start: *mut c_void, at: usize) -> char {
    start.cast::<u8>().add(at).read_volatile().into()
}

unsafe fn poke(start: *mut c_void, at: usize, byte: u8) {
    start.cast::<u8>().add(at).write_volatile(byte);
}

unsafe fn invalid_mappings() {
    let fd = file("f", b"abc");
    ok("empty", map(0, ANONYMOUS, -1) as isize);
    ok("too long", map(1 << 40, ANONYMOUS, -1) as isize);
    for flags in
        [0, MAP_ANONYMOUS, MAP_SHARED_VALIDATE, MAP_SHARED_VALIDATE | MAP_SYNC, MAP_SHARED | MAP_HUGETLB]
    {
        ok("flags", map(1, flags, fd) as isize);
    }
    [1, -4096]
        .into_iter()
        .for_each(|offset| ok("offset", mmap(null_mut(), 1, PROT_READ, MAP_SHARED, fd, offset) as isize));
    for fd in [-1, open_with(".", 0), new_pipe(0).0, eventfd(0, 0), open_with("f", O_PATH)] {
        ok("descriptor", map(1, MAP_PRIVATE, fd) as isize);
    }
    let start = map(1, ANONYMOUS, -1);
    for (at, length) in [(start.add(1), 1), (start, 0), (null_mut(), 1)] {
        ok("mprotect", mprotect(at, length, PROT_READ));
        ok("madvise", madvise(at, length, MADV_DONTNEED));
        ok("msync", msync(at, length, MS_SYNC));
        ok("munmap", munmap(at, length));
    }
    ok("both kinds of sync", msync(start, 1, MS_SYNC | MS_ASYNC));
}

unsafe fn access_modes() {
    file("f", b"abc");
    for (mode, flags) in
        [O_RDONLY, O_WRONLY, O_RDWR].into_iter().flat_map(|mode| [(mode, MAP_SHARED), (mode, MAP_PRIVATE)])
    {
        let start = mmap(null_mut(), 1, PROT_READ, flags, open_with("f", mode), 0);
        ok("readable", start as isize);
        let result = mprotect(start, 1, WRITABLE);
        ok("mprotect", result);
        if result == 0 {
            poke(start, 0, b'0' + flags as u8);
        }
        contents("f");
        ok("writable", map(1, flags, open_with("f", mode)) as isize);
    }
}

unsafe fn coherence() {
    let fd = file("f", &[b'.'; 2 * PAGE]);
    let (whole, second) =
        (map(2, MAP_SHARED, fd), mmap(null_mut(), 1, PROT_READ, MAP_SHARED, open_with("f", 0), 4096));
    poke(whole, PAGE, b'a');
    pwrite(fd, b"b".as_ptr().cast(), 1, 4097);
    poke(whole, PAGE + 2, b'c');
    say("other mapping", [0, 1, 2].map(|at| peek(second, at)));
    get_at("read", fd, 5, 4095);
    show("from itself", pwrite(fd, second, 3, 0));
    show("into itself", pread(fd, whole.add(3), 3, 0));
    posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    std::fs::copy("f", "g").unwrap();
    get("copy", open_with("g", 0), 7);
    fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 1, 8191);
    say("punched", [0, 1, PAGE].map(|at| peek(whole, at)));
}

unsafe fn private_copies() {
    let fd = file("f", &[b'.'; 2 * PAGE]);
    let start = map(2, MAP_PRIVATE, fd);
    poke(start, 0, b'p');
    pwrite(fd, b"ab".as_ptr().cast(), 2, 4095);
    say("copied and shared", [0, PAGE - 1, PAGE].map(|at| peek(start, at)));
    msync(start, PAGE, MS_SYNC);
    get_at("file", fd, 1, 0);
    madvise(start, PAGE, MADV_DONTNEED);
    say("discarded", peek(start, 0));
}

unsafe fn changes_of_length() {
    let fd = file("f", b"abc");
    let start = map(3, MAP_SHARED, fd);
    poke(start, 0, b'x');
    poke(start, 9, b'y');
    contents("f");
    ftruncate(fd, 2);
    pwrite(fd, b"z".as_ptr().cast(), 1, 8192);
    say("bytes", [0, 2, 9, PAGE, 2 * PAGE].map(|at| peek(start, at)));
}

unsafe fn beyond_the_end() {
    let fd = file("f", &[1; PAGE + 1]);
    let start = map(2, MAP_SHARED, fd);
    say("before", peek(start, PAGE));
    ftruncate(fd, 4096);
    say("after", peek(start, PAGE));
}

unsafe fn huge_and_sparse() {
    let fd = file("f", b"");
    ftruncate(fd, 1 << 40);
    let start = map(1 << 28, MAP_SHARED, fd);
    poke(start, 1 << 39, b'x');
    ok("msync", msync(start, 1 << 40, MS_SYNC));
    get_at("read", fd, 2, 1 << 39);
    say("small", status(fd).st_blocks < 10_000);
}

unsafe fn after_close_and_unlink() {
    for name in ["kept", "removed"] {
        let fd = file(name, b"abc");
        futimens(fd, [nanos(0); 2].as_ptr());
        let start = map(1, MAP_SHARED, fd);
        close(fd);
        unlink(path("removed"));
        poke(start, 0, peek(start, 2) as u8);
        munmap(start, PAGE);
        io(
            "modified",
            std::fs::metadata(name).map(|about| about.modified().unwrap() > std::time::UNIX_EPOCH),
        );
        contents(name);
    }
}

unsafe fn holes_and_fixed_addresses() {
    let start = map(3, ANONYMOUS, -1);
    let middle = start.add(PAGE);
    (0..3).for_each(|page| poke(start, page * PAGE, b'x'));
    ok("occupied", mmap(middle, 1, WRITABLE, ANONYMOUS | MAP_FIXED_NOREPLACE, -1, 0) as isize);
    (0..2).for_each(|_| ok("munmap", munmap(middle, 1)));
    ok("mprotect", mprotect(start, 3 * PAGE, WRITABLE));
    ok("madvise", madvise(start, 3 * PAGE, MADV_NORMAL));
    ok("msync", msync(start, 3 * PAGE, MS_ASYNC));
    ok("mlock", mlock(middle, 1));
    say("hint", mmap(middle, 1, WRITABLE, ANONYMOUS, -1, 0) == middle);
    say("fixed", mmap(start, 1, WRITABLE, MAP_SHARED | MAP_FIXED, file("f", b"f"), 0) == start);
    say("bytes", [0, 1, 2].map(|page| peek(start, page * PAGE)));
    say(
        "addresses are reused",
        (0..300).all(|_| munmap(mmap(null_mut(), 1 << 40, 0, ANONYMOUS, -1, 0), 1 << 40) == 0),
    );
}

unsafe fn after_unmapping() {
    let start = map(1, ANONYMOUS, -1);
    munmap(start, 1);
    say("read", peek(start, 0));
}

unsafe fn store_to_protected_heap() {
    let start = aligned_alloc(PAGE, PAGE);
    ok("mprotect", mprotect(start, PAGE, PROT_READ));
    poke(start, 0, 1);
}

unsafe fn faults_in_calls() {
    let (fd, start) = (file("f", b"abc"), map(1, ANONYMOUS, -1));
    show("beyond the end", write(fd, map(2, MAP_SHARED, fd).add(PAGE), 1));
    for protection in [PROT_READ, PROT_NONE] {
        mprotect(start, 1, protection);
        show("read", pread(fd, start, 1, 0));
        show("fstat", fstat(fd, start.cast()));
        show("write", write(fd, start, 1));
        show("open", open(start.cast(), 0));
    }
}

unsafe fn resizing() {
    let start = map(4, ANONYMOUS, -1);
    poke(start, 0, b'a');
    poke(start, PAGE, b'b');
    ok("blocked", mremap(start, PAGE, 2 * PAGE, 0) as isize);
    say("shrinks", mremap(start, 3 * PAGE, PAGE, 0) == start);
    say("grows in place", mremap(start, PAGE, 2 * PAGE, 0) == start);
    let moved = mremap(start, 2 * PAGE, 9 * PAGE, MREMAP_MAYMOVE);
    say("moves", (moved != start, [0, PAGE, 8 * PAGE].map(|at| peek(moved, at))));
    ok("gone", mremap(start, PAGE, PAGE, 0) as isize);
    ok("to nothing", mremap(moved, PAGE, 0, 0) as isize);
    mprotect(moved, PAGE, PROT_READ);
    ok("two regions", mremap(moved, 2 * PAGE, 20 * PAGE, MREMAP_MAYMOVE) as isize);
    say("fixed", peek(mremap(moved, PAGE, PAGE, MREMAP_MAYMOVE | MREMAP_FIXED, start), 0));
}

unsafe fn resizing_a_file() {
    let fd = file("f", b"abc");
    let start = mremap(map(1, MAP_SHARED, fd), PAGE, 2 * PAGE, MREMAP_MAYMOVE);
    ftruncate(fd, 5000);
    poke(start, PAGE, b'x');
    get_at("read", fd, 2, 4096);
    say("duplicate", peek(mremap(start, 0, 2 * PAGE, MREMAP_MAYMOVE), PAGE));
}

unsafe fn advice() {
    for flags in [ANONYMOUS, MAP_SHARED | MAP_ANONYMOUS, MAP_PRIVATE, MAP_SHARED] {
        let start = map(1, flags, file("f", b"abc"));
        for advice in
            [MADV_RANDOM, MADV_WILLNEED, MADV_DONTNEED, MADV_WIPEONFORK, MADV_DONTDUMP, MADV_REMOVE, -1]
        {
            poke(start, 0, b'x');
            ok("madvise", madvise(start, 1, advice));
            say("byte", peek(start, 0));
        }
        ok("MADV_FREE", madvise(start, 1, MADV_FREE));
    }
}

unsafe fn residence_and_locks() {
    let (start, mut resident) = (map(3, ANONYMOUS, -1), [9; 3]);
    poke(start, 0, 1);
    ok("mlock", mlock(start.add(2 * PAGE + 1), 1));
    ok("mincore", mincore(start, 3 * PAGE, resident.as_mut_ptr()));
    say("resident", resident);
    for _ in 0..2 {
        ok("discard", madvise(start, 3 * PAGE, MADV_DONTNEED));
        ok("invalidate", msync(start, 3 * PAGE, MS_INVALIDATE));
        ok("munlockall", munlockall());
    }
    ok("stack", mlock(resident.as_ptr().cast(), 3));
    ok("no flags", mlockall(0));
}

unsafe fn ring_buffer() {
    let (fd, start) = (memfd_create(path("ring"), MFD_CLOEXEC), map(2, ANONYMOUS, -1));
    ftruncate(fd, 4096);
    (0..2).for_each(|page| _ = mmap(start.add(page * PAGE), PAGE, WRITABLE, MAP_SHARED | MAP_FIXED, fd, 0));
    poke(start, PAGE + 1, b'x');
    say("wraps", (peek(start, 1), status(fd).st_nlink, fcntl(fd, F_GETFD)));
    io("name", std::fs::read_link(format!("/proc/self/fd/{fd}")));
    ok("seal", fcntl(fd, F_ADD_SEALS, F_SEAL_GROW));
}

unsafe fn seals() {
    for seal in [F_SEAL_SEAL, F_SEAL_GROW, F_SEAL_SHRINK, F_SEAL_WRITE, F_SEAL_FUTURE_WRITE] {
        let fd = memfd_create(path(""), MFD_ALLOW_SEALING);
        put(fd, b"abc");
        ok("seal", fcntl(fd, F_ADD_SEALS, seal));
        show("seals", fcntl(fd, F_GET_SEALS));
        ok("append", put(fd, b"d"));
        [9, 1].into_iter().for_each(|length| ok("ftruncate", ftruncate(fd, length)));
        [0, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE]
            .into_iter()
            .for_each(|mode| ok("fallocate", fallocate(fd, mode, 0, 99)));
        ok("mmap", map(1, MAP_SHARED, fd) as isize);
        ok("seal again", fcntl(fd, F_ADD_SEALS, F_SEAL_WRITE));
    }
    ok("on a disk", fcntl(file("f", b""), F_GET_SEALS));
}
