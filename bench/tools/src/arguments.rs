//! Positional command-line arguments.

use std::str::FromStr;

/// The arguments after the program's name. A missing or invalid one ends the program.
pub struct Arguments {
    values: Vec<String>,
    usage: &'static str,
}

impl Arguments {
    pub fn from_env(usage: &'static str) -> Self {
        Self { values: std::env::args().skip(1).collect(), usage }
    }

    pub fn required<T: FromStr>(&self, index: usize) -> T {
        self.optional(index).unwrap_or_else(|| self.fail("too few arguments"))
    }

    pub fn optional<T: FromStr>(&self, index: usize) -> Option<T> {
        let text = self.values.get(index)?;
        Some(text.parse().unwrap_or_else(|_| self.fail(&format!("invalid argument {text:?}"))))
    }

    pub fn text<'a>(&'a self, index: usize, default: &'a str) -> &'a str {
        self.values.get(index).map_or(default, String::as_str)
    }

    /// Prints the problem and the usage, and exits with status 2.
    pub fn fail(&self, problem: &str) -> ! {
        eprintln!("{problem}\n\n{}", self.usage);
        std::process::exit(2)
    }
}
