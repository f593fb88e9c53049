use std::fs;

use super::*;

#[test]
fn saved_logs_replace_only_those_of_an_earlier_demo() -> anyhow::Result<()> {
    for (existing, is_replaced) in [("link.log", true), ("mine.log", false)] {
        let parent = tempfile::tempdir()?;
        let dir = parent.path().join("demo");
        let saved = parent.path().join("demo.logs");
        fs::create_dir_all(dir.join("logs"))?;
        fs::create_dir(&saved)?;
        fs::write(saved.join(existing), "")?;
        assert_eq!(keep_logs(&dir).is_ok(), is_replaced);
        assert_eq!(saved.join(existing).exists(), !is_replaced);
    }
    Ok(())
}
