//! Merges the rows of a batch that have the same key, before they meet the stored row.
//!
//! Each merge with a stored set or map copies it. One merge for each row would therefore take
//! quadratic time and memory.

use crate::execution::tick_environment::Env;
use crate::plan::program::RelationPlan;
use crate::values::types::Lattice;
use crate::values::word::Word;

/// Fewer rows than this are merged one by one.
pub const FEW: usize = 8;

/// Does the relation have a lattice column whose values can grow?
pub fn has_growing_values(spec: &RelationPlan) -> bool {
    spec.merges.iter().any(|(_, lattice)| lattice.can_grow())
}

/// Replace the rows that have the same key by their merge, if that saves copies.
pub fn merge_batch(env: &mut Env, spec: &RelationPlan, rows: &mut Vec<Word>) {
    if rows.len() < FEW * spec.arity || !has_growing_values(spec) {
        return;
    }
    if let [(place, Lattice::Set(_))] = spec.merges[..] {
        // Rows of one sender have different keys, and mostly the same set.
        if rows.chunks_exact(spec.arity).all(|row| row[place] == rows[place]) {
            return;
        }
    }
    let mut ordered: Vec<&[Word]> = rows.chunks_exact(spec.arity).collect();
    ordered.sort_by(|a, b| a[..spec.key].cmp(&b[..spec.key]));
    *rows = merge_neighbours(env, spec, &ordered);
}

/// Return the rows, with each run of rows that agree in the key and the plain columns merged.
///
/// If a merge fails, the rows of that run are returned unchanged. The caller then merges them one
/// by one, and so can name the row at fault.
pub fn merge_neighbours(env: &mut Env, spec: &RelationPlan, rows: &[&[Word]]) -> Vec<Word> {
    let agree = |a: &&[Word], b: &&[Word]| {
        a[..spec.key] == b[..spec.key] && spec.plain.iter().all(|&place| a[place] == b[place])
    };
    let (mut merged, mut column) = (Vec::new(), Vec::new());
    for run in rows.chunk_by(agree) {
        let start = merged.len();
        merged.extend_from_slice(run[0]);
        for (place, lattice) in &spec.merges {
            column.clear();
            column.extend(run.iter().map(|row| row[*place]));
            let Ok(value) = env.merge_all(&column, lattice) else {
                merged.truncate(start);
                merged.extend(run.iter().copied().flatten());
                break;
            };
            merged[start + place] = value;
        }
    }
    merged
}
