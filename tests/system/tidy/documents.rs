//! The documents that pages and comments refer to exist, and every decision record is in the index.

use super::report;
use super::tree::files;

#[test]
fn every_referenced_document_exists() {
    let files = files();
    let is_there = |name: &str| {
        files.iter().any(|file| {
            file.path.strip_suffix(name).is_some_and(|rest| rest.is_empty() || rest.ends_with('/'))
        })
    };
    let mut findings = Vec::new();
    for file in &files {
        for (number, line) in file.text.lines().enumerate() {
            let is_part = |c: char| c.is_ascii_alphanumeric() || "._-/".contains(c);
            let local = line.split([' ', '(']).filter(|word| !word.starts_with("https://"));
            let words = local
                .flat_map(|text| text.split(|c: char| !is_part(c)))
                .map(|word| word.trim_end_matches('.'));
            let missing = words.filter(|word| {
                let name = word.trim_start_matches(['.', '/']);
                name.ends_with(".md") && name.len() > 3 && !is_there(name)
            });
            findings.extend(missing.map(|word| format!("{}:{}: {word}", file.path, number + 1)));
        }
    }
    report(&findings, "state the reason itself, or name what is in the repository");
}

#[test]
fn every_decision_is_in_the_index() {
    const INDEX: &str = "docs/decisions/README.md";
    let files = files();
    let index = files.iter().find(|file| file.path == INDEX).expect("an index of the decisions");
    let records = files.iter().filter_map(|file| file.path.strip_prefix("docs/decisions/"));
    let missing = records.filter(|name| *name != "README.md" && !index.text.contains(name));
    let findings: Vec<String> = missing.map(str::to_owned).collect();
    report(&findings, "add its line to docs/decisions/README.md");
}
