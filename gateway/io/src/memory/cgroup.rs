//! The memory limit of this process's cgroup, in version 1 or 2.

use std::path::{Path, PathBuf};

/// Version 1 writes "no limit" as a number just below 2^63.
const UNLIMITED: u64 = 1 << 62;

/// The lowest limit of the process's cgroup and its visible ancestors; `None` without any.
pub(super) fn memory_limit() -> Option<usize> {
    lowest_limit(|path| std::fs::read_to_string(path).ok())
}

fn lowest_limit(read: impl Fn(&Path) -> Option<String>) -> Option<usize> {
    let memberships = read(Path::new("/proc/self/cgroup"))?;
    let mounts = read(Path::new("/proc/self/mountinfo"))?;
    let files = mounts.lines().filter_map(|mount| limit_files(mount, &memberships)).flatten();
    // Version 2 writes "no limit" as `max`.
    let limits = files.filter_map(|file| read(&file)?.trim().parse::<u64>().ok());
    usize::try_from(limits.filter(|limit| *limit < UNLIMITED).min()?).ok()
}

/// The files that may limit this process, if a line of `mountinfo` is a memory hierarchy.
fn limit_files(mount: &str, memberships: &str) -> Option<Vec<PathBuf>> {
    let (location, filesystem) = mount.split_once(" - ")?;
    let mut location = location.split(' ').skip(3);
    let root = location.next()?;
    let mount_point = Path::new(location.next()?);
    let mut filesystem = filesystem.split(' ');
    // Version 2 has one hierarchy, which names no controller.
    let (controller, file) = match filesystem.next()? {
        "cgroup2" => ("", "memory.max"),
        "cgroup" if list_contains(filesystem.nth(1)?, "memory") => {
            ("memory", "memory.limit_in_bytes")
        }
        _ => return None,
    };
    let group = memberships.lines().find_map(|line| {
        let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
        list_contains(controllers, controller).then_some(Path::new(group))
    })?;
    // A container sees only its own part of the hierarchy, mounted at the top.
    let below = group.strip_prefix(root).ok()?;
    Some(below.ancestors().map(|group| mount_point.join(group).join(file)).collect())
}

fn list_contains(list: &str, name: &str) -> bool {
    list.split(',').any(|entry| entry == name)
}

#[cfg(test)]
mod tests;
