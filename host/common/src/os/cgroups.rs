//! The limit of memory that Linux's cgroups set.

use std::path::{Component, Path, PathBuf};

/// The lowest limit below the machine's memory, and whether it is an ancestor's. Reads `proc` and `sys` below `root`.
pub fn lowest_limit(root: &Path, machine_bytes: Option<u64>) -> Option<(u64, bool)> {
    // cgroup v1 writes "no limit" as a number near 2^63.
    let unlimited = machine_bytes.unwrap_or(1 << 62);
    let limits =
        cgroups(root).into_iter().flat_map(|(dir, is_shared)| cgroup_limits(&dir, is_shared));
    limits.min().filter(|(bytes, _)| *bytes < unlimited)
}

/// The directories of the process's cgroup and its ancestors, in both versions of cgroups. Each with whether
/// it is an ancestor.
fn cgroups(root: &Path) -> Vec<(PathBuf, bool)> {
    let read = |file: &str| std::fs::read_to_string(root.join(file)).unwrap_or_default();
    let (memberships, mounts) = (read("proc/self/cgroup"), read("proc/self/mountinfo"));
    let mut dirs = Vec::new();
    for membership in memberships.lines() {
        let [_, controllers, path] = membership.splitn(3, ':').collect::<Vec<_>>()[..] else {
            continue;
        };
        for (shown, point) in mounts.lines().filter_map(|line| cgroup_mount(line, controllers)) {
            // A container may see only its own part of the hierarchy, under another name.
            let inside = Path::new(path).strip_prefix(shown).unwrap_or(Path::new(""));
            let point = root.join(point.trim_start_matches('/'));
            if inside.components().any(|part| part == Component::ParentDir) {
                continue;
            }
            dirs.extend(inside.ancestors().map(|dir| (point.join(dir), dir != inside)));
        }
    }
    dirs
}

/// If this line of `mountinfo` mounts the hierarchy of these controllers, and that limits memory:
/// the cgroup that it shows, and where.
fn cgroup_mount(line: &str, controllers: &str) -> Option<(String, String)> {
    let has_memory = |list: &str| list.split(',').any(|name| name == "memory");
    let (mount, source) = line.split_once(" - ")?;
    let is_it = match source.split(' ').collect::<Vec<_>>()[..] {
        ["cgroup2", ..] => controllers.is_empty(),
        ["cgroup", _, options] => has_memory(controllers) && has_memory(options),
        _ => false,
    };
    let unescaped = |path: &str| path.replace("\\040", " ").replace("\\134", "\\");
    let mut paths = mount.split(' ').skip(3).map(unescaped);
    Some((paths.next()?, paths.next()?)).filter(|_| is_it)
}

/// Above `memory.high` the kernel stalls the process. The figure in `memory.stat` includes
/// ancestors that a container of version 1 cannot see.
fn cgroup_limits(dir: &Path, is_shared: bool) -> Vec<(u64, bool)> {
    let files = ["memory.max", "memory.high", "memory.limit_in_bytes"];
    let own = files.iter().filter_map(|file| Some((field(&dir.join(file), "")?, is_shared)));
    let inherited = field(&dir.join("memory.stat"), "hierarchical_memory_limit ");
    own.chain(inherited.map(|bytes| (bytes, true))).collect()
}

/// The number after `name` on the first line that begins with it.
pub fn field(file: &Path, name: &str) -> Option<u64> {
    let text = std::fs::read_to_string(file).ok()?;
    let rest = text.lines().find_map(|line| line.strip_prefix(name))?;
    rest.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;
    const V2: &str = "30 25 0:26 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw,nsdelegate";
    const NO_LIMIT_V1: &str = "9223372036854771712\n";

    /// On a machine of 16 GiB. `files` are below `/sys/fs/cgroup`.
    fn container_bytes(cgroup: &str, mounts: &str, files: &[(&str, &str)]) -> Option<u64> {
        let name =
            format!("stead-cgroups-{}-{:?}", std::process::id(), std::thread::current().id());
        let root = std::env::temp_dir().join(name);
        let write = |path: String, text: &str| {
            let path = root.join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        };
        write("proc/self/cgroup".into(), cgroup);
        write("proc/self/mountinfo".into(), mounts);
        for (file, text) in files {
            write(format!("sys/fs/cgroup/{file}"), text);
        }
        let limit = lowest_limit(&root, Some(16 * GIB));
        std::fs::remove_dir_all(root).unwrap();
        limit.map(|(bytes, _)| bytes)
    }

    #[test]
    fn the_lowest_limit_of_a_cgroup_and_its_ancestors_applies() {
        let own = "0::/pods/pod/node\n";
        let files = [
            ("pods/pod/node/memory.max", "max\n"),
            ("pods/pod/memory.max", "2147483648\n"),
            ("pods/memory.max", "4294967296\n"),
            ("pods/other/memory.max", "1048576\n"),
        ];
        assert_eq!(container_bytes(own, V2, &files), Some(2 * GIB));
        assert_eq!(container_bytes("0::/\n", V2, &[("memory.max", "1073741824\n")]), Some(GIB));
        assert_eq!(container_bytes("0::/\n", V2, &[("memory.high", "1073741824\n")]), Some(GIB));
    }

    #[test]
    fn version_1_is_read_on_a_machine_and_in_a_container() {
        let own = "5:cpu:/elsewhere\n4:memory:/docker/a\\x2db\n0::/\n";
        let mount = |shown: &str| {
            format!("40 36 0:36 {shown} /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory")
        };
        let files = [
            ("memory/docker/a\\x2db/memory.limit_in_bytes", NO_LIMIT_V1),
            ("memory/docker/memory.limit_in_bytes", "1073741824\n"),
        ];
        assert_eq!(container_bytes(own, &mount("/"), &files), Some(GIB));
        let files = [
            ("memory/memory.limit_in_bytes", NO_LIMIT_V1),
            ("memory/memory.stat", "cache 7\nhierarchical_memory_limit 2147483648\n"),
        ];
        assert_eq!(container_bytes(own, &mount("/docker/a\\134x2db"), &files), Some(2 * GIB));
    }

    #[test]
    fn a_limit_beyond_the_machine_or_in_unknown_words_is_none() {
        for text in ["max\n", "", "lots\n", "34359738368\n", NO_LIMIT_V1] {
            assert_eq!(container_bytes("0::/\n", V2, &[("memory.max", text)]), None, "{text}");
        }
        assert_eq!(container_bytes("nonsense", "nonsense - ", &[]), None);
        assert_eq!(lowest_limit(Path::new("/nowhere"), None), None);
    }
}
