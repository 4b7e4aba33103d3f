//! Finds the length and the fields of an x86-64 instruction.

pub(crate) const LONGEST: usize = 15;

/// What follows each opcode of one byte.
///
/// `.` nothing; `m` ModRM; `b`, `w`, `e`, `d` an immediate of 1, 2, 3, 4 bytes; `z` of 2 or 4; `v` of 2, 4 or 8; `o` an
/// address; `B`, `Z`, `D` ModRM and such an immediate; `t`, `T` ModRM, and `b` or `z` for `test`. `p` is a prefix, `r` is
/// REX, and `x` is invalid or an escape.
static ONE_BYTE: [u8; 256] = *b"\
    mmmmbzxxmmmmbzxx\
    mmmmbzxxmmmmbzxx\
    mmmmbzpxmmmmbzpx\
    mmmmbzpxmmmmbzpx\
    rrrrrrrrrrrrrrrr\
    ................\
    xxxmppppzZbB....\
    bbbbbbbbbbbbbbbb\
    BZxBmmmmmmmmmmmm\
    ..........x.....\
    oooo....bz......\
    bbbbbbbbvvvvvvvv\
    BBw.xxBZe.w..bx.\
    mmmmxxx.mmmmmmmm\
    bbbbbbbbddxb....\
    p.pp..tT......mm";

/// The same for the opcodes behind `0f`.
static TWO_BYTES: [u8; 256] = *b"\
    mmmmx.....x.xm.B\
    mmmmmmmmmmmmmmmm\
    mmmmxxxxmmmmmmmm\
    ......x.xxxxxxxx\
    mmmmmmmmmmmmmmmm\
    mmmmmmmmmmmmmmmm\
    mmmmmmmmmmmmmmmm\
    BBBBmmm.mmmmmmmm\
    dddddddddddddddd\
    mmmmmmmmmmmmmmmm\
    ...mBmmm...mBmmm\
    mmmmmmmmmmBmmmmm\
    mmBmBBBm........\
    mmmmmmmmmmmmmmmm\
    mmmmmmmmmmmmmmmm\
    mmmmmmmmmmmmmmmm";

/// The opcode of every instruction that is in neither table.
const OTHER: u16 = 0xffff;
const REX_W: u8 = 8;

#[derive(Clone, Copy, Debug)]
pub(crate) struct DecodedInstruction {
    pub(crate) length: usize,
    /// One byte, or `0x0f` and a second one.
    pub(crate) opcode: u16,
    /// That of a register operand if the instruction has none.
    pub(crate) modrm: u8,
    /// Where it has a displacement that is relative to its own end.
    pub(crate) relative_at: Option<usize>,
    pub(crate) has_lock: bool,
    pub(crate) has_repeat: bool,
    /// The width of its operands in bytes, unless they are single bytes.
    pub(crate) width: usize,
    rex: u8,
    after_modrm: usize,
}

impl DecodedInstruction {
    /// Decodes the beginning of `code`. Returns `None` if that is invalid or incomplete.
    ///
    /// A first build runs this unoptimised on megabytes, so it calls no other function.
    pub(crate) fn decode(code: &[u8]) -> Option<Self> {
        let (mut at, end) = (0, if code.len() < LONGEST { code.len() } else { LONGEST });
        macro_rules! next {
            () => {{
                if at >= end {
                    return None;
                }
                at += 1;
                code[at - 1]
            }};
        }
        let (mut has_lock, mut has_repeat, mut width, mut address_width, mut rex) = (false, false, 4, 8, 0);
        let mut first = next!();
        while let class @ (b'p' | b'r') = ONE_BYTE[first as usize] {
            match first {
                0xf0 => has_lock = true,
                0xf3 => has_repeat = true,
                0x66 => width = 2,
                0x67 => address_width = 4,
                _ => {}
            }
            rex = if class == b'r' { first } else { 0 };
            first = next!();
        }
        if rex & REX_W != 0 {
            width = 8;
        }
        let (opcode, class) = match first {
            0x0f => match next!() {
                escape @ (0x38 | 0x3a) => {
                    at += 1;
                    (OTHER, if escape == 0x38 { b'm' } else { b'B' })
                }
                second => (0x0f00 | second as u16, TWO_BYTES[second as usize]),
            },
            // VEX, EVEX and XOP name a map of opcodes. XOP shares its first byte with `pop`.
            0xc4 | 0xc5 | 0x62 | 0x8f if first != 0x8f || (at < end && code[at] & 0x38 != 0) => {
                let (map, further) = match (first, next!()) {
                    (0xc5, _) => (1, 0),
                    (0x62, second) => (second & 7, 2),
                    (_, second) => {
                        rex = !second >> 5;
                        (second & 31, 1)
                    }
                };
                at += further;
                match (map, next!()) {
                    (1, opcode) => (OTHER, TWO_BYTES[opcode as usize]),
                    (2 | 5 | 6 | 9, _) => (OTHER, b'm'),
                    (3 | 8, _) => (OTHER, b'B'),
                    (10, _) => (OTHER, b'D'),
                    _ => return None,
                }
            }
            _ => (first as u16, ONE_BYTE[first as usize]),
        };
        let modrm = if matches!(class, b'm' | b'B' | b'Z' | b'D' | b't' | b'T') { next!() } else { 0xc0 };
        let after_modrm = at;
        let relative_at = if modrm & 0xc7 == 5 { Some(at) } else { None };
        let base = if modrm < 0xc0 && modrm & 7 == 4 { next!() } else { modrm };
        at += match (modrm >> 6, base & 7) {
            (1, _) => 1,
            (0, 5) | (2, _) => 4,
            _ => 0,
        };
        at += match class {
            b'x' => return None,
            b't' | b'T' if modrm & 0x30 != 0 => 0,
            b'b' | b'B' | b't' => 1,
            b'z' | b'Z' | b'T' if width == 2 => 2,
            b'z' | b'Z' | b'T' | b'd' | b'D' => 4,
            b'w' => 2,
            b'e' => 3,
            b'v' => width,
            b'o' => address_width,
            _ => 0,
        };
        if at > end {
            return None;
        }
        Some(DecodedInstruction {
            length: at,
            opcode,
            modrm,
            relative_at,
            has_lock,
            has_repeat,
            width,
            rex,
            after_modrm,
        })
    }

    /// Returns the number of the register that is its only operand.
    pub(crate) fn register(&self) -> usize {
        usize::from(self.modrm & 7 | (self.rex & 1) << 3)
    }

    /// Returns the number of the register beside its operand in memory.
    pub(crate) fn other_register(&self) -> usize {
        usize::from(self.modrm >> 3 & 7 | (self.rex & 4) << 1)
    }

    /// Returns the address of its operand in memory, without any segment or the additions of EVEX.
    /// `code` has its bytes, which lie at `at`.
    pub(crate) fn operand_address(
        &self,
        code: &[u8],
        at: usize,
        register: &dyn Fn(usize) -> usize,
    ) -> Option<usize> {
        if self.modrm >= 0xc0 {
            return None;
        }
        let mut rest = code.get(self.after_modrm..)?;
        let mut base = self.modrm & 7;
        let mut scaled = 0;
        if base == 4 {
            let fields = *rest.split_off_first()?;
            let index = fields >> 3 & 7 | (self.rex & 2) << 2;
            scaled = if index == 4 { 0 } else { register(index.into()) << (fields >> 6) };
            base = fields & 7;
        }
        let start = match (self.modrm >> 6, base) {
            (0, 5) => self.relative_at.map_or(0, |_| at + self.length),
            _ => register(usize::from(base | (self.rex & 1) << 3)),
        };
        let displacement = match (self.modrm >> 6, base) {
            (1, _) => *rest.first()? as i8 as isize,
            (0, 5) | (2, _) => i32::from_le_bytes(*rest.first_chunk()?) as isize,
            _ => 0,
        };
        Some(start.wrapping_add(scaled).wrapping_add_signed(displacement))
    }

    /// Whether [`operand_address`](Self::operand_address) may be wrong by more than the base of `fs`.
    pub(crate) fn has_unusual_address(&self, code: &[u8]) -> bool {
        let prefixes = code.iter().take_while(|byte| ONE_BYTE[usize::from(**byte)] == b'p').count();
        // These are EVEX, `gs`, and addresses of 32 bits.
        let has_prefix = code[..=prefixes].iter().any(|byte| matches!(byte, 0x62 | 0x65 | 0x67));
        (self.modrm < 0xc0 && has_prefix) || matches!(self.opcode, 0xa2 | 0xa3)
    }

    /// Whether it reads, modifies and writes an operand in memory.
    pub(crate) fn modifies_memory(&self) -> bool {
        let extension = self.modrm >> 3 & 7;
        self.modrm < 0xc0
            && match self.opcode {
                0x00..0x38 => self.opcode & 6 == 0,
                0x80..=0x83 => extension != 7,
                0xf6 | 0xf7 => matches!(extension, 2 | 3),
                0xfe | 0xff => extension < 2,
                0x0fba => extension > 4,
                // Exchanges and shifts; then changes of bits, `cmpxchg` and `xadd`.
                0x86 | 0x87 | 0xc0 | 0xc1 | 0xd0..=0xd3 | 0x0fa4 | 0x0fa5 | 0x0fac | 0x0fad => true,
                0x0fab | 0x0fb3 | 0x0fbb | 0x0fb0 | 0x0fb1 | 0x0fc7 | 0x0fc0 | 0x0fc1 => true,
                _ => false,
            }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// glibc has code for every extension up to AVX-512. `objdump` is installed together with the linker.
    #[test]
    fn lengths_and_relative_operands_in_glibc_are_those_of_objdump() {
        let maps = std::fs::read_to_string("/proc/self/maps").unwrap();
        let path = maps
            .split_whitespace()
            .find(|word| word.contains("/libc.so") || word.contains("/libc-"))
            .unwrap();
        let listing =
            std::process::Command::new("objdump").args(["-d", "--insn-width=15", path]).output().unwrap();
        let mut count = 0;
        for line in String::from_utf8(listing.stdout).unwrap().lines() {
            let [_, bytes, text] = line.split('\t').collect::<Vec<_>>()[..] else { continue };
            let bytes = bytes.as_bytes().chunks(3).take_while(|byte| byte[0] != b' ');
            let code: Vec<u8> = bytes
                .map(|byte| u8::from_str_radix(str::from_utf8(&byte[..2]).unwrap(), 16).unwrap())
                .collect();
            // objdump joins `fwait` with the next instruction.
            if code[0] != 0x9b {
                let decoded = DecodedInstruction::decode(&code)
                    .map(|decoded| (decoded.length, decoded.relative_at.is_some()));
                assert_eq!(decoded, Some((code.len(), text.contains("(%rip)"))), "{line}");
                assert!(DecodedInstruction::decode(&code[..code.len() - 1]).is_none(), "{line}");
                count += 1;
            }
        }
        assert!(count > 100_000, "{count}");
    }
}
