//! `getpwuid` and its relatives, which read the node's `/etc/passwd` and `/etc/group`.
//!
//! Those of glibc load modules and keep their configuration in statics, which all nodes would share.
#![expect(unsafe_code, reason = "functions of libc are replaced")]

use crate::platform::function::sys_names::{names, real};
use crate::platform::function::sys_thread::current;
use std::ffi::{CStr, c_char};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::{fs, ptr};

/// The room for the result of a function that is not reentrant: the structure, and behind it the strings.
const RESULT: usize = 4096;

#[derive(Clone, Copy)]
enum AccountFile {
    Users,
    Groups,
}
use AccountFile::{Groups, Users};

enum AccountKey {
    Id(usize),
    /// The address of a name.
    Name(usize),
    /// The entry behind the one that was enumerated last.
    Next,
}
use AccountKey::{Id, Name, Next};

/// For each file, the number of entries that were enumerated, and the address of the result. Each program has its own.
static ENUMERATED: [AtomicUsize; 2] = [const { AtomicUsize::new(0) }; 2];
static RESULTS: [AtomicUsize; 2] = [const { AtomicUsize::new(0) }; 2];

names! {
    getpwuid(_, [id, ..]) => Users.find(Id(id));
    getpwnam(_, [name, ..]) => Users.find(Name(name));
    getpwent(_, _) => Users.find(Next);
    getpwuid_r(_, [id, to, buffer, room, result, _]) => Users.find_into(Id(id), [to, buffer, room, result]);
    getpwnam_r(_, [name, to, buffer, room, result, _]) => Users.find_into(Name(name), [to, buffer, room, result]);
    setpwent(_, _) => Users.rewind();
    endpwent(_, _) => Users.rewind();
    getgrgid(_, [id, ..]) => Groups.find(Id(id));
    getgrnam(_, [name, ..]) => Groups.find(Name(name));
    getgrent(_, _) => Groups.find(Next);
    getgrgid_r(_, [id, to, buffer, room, result, _]) => Groups.find_into(Id(id), [to, buffer, room, result]);
    getgrnam_r(_, [name, to, buffer, room, result, _]) => Groups.find_into(Name(name), [to, buffer, room, result]);
    setgrent(_, _) => Groups.rewind();
    endgrent(_, _) => Groups.rewind();
    getgrouplist(_, [name, primary, to, count, ..]) => {
        let (name, count) = (CStr::from_ptr(name as *const c_char).to_string_lossy(), &mut *(count as *mut i32));
        let joined = Groups.entries().into_iter().filter(|fields| fields[3].split(',').any(|member| member == name));
        let mut groups = vec![primary as u32];
        groups.extend(joined.map(|fields| number(&fields[2])).filter(|group| *group != primary as u32));
        let room = std::mem::replace(count, groups.len() as i32);
        groups.iter().zip(0..room).for_each(|(group, index)| *(to as *mut u32).add(index as usize) = *group);
        if room < *count { -1 } else { (*count).into() }
    };
}

fn number(field: &str) -> u32 {
    field.parse().unwrap_or(u32::MAX)
}

impl AccountFile {
    /// Returns the fields of each well-formed line.
    fn entries(self) -> Vec<Vec<String>> {
        let (path, count) = [("/etc/passwd", 7), ("/etc/group", 4)][self as usize];
        let text = fs::read_to_string(path).unwrap_or_default();
        let lines = text.lines().map(|line| line.split(':').map(str::to_owned).collect::<Vec<_>>());
        lines.filter(|fields| fields.len() == count).collect()
    }

    fn rewind(self) -> i64 {
        ENUMERATED[self as usize].store(0, Relaxed);
        0
    }

    /// Returns the address of an entry, which the next call overwrites, or null.
    unsafe fn find(self, key: AccountKey) -> i64 {
        let (place, mut result, head) = (&RESULTS[self as usize], 0i64, size_of::<libc::passwd>());
        // SAFETY: the allocation has room for either structure and for the buffer.
        unsafe {
            if place.load(Relaxed) == 0 {
                place.store(libc::calloc(1, RESULT) as usize, Relaxed);
            }
            let to = place.load(Relaxed);
            *libc::__errno_location() =
                self.find_into(key, [to, to + head, RESULT - head, &raw mut result as usize]) as i32;
        }
        result
    }

    /// Implements the reentrant functions, and returns their error number.
    unsafe fn find_into(self, key: AccountKey, [to, buffer, room, result]: [usize; 4]) -> i64 {
        let mut entries = self.entries().into_iter();
        // SAFETY: the arguments are those of `getpwnam_r`, and the room is checked before the buffer is written.
        unsafe {
            *(result as *mut usize) = 0;
            let found = match key {
                Id(id) => entries.find(|fields| number(&fields[2]) == id as u32),
                Name(name) => entries
                    .find(|fields| fields[0].as_bytes() == CStr::from_ptr(name as *const c_char).to_bytes()),
                Next => entries.nth(ENUMERATED[self as usize].fetch_add(1, Relaxed)),
            };
            let Some(fields) = found else { return 0 };
            // The buffer begins with the list of a group's members.
            let members = fields[3].split(',').filter(|member| !member.is_empty());
            let list = buffer.next_multiple_of(align_of::<usize>()) as *mut *mut c_char;
            let mut next = list.wrapping_add(members.clone().count() + 1).cast::<c_char>();
            if next as usize - buffer + fields.iter().map(|field| field.len() + 1).sum::<usize>() > room {
                return libc::ERANGE.into();
            }
            let mut copy = |text: &str| {
                let start = next;
                ptr::copy_nonoverlapping(text.as_ptr().cast(), start, text.len());
                *start.add(text.len()) = 0;
                next = start.add(text.len() + 1);
                start
            };
            let (name, password, id) = (copy(&fields[0]), copy(&fields[1]), number(&fields[2]));
            if let Users = self {
                let ([pw_gecos, pw_dir, pw_shell], pw_gid) =
                    ([4, 5, 6].map(|index| copy(&fields[index])), number(&fields[3]));
                *(to as *mut _) = libc::passwd {
                    pw_name: name,
                    pw_passwd: password,
                    pw_uid: id,
                    pw_gid,
                    pw_gecos,
                    pw_dir,
                    pw_shell,
                };
            } else {
                members
                    .map(copy)
                    .chain([ptr::null_mut()])
                    .enumerate()
                    .for_each(|(index, member)| *list.add(index) = member);
                *(to as *mut _) =
                    libc::group { gr_name: name, gr_passwd: password, gr_gid: id, gr_mem: list };
            }
            *(result as *mut usize) = to;
        }
        0
    }
}
