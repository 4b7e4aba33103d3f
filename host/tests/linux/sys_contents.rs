//! Lengths, holes, space and syncs: `lseek(2)`, `fallocate(2)`, `fsync(2)`, `sync_file_range(2)`, `getrlimit(2)`.

use crate::sys_support::*;

cases![modes_of_allocation, other_objects, bad_arguments, sparse_file, limit_of_the_length];

unsafe fn modes_of_allocation() {
    let pages = Vec::from_iter((0..4 * 4096).map(|at| b'a' + (at / 4096) as u8));
    for mode in [0, 1, 2, 3, 8, 9, 16, 17, 19, 32, 33, 256] {
        for (at, length) in [(4096, 4096), (100, 9000), (12_288, 8192)] {
            let fd = file("f", &pages);
            show(&format!("mode {mode} at {at}"), fallocate(fd, mode, at, length));
            let left = std::fs::read("f").unwrap();
            say("runs", Vec::from_iter(left.chunk_by(u8::eq).map(|run| (run[0], run.len()))));
        }
    }
}

unsafe fn other_objects() {
    file("f", b"abc");
    let files = [("f", O_RDONLY), ("f", O_WRONLY), ("f", O_PATH), (".", O_RDONLY), ("/dev/null", O_RDWR)];
    let others = [new_pipe(0).1, pair(SOCK_STREAM).0, -1];
    for (index, fd) in files.map(|(name, flags)| open_with(name, flags)).into_iter().chain(others).enumerate()
    {
        show(&format!("{index} lseek"), lseek(fd, 0, SEEK_SET));
        show(&format!("{index} ftruncate"), ftruncate(fd, 3));
        show(&format!("{index} fallocate"), fallocate(fd, 0, 0, 1));
        show(&format!("{index} fdatasync"), fdatasync(fd));
        show(&format!("{index} sync_file_range"), sync_file_range(fd, 0, 0, 7));
        show(&format!("{index} readahead"), readahead(fd, 0, 1));
        show(&format!("{index} fstatfs"), fstatfs(fd, &mut zeroed()));
        code(&format!("{index} fadvise"), posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED));
    }
}

unsafe fn bad_arguments() {
    let fd = file("f", b"abc");
    for (offset, origin) in
        [(-4, SEEK_END), (0, 5), (3, SEEK_DATA), (3, SEEK_HOLE), (-1, SEEK_DATA), (1, SEEK_HOLE)]
    {
        show("lseek", lseek(fd, offset, origin));
    }
    for (at, length) in [(-1, 1), (0, 0), (0, -1), (i64::MAX, 2)] {
        show("fallocate", fallocate(fd, 0, at, length));
        show("sync_file_range", sync_file_range(fd, at, length, 2));
    }
    show("flags", sync_file_range(fd, 0, 0, 8));
    code("advice", posix_fadvise(fd, 0, 0, 9));
}

unsafe fn sparse_file() {
    let fd = file("f", b"abc");
    show("far", pwrite(fd, c"xyz".as_ptr().cast(), 3, 1 << 40));
    show("hole", lseek(fd, 0, SEEK_HOLE));
    show("data", lseek(fd, 4096, SEEK_DATA));
    fsync(fd);
    posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    get_at("end", fd, 9, (1 << 40) - 2);
    ftruncate(fd, 1);
    ftruncate(fd, 4);
    contents("f");
}

unsafe fn limit_of_the_length() {
    let fd = file("f", b"abc");
    signal(SIGXFSZ, SIG_IGN);
    setrlimit(RLIMIT_FSIZE, &rlimit { rlim_cur: 5, rlim_max: 5 });
    show("across", put(fd, b"defg"));
    show("behind", put(fd, b"h"));
    show("ftruncate", ftruncate(fd, 6));
    show("fallocate", fallocate(fd, 0, 0, 6));
}
