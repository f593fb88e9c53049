use std::io::{BufRead, BufReader};

use super::*;

#[test]
fn an_output_that_nobody_reads_blocks_no_caller_and_keeps_the_oldest_lines() {
    let (reader, output) = io::pipe().expect("a pipe");
    let mut writer = LogWriter::start(output).expect("a thread");
    let line = |number: usize| format!("{number:01000}\n");
    for number in 0..2 * limits::LOG_LINES_MAX {
        writer.write_all(line(number).as_bytes()).expect("never fails");
    }
    drop(writer);
    let read: Vec<String> = BufReader::new(reader).lines().map_while(Result::ok).collect();
    assert!((limits::LOG_LINES_MAX..2 * limits::LOG_LINES_MAX).contains(&read.len()));
    let mut oldest = read.iter().enumerate().take(limits::LOG_LINES_MAX);
    assert!(oldest.all(|(number, it)| it == line(number).trim_end()));
}
