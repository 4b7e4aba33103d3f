//! The memory that this process may use. Only Linux reports it.

/// Returns the number that follows a label at the beginning of a line. A limit that is not set has none.
pub(crate) fn number_in(path: &str, label: &str) -> Option<usize> {
    let text = std::fs::read_to_string(path).ok()?;
    text.lines().find_map(|line| line.strip_prefix(label))?.split_whitespace().next()?.parse().ok()
}

/// Returns the bytes that the machine or its container has.
pub fn machine_memory() -> Option<usize> {
    let limits = ["/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes"];
    let total = number_in("/proc/meminfo", "MemTotal:").map(|total| total << 10);
    limits.into_iter().filter_map(|path| number_in(path, "")).chain(total).min()
}
