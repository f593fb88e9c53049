use super::*;

const V2: &str = "30 23 0:26 / /cg rw,nosuid shared:4 - cgroup2 cgroup2 rw";

fn limit(memberships: &str, mounts: &str, files: &[(&str, &str)]) -> Option<usize> {
    let proc = [("/proc/self/cgroup", memberships), ("/proc/self/mountinfo", mounts)];
    lowest_limit(|path| {
        let found = proc.iter().chain(files).find(|(name, _)| Path::new(name) == path);
        found.map(|(_, text)| format!("{text}\n"))
    })
}

#[test]
fn cgroup_v2_limit_is_read_in_a_container() {
    assert_eq!(limit("0::/", V2, &[("/cg/memory.max", "1073741824")]), Some(1 << 30));
    assert_eq!(limit("0::/", V2, &[("/cg/memory.max", "max")]), None);
}

#[test]
fn the_lowest_limit_of_all_ancestors_counts() {
    let files = [
        ("/cg/a/b/c/memory.max", "max"),
        ("/cg/a/b/memory.max", "900"),
        ("/cg/a/memory.max", "500"),
        ("/cg/other/memory.max", "1"),
    ];
    assert_eq!(limit("0::/a/b/c", V2, &files), Some(500));
}

#[test]
fn cgroup_v1_limit_is_read_in_a_container_with_an_empty_v2_hierarchy() {
    let memberships = "5:cpu,cpuacct:/other\n4:memory:/docker/f00\n0::/";
    let mounts = format!(
        "{V2}\n35 32 0:32 /other /v1/cpu rw - cgroup cgroup rw,cpu,cpuacct\n\
         36 32 0:33 /docker/f00 /v1/memory rw - cgroup cgroup rw,memory"
    );
    let file = "/v1/memory/memory.limit_in_bytes";
    assert_eq!(limit(memberships, &mounts, &[(file, "536870912")]), Some(1 << 29));
    assert_eq!(limit(memberships, &mounts, &[(file, "9223372036854771712")]), None);
}

#[test]
fn a_system_without_cgroups_has_no_limit() {
    assert_eq!(lowest_limit(|_| None), None);
}
