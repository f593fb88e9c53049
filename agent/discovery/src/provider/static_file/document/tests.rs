use std::path::Path;

use expect_test::expect_file;

use super::*;

/// Each block of `testdata/static_file/faults.txt` is a file (above its `----` line) and what is
/// wrong with it.
#[test]
fn invalid_files_give_the_expected_errors() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/static_file/faults.txt");
    let text = std::fs::read_to_string(&path).expect("a readable transcript");
    let mut output = String::new();
    for block in text.trim_end().split("\n\n") {
        let yaml = block.split("\n----").next().unwrap_or_default();
        output += &format!("{yaml}\n----\n");
        match parse("fleet.yaml", yaml) {
            Ok(registry) => output += &format!("good: {} services\n", registry.services.len()),
            Err(faults) => {
                for fault in faults {
                    output += &format!("{fault}\n");
                }
            }
        }
        output.push('\n');
    }
    output.truncate(output.trim_end().len());
    expect_file![path].assert_eq(&(output + "\n"));
}

#[test]
fn defaults() {
    let yaml = "services:\n- {namespace: books, name: details, ports: [{port: 80}]}\n";
    let registry = parse("fleet.yaml", yaml).expect("a good file");
    let service = registry.services.values().next().expect("one service");
    assert_eq!(service.check, Some(HealthCheckSpec::tcp(80)));
    assert!(!service.exported, "nothing is offered to others unless somebody says so");
    assert_eq!(service.ports[0].target, 80);
    assert_eq!(registry.namespaces, None);
}

#[test]
fn a_file_with_the_maximum_number_of_services_is_read() {
    let service = |number| {
        format!(
            "- {{namespace: books, name: s{number}, ports: [{{port: 80}}], \
             endpoints: [{{address: 10.0.0.1, ports: {{80: {}}}}}]}}\n",
            number + 1
        )
    };
    let services: String = (0..limits::SERVICES_PER_CLUSTER_MAX).map(service).collect();
    let registry = parse("fleet.yaml", &format!("services:\n{services}")).expect("a good file");
    assert_eq!(registry.services.len(), limits::SERVICES_PER_CLUSTER_MAX);
}

#[test]
fn an_alias_bomb_is_refused() {
    let mut yaml = String::from("a: &a [x, x, x, x, x, x, x, x, x]\n");
    for (name, before) in
        ["b", "c", "d", "e", "f", "g", "h"].iter().zip(["a", "b", "c", "d", "e", "f", "g"])
    {
        let aliases = vec![format!("*{before}"); 9].join(", ");
        yaml += &format!("{name}: &{name} [{aliases}]\n");
    }
    assert!(parse("fleet.yaml", &yaml).is_err());
    let anchored = "namespaces: &a [books]\nservices: []\n";
    parse("fleet.yaml", anchored).expect("a harmless anchor is read as in other files");
}

#[test]
fn deeply_nested_brackets_are_rejected() {
    assert!(parse("fleet.yaml", &"[".repeat(100_000)).is_err());
    assert!(parse("fleet.yaml", &"{a: ".repeat(100_000)).is_err());
}

#[test]
fn a_long_error_list_is_truncated() {
    let mut yaml = String::from("services:\n");
    for _ in 0..100 {
        yaml += "- {namespace: books, name: details, ports: [{port: 80}]}\n";
    }
    let faults = parse("fleet.yaml", &yaml).expect_err("duplicates");
    assert_eq!(faults.len(), limits::STATIC_FILE_ERRORS_MAX);
}
