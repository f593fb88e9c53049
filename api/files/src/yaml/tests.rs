use expect_test::expect;
use serde::Deserialize;

use super::{Booleans, deserialize};
use crate::edge::{self, FileObject};

#[derive(Debug, Deserialize, PartialEq)]
#[serde(deny_unknown_fields)]
struct Config {
    name: String,
    ports: Vec<Vec<u16>>,
}

fn read(text: &str) -> Result<Config, String> {
    deserialize(text, Booleans::Strict).map_err(|error| error.to_string())
}

#[test]
fn many_aliases_may_share_one_anchor() {
    let config = read(&format!("name: a\nports: [&p [80], {}]\n", "*p, ".repeat(500)));
    assert_eq!(config, Ok(Config { name: "a".into(), ports: vec![vec![80]; 501] }));
}

#[test]
fn a_no_break_space_is_named_only_if_it_is_the_cause() {
    let texts = [
        "name:\u{a0}a\nports: []\n",
        "name\u{a0}: a\nports: []\n",
        "#\u{a0}note\nname: a\nports:\n\u{a0} - [1]\n",
        "name: \"a,\u{a0}b\"\nports: [[x]]\n",
        "name: a\nports: []\n---\nname: b\n",
    ];
    let errors = texts.map(|text| read(text).expect_err(text));
    expect![[r#"
            line 1, column 6: this is a no-break space (U+00A0); write plain spaces
            line 1, column 5: this is a no-break space (U+00A0); write plain spaces
            line 4, column 1: this is a no-break space (U+00A0); write plain spaces
            line 2, column 10: `ports[0][0]`: expected a number, 1 to 65535
            line 4, column 1: this file must be one document; remove the `---` before this line
        "#]]
    .assert_eq(&(errors.join("\n") + "\n"));
}

#[test]
fn a_gateway_file_is_read_however_it_is_written() {
    let plain = "{kind: Gateway, metadata: {name: web, namespace: shop, annotations: {a: '1'}}, \
                 spec: {gatewayClassName: a, listeners: [{name: web, port: 80, protocol: HTTP}]}}";
    let read = |text: &str| match edge::parse(text).expect(text).remove("Gateway shop/web") {
        Some(FileObject::Gateway(gateway)) => gateway,
        other => panic!("{text}: {other:?}"),
    };
    for text in [
        format!("apiVersion: v1\r\nkind: List\r\nitems:\r\n- {plain}\r\n"),
        plain.replacen("web", "&name web", 1).replace("web, port", "*name, port"),
        plain.replace("namespace: ", "namespace:\u{a0}"),
        plain.replace("'1'", "1"),
    ] {
        assert_eq!(read(&text), read(plain), "{text}");
    }
}

#[test]
fn unquoted_texts_of_a_gateway_file_stay_as_written() {
    for written in ["1.10", "0x10", "007", "1e3", "1234e567", "-1234e567", "True", "+1"] {
        let text = format!(
            "# ü\r\nkind: ConfigMap\r\nmetadata: {{name: 1.10, namespace: 010}}\r\n\
             data:\r\n  a: &a {written} # note\r\n  b: *a\r\n"
        );
        let found = edge::parse(&text).expect(&text).remove("ConfigMap 010/1.10");
        let Some(FileObject::ConfigMap(_, data)) = &found else { panic!("{text}: {found:?}") };
        assert_eq!(Vec::from_iter(data.values().map(String::as_str)), [written, written]);
    }
}
