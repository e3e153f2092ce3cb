//! Chooses the size of the memory budget.

use std::fs;
use std::path::Path;

use config::BrokerSettings;
use memory::Budget;
use tracing::{info, warn};

/// Only Linux shows its memory in files. Other systems run nodes for development.
const ASSUMED_MACHINE_BYTES: usize = 8 << 30;
/// The least that the setting accepts.
const BUDGET_BYTES_MIN: usize = 64 << 20;

pub(super) fn set(settings: &BrokerSettings) {
    let available_bytes = available_bytes(Path::new("/"));
    // The other half is for the page cache, from which consumers read, and for the kernel's socket buffers.
    let default_bytes = BUDGET_BYTES_MIN.max(available_bytes.unwrap_or(ASSUMED_MACHINE_BYTES) / 2);
    let budget_bytes = settings.memory_bytes.unwrap_or(default_bytes);

    if available_bytes.is_some_and(|available| budget_bytes > available) {
        warn!(
            budget_bytes,
            available_bytes, "millstream.memory.bytes is more than the container or the machine has"
        );
    } else {
        info!(budget_bytes, "memory budget set");
    }
    Budget::of_process().set_limit(budget_bytes);
}

/// The machine's memory, or the lowest limit of the control groups that this process is in.
fn available_bytes(root: &Path) -> Option<usize> {
    let groups = fs::read_to_string(root.join("proc/self/cgroup")).unwrap_or_default();
    let limits = groups.lines().filter_map(|line| group_limit(root, line));
    limits.chain(machine_bytes(root)).min()
}

fn machine_bytes(root: &Path) -> Option<usize> {
    let text = fs::read_to_string(root.join("proc/meminfo")).ok()?;
    let size = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    size.strip_suffix("kB")?.trim().parse::<usize>().ok()?.checked_mul(1024)
}

/// `line` is `0::/PATH` in version 2 of control groups, and `ID:memory:/PATH` in version 1. A container may see its own group as
/// the top one, whatever the path says.
fn group_limit(root: &Path, line: &str) -> Option<usize> {
    let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
    let (mount, files): (&str, &[&str]) = if controllers.is_empty() {
        ("sys/fs/cgroup", &["memory.max", "memory.high"])
    } else if controllers.split(',').any(|name| name == "memory") {
        ("sys/fs/cgroup/memory", &["memory.limit_in_bytes"])
    } else {
        return None;
    };

    let groups = Path::new(path.trim_start_matches('/')).ancestors();
    let paths = groups.flat_map(|group| files.iter().map(move |file| root.join(mount).join(group).join(file)));
    paths
        .filter_map(|path| fs::read_to_string(path).ok()?.trim().parse().ok())
        .min()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn available(groups: &str, limits: &[(&str, &str)]) -> Option<usize> {
        let root = tempfile::tempdir().unwrap();
        let write = |path: &str, text: &str| {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, format!("{text}\n")).unwrap();
        };

        write("proc/meminfo", "MemTotal:           1000 kB\nMemFree:  5 kB");
        write("proc/self/cgroup", groups);
        for (path, limit) in limits {
            write(&format!("sys/fs/cgroup/{path}"), limit);
        }
        available_bytes(root.path())
    }

    #[test]
    fn the_lowest_limit_of_a_container_or_a_service_counts() {
        assert_eq!(available("0::/", &[("memory.max", "4096")]), Some(4096));

        let service = [("a.slice/memory.high", "100"), ("a.slice/b.service/memory.max", "200")];
        assert_eq!(available("0::/a.slice/b.service", &service), Some(100));

        let old_container = [("memory/memory.limit_in_bytes", "300")];
        assert_eq!(
            available("5:cpu:/docker/1f\n4:memory:/docker/1f", &old_container),
            Some(300)
        );
    }

    #[test]
    fn without_a_limit_the_machine_counts() {
        assert_eq!(available("0::/", &[("memory.max", "max")]), Some(1_024_000));

        let unlimited = [("memory/memory.limit_in_bytes", "9223372036854771712")];
        assert_eq!(available("4:memory:/", &unlimited), Some(1_024_000));
    }
}
