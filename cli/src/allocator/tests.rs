use std::os::unix::ffi::OsStringExt as _;

use super::*;

#[test]
fn only_the_bridge_command_starts_a_control_plane_node() {
    for (command_line, expected) in [
        ("rialto\0bridge\0--config\0bridge.yaml\0", true),
        ("/opt/my tools/rialto\0bridge\0", true),
        ("\0bridge\0", true),
        ("rialto\0gateway\0--config\0bridge\0", false),
        ("bridge\0gateway\0", false),
        ("rialto\0bridges\0", false),
        ("rialto\0bridge", false),
        ("rialto\0", false),
        ("", false),
    ] {
        let is_node = starts_control_plane_node(command_line.as_bytes());
        assert_eq!(is_node, expected, "{command_line:?}");
    }
}

#[test]
fn the_command_line_is_read_as_far_as_the_buffer_allows() {
    let program = std::env::args_os().next().expect("the program's name").into_vec();
    let mut buffer = vec![1; program.len() + 1];
    assert_eq!(read_command_line(&mut buffer), Some(&[&program[..], b"\0"].concat()[..]));
}

#[test]
fn the_first_choice_is_final() {
    for first in [SYSTEM, MIMALLOC] {
        let allocator = AllocatorByRole { choice: AtomicU8::new(first) };
        assert_eq!(allocator.choose(), first);
        assert_eq!(allocator.uses_mimalloc(), first == MIMALLOC);
    }
}
