//! Runs the transcripts in `testdata/`: commands above a separator line, their output below it.
//!
//! Each file is both documentation and a test. Lines that start with `#` are comments; a line that
//! starts with a space continues the previous command. Below the separator, each command is
//! repeated after `>`, followed by its output. `UPDATE_EXPECT=1 cargo test` rewrites that part;
//! review the diff.

use std::path::{Path, PathBuf};

const SEPARATOR: &str = "----------------------------------------------------------------";

/// Runs every transcript in the package's `testdata/DIR`. `start` is called once per file and
/// returns the function that runs one command.
#[expect(clippy::disallowed_methods, reason = "tests read their data and may rewrite it")]
pub fn check<F: FnMut(&str) -> String>(dir: &str, start: impl Fn() -> F) {
    let dir = Path::new("testdata").join(dir);
    let entries = std::fs::read_dir(&dir).expect("the transcript directory exists");
    let paths = entries.map(|entry| entry.expect("a readable directory").path());
    let mut paths: Vec<PathBuf> =
        paths.filter(|path| path.extension().is_some_and(|e| e == "txt")).collect();
    paths.sort();
    assert!(!paths.is_empty(), "no transcript in {}", dir.display());
    let update = std::env::var_os("UPDATE_EXPECT").is_some_and(|value| value == "1");
    let mut wrong = Vec::new();
    for path in paths {
        let found = std::fs::read_to_string(&path).expect("a readable transcript");
        let (commands, _) = found.split_once(SEPARATOR).unwrap_or((&found, ""));
        let commands = commands.trim_end();
        let expected = format!("{commands}\n{SEPARATOR}\n{}", run_commands(commands, start()));
        if found == expected {
            continue;
        }
        if update {
            std::fs::write(&path, &expected).expect("a writable transcript");
        } else {
            wrong.push(format!("{}\n{}", path.display(), first_difference(&found, &expected)));
        }
    }
    assert!(
        wrong.is_empty(),
        "transcripts differ (UPDATE_EXPECT=1 accepts what was answered):\n{}",
        wrong.join("\n")
    );
}

/// A command's original lines, and the same joined into one line.
struct TranscriptCommand {
    lines: Vec<String>,
    joined: String,
}

fn run_commands(commands: &str, mut run: impl FnMut(&str) -> String) -> String {
    let mut parsed: Vec<TranscriptCommand> = Vec::new();
    for line in commands.lines().filter(|line| !line.trim().is_empty() && !line.starts_with('#')) {
        match parsed.last_mut() {
            Some(last) if line.starts_with(' ') => {
                last.joined.push(' ');
                last.joined.push_str(line.trim());
                last.lines.push(line.trim_end().into());
            }
            _ => parsed.push(TranscriptCommand {
                lines: vec![line.into()],
                joined: line.trim_end().into(),
            }),
        }
    }
    let mut text = String::new();
    for command in parsed {
        for line in &command.lines {
            text.push_str(&format!("> {line}\n"));
        }
        let output = run(&command.joined);
        for line in output.lines() {
            text.push_str(&format!("{line}\n"));
        }
        if !output.is_empty() {
            text.push('\n');
        }
    }
    text.truncate(text.trim_end().len());
    text.push('\n');
    text
}

fn first_difference(found: &str, expected: &str) -> String {
    let mut old = found.lines();
    let mut new = expected.lines();
    let mut number = 0;
    loop {
        number += 1;
        match (old.next(), new.next()) {
            (None, None) => return "  only the line ends differ".into(),
            (old, new) if old == new => {}
            (old, new) => {
                let old = old.unwrap_or("(end)");
                let new = new.unwrap_or("(end)");
                return format!("  line {number}\n  - {old}\n  + {new}");
            }
        }
    }
}
