//! Folds the problems that have one cause into one, so that an outage does not bury the others.

use std::collections::BTreeMap;

use rialto_types::api::check::CheckOutcome;
use rialto_types::text::abbreviate;

use crate::limits;

/// The first check of a large group stands for all, and names some of the others.
pub fn group_checks(checks: Vec<CheckOutcome>) -> Vec<CheckOutcome> {
    let cause = |it: &CheckOutcome| Some((it.cause.clone()?, it.group.clone(), it.level as u8));
    group(checks, cause, |first, others| {
        first.owner.take_if(|owner| others.iter().any(|it| it.owner.as_ref() != Some(owner)));
        first.subject = first.subject.take().map(|subject| format!("{subject} and others"));
        let names = others.into_iter().map(|check| check.subject.unwrap_or(check.text));
        first.text += &format!("; {}", likewise(names));
    })
}

/// Keeps the order of the items. `fold` gets the first item of a large group, and the others.
pub(crate) fn group<T, K: Ord>(
    items: Vec<T>,
    cause: impl Fn(&T) -> Option<K>,
    fold: impl Fn(&mut T, Vec<T>),
) -> Vec<T> {
    let mut groups: BTreeMap<K, Vec<usize>> = BTreeMap::new();
    for (at, key) in items.iter().enumerate().filter_map(|(at, it)| Some((at, cause(it)?))) {
        groups.entry(key).or_default().push(at);
    }
    let mut items: Vec<Option<T>> = items.into_iter().map(Some).collect();
    for places in groups.values().filter(|it| it.len() > limits::UNGROUPED_PROBLEMS_MAX) {
        let others = places[1..].iter().filter_map(|at| items[*at].take()).collect();
        if let Some(first) = &mut items[places[0]] {
            fold(first, others);
        }
    }
    items.into_iter().flatten().collect()
}

pub(crate) fn likewise(names: impl Iterator<Item = String>) -> String {
    format!("likewise {}", abbreviate(&Vec::from_iter(names), limits::CHECK_NAMES_MAX))
}
