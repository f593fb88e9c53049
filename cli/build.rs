//! Embeds the Git commit (when built in a checkout) and the Helm charts in the binary.

use std::path::{Path, PathBuf};
use std::process::Command;

fn main() {
    let package = std::env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from).expect("cargo sets it");
    println!("cargo::rerun-if-changed=build.rs");
    embed_charts(&package.join("../deploy/helm"));
    let version = std::env::var("CARGO_PKG_VERSION").expect("cargo sets it");
    // A source archive may be unpacked inside an unrelated checkout.
    let is_checkout = git(&package, &["ls-files", "--error-unmatch", "Cargo.toml"]).is_some();
    let commit = git(&package, &["rev-parse", "--short=12", "HEAD"]).filter(|_| is_checkout);
    // The reflog changes only on a commit or checkout. It must exist: Cargo rebuilds every time if
    // a watched file is missing.
    let reflog = git(&package, &["rev-parse", "--git-path", "logs/HEAD"]);
    let reflog = reflog.map(|path| package.join(path)).filter(|path| path.exists());
    if let Some(reflog) = reflog.filter(|_| commit.is_some()) {
        println!("cargo::rerun-if-changed={}", reflog.display());
    }
    let commit = commit.unwrap_or_default();
    let release = if commit.is_empty() { version } else { format!("{version} ({commit})") };
    println!("cargo::rustc-env=RIALTO_COMMIT={commit}");
    println!("cargo::rustc-env=RIALTO_RELEASE={release}");
}

fn embed_charts(root: &Path) {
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

fn git(dir: &Path, arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").arg("-C").arg(dir).args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
