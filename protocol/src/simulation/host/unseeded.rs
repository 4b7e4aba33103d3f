//! Takes the place of `sys_seeded.rs` without the feature `seeded-std`, and on other platforms.

pub(super) use self::NoThread as SeededThread;

pub(super) enum NoThread {}

impl NoThread {
    pub(super) fn start() -> Result<Option<Self>, String> {
        Ok(None)
    }

    pub(super) fn run(&self, _: &mut dyn FnMut()) {}
}

pub(super) fn reseed(_: u64, _: seedfast_boundary::Now) {}

pub(super) fn save_hash_keys() {}

pub(super) fn restore_hash_keys() {}
