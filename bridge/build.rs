//! Packs the built web UI (`ui/dist`) for embedding in the binary.

use std::path::{Path, PathBuf};

#[path = "build/pack.rs"]
mod pack;

fn main() -> std::io::Result<()> {
    let variable = |name| std::env::var_os(name).map(PathBuf::from).expect("cargo sets it");
    let package = variable("CARGO_MANIFEST_DIR");
    let dist = package.parent().unwrap_or(Path::new("..")).join("ui/dist");
    // Cargo reruns this script on every build while a watched directory is missing, so create it.
    // In a read-only tree that fails, and the script reruns each time.
    let _ = std::fs::create_dir_all(&dist);
    // Use a relative path, so that the build directory still works after the checkout is moved.
    println!("cargo::rerun-if-changed=../ui/dist");
    std::fs::write(variable("OUT_DIR").join("page.pack"), pack::pack(&dist)?)
}
