//! The contents and attributes of files: `open(2)`, `fallocate(2)`, `flock(2)`, `fcntl(2)`, `inode(7)`.

use crate::sys_support::*;
use std::fs::{self, File};
use std::net::TcpStream;
use std::os::fd::FromRawFd;
use std::time::SystemTime;

cases![
    exclusive_creation,
    truncation_at_open,
    two_appenders,
    appending_is_switched_on_later,
    access_modes,
    positions,
    negative_offsets,
    vectors_at_an_offset,
    one_synchronous_write,
    synchronous_descriptors,
    sync_of_the_file_system,
    shrinking_and_growing,
    truncation_by_path,
    holes_read_as_zeros,
    holes_take_no_space_and_can_be_found,
    allocation,
    allocation_that_keeps_the_length,
    punching_a_hole,
    direct_and_aligned,
    direct_and_misaligned,
    unnamed_temporary_file,
    removed_while_open,
    number_of_links,
    lock_of_one_open_file,
    lock_between_two_opens,
    record_locks_of_one_process,
    record_locks_of_two_opens,
    a_write_changes_the_time,
    time_of_a_new_empty_file_and_directory,
    other_times,
    setting_the_time,
    permissions,
    mask_of_permissions,
    free_space,
    free_space_of_a_missing_path,
    copying,
    sending_a_file,
    copying_to_a_socket,
    advice,
    reading_ahead,
    mapping
];

unsafe fn exclusive_creation() {
    ok("first", open_with("f", O_CREAT | O_EXCL | O_WRONLY));
    ok("second", open_with("f", O_CREAT | O_EXCL | O_WRONLY));
    ok("missing", open_with("g", O_RDONLY));
    ok("missing directory", open_with("d/g", O_CREAT | O_WRONLY));
}

unsafe fn truncation_at_open() {
    let first = file("f", b"abcdef");
    open_with("f", O_WRONLY | O_TRUNC);
    put(first, b"x");
    contents("f");
}

unsafe fn two_appenders() {
    let [first, second] = [(); 2].map(|()| open_with("f", O_CREAT | O_WRONLY | O_APPEND));
    put(first, b"a");
    put(second, b"b");
    lseek(first, 0, SEEK_SET);
    put(first, b"c");
    show("position", lseek(first, 0, SEEK_CUR));
    pwrite(first, b"d".as_ptr().cast(), 1, 0);
    contents("f");
}

unsafe fn appending_is_switched_on_later() {
    let fd = file("f", b"abc");
    lseek(fd, 0, SEEK_SET);
    show("F_SETFL", fcntl(fd, F_SETFL, O_APPEND));
    put(fd, b"x");
    contents("f");
}

unsafe fn access_modes() {
    file("f", b"abc");
    let (reader, writer) = (open_with("f", O_RDONLY), open_with("f", O_WRONLY));
    show("write", put(reader, b"x"));
    get("read", writer, 1);
    show("ftruncate", ftruncate(reader, 0));
    show("fsync", fsync(reader));
    say("mode", fcntl(writer, F_GETFL) & O_ACCMODE);
}

unsafe fn positions() {
    let fd = file("f", b"abcdef");
    get_at("pread", fd, 9, 4);
    get_at("behind the end", fd, 9, 100);
    show("position", lseek(fd, 0, SEEK_CUR));
    show("from the end", lseek(fd, -2, SEEK_END));
    show("negative", lseek(fd, -9, SEEK_CUR));
}

unsafe fn negative_offsets() {
    let fd = file("f", b"abc");
    get_at("pread", fd, 1, -1);
    show("ftruncate", ftruncate(fd, -1));
}

unsafe fn vectors_at_an_offset() {
    let (fd, mut first, mut second) = (file("f", b"......"), *b"ab", *b"cd");
    show("pwritev", pwritev(fd, [vector(&mut first), vector(&mut second)].as_ptr(), 2, 1));
    show("preadv2", preadv2(fd, [vector(&mut first)].as_ptr(), 1, 0, 0));
    contents("f");
}

unsafe fn one_synchronous_write() {
    show("pwritev2", pwritev2(file("f", b""), &vector(&mut [1; 9]), 1, 0, RWF_DSYNC));
}

unsafe fn synchronous_descriptors() {
    show("O_SYNC", put(open_with("f", O_CREAT | O_WRONLY | O_SYNC), b"abc"));
    show("O_DSYNC", put(open_with("f", O_WRONLY | O_DSYNC), b"x"));
    show("fdatasync", fdatasync(open_with("f", O_WRONLY)));
    show("directory", fsync(open_with(".", O_RDONLY)));
    show("pipe", fsync(new_pipe(0).1));
    show("sync_file_range", sync_file_range(open_with("f", O_WRONLY), 0, 0, SYNC_FILE_RANGE_WRITE));
    contents("f");
}

unsafe fn sync_of_the_file_system() {
    // An invalid descriptor, so that the real disk is not flushed.
    show("syncfs", syncfs(900));
}

unsafe fn shrinking_and_growing() {
    let fd = file("f", b"abcdef");
    ftruncate(fd, 2);
    ftruncate(fd, 5);
    show("position", lseek(fd, 0, SEEK_CUR));
    put(fd, b"x");
    contents("f");
}

unsafe fn truncation_by_path() {
    file("f", b"abcdef");
    show("truncate", truncate(path("f"), 2));
}

unsafe fn holes_read_as_zeros() {
    let fd = file("f", b"");
    pwrite(fd, b"x".as_ptr().cast(), 1, 10 << 20);
    get_at("hole", fd, 3, 5 << 20);
    say("length", status(fd).st_size);
}

unsafe fn holes_take_no_space_and_can_be_found() {
    let fd = file("f", b"");
    pwrite(fd, b"x".as_ptr().cast(), 1, 10 << 20);
    say("small", status(fd).st_blocks < 1000);
    ok("SEEK_DATA", lseek(fd, 0, SEEK_DATA));
    ok("SEEK_HOLE", lseek(fd, 0, SEEK_HOLE));
}

unsafe fn allocation() {
    let fd = file("f", b"abc");
    show("fallocate", fallocate(fd, 0, 0, 10_000));
    code("posix_fallocate", posix_fallocate(fd, 0, 100));
    say("length", status(fd).st_size);
    get_at("read", fd, 5, 0);
}

unsafe fn allocation_that_keeps_the_length() {
    show("fallocate", fallocate(file("f", b"abc"), FALLOC_FL_KEEP_SIZE, 0, 10_000));
}

unsafe fn punching_a_hole() {
    let fd = file("f", &[b'x'; 8192]);
    show("fallocate", fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, 4096));
    get_at("read", fd, 2, 4095);
}

#[repr(align(4096))]
struct Pages([u8; 8192]);

unsafe fn direct_and_aligned() {
    let (fd, mut pages) = (open_with("f", O_CREAT | O_RDWR | O_DIRECT), Pages([b'x'; 8192]));
    show("write", put(fd, &pages.0[..4096]));
    show("read", pread(fd, pages.0.as_mut_ptr().cast(), 8192, 0));
}

unsafe fn direct_and_misaligned() {
    let (fd, pages) = (open_with("f", O_CREAT | O_RDWR | O_DIRECT), Pages([b'x'; 8192]));
    show("length", put(fd, &pages.0[..100]));
    show("offset", pwrite(fd, pages.0.as_ptr().cast(), 4096, 100));
}

unsafe fn unnamed_temporary_file() {
    ok("open", open_with(".", O_TMPFILE | O_RDWR));
}

unsafe fn removed_while_open() {
    let fd = file("f", b"abc");
    show("unlink", unlink(path("f")));
    file("f", b"other");
    put(fd, b"def");
    show("fsync", fsync(fd));
    get_at("read", fd, 9, 0);
}

unsafe fn number_of_links() {
    let fd = file("f", b"");
    link(path("f"), path("g"));
    say("two names", status(fd).st_nlink);
    unlink(path("f"));
    unlink(path("g"));
    say("no name", status(fd).st_nlink);
}

unsafe fn lock_of_one_open_file() {
    let fd = file("f", b"");
    show("lock", flock(fd, LOCK_EX | LOCK_NB));
    show("through a duplicate", flock(dup(fd), LOCK_EX | LOCK_NB));
    show("unlock", flock(fd, LOCK_UN));
    show("other", flock(open_with("f", O_RDWR), LOCK_EX | LOCK_NB));
}

unsafe fn lock_between_two_opens() {
    let [first, second] = [(); 2].map(|()| File::create("f").unwrap());
    say("first", first.try_lock().is_ok());
    say("second", second.try_lock().is_ok());
}

unsafe fn whole_file() -> flock {
    flock { l_type: F_WRLCK as i16, ..zeroed() }
}

unsafe fn record_locks_of_one_process() {
    let (first, second, mut asked) = (file("f", b""), open_with("f", O_RDWR), whole_file());
    show("first", fcntl(first, F_SETLK, &whole_file()));
    show("second", fcntl(second, F_SETLK, &whole_file()));
    fcntl(second, F_GETLK, &mut asked);
    say("holder", asked.l_type);
}

unsafe fn record_locks_of_two_opens() {
    let (first, second) = (file("f", b""), open_with("f", O_RDWR));
    show("first", fcntl(first, F_OFD_SETLK, &whole_file()));
    show("second", fcntl(second, F_OFD_SETLK, &whole_file()));
}

unsafe fn a_write_changes_the_time() {
    let fd = file("f", b"a");
    let before = fs::metadata("f").unwrap().modified().unwrap();
    settle();
    put(fd, b"b");
    let after = fs::metadata("f").unwrap().modified().unwrap();
    say("later", after > before);
    say("recent", after.elapsed().is_ok_and(|age| age.as_secs() < 20));
}

fn is_recent(time: std::io::Result<SystemTime>) -> std::io::Result<bool> {
    time.map(|time| time.elapsed().is_ok_and(|age| age.as_secs() < 20))
}

unsafe fn time_of_a_new_empty_file_and_directory() {
    File::create("f").unwrap();
    fs::create_dir("d").unwrap();
    io("file", is_recent(fs::metadata("f").unwrap().modified()));
    io("directory", is_recent(fs::metadata("d").unwrap().modified()));
}

unsafe fn other_times() {
    let fd = file("f", b"a");
    io("accessed", is_recent(fs::metadata("f").unwrap().accessed()));
    io("created", is_recent(fs::metadata("f").unwrap().created()));
    say("changed", status(fd).st_ctime >= status(fd).st_mtime);
}

unsafe fn setting_the_time() {
    let (file, time) = (File::create("f").unwrap(), SystemTime::UNIX_EPOCH + Duration::from_secs(1_000_000));
    io("set", file.set_modified(time));
    say("kept", file.metadata().unwrap().modified().unwrap() == time);
}

unsafe fn permissions() {
    let fd = open(path("f"), O_CREAT | O_WRONLY, 0o600);
    println!("created: {:o}", status(fd).st_mode);
    fchmod(fd, 0o444);
    println!("changed: {:o}", status(fd).st_mode);
}

unsafe fn mask_of_permissions() {
    umask(0o077);
    println!("created: {:o}", status(file("f", b"")).st_mode);
}

unsafe fn free_space() {
    let mut about: statvfs = zeroed();
    show("statvfs", statvfs(path("."), &mut about));
    say("plausible", about.f_bavail > 0 && about.f_bavail <= about.f_blocks && about.f_namemax == 255);
}

unsafe fn free_space_of_a_missing_path() {
    show("statvfs", statvfs(path("missing"), &mut zeroed()));
}

unsafe fn copying() {
    file("f", b"abc");
    io("copy", fs::copy("f", "g"));
    contents("g");
}

unsafe fn sending_a_file() {
    let (client, _server) = connection();
    show("sendfile", sendfile(client, file("f", b"abc"), &mut 0, 3));
}

unsafe fn copying_to_a_socket() {
    let (client, server) = connection();
    file("f", b"abc");
    io("copy", std::io::copy(&mut File::open("f").unwrap(), &mut TcpStream::from_raw_fd(client)));
    get("read", server, 9);
}

unsafe fn advice() {
    let fd = file("f", b"abc");
    fsync(fd);
    code("posix_fadvise", posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED));
    get_at("read", fd, 9, 0);
}

unsafe fn reading_ahead() {
    show("readahead", readahead(file("f", b"abc"), 0, 3));
}

unsafe fn mapping() {
    say("first byte", *mmap(null_mut(), 3, PROT_READ, MAP_SHARED, file("f", b"abc"), 0).cast::<u8>());
}
