//! Checks the dynamic symbols of the executable (what `nm -D` lists) for what neither a name nor a trap can control.
//!
//! Every function that makes a system call is covered by the traps. What remains are functions that keep state in
//! libc, whose statics are not swapped, and libraries that are loaded later.

use elf::ElfStream;
use elf::endian::NativeEndian;
use std::fs::File;
use std::sync::Once;

/// The functions of libc whose results depend on earlier calls of any node.
const STATEFUL: &[&str] = &[
    "dlopen",
    "drand48",
    "lrand48",
    "mrand48",
    "gethostbyname",
    "getaddrinfo_a",
    "res_query",
    "tmpnam",
    "putenv",
    "setlocale",
];

/// Returns the stateful functions that an executable uses.
fn uncontrolled(executable: File) -> Result<Vec<String>, elf::ParseError> {
    let mut elf = ElfStream::<NativeEndian, _>::open_stream(executable)?;
    let Some((symbols, strings)) = elf.dynamic_symbol_table()? else { return Ok(Vec::new()) };
    let imported = symbols.iter().filter(elf::symbol::Symbol::is_undefined);
    let names = imported.filter_map(|symbol| strings.get(symbol.st_name as usize).ok());
    Ok(names.filter(|name| STATEFUL.contains(name)).map(str::to_owned).collect())
}

/// Prints a warning if this executable has such imports, once.
pub fn warn_once() {
    static CHECKED: Once = Once::new();
    CHECKED.call_once(|| {
        let names = File::open("/proc/self/exe").ok().and_then(|file| uncontrolled(file).ok()).unwrap_or_default();
        if !names.is_empty() {
            eprintln!(
                "warning: this executable uses {} of libc, whose state all nodes share; suspect that first if two \
                 runs of a seed differ",
                names.join(", ")
            );
        }
    });
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_stateful_function_is_found_among_the_imports() {
        std::hint::black_box(libc::drand48 as *const ());
        let executable = std::fs::File::open(std::env::current_exe().unwrap()).unwrap();
        assert_eq!(super::uncontrolled(executable).unwrap(), ["drand48"]);
    }
}
