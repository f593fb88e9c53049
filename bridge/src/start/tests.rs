use rialto_wire::identity::file;

use super::*;

#[tokio::test]
async fn the_error_for_lost_files_explains_how_to_rejoin() {
    let dir = tempfile::tempdir().expect("a folder");
    let settings = serde_json::json!({ "id": "bridge-2", "data": dir.path() });
    let config: Config = serde_json::from_value(settings).expect("settings");
    let told = async || match prepare(&config).await {
        Ok(_) => panic!("a member without its files started"),
        Err(error) => format!("{error:#}"),
    };
    let path = membership_path(&config);
    let lost = MemberFile { raft_id: 2, told: Vec::new() };
    store_membership(&config, &lost).expect("kept");
    let no_key = told().await;
    SealKey::from_bytes([7; 32]).store(&config.data.join("seal.key")).expect("kept");
    let no_identity = told().await;
    file::write_private(&path, b"{").expect("kept");
    let damaged = told().await;
    for (text, what) in
        [(no_key, "seal.key"), (no_identity, "identity"), (damaged, "member.json` is damaged")]
    {
        assert!(text.contains(what), "{text}");
        for step in ["members remove bridge-2", "move `", "join token --member", "restore"] {
            assert!(text.contains(step), "{step}: {text}");
        }
    }
}

#[test]
fn the_error_for_unreadable_files_does_not_suggest_discarding_them() {
    let config: Config = serde_json::from_str("{}").expect("settings");
    let denied = anyhow::Error::from(io::Error::from(io::ErrorKind::PermissionDenied));
    let told = format!("{:#}", with_permission_hint(with_recovery_hint(denied, &config), &config));
    assert!(told.contains("chown -R USER: /var/lib/rialto/bridge") && !told.contains("lost"));
}

#[test]
fn a_lack_of_resources_is_not_taken_for_lost_data() {
    let config: Config =
        serde_json::from_value(serde_json::json!({ "data": "data" })).expect("settings");
    let has_hint = |errno: Errno| {
        let error = with_recovery_hint(RaftStartError::Thread(errno.into()).into(), &config);
        error.to_string().contains("members remove")
    };
    assert_eq!([Errno::AGAIN, Errno::NOMEM, Errno::MFILE, Errno::NOSPC].map(has_hint), [false; 4]);
    assert!(has_hint(Errno::IO));
}
