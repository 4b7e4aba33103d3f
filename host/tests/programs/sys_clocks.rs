//! The date of a run, and waits for the wall clock while it steps.
#![expect(unsafe_code, reason = "the programs call libc")]

use super::*;
use std::ptr::null_mut;
use std::time::{Instant, UNIX_EPOCH};

fn seconds() -> i64 {
    UNIX_EPOCH.elapsed().unwrap().as_secs() as i64
}

#[test]
fn the_date_can_be_set() {
    let at = |date| calm().clients("a", 1, || println!("{}", seconds())).date(date);
    assert_eq!(run(&at("2038-01-19T03:14:08Z"), 1).printed(), ["2147483648"]);
    assert_eq!(run(&at("1970-01-02"), 1).printed(), ["86400"]);
    for date in ["2027-02-30", "01/02/2027", "2200-01-01", "2027-03-01T10:00:00+02:00", ""] {
        let refusal = at(date).scene(&at(date).plan(1), 1).err().expect("it is invalid");
        assert!(refusal.starts_with(&format!("`{date}` is not a date")), "{refusal}");
    }
}

#[test]
fn deadlines_on_the_wall_clock_follow_its_steps() {
    fn main() {
        let (began, due) = (Instant::now(), libc::timespec { tv_sec: seconds() + 5, tv_nsec: 500_000_000 });
        // SAFETY: the structures and the buffer outlast the calls.
        let result = unsafe {
            let (timer, setting) = (
                libc::timerfd_create(libc::CLOCK_REALTIME, 0),
                libc::itimerspec { it_value: due, ..std::mem::zeroed() },
            );
            let wait = |flags| {
                libc::timerfd_settime(timer, libc::TFD_TIMER_ABSTIME | flags, &setting, null_mut());
                libc::read(timer, [0u8; 8].as_mut_ptr().cast(), 8)
            };
            match seedfast_host::instance() {
                0 => libc::clock_nanosleep(libc::CLOCK_REALTIME, libc::TIMER_ABSTIME, &due, null_mut())
                    as isize,
                1 => wait(0),
                _ => wait(libc::TFD_TIMER_CANCEL_ON_SET),
            }
        };
        println!("{result} after {} s", began.elapsed().as_secs());
    }
    for (step, waited) in [(3, 2), (-3, 8)] {
        let faults = [0, 1, 2].map(|node| {
            (1_500, Fault::Step { target: seedfast_sim::Target::Node(node), by: step * 1_000_000_000 })
        });
        let ran = run_with(&calm().clients("a", 3, main), 1, &faults);
        let mut lines = ran.printed();
        lines.sort();
        assert_eq!(
            lines,
            ["-1 after 1 s".to_owned(), format!("0 after {waited} s"), format!("8 after {waited} s")]
        );
    }
}
