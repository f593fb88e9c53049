//! Compares a request's path with those of a rule.

use rialto_types::resource::route::is_normalized_path;

use crate::normalize::{self, percent_decode};

/// Whether any server might read the path as one of `wanted`. For rules that restrict a request.
pub(crate) fn may_match_any_path(wanted: &[String], path: &str) -> bool {
    wanted.is_empty()
        || !is_unambiguous_path(path)
        || wanted.iter().any(|it| path_may_match(it, path))
}

/// Whether every server reads the path as one of `wanted`. For rules that favour a request.
pub(crate) fn matches_any_path(wanted: &[String], path: &str) -> bool {
    wanted.is_empty()
        || (wanted.iter().any(|it| path_matches(it, path)) && is_unambiguous_path(path))
}

fn path_matches(wanted: &str, path: &str) -> bool {
    compare_paths(wanted, path, u8::eq)
}

/// Express and ASP.NET, among others, ignore case and a trailing slash.
fn path_may_match(wanted: &str, path: &str) -> bool {
    let wanted = wanted.trim_end_matches('/');
    compare_paths(wanted, path.trim_end_matches('/'), u8::eq_ignore_ascii_case)
}

fn compare_paths(wanted: &str, path: &str, is_same: impl Fn(&u8, &u8) -> bool) -> bool {
    let (wanted, is_prefix) = match wanted.strip_suffix("/*") {
        Some(prefix) => (prefix, true),
        None => (wanted, false),
    };
    let mut rest = percent_decode(path);
    percent_decode(wanted).all(|byte| rest.next().is_some_and(|other| is_same(&byte, &other)))
        && rest.next().is_none_or(|byte| is_prefix && byte == b'/')
}

/// Whether all servers interpret the path the same way: no empty or dot segments, no `;` parameters
/// (which some servers strip before matching), and only complete percent escapes.
pub(super) fn is_unambiguous_path(path: &str) -> bool {
    let mut bytes = path.bytes();
    while let Some(byte) = bytes.next() {
        let is_valid = match byte {
            b'%' => {
                let mut digit = || bytes.next().is_some_and(|digit| digit.is_ascii_hexdigit());
                digit() && digit()
            }
            b';' => false,
            byte => byte.is_ascii_graphic() || !byte.is_ascii(),
        };
        if !is_valid {
            return false;
        }
    }
    path.starts_with('/') && is_normalized_path(path) && !normalize::has_dot_segment(path)
}
