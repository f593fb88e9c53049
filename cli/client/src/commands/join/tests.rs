use super::loopback_warning;

#[test]
fn a_token_usable_only_on_the_control_plane_host_is_reported() {
    for (addresses, is_reported) in [
        (&["127.0.0.1:7600"][..], true),
        (&["[::1]:7600", "localhost:7600"], true),
        (&["127.0.0.1:7600", "10.0.0.1:7600"], false),
        (&["bridge.example.org:7600"], false),
        (&[], false),
    ] {
        let addresses: Vec<String> = addresses.iter().map(ToString::to_string).collect();
        let reported = loopback_warning(&addresses);
        assert_eq!(reported.is_some(), is_reported, "{addresses:?}: {reported:?}");
        assert!(reported.is_none_or(|text| text.contains("`advertise`")));
    }
}
