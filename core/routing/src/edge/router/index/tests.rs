use super::*;

#[test]
fn a_host_is_shared_only_while_it_has_the_same_rules() {
    let [a, b] = [(); 2].map(|()| {
        let (rule, backends, guards) = Default::default();
        Arc::new(PreparedRule { rule, backends, guards })
    });
    let before = VirtualHost::shared(vec![a.clone(), b.clone()], None);
    for (rules, is_shared) in [(vec![&a, &b], true), (vec![&b, &a], false), (vec![&a], false)] {
        let after = VirtualHost::shared(rules.into_iter().cloned().collect(), Some(&before));
        assert_eq!(Arc::ptr_eq(&before, &after), is_shared);
    }
}
