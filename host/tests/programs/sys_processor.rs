//! The instructions that would differ between machines or runs, and loops without any site.
#![allow(unsafe_code, reason = "the instructions are written in assembly language")]

use super::*;
use std::arch::asm;
use std::arch::x86_64::{__cpuid, _rdtsc};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

#[test]
fn random_instructions_depend_only_on_the_seed() {
    fn main() {
        let ([mut wide, mut half, mut narrow], has_carry): ([u64; 3], u8);
        [wide, half, narrow] = [u64::MAX; 3];
        // SAFETY: the instructions write only these registers.
        unsafe {
            asm!("rdrand r9", "rdseed esi", "clc", "rdrand dx", "setc al",
                inout("r9") wide, inout("rsi") half, inout("rdx") narrow, out("al") has_carry);
        }
        assert_eq!((half >> 32, narrow | 0xffff, has_carry), (0, u64::MAX, 1));
        println!("{wide}\n{half}\n{narrow}");
    }
    let runs = [1, 1, 2].map(|seed| run(&calm().clients("dice", 1, main), seed));
    assert_eq!(runs[0].printed(), runs[1].printed());
    assert!(runs[0].printed().into_iter().zip(runs[2].printed()).all(|(first, second)| first != second));
}

#[test]
fn the_processor_is_the_same_on_every_machine() {
    let ran = alone(|| {
        let features = [is_x86_feature_detected!("rdseed"), is_x86_feature_detected!("sha")];
        println!("{:x} {:x} {features:?}", __cpuid(1).eax, __cpuid(1).ebx);
    });
    assert_eq!(ran.printed(), ["306d4 20800 [true, false]"]);
}

#[test]
fn the_cycle_counter_advances_by_the_same_varying_steps_with_and_without_a_patch() {
    let cluster = calm().clients("timer", 1, || {
        // SAFETY: every x86-64 processor has the counter.
        let readings: Vec<u64> = (0..100).map(|_| unsafe { _rdtsc() }).collect();
        assert!(readings.windows(2).map(|pair| pair[1] - pair[0]).collect::<BTreeSet<_>>().len() > 50);
        println!("{readings:?}");
    });
    assert_eq!(run(&cluster, 1).printed(), run(&cluster, 1).printed());
}

static FLAG: AtomicU32 = AtomicU32::new(0);

#[test]
fn a_loop_of_plain_loads_ends_at_the_same_time_in_every_run() {
    fn main() {
        let began = std::time::Instant::now();
        std::thread::spawn(|| (sleep(1_000), FLAG.store(1, SeqCst)));
        // SAFETY: the loop only reads the flag.
        unsafe { asm!("2:", "cmp dword ptr [{}], 0", "je 2b", in(reg) FLAG.as_ptr()) };
        println!("{}", began.elapsed().as_millis() / 100);
    }
    let (first, second) = (alone(main), alone(main));
    assert_eq!((first.printed(), first.hash), (vec!["10"], second.hash));
}

#[test]
fn a_loop_of_plain_loads_that_counts_in_memory_is_reported() {
    fn main() {
        std::thread::spawn(|| FLAG.store(1, SeqCst));
        let mut rounds = 0u64;
        // SAFETY: the loop reads the flag and writes the counter. It adds 256, so that the processor's flags repeat too.
        unsafe {
            asm!("2:", "add qword ptr [{}], 256", "cmp dword ptr [{}], 0", "je 2b", in(reg) &raw mut rounds, in(reg) FLAG.as_ptr());
        }
    }
    let cluster = calm().spin_limit(Duration::from_millis(100)).clients("counter", 1, main);
    assert!(run(&cluster, 1).failure().starts_with("spin: "));
}

#[test]
fn a_site_keeps_the_flags_and_the_memory_below_the_stack_pointer() {
    fn main() {
        std::thread::spawn(|| sleep(1_000));
        for round in 0..100u64 {
            let kept: u64;
            // SAFETY: the instructions write the static, the red zone and the declared register.
            unsafe {
                asm!("mov [rsp - 8], rcx", "stc", "pause", "pause", "xchg [rsp - 128], rcx",
                    "lock adc dword ptr [rip + {}], 1", "mov rcx, [rsp - 8]", "add rcx, [rsp - 128]",
                    sym FLAG, inout("rcx") round => kept);
            }
            assert_eq!(kept, 2 * round);
        }
        println!("{FLAG:?}");
    }
    let cluster = calm().with_preemption().clients("exact", 1, main);
    (0..20).for_each(|seed| assert_eq!(run(&cluster, seed).printed(), ["200"]));
}

#[test]
fn crowded_sites_and_one_before_a_jump_cost_no_signal() {
    const INT3: u8 = 0xcc;
    const SITES: usize = 8;
    const SPACING: usize = 16;
    let ran = alone(|| {
        std::thread::spawn(|| sleep(1_000));
        let (code, sum): (*const u8, u32);
        // SAFETY: the instructions write the static and the declared registers, and code is readable.
        unsafe {
            // The puns of the exchanges share their addresses. That of the pause would lead into the code.
            asm!(".balign {spacing}", "2:", ".rept {sites}", "xchg [rcx], eax", "lea eax, [rax + 0x20]", "push rax", "pop rax",
                ".balign {spacing}", ".endr", "pause", ".byte 0xe9, 0, 0, 0, 0", "lea rdx, [rip + 2b]",
                sites = const SITES, spacing = const SPACING, in("rcx") FLAG.as_ptr(), inout("eax") 0 => sum, out("rdx") code);
            println!("{sum} {}", (0..=SITES).filter(|site| *code.add(site * SPACING) == INT3).count());
        }
    });
    assert_eq!(ran.printed(), ["128 0"]);
}
