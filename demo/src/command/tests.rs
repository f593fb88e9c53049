use super::*;
use crate::FORKS;

#[tokio::test]
async fn valid_commands_get_a_response_and_invalid_ones_are_rejected() -> anyhow::Result<()> {
    let _alone = FORKS.lock().await;
    let dir = tempfile::tempdir()?;
    let mut supervisor = Supervisor::new("/nowhere".into(), dir.path(), None)?;
    for (asked, expected) in [
        ("\"Ps\"\n", "NAME"),
        (r#"{"Kill":{"name":"x"}}"#, "no process `x`"),
        ("nonsense\n", "could not be read"),
    ] {
        let (client, server) = UnixStream::pair()?;
        let mut client = BufStream::new(client);
        client.write_all(asked.trim_end().as_bytes()).await?;
        client.write_all(b"\n").await?;
        client.flush().await?;
        handle_connection(BufStream::new(server), &mut supervisor).await?;
        let mut line = String::new();
        client.read_line(&mut line).await?;
        assert!(line.contains(expected), "{asked}: {line}");
    }
    Ok(())
}
