//! Errors have types.

use super::report;
use super::tree::{File, Kind, files};

#[test]
fn no_error_is_a_string() {
    let mut findings = Vec::new();
    for file in files().iter().filter(|file| file.kind == Kind::Product) {
        findings.extend(string_errors(file).iter().map(|line| format!("{}:{line}", file.path)));
    }
    report(&findings, "return a thiserror enum, or anyhow's error if it is only printed");
}

#[test]
fn string_errors_are_found_in_every_form() {
    for (text, expected) in [
        ("fn a() -> Result<(), String> {}", &[1][..]),
        ("\nfn a() -> Result<\n    Map<A, (B, C)>,\n    String,\n> {}", &[2]),
        ("a: Option<Result<Box<dyn Fn(A) -> B>, std::string::String>>,", &[1]),
        ("a.collect::<Result<Vec<_>, String>>();\nOk::<_, String>(a)", &[1, 2]),
        ("type Err = String;\ntype Error =\n    String;", &[1, 2]),
        ("fn a() -> Result<Map<String, String>, Error> {}", &[]),
        ("fn a() -> Result<(String, String)> {} // Result<(), String>", &[]),
        ("fn a() -> Result<String> {}\ntype Err = StringError;", &[]),
    ] {
        let file = File { path: String::new(), text: text.into(), kind: Kind::Product };
        assert_eq!(string_errors(&file), expected, "{text}");
    }
}

/// The lines on which a type starts whose error is `String`.
fn string_errors(file: &File) -> Vec<usize> {
    // Without white space, the layout of a signature does not matter.
    let mut code = String::new();
    let mut line_starts = Vec::new();
    for (_, line) in file.code() {
        line_starts.push(code.len());
        code.extend(line.replace("->", "").replace("std::string::", "").split_whitespace());
    }
    let results = ["Result<", "Result::<", "Ok::<", "Err::<"].into_iter();
    let results = results.flat_map(|start| code.match_indices(start));
    let results = results.filter(|(at, start)| ends_in_string(&code[at + start.len()..]));
    let aliases = ["typeErr=String;", "typeError=String;"].into_iter();
    let found = results.chain(aliases.flat_map(|alias| code.match_indices(alias)));
    found.map(|(at, _)| line_starts.partition_point(|start| *start <= at)).collect()
}

/// Whether the type arguments at the start of `code` have `String` as the last of several.
fn ends_in_string(code: &str) -> bool {
    let mut depth = 1;
    let end = code.find(|letter| {
        depth += i32::from(letter == '<') - i32::from(letter == '>');
        depth == 0
    });
    end.is_some_and(|end| code[..end].trim_end_matches(',').ends_with(",String"))
}
