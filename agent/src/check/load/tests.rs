use super::*;

#[test]
fn endpoint_load_is_parsed_in_two_formats() {
    let both = EndpointUsage { cpu_percent: Some(83), memory_percent: Some(40) };
    let cpu = EndpointUsage { memory_percent: None, ..both };
    for (value, logged) in [
        ("TEXT cpu_utilization=0.83,mem_utilization=0.4,rps_fractional=10", both),
        (" TEXT  cpu_utilization = 0.83 , mem_utilization=0.4", both),
        (r#"JSON {"cpu_utilization":0.83,"mem_utilization":0.4,"eps":1}"#, both),
        ("TEXT cpu_utilization=0.83,mem_utilization=NaN", cpu),
        ("TEXT cpu_utilization=0.83,mem_utilization=-1", cpu),
        ("BIN q80=", EndpointUsage::default()),
        ("JSON [", EndpointUsage::default()),
        ("", EndpointUsage::default()),
    ] {
        assert_eq!(parse_usage(value.as_bytes()), logged, "{value}");
    }
}
