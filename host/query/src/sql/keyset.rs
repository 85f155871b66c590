//! The rows behind the end of a page, as ranges that an index can find.

use crate::sql::condition::all_of;
use crate::sql::writer::SqlWriter;
use crate::value::SqlValue;
use stead_common::Status;

/// Conditions of which each later row meets one. `after` has the values by which the last row was ordered.
pub(super) fn ranges_after(
    writer: &mut SqlWriter,
    after: &[SqlValue],
) -> Result<Vec<String>, Status> {
    let order = &writer.query.order;
    let (mut ranges, mut equal) = (Vec::new(), Vec::new());
    let mut keys = order.iter().zip(after).peekable();
    while let Some((key, value)) = keys.next() {
        let term = &key.term;
        let first = writer.term(term)?;
        let mut add = |last: String| ranges.push(all_of([&equal[..], &[last]].concat()));
        if *value == SqlValue::Null {
            if !key.ends_with_nulls() {
                add(format!("{first} IS NOT NULL"));
            }
            equal.push(format!("{first} IS NULL"));
            continue;
        }
        // Keys with the same direction are compared at once, unless a null would follow the value.
        let (mut names, mut values) =
            (vec![first.clone()], vec![writer.value(value.clone(), term.kind)]);
        while let Some((next, value)) = keys.next_if(|(next, value)| {
            next.is_descending == key.is_descending
                && **value != SqlValue::Null
                && !next.ends_with_nulls()
        }) {
            names.push(writer.term(&next.term)?);
            values.push(writer.value(value.clone(), next.term.kind));
        }
        let sign = if key.is_descending { '<' } else { '>' };
        add(format!("({}) {sign} ({})", names.join(", "), values.join(", ")));
        if key.ends_with_nulls() {
            add(format!("{first} IS NULL"));
        }
        equal.extend(names.iter().zip(values).map(|(name, value)| format!("{name} = {value}")));
    }
    if ranges.is_empty() {
        ranges.push("FALSE".into());
    }
    Ok(ranges)
}
