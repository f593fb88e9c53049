//! No import cycle between files. A module and its own submodules may use each other.

use std::collections::{BTreeMap, BTreeSet};

use super::report;
use super::tree::{File, Kind, files};

/// A package's directory, followed by the module's path in it.
type Module<'a> = Vec<&'a str>;

#[test]
fn files_do_not_import_each_other_in_a_cycle() {
    let files = files();
    let is_tool = |file: &File| file.is_rust() && file.path.starts_with("bench/tools/");
    let sources: Vec<&File> =
        files.iter().filter(|file| file.kind == Kind::Product || is_tool(file)).collect();
    report(&files_in_cycles(&sources), "move what both files need into a module below them");
}

#[test]
fn a_cycle_is_found() {
    let file = |path: &str, text: &str| File {
        path: format!("p/src/{path}"),
        text: text.into(),
        kind: Kind::Product,
    };
    let root = file("lib.rs", "pub use crate::a::A;");
    let a = file("a.rs", "use crate::{\n    b::inner::{B, C},\n    leaf,\n};");
    let b = file("b.rs", "use crate::a::A;");
    let inner = file("b/inner.rs", "fn f() { super::super::a::g() }");
    let leaf = file("leaf.rs", "// crate::a");
    let found = files_in_cycles(&[&root, &a, &b, &inner, &leaf]);
    assert_eq!(found, ["p/src/a.rs", "p/src/b/inner.rs"]);
}

fn files_in_cycles(files: &[&File]) -> Vec<String> {
    let modules: BTreeMap<Module, &File> =
        files.iter().filter_map(|file| Some((module_of(file)?, *file))).collect();
    let imports: BTreeMap<&str, BTreeSet<&str>> = modules
        .iter()
        .map(|(module, file)| (&*file.path, imported_files(module, &modules)))
        .collect();
    let reaches_itself = |start: &str| {
        let mut reached = BTreeSet::new();
        let mut pending = vec![start];
        while let Some(path) = pending.pop() {
            pending.extend(imports[path].iter().copied().filter(|next| reached.insert(*next)));
        }
        reached.contains(start)
    };
    imports.keys().filter(|path| reaches_itself(path)).map(|path| (*path).to_owned()).collect()
}

fn module_of(file: &File) -> Option<Module<'_>> {
    let path = file.path.strip_suffix(".rs")?;
    // Each directory under `src/bin` is a crate of its own.
    let is_binary = path.contains("/src/bin/");
    let (package, path) =
        if is_binary { path.rsplit_once('/')? } else { path.split_once("/src/")? };
    let path = path.split('/').filter(|_| !matches!(path, "lib" | "main"));
    Some(std::iter::once(package).chain(path).collect())
}

fn imported_files<'a>(module: &Module, modules: &BTreeMap<Module, &'a File>) -> BTreeSet<&'a str> {
    let code: String = modules[module].code().map(|(_, line)| format!("{line} ")).collect();
    let mut imported = BTreeSet::new();
    for path in paths(&code) {
        let mut target: Vec<&str> = module.clone();
        for segment in path.split("::") {
            match segment {
                "crate" => target.truncate(1),
                "super" => target.truncate(target.len() - 1),
                name => target.push(name),
            }
        }
        let mut prefixes = (1..=target.len()).rev().map(|length| &target[..length]);
        let Some(found) = prefixes.find(|prefix| modules.contains_key(*prefix)) else { continue };
        if !found.starts_with(module) && !module.starts_with(found) {
            imported.insert(&*modules[found].path);
        }
    }
    imported
}

/// Every path that starts with `crate::` or `super::`, with `{a, b}` expanded.
fn paths(code: &str) -> Vec<String> {
    let is_in_path = |c: char| c.is_alphanumeric() || c == '_' || c == ':';
    let starts = code.match_indices("crate::").chain(code.match_indices("super::"));
    let mut paths = Vec::new();
    for (start, _) in starts.filter(|(start, _)| !code[..*start].ends_with(is_in_path)) {
        let mut prefixes: Vec<String> = Vec::new();
        for piece in code[start..].split_inclusive(|c| !is_in_path(c)) {
            let name = piece.trim_end_matches(|c| !is_in_path(c));
            let path = format!("{}{name}", prefixes.last().map_or("", String::as_str));
            if piece.ends_with("::{") {
                prefixes.push(path);
                continue;
            }
            paths.push(path);
            if piece.ends_with('}') {
                prefixes.pop();
            }
            if prefixes.is_empty() {
                break;
            }
        }
    }
    paths
}
