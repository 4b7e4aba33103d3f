//! Checks the dynamic symbols of the executable (what `nm -D` lists) for what neither a name nor a trap can control.
//!
//! Every function that makes a system call is covered by the traps. What remains are functions that keep state in a
//! shared library, because only the statics of the executable are swapped.

use elf::ElfStream;
use elf::abi::DT_NEEDED;
use elf::endian::NativeEndian;
use std::fs::File;
use std::sync::Once;

/// The functions of libc whose results depend on earlier calls of any node.
const STATEFUL: [&str; 18] = [
    "rand",
    "random",
    "drand48",
    "lrand48",
    "mrand48",
    "strtok",
    "gethostbyname",
    "getaddrinfo_a",
    "res_query",
    "printf",
    "puts",
    "putchar",
    "mkstemp",
    "mkdtemp",
    "tmpnam",
    "tmpfile",
    "putenv",
    "setlocale",
];
/// The shared libraries whose state does not affect a program.
const KNOWN: [&str; 8] =
    ["libc.", "libm.", "libgcc_s.", "ld-linux", "libpthread.", "libdl.", "librt.", "libutil."];

/// Returns the stateful functions and the other shared libraries that an executable uses.
fn uncontrolled(executable: File) -> Result<Vec<String>, elf::ParseError> {
    let mut elf = ElfStream::<NativeEndian, _>::open_stream(executable)?;
    let entries = elf.dynamic()?.into_iter().flatten();
    let libraries: Vec<usize> =
        entries.filter(|entry| entry.d_tag == DT_NEEDED).map(|entry| entry.d_val() as usize).collect();
    let Some((symbols, strings)) = elf.dynamic_symbol_table()? else { return Ok(Vec::new()) };
    let functions = symbols.iter().filter(elf::symbol::Symbol::is_undefined);
    let functions = functions
        .filter_map(|symbol| strings.get(symbol.st_name as usize).ok())
        .filter(|name| STATEFUL.contains(name));
    let libraries = libraries.into_iter().filter_map(|name| strings.get(name).ok());
    let libraries = libraries.filter(|name| !KNOWN.iter().any(|known| name.starts_with(known)));
    Ok(functions.chain(libraries).map(str::to_owned).collect())
}

/// Prints a warning if this executable has such imports, once.
pub(crate) fn warn_once() {
    static CHECKED: Once = Once::new();
    CHECKED.call_once(|| {
        let names = File::open("/proc/self/exe").ok().and_then(|file| uncontrolled(file).ok()).unwrap_or_default();
        if !names.is_empty() {
            eprintln!(
                "warning: this executable uses {}, whose state all nodes share. If two runs of a seed differ, avoid these \
                 functions and link these libraries statically.",
                names.join(", ")
            );
        }
    });
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_stateful_function_is_found_among_the_imports() {
        std::hint::black_box(libc::rand as *const ());
        let executable = std::fs::File::open(std::env::current_exe().unwrap()).unwrap();
        assert_eq!(super::uncontrolled(executable).unwrap(), ["rand"]);
    }
}
