//! Reads lines of source and the layouts of frames from DWARF, and demangles names.

use super::FrameLayout;
use addr2line::Context;
use addr2line::gimli::{
    BaseAddresses, CfaRule, Dwarf, EhFrame, EhFrameHdr, EndianSlice, LittleEndian, RegisterRule, SectionId,
    UnwindContext, UnwindSection, X86_64,
};
use elf::ElfBytes;
use elf::endian::NativeEndian;
use miniz_oxide::inflate::decompress_to_vec_zlib_with_limit;
use seedfast_languages::{OwnedFrame, native_frame};

/// Maximum length of a section that is read. A file with a longer one has only its symbols.
const LONGEST_SECTION: usize = 512 << 20;

pub(super) struct DebugLines(Context<EndianSlice<'static, LittleEndian>>);

fn contents(elf: &ElfBytes<'_, NativeEndian>, id: SectionId) -> Option<Vec<u8>> {
    match elf.section_data(&elf.section_header_by_name(id.name()).ok()??).ok()? {
        _ if matches!(id, SectionId::DebugLoc | SectionId::DebugLocLists | SectionId::DebugMacro) => None,
        (bytes, None) => (bytes.len() <= LONGEST_SECTION).then(|| bytes.to_vec()),
        (bytes, Some(_)) => decompress_to_vec_zlib_with_limit(bytes, LONGEST_SECTION).ok(),
    }
}

impl DebugLines {
    /// Copies the sections, which a job then keeps: a mapping of the file would exist in only one of its processes.
    pub(super) fn load(elf: &ElfBytes<'_, NativeEndian>) -> Option<Self> {
        let section =
            |id| Ok::<_, ()>(EndianSlice::new(contents(elf, id).unwrap_or_default().leak(), LittleEndian));
        Context::from_dwarf(Dwarf::load(section).ok()?).ok().map(DebugLines)
    }

    /// Returns the frames of an address, the innermost first, if it has a line.
    pub(super) fn frames(&self, object: &str, symbol: &str, address: usize) -> Option<Vec<OwnedFrame>> {
        let mut found = self.0.find_frames(address as u64).skip_all_loads().ok()?;
        let mut frames = Vec::new();
        while let Some(frame) = found.next().ok()? {
            let name = frame.function.as_ref().and_then(|function| function.raw_name().ok());
            if let Some(line) = frame.location.and_then(|own| Some((own.file?, own.line? as usize))) {
                frames.push(native_frame(object, &demangled(name.as_deref().unwrap_or(symbol)), Some(line)));
            }
        }
        (!frames.is_empty()).then_some(frames)
    }
}

pub(super) fn layout(elf: &ElfBytes<'_, NativeEndian>, address: usize) -> Option<FrameLayout> {
    let section = |name| {
        let header = elf.section_header_by_name(name).ok()??;
        Some((header.sh_addr, elf.section_data(&header).ok()?.0))
    };
    let address = address as u64;
    let (start, bytes) = section(".eh_frame")?;
    let frames = EhFrame::new(bytes, LittleEndian);
    let mut bases = BaseAddresses::default().set_eh_frame(start);
    let entry = match section(".eh_frame_hdr") {
        Some((start, bytes)) => {
            bases = bases.set_eh_frame_hdr(start);
            let index = EhFrameHdr::new(bytes, LittleEndian).parse(&bases, 8).ok()?;
            index.table()?.fde_for_address(&frames, &bases, address, EhFrame::cie_from_offset)
        }
        None => frames.fde_for_address(&bases, address, EhFrame::cie_from_offset),
    };
    let mut context = UnwindContext::new();
    let row = entry.ok()?.unwind_info_for_address(&frames, &bases, &mut context, address).ok()?;
    let saved = |register| match row.register(register)? {
        RegisterRule::Offset(distance) => Some(distance as isize),
        _ => None,
    };
    let CfaRule::RegisterAndOffset { register: register @ (X86_64::RSP | X86_64::RBP), offset } = *row.cfa()
    else {
        return None;
    };
    // The outermost function has no return address.
    saved(X86_64::RA)?;
    Some(FrameLayout {
        size: offset as isize,
        is_from_stack: register == X86_64::RSP,
        saved_base: saved(X86_64::RBP),
    })
}

/// Returns the name of a function without its types.
pub(super) fn demangled(symbol: &str) -> String {
    if !symbol.starts_with("_Z") && !symbol.starts_with("_R") {
        return symbol.to_owned();
    }
    let whole = addr2line::demangle_auto(symbol.into(), None)
        .replace("(anonymous namespace)::", "")
        .replace("->", "");
    // Rust puts the type of a method in brackets, with its trait.
    let whole = whole.trim_start_matches('<');
    let mut name = String::new();
    let mut depth = 0_u32;
    for character in whole.chars() {
        match character {
            '<' | '(' | '[' => depth += 1,
            '>' if depth == 0 => name.truncate(name.find(" as ").unwrap_or(name.len())),
            '>' | ')' | ']' => depth = depth.saturating_sub(1),
            _ if depth == 0 => name.push(character),
            _ => {}
        }
    }
    // In C++, the type of the result may precede the name.
    let name = name.replace(" const", "").replace("operator ", "operator_").replace("::::", "::");
    name.trim_end_matches([' ', ':', '&']).rsplit(' ').next().unwrap_or_default().to_owned()
}
