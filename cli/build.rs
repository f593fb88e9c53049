//! Embeds the Git commit in the binary, if it is built in a checkout.

use std::path::{Path, PathBuf};
use std::process::Command;

fn main() {
    let package = std::env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from).expect("cargo sets it");
    println!("cargo::rerun-if-changed=build.rs");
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

fn git(dir: &Path, arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").arg("-C").arg(dir).args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
