//! What tools copy beside the contents of a file: access control lists, flags and extents.

use crate::sys_metadata::become_ordinary;
use crate::sys_support::*;
use std::process::Command;

cases![
    lists_and_modes,
    malformed_lists,
    inherited_lists,
    files_without_lists,
    pipes_and_sockets,
    inode_flags,
    extents,
    errors_of_clones,
    tools_that_copy
];

const ACCESS: &str = "system.posix_acl_access";
const DEFAULT: &str = "system.posix_acl_default";

/// Encodes entries that consist of a tag, permissions and an id.
fn list(entries: &[[u64; 3]]) -> Vec<u8> {
    let entries =
        entries.iter().flat_map(|[tag, permissions, id]| (id << 32 | permissions << 16 | tag).to_le_bytes());
    2u32.to_le_bytes().into_iter().chain(entries).collect()
}

fn minimal() -> Vec<u8> {
    list(&[[1, 7, 0], [4, 6, 0], [32, 2, 0]])
}

fn extended() -> Vec<u8> {
    list(&[[1, 7, 0], [2, 7, 9], [2, 1, 8], [4, 4, 0], [8, 2, 5], [16, 3, 0], [32, 6, 0]])
}

unsafe fn set_list(file: &str, name: &str, value: &[u8]) {
    ok("set", lsetxattr(path(file), path(name), value.as_ptr().cast(), value.len(), XATTR_CREATE));
}

unsafe fn show_lists(file: &str) {
    println!("{file}: {:o}", status(open_with(file, O_PATH | O_NOFOLLOW)).st_mode);
    for name in [ACCESS, DEFAULT] {
        let mut value = [0u32; 15];
        show(name, lgetxattr(path(file), path(name), value.as_mut_ptr().cast(), size_of_val(&value)));
        println!("{value:x?}");
    }
    show("names", llistxattr(path(file), null_mut(), 0));
}

unsafe fn lists_and_modes() {
    become_ordinary();
    let fd = file("f", b"");
    for value in [extended(), minimal(), extended(), list(&[]), extended(), vec![], extended()] {
        set_list("f", ACCESS, &value);
        show_lists("f");
        fchmod(fd, 0o6051);
        show_lists("f");
        set_list("f", DEFAULT, &value);
    }
    for name in [ACCESS, ACCESS, DEFAULT] {
        ok("remove", fremovexattr(fd, path(name)));
    }
    show_lists("f");
}

unsafe fn malformed_lists() {
    file("f", b"");
    for tags in [
        &[1, 4][..],
        &[4, 1, 32],
        &[1, 1, 4, 32],
        &[1, 2, 4, 32],
        &[1, 4, 16, 16, 32],
        &[1, 3, 4, 32],
        &[1, 4, 16, 32],
        &[1, 2, 2, 4, 16, 32],
    ] {
        set_list("f", ACCESS, &list(&tags.iter().map(|tag| [*tag, 6, 7]).collect::<Vec<_>>()));
    }
    set_list("f", ACCESS, &list(&[[1, 8, 0], [4, 6, 0], [32, 2, 0]]));
    set_list("f", ACCESS, &list(&[[1, 7, 0], [2, 7, 0xffff_ffff], [4, 6, 0], [16, 7, 0], [32, 2, 0]]));
    for value in [&[2][..], &[1, 0, 0, 0], &minimal()[..27]] {
        set_list("f", ACCESS, value);
    }
    show_lists("f");
}

unsafe fn bind_to_name(fd: i32, name: u8) {
    let mut address = sockaddr_un { sun_family: AF_UNIX as u16, ..zeroed() };
    address.sun_path[0] = name as c_char;
    ok("bind", bind(fd, (&raw const address).cast(), size_of_val(&address) as u32));
}

unsafe fn inherited_lists() {
    become_ordinary();
    for value in [extended(), minimal(), vec![]] {
        set_list(".", DEFAULT, &value);
        open(path("f"), O_CREAT, 0o4666);
        mkdir(path("d"), 0o775);
        mkfifo(path("p"), 0o660);
        symlink(path("f"), path("l"));
        bind_to_name(socket(AF_UNIX, SOCK_STREAM, 0), b's');
        ["f", "d", "p", "l", "s"].into_iter().for_each(|name| show_lists(name));
        chdir(path("d"));
    }
}

unsafe fn files_without_lists() {
    become_ordinary();
    symlink(path("f"), path("l"));
    set_list("l", ACCESS, &minimal());
    let value = minimal();
    for fd in [new_pipe(0).0, stream(), file("f", b"")] {
        for name in [ACCESS, "system.posix_acl_other", "security.a", "trusted.a"] {
            ok(name, fgetxattr(fd, path(name), null_mut(), 0));
            ok(name, fsetxattr(fd, path(name), value.as_ptr().cast(), value.len(), 0));
        }
    }
}

unsafe fn pipes_and_sockets() {
    become_ordinary();
    let pipe = new_pipe(0);
    for (fd, peer) in [pipe, pair(SOCK_STREAM), connection()] {
        ok("fchmod", fchmod(fd, 0o4470));
        say("modes", [fd, peer].map(|fd| status(fd).st_mode));
        ok("to root", fchown(fd, 0, 0));
        ok("to itself", fchown(fd, getuid(), getgid()));
        ok("futimens", futimens(fd, [nanos(1_000), nanos(2_000)].as_ptr()));
        say("afterwards", (status(fd).st_mode, status(fd).st_atime, status(fd).st_mtime));
    }
    for flags in [O_RDONLY, O_WRONLY] {
        ok("reopen", open_with(&format!("/proc/self/fd/{}", pipe.0), flags));
    }
    let fd = socket(AF_UNIX, SOCK_STREAM, 0);
    fchmod(fd, 0o660);
    bind_to_name(fd, b's');
    fchmod(fd, 0o777);
    show_lists("s");
}

unsafe fn inode_flags() {
    const SYNC: u32 = 0x8;
    const IMMUTABLE: u32 = 0x10;
    const APPEND: u32 = 0x20;
    const NO_DUMP: u32 = 0x40;
    const NO_ATIME: u32 = 0x80;
    let flags_of = |fd| {
        let mut flags = 0u32;
        ok("get", ioctl(fd, FS_IOC_GETFLAGS, &mut flags));
        flags
    };
    become_ordinary();
    let directory = open_with(".", O_RDONLY);
    for flag in [IMMUTABLE, APPEND, 1 << 31, NO_DUMP, NO_ATIME, SYNC] {
        ok("set", ioctl(directory, FS_IOC_SETFLAGS, &(flags_of(directory) | flag)));
        let fd = file(&flag.to_string(), b"a");
        // The higher flags depend on the file system.
        say("inherited", flags_of(fd) & 0xff);
        futimens(fd, [nanos(0); 2].as_ptr());
        get_at("read", fd, 1, 0);
        let mut details: statx = zeroed();
        statx(fd, path(""), AT_EMPTY_PATH, STATX_BASIC_STATS, &mut details);
        say("attributes", details.stx_attributes & details.stx_attributes_mask);
        if flag == NO_ATIME {
            say("accessed", details.stx_atime.tv_sec);
        }
    }
}

unsafe fn extents() {
    const FS_IOC_FIEMAP: Ioctl = 0xc020_660b;
    let fd = file("f", &[1; 4096]);
    fallocate(fd, 0, 1 << 20, 4096);
    pwrite(fd, b"a".as_ptr().cast(), 1, 2 << 20);
    fsync(fd);
    for [start, length, flags, room] in [
        [0, !0, 1, 0],
        [0, !0, 1, 4],
        [0, !0, 0, 1],
        [8192, !0, 0, 4],
        [3 << 20, 1, 0, 4],
        [0, 0, 0, 4],
        [0, 1, 0x101, 4],
    ] {
        let mut map = [0u64; 4 + 4 * 7];
        map[..4].copy_from_slice(&[start, length, flags, room]);
        ok("map", ioctl(fd, FS_IOC_FIEMAP, &mut map));
        say("flags and count", (map[2] as u32, map[2] >> 32));
        say(
            "extents",
            map[4..].chunks(7).map(|extent| [extent[0], extent[2], extent[5]]).collect::<Vec<_>>(),
        );
    }
}

unsafe fn errors_of_clones() {
    let target = file("f", b"");
    for source in [-1, new_pipe(0).0, open_with("/dev/null", 0), open_with(".", 0), open_with("f", O_WRONLY)]
    {
        ok("clone", ioctl(target, FICLONE, source));
    }
}

unsafe fn tools_that_copy() {
    become_ordinary();
    mkdir(path("d"), 0o755);
    set_list("d", DEFAULT, &extended());
    file("d/f", b"a\n");
    let script = "cp -a d e && cp -p d/f g && sed -i s/a/b/ g && install -m 750 g d/h";
    io("tools", Command::new("/bin/sh").args(["-c", script]).status());
    ["e", "e/f", "g", "d/h"].into_iter().for_each(|name| show_lists(name));
    contents("d/h");
}
