//! The functions of well-known libraries that the diagnosis recognises, from the symbol table of the executable.

use crate::platform::function::sys_inspect::{entry_address, glibc_mutex_lock};
use crate::platform::results::lasting_result;
use elf::ElfStream;
use elf::endian::NativeEndian;
use seedfast_boundary::checksum::xxh3_64;
use seedfast_sim::BTreeMap;
use std::fs::File;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum KnownFunction {
    LockMutex,
    LockForReading,
    LockForWriting,
    LockParkingLot,
    CloneWaker,
}

/// The ends of their paths, which both of Rust's manglings spell alike.
const PATHS: [(&str, KnownFunction); 7] = [
    ("5Mutex14lock_contended", KnownFunction::LockMutex),
    ("6RwLock14read_contended", KnownFunction::LockForReading),
    ("6RwLock15write_contended", KnownFunction::LockForWriting),
    ("8RawMutex9lock_slow", KnownFunction::LockParkingLot),
    ("11clone_waker", KnownFunction::CloneWaker),
    ("13clone_arc_raw", KnownFunction::CloneWaker),
    ("7runtime4park5clone", KnownFunction::CloneWaker),
];

#[derive(Default)]
struct KnownSymbols {
    functions: BTreeMap<usize, KnownFunction>,
    /// The addresses of the constants that contain pointers.
    relocated: std::ops::Range<usize>,
}

thread_local! {
    /// Thread-local storage is not swapped with the statics.
    static SYMBOLS: KnownSymbols = read().unwrap_or_default();
}

fn read() -> Option<KnownSymbols> {
    let mut elf = ElfStream::<NativeEndian, _>::open_stream(File::open("/proc/self/exe").ok()?).ok()?;
    let base = entry_address() - elf.ehdr.e_entry as usize;
    let section = *elf.section_header_by_name(".data.rel.ro").ok()??;
    let mut functions = BTreeMap::from([(glibc_mutex_lock(), KnownFunction::LockMutex)]);
    // An unoptimised executable has 200,000 symbols, and each replay is a new job.
    let found = lasting_result(xxh3_64(b"known functions"), || search(&mut elf).unwrap_or_default());
    if found.is_empty() {
        // The executable is stripped.
        return None;
    }
    for &[index, ref offset @ ..] in found.as_chunks::<9>().0 {
        functions.insert(base + usize::from_le_bytes(*offset), PATHS[usize::from(index)].1);
    }
    let start = base + section.sh_addr as usize;
    Some(KnownSymbols { functions, relocated: start..start + section.sh_size as usize })
}

/// Returns nine bytes for each known function: its index in [`PATHS`], and its offset from the load address.
fn search(elf: &mut ElfStream<NativeEndian, File>) -> Option<Vec<u8>> {
    let (symbols, names) = elf.symbol_table().ok()??;
    let mut found = Vec::new();
    for symbol in symbols.iter().filter(|symbol| symbol.st_symtype() == elf::abi::STT_FUNC) {
        let name = names.get(symbol.st_name as usize).unwrap_or_default();
        // The older mangling appends a hash, and the optimiser may append a suffix.
        let name = name.rsplit_once("17h").or(name.split_once('.')).map_or(name, |(path, _)| path);
        if let Some(index) = PATHS.iter().position(|(path, _)| name.ends_with(path)) {
            found.push(index as u8);
            found.extend(symbol.st_value.to_le_bytes());
        }
    }
    Some(found)
}

/// Identifies the function that begins at an address.
pub(crate) fn known_function(address: usize) -> Option<KnownFunction> {
    SYMBOLS.with(|symbols| symbols.functions.get(&address).copied())
}

/// Returns the addresses of the executable's constants that contain pointers.
pub(crate) fn relocated_constants() -> std::ops::Range<usize> {
    SYMBOLS.with(|symbols| symbols.relocated.clone())
}
