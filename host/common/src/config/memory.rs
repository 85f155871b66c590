//! How much memory the process may have: the limit of its container, or else the machine's memory.

use std::fmt;

use crate::{limits, os};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemoryLimit {
    /// None if the operating system does not tell.
    pub machine_bytes: Option<u64>,
    /// The lowest limit of the process's cgroup and its ancestors, if it is below the machine's memory.
    pub container_bytes: Option<u64>,
    /// That limit is an ancestor's, so other containers may share it.
    pub is_shared: bool,
}

impl MemoryLimit {
    pub fn read() -> Self {
        let container = os::system().container_bytes();
        Self {
            machine_bytes: os::system().machine_bytes(),
            container_bytes: container.map(|(bytes, _)| bytes),
            is_shared: container.is_some_and(|(_, is_shared)| is_shared),
        }
    }

    pub fn bytes(&self) -> Option<u64> {
        self.container_bytes.or(self.machine_bytes)
    }

    /// The memory budget of a node whose operator has set none. A machine may have other work, so
    /// only a container's own limit raises it.
    pub fn hot_bytes_default(&self) -> usize {
        let part = |bytes: u64| usize::try_from(bytes / limits::HOT_MEMORY_PART).ok();
        let of_machine = self.machine_bytes.and_then(part).unwrap_or(usize::MAX);
        let bytes = self.container_bytes.and_then(part).unwrap_or(of_machine);
        let is_own = self.container_bytes.is_some() && !self.is_shared;
        let bytes = if is_own { bytes } else { bytes.min(limits::HOT_BYTES_DEFAULT) };
        bytes.max(limits::HOT_BYTES_MIN)
    }

    /// What is wrong with this memory budget, if it leaves too little to the rest of the node.
    pub fn objection(&self, hot_bytes_max: usize) -> Option<String> {
        let bytes = self.bytes()?;
        (hot_bytes_max as u64 > without_spare(bytes)).then(|| {
            format!(
                "hot.memory (--hot-memory, STEAD_HOT_MEMORY) is {} MiB, but {self}: the kernel may \
                 kill the node before it passivates entities; set it to {}MiB, or unset it",
                hot_bytes_max / limits::MIB,
                bytes / limits::HOT_MEMORY_PART / limits::MIB as u64,
            )
        })
    }

    /// Whether there is too little memory for several compilers at once.
    pub fn compiles_in_turn(&self) -> bool {
        self.bytes().is_some_and(|bytes| bytes < limits::COMPILE_IN_TURN_BELOW_BYTES)
    }

    /// What one compiler may take while the node itself takes `used_bytes`.
    pub fn compiler_bytes(&self, used_bytes: u64) -> u64 {
        let Some(bytes) = self.bytes() else { return limits::COMPILE_MEMORY_BYTES_MAX };
        let at_once = match self.compiles_in_turn() {
            true => 1,
            false => limits::COMPILATIONS_AT_ONCE_MAX + limits::LARGE_COMPILATIONS_AT_ONCE_MAX,
        };
        (without_spare(bytes.saturating_sub(used_bytes)) / at_once as u64)
            .clamp(limits::COMPILE_MEMORY_BYTES_MIN, limits::COMPILE_MEMORY_BYTES_MAX)
    }

    /// The memory of this process that the kernel cannot take back. 0 if it does not tell.
    pub fn used_bytes() -> u64 {
        os::system().used_bytes().unwrap_or_default()
    }
}

impl fmt::Display for MemoryLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mib = |bytes: u64| bytes / limits::MIB as u64;
        match (self.container_bytes, self.machine_bytes) {
            (Some(bytes), _) => write!(f, "the container's limit is {} MiB", mib(bytes)),
            (None, Some(bytes)) => write!(f, "the machine has {} MiB", mib(bytes)),
            (None, None) => f.write_str("the size of the machine's memory is not known"),
        }
    }
}

fn without_spare(bytes: u64) -> u64 {
    bytes - bytes / limits::MEMORY_SPARE_PART
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    fn limit(machine_gib: u64, container_gib: Option<u64>) -> MemoryLimit {
        let container_bytes = container_gib.map(|gib| gib * GIB);
        MemoryLimit { machine_bytes: Some(machine_gib * GIB), container_bytes, is_shared: false }
    }

    #[test]
    fn the_budget_is_half_of_a_container_and_fits_a_small_machine() {
        let budget = |limit: MemoryLimit| limit.hot_bytes_default() as u64;
        assert_eq!(budget(limit(64, Some(2))), GIB);
        assert_eq!(budget(limit(64, Some(32))), 16 * GIB);
        assert_eq!(budget(MemoryLimit { is_shared: true, ..limit(64, Some(32)) }), 4 * GIB);
        assert_eq!(budget(limit(64, None)), 4 * GIB);
        assert_eq!(budget(limit(2, None)), GIB);
        assert_eq!(budget(MemoryLimit::default()), 4 * GIB);
    }

    #[test]
    fn a_budget_that_leaves_too_little_is_objected_to() {
        let limit = limit(64, Some(4));
        assert_eq!(limit.objection(3 << 30), None);
        let objection = limit.objection(4 << 30).unwrap();
        assert!(objection.contains("the container's limit is 4096 MiB"), "{objection}");
        assert!(objection.contains("set it to 2048MiB"), "{objection}");
    }

    #[test]
    fn the_compilers_fit_into_what_the_node_leaves() {
        assert_eq!(limit(64, Some(4)).compiler_bytes(0), 3 * GIB);
        assert_eq!(limit(64, Some(4)).compiler_bytes(2 * GIB), 3 * GIB / 2);
        assert_eq!(limit(64, Some(4)).compiler_bytes(5 * GIB), limits::COMPILE_MEMORY_BYTES_MIN);
        assert_eq!(limit(64, Some(8)).compiler_bytes(4 * GIB), GIB);
        assert_eq!(limit(64, None).compiler_bytes(4 * GIB), 4 * GIB);
    }
}
