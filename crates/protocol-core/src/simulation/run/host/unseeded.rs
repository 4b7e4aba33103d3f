//! Takes the place of `sys_seeded.rs` on other platforms.

use super::uses::StdUsage;

pub(super) use self::NoThread as SeededThread;

pub(super) const OBSTACLE: &str = "that needs Linux on x86-64 or arm64";

pub(super) enum NoThread {}

impl NoThread {
    pub(super) fn start() -> Result<Option<Self>, String> {
        Ok(None)
    }

    pub(super) fn is_working(&self) -> bool {
        false
    }

    pub(super) fn run(&self, _: &mut dyn FnMut()) {}
}

pub(super) fn reseed(_: u64, _: seedfast_boundary::Now) {}

pub(super) fn usage() -> StdUsage {
    StdUsage { clocks: 0, randomness: 0, maps: 0 }
}

pub fn count_real_uses() {}

pub(super) fn save_hash_keys() {}

pub(super) fn restore_hash_keys() {}
