//! Scans the code of the executable and its libraries for the instructions that are intercepted.

use super::decode::{DecodedInstruction, LONGEST};
use crate::platform::function::sys_code::{self, CodeFunction, PairSet};
use seedfast_boundary::random::mix;
use seedfast_languages::runtimes::WELL_TESTED_CRATES;
use seedfast_sim::sorting::SharedSort;
use std::sync::OnceLock;

const STANDARD_LIBRARY: [&[u8]; 3] = [b"4core", b"3std", b"5alloc"];
/// Atomic loads and most stores are plain instructions, but unoptimised code calls these functions for them. A condition
/// variable begins with such a load in every build.
const ACCESSORS: [&[u8]; 3] = [b"6atomic11atomic_load", b"6atomic12atomic_store", b"7Condvar"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SiteKind {
    /// An atomic instruction, a fence, or the beginning or the end of one of the [`ACCESSORS`].
    Atomic,
    Pause,
    /// `rdtsc`, which Linux would trap too, but slowly.
    CycleCounter,
    Cpuid,
    /// `rdrand` or `rdseed`.
    Random,
}

/// Whose function a site is in, as far as its symbol shows that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CodeOrigin {
    Program,
    StandardLibrary,
    Runtime,
}

/// An instruction that does not jump, and can therefore be executed at another address.
pub struct CodeSite {
    /// The load address of its executable or library.
    pub(crate) object: usize,
    pub(crate) address: usize,
    pub(crate) kind: SiteKind,
    pub(crate) origin: CodeOrigin,
    pub(crate) instruction: DecodedInstruction,
    pub(crate) bytes: [u8; LONGEST],
    /// The key of its draws. It depends on the function's symbol, so that edits of other functions do not change it.
    pub(crate) key: u64,
}

/// Returns the sites in the order of their addresses. A job inherits them if this was called before it started.
pub fn all() -> Result<&'static [CodeSite], String> {
    static SITES: OnceLock<Result<Vec<CodeSite>, String>> = OnceLock::new();
    SITES.get_or_init(scan).as_deref().map_err(String::clone)
}

fn scan() -> Result<Vec<CodeSite>, String> {
    let (mut sites, mut beginnings) = (Vec::new(), PairSet::new());
    for second in 0..=u8::MAX {
        // These are the prefix `lock` and both opcodes of `xchg`.
        [0xf0, 0x86, 0x87].into_iter().for_each(|first| beginnings.insert([first, second]));
    }
    [[0xf3, 0x90], [0x0f, 0xae], [0x0f, 0x31], [0x0f, 0xa2], [0x0f, 0xc7]]
        .into_iter()
        .for_each(|pair| beginnings.insert(pair));
    sys_code::for_each_function(&mut |function| {
        let is_accessor = function.is_named(&[b"4sync"]) && function.is_named(&ACCESSORS);
        if is_accessor || may_have_sites(function.code, &beginnings) {
            sites.extend(sites_of(function, is_accessor).unwrap_or_default());
        }
    })?;
    sites.shared_sort_by_key(|site| site.address);
    sites.dedup_by_key(|site| site.address);
    Ok(sites)
}

/// Whether any bytes look like a site. Most functions have none, and need not be decoded.
fn may_have_sites(mut code: &[u8], beginnings: &PairSet) -> bool {
    while let Some(at) = beginnings.find(code) {
        if DecodedInstruction::decode(&code[at..])
            .is_some_and(|instruction| kind_of(&instruction, false).is_some())
        {
            return true;
        }
        code = &code[at + 1..];
    }
    false
}

fn kind_of(instruction: &DecodedInstruction, is_accessor: bool) -> Option<SiteKind> {
    match (instruction.opcode, instruction.modrm, instruction.has_repeat) {
        (0x90, _, true) => Some(SiteKind::Pause),
        (0x0f31, ..) => Some(SiteKind::CycleCounter),
        (0x0fa2, ..) => Some(SiteKind::Cpuid),
        (0x0fc7, 0xf0.., false) => Some(SiteKind::Random),
        // These are `xchg` with memory and `mfence`.
        (0x86 | 0x87, ..0xc0, _) | (0x0fae, 0xf0, false) => Some(SiteKind::Atomic),
        // These subtract from the stack pointer and add to it.
        (0x81 | 0x83, 0xec | 0xc4, _) if is_accessor => Some(SiteKind::Atomic),
        _ if instruction.has_lock && instruction.modifies_memory() => Some(SiteKind::Atomic),
        _ => None,
    }
}

/// Returns `None` unless the whole function consists of instructions. Assembly code may contain tables, which a patch
/// would change.
fn sites_of(function: &CodeFunction<'_>, is_accessor: bool) -> Option<Vec<CodeSite>> {
    let (mut sites, mut at) = (Vec::<CodeSite>::new(), 0);
    while at < function.code.len() {
        let instruction = DecodedInstruction::decode(&function.code[at..])?;
        if let Some(kind) = kind_of(&instruction, is_accessor) {
            let mut bytes = [0; LONGEST];
            bytes[..instruction.length].copy_from_slice(&function.code[at..][..instruction.length]);
            let (origin, key) =
                sites.last().map_or_else(|| identify(function), |last| (last.origin, mix(!last.key)));
            sites.push(CodeSite {
                object: function.object,
                address: function.address + at,
                kind,
                origin,
                instruction,
                bytes,
                key,
            });
        }
        at += instruction.length;
    }
    Some(sites)
}

/// Returns the origin of a function and the key of its first site.
fn identify(function: &CodeFunction<'_>) -> (CodeOrigin, u64) {
    let origin = match (function.is_named(&WELL_TESTED_CRATES), function.is_named(&STANDARD_LIBRARY)) {
        // The optimiser inlines the futures of a program into the runtime's functions that poll them.
        (true, _) if function.is_named(&[b"4task"]) && function.is_named(&[b"4poll"]) => CodeOrigin::Program,
        (true, _) => CodeOrigin::Runtime,
        (_, true) => CodeOrigin::StandardLibrary,
        _ => CodeOrigin::Program,
    };
    let identity = if function.name.is_empty() { function.code } else { function.name };
    (origin, identity.iter().take(256).fold(0, |key, byte| mix(key ^ u64::from(*byte))))
}
