use super::*;

#[test]
fn quantities_are_read_as_kubernetes_writes_them() {
    for (text, number) in [
        ("153875000n", 0.153_875),
        ("250m", 0.25),
        ("2", 2.0),
        ("1.5", 1.5),
        ("1e3", 1_000.0),
        ("64Mi", 67_108_864.0),
        ("1M", 1_000_000.0),
    ] {
        let read = Quantity::parse(text).unwrap_or_else(|| panic!("{text}")).0;
        assert!((read - number).abs() < number * 1e-9, "{text}: {read}");
    }
    for text in ["", "m", "-1", "lots", "NaN", "1 Gi"] {
        assert_eq!(Quantity::parse(text), None, "{text}");
    }
}
