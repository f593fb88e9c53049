//! Embeds the Helm charts.

use std::path::PathBuf;

fn main() {
    let package = std::env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from).expect("cargo sets it");
    let root = &package.join("../../deploy/helm");
    println!("cargo::rerun-if-changed={}", root.display());
    let mut directories = vec![root.to_owned()];
    let mut entries = Vec::new();
    while let Some(directory) = directories.pop() {
        for entry in std::fs::read_dir(directory).expect("deploy/helm is part of the source") {
            let path = entry.expect("a readable directory").path();
            if path.is_dir() {
                directories.push(path);
            } else {
                let name = path.strip_prefix(root).expect("found below it");
                entries.push(format!("({name:?}, include_bytes!({path:?})),"));
            }
        }
    }
    entries.sort();
    let out = std::env::var_os("OUT_DIR").map(PathBuf::from).expect("cargo sets it");
    std::fs::write(out.join("charts.rs"), format!("&[{}]", entries.concat())).expect("written");
}
