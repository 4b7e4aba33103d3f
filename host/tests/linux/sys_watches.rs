//! Watches of files and directories: `inotify(7)`.

use crate::sys_support::*;
use std::fs;

cases![events_of_a_file, events_of_names, masks_and_errors, a_read_waits_for_an_event];

unsafe fn watch(fd: i32, name: &str, mask: u32) {
    show(name, inotify_add_watch(fd, path(name), mask));
}

/// Prints the queued events. Of a cookie, it prints whether the previous event had the same.
unsafe fn events(label: &str, fd: i32) {
    let mut buffer = [0_u8; 4_096];
    let length = read(fd, buffer.as_mut_ptr().cast(), buffer.len());
    show(label, length);
    let (mut rest, mut cookie) = (&buffer[..length.max(0) as usize], 0);
    while !rest.is_empty() {
        let event = rest.as_ptr().cast::<inotify_event>().read_unaligned();
        let (name, later) = rest[size_of_val(&event)..].split_at(event.len as usize);
        let name = str::from_utf8(name).unwrap().trim_end_matches('\0');
        say(label, (event.wd, format!("{:#x}", event.mask), event.cookie == cookie, name));
        (rest, cookie) = (later, event.cookie);
    }
}

unsafe fn events_of_a_file() {
    let fd = inotify_init1(IN_NONBLOCK);
    watch(fd, ".", IN_ALL_EVENTS);
    ready("empty", fd);
    let own = open_with("f", O_CREAT | O_RDWR);
    put(own, b"one");
    put(own, b"two");
    ready("changed", fd);
    events("equal events are merged", fd);
    watch(fd, "f", IN_ALL_EVENTS);
    get_at("read", own, 9, 0);
    ftruncate(own, 1);
    get_at("read at the end", own, 9, 1);
    fchmod(own, 0o600);
    futimens(own, std::ptr::null());
    close(open_with("f", O_RDONLY));
    events("used", fd);
    unlink(path("f"));
    events("unlinked", fd);
    close(own);
    events("closed", fd);
}

unsafe fn events_of_names() {
    let fd = inotify_init1(IN_NONBLOCK);
    watch(fd, ".", IN_CREATE | IN_DELETE | IN_MOVE);
    fs::create_dir("d").unwrap();
    watch(fd, "d", IN_ALL_EVENTS);
    for name in ["a", "b", "a name of 16 b.."] {
        fs::write(name, "").unwrap();
        watch(fd, name, IN_ALL_EVENTS);
    }
    events("created", fd);
    renameat2(AT_FDCWD, path("a"), AT_FDCWD, path("b"), RENAME_EXCHANGE);
    events("exchanged", fd);
    fs::rename("a", "b").unwrap();
    events("replaced", fd);
    fs::hard_link("b", "d/c").unwrap();
    fs::remove_file("b").unwrap();
    fs::remove_file("d/c").unwrap();
    events("linked and removed", fd);
    fs::rename("d", "e").unwrap();
    fs::remove_dir("e").unwrap();
    events("directory", fd);
}

unsafe fn masks_and_errors() {
    let (fd, own) = (inotify_init1(IN_NONBLOCK), file("f", b""));
    watch(fd, "absent", IN_MODIFY);
    watch(own, "f", IN_MODIFY);
    for mask in
        [0, IN_OPEN | IN_ONLYDIR, IN_MODIFY | IN_ONESHOT, IN_OPEN | IN_MASK_CREATE, IN_OPEN | IN_MASK_ADD]
    {
        watch(fd, "f", mask);
    }
    put(own, b"x");
    get("no room", fd, 15);
    show("write", put(fd, b"x"));
    let mut unread = 0;
    say("unread", (ioctl(fd, FIONREAD, &raw mut unread), unread));
    events("once", fd);
    watch(fd, ".", IN_MODIFY | IN_EXCL_UNLINK);
    unlink(path("f"));
    put(own, b"x");
    events("excluded", fd);
    (1..=2).for_each(|number| show("remove", inotify_rm_watch(fd, number)));
    events("removed", fd);
}

unsafe fn a_read_waits_for_an_event() {
    let fd = inotify_init();
    watch(fd, ".", IN_CREATE);
    let creator = std::thread::spawn(|| {
        settle();
        fs::create_dir("d").unwrap();
    });
    events("woken", fd);
    creator.join().unwrap();
}
