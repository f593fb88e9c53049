//! Packs many files into one: `LENGTH PATH` lines, an empty line, then the concatenated contents.
//!
//! `rialto_rest::server::WebUi` reads this format.

use std::path::{Path, PathBuf};
use std::{fs, io};

/// Packs every file under `dir`, sorted by path. A missing directory gives an empty pack.
pub(crate) fn pack(dir: &Path) -> io::Result<Vec<u8>> {
    let mut paths = Vec::new();
    if dir.is_dir() {
        collect_files(dir, &mut paths)?;
    }
    paths.sort();
    let mut index = String::new();
    let mut content = Vec::new();
    for path in paths {
        let bytes = fs::read(&path)?;
        let below = path.strip_prefix(dir).map_err(io::Error::other)?;
        let name = below.to_str().filter(|name| !name.contains(['\n', '\\']));
        let name = name.ok_or_else(|| io::Error::other(format!("{}", path.display())))?;
        index.push_str(&format!("{} {name}\n", bytes.len()));
        content.extend(bytes);
    }
    Ok([index.as_bytes(), b"\n", &content].concat())
}

fn collect_files(dir: &Path, paths: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() {
            collect_files(&path, paths)?;
        } else {
            paths.push(path);
        }
    }
    Ok(())
}
