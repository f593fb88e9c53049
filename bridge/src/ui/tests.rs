use std::fs;

use rialto_rest::server::WebUi;

#[path = "../../build/pack.rs"]
mod pack;

#[test]
fn the_packed_assets_are_served() {
    let dir = tempfile::tempdir().expect("a folder");
    fs::create_dir_all(dir.path().join("assets/deep")).expect("a folder");
    let files: [(&str, &[u8]); 4] = [
        ("index.html", b"<!doctype html>\n\n12 index.html\n"),
        ("assets/app-1a2b.js", b"\x00\xff\n\n"),
        ("assets/deep/empty.css", b""),
        ("favicon.svg", b"<svg/>"),
    ];
    for (name, bytes) in files {
        fs::write(dir.path().join(name), bytes).expect("a file");
    }
    let page = WebUi::unpack(pack::pack(dir.path()).expect("packed").into()).expect("whole");
    let unpacked: Vec<(&str, &[u8])> = page.files().collect();
    let mut files = files.to_vec();
    files.sort();
    assert_eq!(unpacked, files);
}

#[test]
fn nothing_is_served_without_a_web_ui_build() {
    let dir = tempfile::tempdir().expect("a folder");
    for dir in [dir.path().to_path_buf(), dir.path().join("none")] {
        let page = WebUi::unpack(pack::pack(&dir).expect("packed").into()).expect("whole");
        assert_eq!(page.files().count(), 0);
    }
}

#[test]
fn a_truncated_asset_pack_is_rejected() {
    let dir = tempfile::tempdir().expect("a folder");
    fs::write(dir.path().join("index.html"), "<!doctype html>").expect("a file");
    let whole = pack::pack(dir.path()).expect("packed");
    for length in 0..whole.len() {
        let cut = whole[..length].to_vec();
        assert!(WebUi::unpack(cut.into()).is_err(), "cut to {length} bytes");
    }
}
