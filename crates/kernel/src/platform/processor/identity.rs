//! What `cpuid` returns: a Broadwell with two cores, which is x86-64-v3 with AES, ADX, `rdrand` and `rdseed`.
//!
//! Libraries choose their code by it, so all machines that have these features run the same instructions.

use std::arch::x86_64::__cpuid_count;

const EXTENDED: u32 = 0x8000_0000;
const BRAND: &[u8; 48] = b"Seedfast simulated processor @ 1.00GHz\0\0\0\0\0\0\0\0\0\0";
/// The bits of the features that the simulator itself provides, in their words.
const RDRAND_AND_HYPERVISOR: u32 = 0b11 << 30;
const RDSEED: u32 = 1 << 18;
/// The level, the type, the ways and the sets of each cache. Lines have 64 bytes.
const CACHES: [[u32; 4]; 4] = [[1, 1, 8, 64], [1, 2, 8, 64], [2, 3, 8, 512], [3, 3, 16, 4_096]];

/// The leaves of the real processor that bound the model. Each is `eax`, `ebx`, `ecx` and `edx`.
pub(crate) struct ProcessorModel {
    features: [[u32; 4]; 3],
    /// `xsave` is not intercepted, so its area has to have the real layout.
    save_area: [[u32; 4]; 3],
}

impl ProcessorModel {
    pub(crate) fn of_this_machine() -> Self {
        let real = |leaf, subleaf| {
            let result = __cpuid_count(leaf, subleaf);
            [result.eax, result.ebx, result.ecx, result.edx]
        };
        ProcessorModel {
            features: [1, 7, EXTENDED + 1].map(|leaf| real(leaf, 0)),
            save_area: [0, 1, 2].map(|subleaf| real(0xd, subleaf)),
        }
    }

    /// Like [`Self::cpuid`]. The dynamic loader of an executable saves registers in the compact format if there is one, whose
    /// length is then the same on all machines.
    pub(crate) fn cpuid_of_executables(&self, leaf: u32, subleaf: u32) -> [u32; 4] {
        const COMPACT: u32 = 2;
        let length = crate::platform::executable::sys_context::WIDE_STATE as u32;
        match (leaf, subleaf, self.save_area[1][0] & COMPACT) {
            (0xd, 0, COMPACT) => [0b111, length, length, 0],
            (0xd, 1, COMPACT) => [COMPACT, length, 0, 0],
            // It saves the three components of AVX-512 too, if they are in use.
            (0xd, 5..=7, _) => [[64, 512, 1_024][subleaf as usize - 5], 0, 0, 0],
            _ => self.cpuid(leaf, subleaf),
        }
    }

    pub(crate) fn cpuid(&self, leaf: u32, subleaf: u32) -> [u32; 4] {
        let ([basic, structured, extended], word) = (self.features, u32::from_le_bytes);
        match (leaf, subleaf as usize) {
            (0, _) => [0xd, word(*b"Genu"), word(*b"ntel"), word(*b"ineI")],
            (1, _) => [
                0x0003_06d4,
                0x0002_0800,
                basic[2] & 0x3ed8_3203 | RDRAND_AND_HYPERVISOR,
                basic[3] & 0x078b_fbfd,
            ],
            // This refers to leaf 4 for the caches.
            (2, _) => [0xff01, 0, 0, 0],
            (4, index @ 0..4) => {
                let [level, kind, ways, sets] = CACHES[index];
                [1 << 26 | 1 << 8 | level << 5 | kind, (ways - 1) << 22 | 63, sets - 1, 0]
            }
            (7, 0) => [0, structured[1] & 0x0008_0129 | RDSEED, 0, 0],
            (0xb, 0) => [0, 1, 0x100, 0],
            (0xb, 1) => [1, 2, 0x201, 0],
            (0xd, index @ 0..3) => self.save_area[index],
            (EXTENDED, _) => [EXTENDED + 8, 0, 0, 0],
            (0x8000_0001, _) => [0, 0, extended[2] & 0x121, extended[3] & 0x2810_0800],
            (0x8000_0002..=0x8000_0004, _) => std::array::from_fn(|index| {
                word(BRAND.as_chunks().0[4 * (leaf - EXTENDED - 2) as usize + index])
            }),
            // The second-level cache again, the constant rate of the cycle counter, and the widths of addresses.
            (0x8000_0006, _) => [0, 0, 0x0100_6040, 0],
            (0x8000_0007, _) => [0, 0, 0, 1 << 8],
            (0x8000_0008, _) => [0x3027, 0, 0, 0],
            _ => [0; 4],
        }
    }
}
