//! The `.pyc` files of CPython. An import calls `stat` on `NAME.py`, and then opens `NAME.TAG.pyc` (PEP 3147).

use crate::starts::{BytecodeFormat, SourceStamp};

/// A `.pyc` file begins with four words: a magic number, flags, and the time and the length of its source (PEP 552).
const WORD: usize = 4;

pub(super) const FORMAT: BytecodeFormat = BytecodeFormat {
    source_extension: "py",
    extension: "pyc",
    tag,
    is_current,
    header_length: 4 * WORD as u64,
    assemble,
    interpreter: "python",
    library: "/libpython",
    compiler_arguments: &["-BSc", include_str!("compiler.py")],
    compiler_variables: &["PYTHONHASHSEED=0"],
    needed_variables: &["LD_LIBRARY_PATH=", "PYTHONHOME=", "PYTHONPLATLIBDIR="],
};

/// Returns the tag in the name of a module's cache. Tools that rewrite code, such as pytest, use other forms.
fn tag<'a>(name: &'a str, module: &str) -> Option<&'a str> {
    let tag = name.strip_suffix(".pyc")?.strip_prefix(module)?.strip_prefix('.')?;
    let level = tag.strip_prefix("cpython-3")?.trim_start_matches(|letter: char| letter.is_ascii_digit());
    matches!(level, "" | ".opt-1" | ".opt-2").then_some(tag)
}

fn words_of(stamp: SourceStamp) -> [[u8; WORD]; 3] {
    [0, stamp.modified, stamp.length].map(u32::to_le_bytes)
}

fn is_current(header: &[u8], stamp: SourceStamp) -> bool {
    match *header.as_chunks().0 {
        // With flags, Python checks it by a hash.
        [_, flags, time, length] => flags != [0; WORD] || [flags, time, length] == words_of(stamp),
        _ => false,
    }
}

fn assemble(compiled: &[u8], stamp: SourceStamp) -> Option<Vec<u8>> {
    let (magic, code) = compiled.split_at_checked(WORD)?;
    Some([magic, words_of(stamp).as_flattened(), code].concat())
}
