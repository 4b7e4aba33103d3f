//! The vDSO of executables, which reads the simulated clocks without a trap. Sources: `vdso(7)`, `elf(5)`.
#![expect(unsafe_code, reason = "its code is written in assembly, and copied from the simulator's own")]

use super::sys_context::CLOCK;
use crate::platform::ClockPage;
use crate::platform::addresses::PAGE;
use elf::abi;
use libc::*;
use std::mem::offset_of;

const NAMES: [&str; 3] = ["__vdso_clock_gettime", "__vdso_gettimeofday", "__vdso_time"];
const VERSION: &str = "LINUX_2.6";
const LIBRARY: &str = "linux-vdso.so.1";
/// The room for the code of each function.
const FUNCTION: usize = 256;
/// The offsets of the parts of the file.
const SEGMENTS: usize = size_of::<Elf64_Ehdr>();
const DYNAMIC: usize = 0x100;
const HASH: usize = 0x1b0;
const SYMBOL_VERSIONS: usize = 0x1d0;
const VERSION_DEFINITION: usize = 0x1e0;
const SYMBOLS: usize = 0x200;
const STRINGS: usize = 0x300;
const CODE: usize = 0x400;

const WALL_CLOCKS: u32 = 1 << CLOCK_REALTIME | 1 << CLOCK_REALTIME_COARSE | 1 << CLOCK_TAI;
const MONOTONIC_CLOCKS: u32 =
    1 << CLOCK_MONOTONIC | 1 << CLOCK_MONOTONIC_RAW | 1 << CLOCK_MONOTONIC_COARSE | 1 << CLOCK_BOOTTIME;

/// The functions of [`NAMES`]. Like `ClockPage::read`, a reading advances the clock by a nanosecond. Once the budget of
/// the turn or of the thread is used up it becomes a call, at which the thread can be preempted.
#[unsafe(naked)]
unsafe extern "C" fn functions() {
    std::arch::naked_asm!(
        "2: cmp edi, 32; jae 4f",
        "mov eax, {wall} | {steady}; bt eax, edi; jnc 4f",
        "mov rcx, {clock}",
        "dec dword ptr [rcx + {free}]; js 4f",
        "dec dword ptr [rcx + {budget}]; js 4f",
        "inc qword ptr [rcx + {monotonic}]; mov rax, [rcx + {monotonic}]",
        "mov edx, {wall}; bt edx, edi; jnc 3f",
        "add rax, [rcx + {offset}]",
        "3: xor edx, edx; mov ecx, 1000000000; div rcx",
        "mov [rsi], rax; mov [rsi + 8], rdx",
        "xor eax, eax; ret",
        "4: mov eax, {call}; syscall; ret",

        ".org 2b + {room}, 0xcc",
        "test rsi, rsi; jz 5f; mov qword ptr [rsi], 0",
        "5: test rdi, rdi; jz 6f",
        "mov rsi, rdi; xor edi, edi; call 2b",
        "mov eax, [rsi + 8]; xor edx, edx; mov ecx, 1000; div ecx; mov [rsi + 8], rax",
        "6: xor eax, eax; ret",

        ".org 2b + 2 * {room}, 0xcc",
        "push rdi; sub rsp, 16; mov rsi, rsp; xor edi, edi; call 2b",
        "pop rax; pop rdi; pop rdi",
        "test rdi, rdi; jz 7f; mov [rdi], rax",
        "7: ret",
        ".org 2b + 3 * {room}, 0xcc",
        wall = const WALL_CLOCKS,
        steady = const MONOTONIC_CLOCKS,
        clock = const CLOCK,
        free = const offset_of!(ClockPage, free_readings),
        budget = const offset_of!(ClockPage, budget),
        monotonic = const offset_of!(ClockPage, monotonic),
        offset = const offset_of!(ClockPage, wall_offset),
        call = const SYS_clock_gettime,
        room = const FUNCTION,
    )
}

/// Writes a value that has no padding.
fn put<T>(file: &mut [u8], at: usize, value: T) {
    // SAFETY: the slice has the length of the value.
    unsafe { file[at..][..size_of::<T>()].as_mut_ptr().cast::<T>().write_unaligned(value) }
}

fn segment(p_type: u32, start: usize, end: usize) -> Elf64_Phdr {
    let (at, length) = (start as u64, (end - start) as u64);
    Elf64_Phdr {
        p_type,
        p_flags: PF_R | PF_X,
        p_offset: at,
        p_vaddr: at,
        p_paddr: at,
        p_filesz: length,
        p_memsz: length,
        p_align: 8,
    }
}

/// Returns the shared object. glibc ignores one that has more than one loadable segment.
pub(crate) fn file() -> [u8; PAGE] {
    let mut file = [0; PAGE];
    let header = Elf64_Ehdr {
        e_ident: *b"\x7fELF\x02\x01\x01\0\0\0\0\0\0\0\0\0",
        e_type: ET_DYN,
        e_machine: EM_X86_64,
        e_version: EV_CURRENT,
        e_phoff: SEGMENTS as u64,
        e_ehsize: SEGMENTS as u16,
        e_phentsize: size_of::<Elf64_Phdr>() as u16,
        e_phnum: 2,
        // SAFETY: all fields are numbers.
        ..unsafe { std::mem::zeroed() }
    };
    put(&mut file, 0, header);
    put(&mut file, SEGMENTS, [segment(PT_LOAD, 0, PAGE), segment(PT_DYNAMIC, DYNAMIC, HASH)]);
    let dynamic = [
        (abi::DT_HASH, HASH),
        (abi::DT_SYMTAB, SYMBOLS),
        (abi::DT_SYMENT, size_of::<Elf64_Sym>()),
        (abi::DT_STRTAB, STRINGS),
        (abi::DT_STRSZ, CODE - STRINGS),
        (abi::DT_SONAME, 1),
        (abi::DT_VERSYM, SYMBOL_VERSIONS),
        (abi::DT_VERDEF, VERSION_DEFINITION),
        (abi::DT_VERDEFNUM, 1),
    ];
    put(&mut file, DYNAMIC, dynamic.map(|(tag, value)| [tag as usize, value]));
    // The table has one bucket, whose chain leads through all symbols.
    put(&mut file, HASH, [1_u32, 4, 1, 0, 2, 3, 0]);
    // All symbols have the version with the index 2. Its `Elf64_Verdef` is followed by an `Elf64_Verdaux` with its name.
    put(&mut file, SYMBOL_VERSIONS, [0_u16, 2, 2, 2]);
    put(&mut file, VERSION_DEFINITION, [abi::VER_DEF_CURRENT, 0, 2, 1]);
    put(
        &mut file,
        VERSION_DEFINITION + 8,
        [elf::hash::sysv_hash(VERSION.as_bytes()), 20, 0, LIBRARY.len() as u32 + 2, 0],
    );
    let mut strings = format!("\0{LIBRARY}\0{VERSION}\0");
    for (index, name) in NAMES.iter().enumerate() {
        let symbol = Elf64_Sym {
            st_name: strings.len() as u32,
            st_info: abi::STB_GLOBAL << 4 | abi::STT_FUNC,
            st_other: 0,
            st_shndx: 1,
            st_value: (CODE + index * FUNCTION) as u64,
            st_size: FUNCTION as u64,
        };
        put(&mut file, SYMBOLS + (index + 1) * size_of::<Elf64_Sym>(), symbol);
        strings.extend([name, "\0"]);
    }
    file[STRINGS..][..strings.len()].copy_from_slice(strings.as_bytes());
    // SAFETY: the code is readable, and padded to this length.
    put(&mut file, CODE, unsafe { *(functions as *const [u8; NAMES.len() * FUNCTION]) });
    file
}
