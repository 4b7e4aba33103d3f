//! Paths and directories: `path_resolution(7)`, `symlink(7)`, `rename(2)`, `getdents(2)`.
//!
//! The first cases apply each call to each shape of path, so that they also compare which of several errors wins.

use crate::sys_support::*;
use std::collections::BTreeSet;
use std::ffi::CStr;
use std::fs;

cases![
    opening_every_shape,
    inspecting_every_shape,
    changing_every_shape,
    renaming_every_pair,
    linking_every_shape,
    restricted_resolution,
    limits_of_length_and_depth,
    relative_to_descriptors,
    descriptors_of_paths,
    unnamed_files,
    removed_directory,
    moved_working_directory,
    listing,
    listing_during_changes,
    listing_errors,
    unknown_flags,
];

const SHAPES: [&str; 27] = [
    "",
    "f",
    "f/",
    "f/.",
    "f/x",
    "d",
    "d/",
    "d/.",
    "d/e",
    "d/e/..",
    "d//e//",
    "d/g",
    "new",
    "new/",
    "new/.",
    "d/e/new",
    "to_f",
    "to_f/",
    "to_d",
    "to_d/",
    "to_d/g",
    "to_e/../g",
    "to_new",
    "to_new/",
    "loop",
    "loop/x",
    "slashed",
];

/// Enters a new directory that has the files of [`SHAPES`].
unsafe fn enter_tree() {
    static mut TREES: u32 = 0;
    TREES += 1;
    let name = format!("{}tree{}", if TREES > 1 { "../" } else { "" }, { TREES });
    fs::create_dir_all(format!("{name}/d/e")).unwrap();
    chdir(path(&name));
    ["f", "d/g"].into_iter().for_each(|name| fs::write(name, "").unwrap());
    for (text, name) in [
        ("f", "to_f"),
        ("d", "to_d"),
        ("d/e", "to_e"),
        ("new", "to_new"),
        ("loop", "loop"),
        ("f/", "slashed"),
    ] {
        symlink(path(text), path(name));
    }
}

fn names_in(directory: &str) -> BTreeSet<String> {
    let describe = |entry: fs::DirEntry| {
        let kind = entry.file_type().unwrap();
        format!(
            "{}{}",
            entry.file_name().display(),
            if kind.is_dir() {
                "/"
            } else if kind.is_symlink() {
                "@"
            } else {
                ""
            }
        )
    };
    fs::read_dir(directory).into_iter().flatten().flatten().map(describe).collect()
}

unsafe fn inspect(label: &str, call: impl Fn(*const c_char) -> i32) {
    SHAPES.iter().for_each(|shape| show(&format!("{label} {shape:?}"), call(path(shape))));
}

/// Like [`inspect`], but prints what each success has left, and continues in a new tree.
unsafe fn change(label: &str, call: impl Fn(*const c_char) -> i32) {
    inspect(label, |name| {
        let result = call(name);
        if result >= 0 {
            say("left", [".", "d"].map(names_in));
            enter_tree();
        }
        result
    });
}

unsafe fn mode_of(fd: i32) -> i32 {
    if fd < 0 { fd } else { status(fd).st_mode as i32 + close(fd) }
}

unsafe fn opening_every_shape() {
    enter_tree();
    for flags in [
        0,
        O_RDWR,
        O_TRUNC,
        O_DIRECTORY,
        O_NOFOLLOW,
        O_NOFOLLOW | O_DIRECTORY,
        O_PATH | O_CREAT,
        O_PATH | O_NOFOLLOW,
        O_TMPFILE,
        O_TMPFILE | O_RDWR,
    ] {
        inspect(&format!("{flags:o}"), |name| mode_of(open(name, flags, 0o666)));
    }
    for flags in [0, O_EXCL, O_NOFOLLOW] {
        change(&format!("create {flags:o}"), |name| mode_of(open(name, O_CREAT | flags, 0o666)));
    }
}

unsafe fn inspecting_every_shape() {
    enter_tree();
    for flags in [0, AT_SYMLINK_NOFOLLOW, AT_EMPTY_PATH] {
        inspect(&format!("stat {flags:x}"), |name| {
            let mut about = zeroed();
            fstatat(AT_FDCWD, name, &mut about, flags) | about.st_mode as i32
        });
        inspect("access", |name| faccessat(AT_FDCWD, name, X_OK, flags));
        inspect("utimensat", |name| utimensat(AT_FDCWD, name, null(), flags));
        inspect("chown", |name| fchownat(AT_FDCWD, name, !0, !0, flags));
    }
    inspect("readlink", |name| readlink(name, [0; 3].as_mut_ptr(), 3) as i32);
    inspect("truncate", |name| truncate(name, 0));
    inspect("statfs", |name| statfs(name, &mut zeroed()));
    inspect("lchmod", |name| fchmodat(AT_FDCWD, name, 0o755, AT_SYMLINK_NOFOLLOW));
    let (home, length) = (open_with(".", O_PATH), std::env::current_dir().unwrap().as_os_str().len());
    inspect("chdir", |name| chdir(name) | fchdir(home));
    inspect("realpath", |name| {
        realpath(name, null_mut()).as_ref().map_or(-1, |real| (strlen(real) - length) as i32)
    });
}

unsafe fn changing_every_shape() {
    enter_tree();
    change("mkdir", |name| mkdir(name, 0o777));
    change("mkfifo", |name| mkfifo(name, 0o666));
    change("symlink", |name| symlink(path("x"), name));
    change("unlink", |name| unlink(name));
    change("rmdir", |name| rmdir(name));
}

unsafe fn renaming_every_pair() {
    enter_tree();
    for flags in [0, RENAME_NOREPLACE, RENAME_EXCHANGE] {
        for from in ["f", "f/", "d", "d/.", "d/e/", "new", "to_d/"] {
            change(&format!("{flags} {from} to"), |to| renameat2(AT_FDCWD, path(from), AT_FDCWD, to, flags));
        }
    }
}

unsafe fn linking_every_shape() {
    enter_tree();
    change("to", |name| link(path("f"), name));
    change("from", |name| link(name, path("other")));
    change("following", |name| linkat(AT_FDCWD, name, AT_FDCWD, path("other"), AT_SYMLINK_FOLLOW));
    link(path("f"), path("same"));
    show("rename to another name of the file", rename(path("f"), path("same")));
    say("left", names_in("."));
}

unsafe fn restricted_resolution() {
    enter_tree();
    let open =
        |name: *const c_char, how: [u64; 3]| mode_of(syscall(SYS_openat2, AT_FDCWD, name, &how, 24) as i32);
    for rules in [RESOLVE_BENEATH, RESOLVE_IN_ROOT, RESOLVE_NO_SYMLINKS, RESOLVE_NO_MAGICLINKS, 1 << 20] {
        // Linux asks for another attempt if any rename on the machine races with `..`.
        let open = |name| {
            std::iter::repeat_with(|| open(name, [0, 0, rules]))
                .find(|mode| *mode >= 0 || errno() != EAGAIN)
                .unwrap()
        };
        inspect(&rules.to_string(), open);
        ["../f", "/to_f", "/proc/self/cwd"].into_iter().for_each(|name| ok(name, open(path(name))));
    }
    ok("mode without creation", open(path("f"), [0, 0o644, 0]));
}

unsafe fn limits_of_length_and_depth() {
    for length in [255, 256] {
        ok("name", open_with(&"n".repeat(length), O_CREAT));
        ok("below a missing one", open_with(&format!("x/{}", "n".repeat(length)), 0));
    }
    for length in [4095, 4096] {
        ok("path", open_with(&"./".repeat(2048)[..length], 0));
        ok("link", symlink(path(&"t".repeat(length)), path("long")));
    }
    ok("empty link", symlink(path(""), path("empty")));
    file("0", b"");
    (0..41).for_each(|depth| _ = symlink(path(&depth.to_string()), path(&(depth + 1).to_string())));
    ["40", "41"].into_iter().for_each(|name| ok(name, open_with(name, 0)));
    ok("null", open(null(), 0));
    ok("not UTF-8", mkdir(c"\xff\n".as_ptr(), 0o777));
}

unsafe fn relative_to_descriptors() {
    enter_tree();
    let directory = open_with("d", 0);
    rename(path("d"), path("moved"));
    for fd in [directory, open_with("f", 0), new_pipe(0).0, 900] {
        ["g", "../f", "", "/dev/null"].into_iter().for_each(|name| ok(name, openat(fd, path(name), 0)));
        ok("itself", fstatat(fd, path(""), &mut zeroed(), AT_EMPTY_PATH));
        ok("mkdirat", mkdirat(fd, path("x"), 0o777));
        ok("unlinkat", unlinkat(fd, path("x"), AT_REMOVEDIR));
        ok("fchdir", fchdir(fd));
    }
}

unsafe fn descriptors_of_paths() {
    enter_tree();
    for fd in ["f", "to_f", "d"].map(|name| open_with(name, O_PATH | O_NOFOLLOW | O_RDWR)) {
        get("read", fd, 1);
        show("flags", fcntl(fd, F_GETFL));
        show("fchmod", fchmod(fd, 0o700));
        show("fsync", fsync(fd));
        show("flock", flock(fd, LOCK_SH));
        show("readlinkat", readlinkat(fd, path(""), [0; 9].as_mut_ptr(), 9));
        show("again", mode_of(open_with(&format!("/proc/self/fd/{fd}"), 0)));
    }
}

unsafe fn unnamed_files() {
    for flags in [0, O_EXCL] {
        let fd = open_with(".", O_TMPFILE | O_WRONLY | flags);
        put(fd, b"abc");
        say("before", (status(fd).st_nlink, names_in(".")));
        for _ in 0..2 {
            show(
                "link",
                linkat(
                    AT_FDCWD,
                    path(&format!("/proc/self/fd/{fd}")),
                    AT_FDCWD,
                    path("f"),
                    AT_SYMLINK_FOLLOW,
                ),
            );
            contents("f");
            unlink(path("f"));
        }
    }
}

unsafe fn entries(fd: i32, room: usize) -> i64 {
    syscall(SYS_getdents64, fd, vec![0u8; room].as_mut_ptr(), room)
}

unsafe fn removed_directory() {
    enter_tree();
    let fd = open_with("d/e", 0);
    fchdir(fd);
    show("rmdir", rmdir(path("../e")));
    say("links", status(fd).st_nlink);
    ok("create", open_with("x", O_CREAT));
    ok("mkdir", mkdir(path("x"), 0o777));
    ok("rename", rename(path("../g"), path("x")));
    ok("itself", open_with(".", 0));
    ok("through its parent", open_with("../g", 0));
    ok("list", entries(fd, 999));
    ok("fsync", fsync(fd));
    io("getcwd", std::env::current_dir());
}

unsafe fn moved_working_directory() {
    enter_tree();
    chdir(path("to_e"));
    rename(path("../../d"), path("../../moved"));
    say("follows", std::env::current_dir().unwrap().ends_with("moved/e"));
    ok("small buffer", syscall(SYS_getcwd, [0u8; 3].as_mut_ptr(), 3));
}

unsafe fn next_name(directory: *mut DIR) -> Option<String> {
    let entry = readdir(directory);
    (!entry.is_null()).then(|| CStr::from_ptr((&raw const (*entry).d_name).cast()).to_string_lossy().into())
}

unsafe fn listing() {
    enter_tree();
    let directory = opendir(path("."));
    let listed: Vec<_> = std::iter::from_fn(|| Some((telldir(directory), next_name(directory)?))).collect();
    say("names", BTreeSet::from_iter(listed.iter().map(|(_, name)| name)));
    for (position, name) in listed.iter().rev() {
        seekdir(directory, *position);
        say("found again", next_name(directory).as_ref() == Some(name));
    }
    file("later", b"");
    rewinddir(directory);
    say("after a rewind", std::iter::from_fn(|| next_name(directory)).count());
    io("remove_dir_all", fs::remove_dir_all("to_d").map(|()| names_in("d")));
    io("remove_dir_all", fs::remove_dir_all("d").map(|()| names_in(".")));
}

unsafe fn listing_during_changes() {
    (0..300).for_each(|number| fs::write(format!("{number:0200}"), "").unwrap());
    let (directory, mut seen) = (opendir(path(".")), 0);
    for name in std::iter::from_fn(|| next_name(directory)).filter(|name| name.starts_with('0')) {
        seen += 1;
        fs::rename(&name, format!("x{name}")).unwrap();
    }
    say("each old name once", seen);
}

unsafe fn listing_errors() {
    let fd = open_with(".", 0);
    [8, 24, 999, 999].into_iter().for_each(|room| show("room", entries(fd, room)));
    show("file", entries(file("f", b""), 999));
    show("pipe", entries(new_pipe(0).0, 999));
    get("read", open_with(".", 0), 1);
}

unsafe fn unknown_flags() {
    let (here, name, other) = (AT_FDCWD, path("f"), path("g"));
    file("f", b"");
    show("unlinkat", unlinkat(here, name, 1));
    show("linkat", linkat(here, name, here, other, AT_SYMLINK_NOFOLLOW));
    [3, 8].into_iter().for_each(|flags| show("renameat2", renameat2(here, name, here, other, flags)));
    show("fstatat", fstatat(here, name, &mut zeroed(), 1));
    show("access", access(name, 8));
    show("mknod", mknod(other, S_IFLNK, 0));
    show("statx", statx(here, name, AT_STATX_SYNC_TYPE, 0, &mut zeroed()));
}
