//! Fills the tables of a new engine from the memory of the engine that it replaces.
//!
//! `HeldInMemory` in `runtime/evaluate/evaluator.py` describes the rows. `runtime/store/rollback_hiding.py` derives
//! the same rows in Python. All words in the structs here belong to the old engine.

use crate::maintenance::engine::Engine;
use crate::plan::program::TABLE;
use crate::relations::batch_lanes::LANES;
use crate::values::interner_translation::Translation;
use crate::values::word::{Mixer, Word};
use hashbrown::{HashMap, HashSet};

/// Rows of the old engine, with the columns that the new engine wants.
pub struct OldEngineRows {
    /// The relation with the rows. A table that is hidden as a whole has none.
    pub source: Option<usize>,
    pub revealing: Option<CellsToRestore>,
    /// For each new column, the old column that fills it. For `None`, `constants` has the value.
    pub places: Vec<Option<usize>>,
    pub constants: Vec<Word>,
}

/// The hidden cells that are appended to each row of the source.
pub struct CellsToRestore {
    /// The relation with the hidden rows of all tables.
    pub relation: usize,
    pub name: Word,
    /// The cells of a row for which nothing is stored.
    pub defaults: Vec<Word>,
}

/// How rows become hidden rows: the first `key` columns are the key, and the others are the cells.
pub struct HiddenRowLayout {
    pub name: Word,
    pub key: usize,
    /// A row with exactly these cells is left out.
    pub defaults: Option<Vec<Word>>,
    /// How many hidden rows get the same block number.
    pub block: usize,
}

impl OldEngineRows {
    /// Call `visit` with each row, before `places` is applied.
    #[inline(always)]
    fn each_row(&self, from: &Engine, mut visit: impl FnMut(&[Word])) {
        let Some(revealing) = &self.revealing else {
            return self.source.into_iter().flat_map(|place| from.next_rows(place)).for_each(visit);
        };
        let items = |tuple| from.interner.tuple_items(tuple);
        let hidden = from.next_rows(revealing.relation).filter(|row| row[0] == revealing.name);
        let hidden = hidden.map(|row| (items(row[1]), items(row[2])));
        let mut whole = Vec::new();
        let mut join = |visible: &[Word], cells: &[Word]| {
            whole.clear();
            whole.extend(visible.iter().chain(cells));
            visit(&whole);
        };
        let Some(source) = self.source else {
            return hidden.for_each(|(key, all)| all.iter().for_each(|&one| join(key, items(one))));
        };
        let hidden: HashMap<&[Word], &[Word], Mixer> = hidden.collect();
        let key = from.relations[source].key;
        for row in from.next_rows(source) {
            match hidden.get(&row[..key]) {
                Some(all) => all.iter().for_each(|&one| join(row, items(one))),
                None => join(row, &revealing.defaults),
            }
        }
    }

    /// Return the value of a new column.
    #[inline(always)]
    fn cell(&self, old: &[Word], column: usize) -> Word {
        self.places[column].map_or_else(|| self.constants[column], |place| old[place])
    }
}

impl Engine {
    /// Return the rows with which a relation begins the next tick.
    fn next_rows(&self, place: usize) -> impl Iterator<Item = &[Word]> {
        let relation = &self.relations[place];
        let planned = self.plan.tables.iter().position(|one| one.relation == place);
        let change = planned.map(|at| &self.pending[at]).into_iter();
        let leaving = change.clone().flat_map(|one| one.out.chunks_exact(relation.arity));
        let leaving: HashSet<u32, Mixer> =
            leaving.filter_map(|row| relation.find_exact(row)).collect();
        let staying = relation.ids().filter(move |id| !leaving.contains(id));
        let coming = change.flat_map(|one| one.new.chunks_exact(relation.arity));
        staying.map(|id| relation.row(id)).chain(coming)
    }

    /// Add the held rows to a table. Return false if two rows have the same key.
    pub fn take_over(&mut self, table: usize, from: &Engine, held: &OldEngineRows) -> bool {
        let (into, interner) = (&mut self.relations[table], &mut self.interner);
        let size = |place: usize| from.relations[place].live();
        let (visible, hidden) = (held.source.map(size), held.revealing.as_ref());
        let rows = visible.or(hidden.map(|one| size(one.relation))).unwrap_or(0);
        into.reserve_with_words(visible.unwrap_or(0));
        let mut translation = Translation::new(&from.interner, rows * into.arity);
        let (mut words, mut fits) = (Vec::new(), true);
        held.each_row(from, |old| {
            let cells = (0..into.arity).map(|column| held.cell(old, column));
            words.extend(cells.map(|word| translation.word(word, interner)));
            if words.len() == LANES * into.arity {
                fits &= into.insert_all(&words, 0, TABLE).is_empty();
                words.clear();
            }
        });
        fits & self.finish_loading(table, &words)
    }

    /// Add the held rows to the table of hidden rows. Return false if two rows have the same key.
    pub fn take_hidden(
        &mut self,
        table: usize,
        from: &Engine,
        held: &OldEngineRows,
        how: &HiddenRowLayout,
    ) -> bool {
        let (width, mut found) = (held.places.len(), Vec::new());
        held.each_row(from, |old| {
            let is_default = |(&default, column)| held.cell(old, column) == default;
            if !how.defaults.as_ref().is_some_and(|all| all.iter().zip(how.key..).all(is_default)) {
                found.extend((0..width).map(|column| held.cell(old, column)));
            }
        });
        // Each replica must number the blocks alike, whatever the order of its rows.
        let mut rows: Vec<&[Word]> = found.chunks_exact(width).collect();
        rows.sort_unstable_by(|one, other| from.interner.cmp_rows(one, other));
        let interner = &mut self.interner;
        let mut translation = Translation::new(&from.interner, found.len());
        let mut here = |word| translation.word(word, interner);
        let name = here(how.name);
        let cells: Vec<Word> = rows.into_iter().flatten().map(|&word| here(word)).collect();
        interner.reserve(2 * cells.len() / width);
        let mut words = Vec::new();
        for (number, row) in cells.chunks_exact(width).enumerate() {
            let (key, one) = (interner.tuple(&row[..how.key]), interner.tuple(&row[how.key..]));
            let block = interner.int((number / how.block) as i64);
            words.extend([name, key, interner.tuple(&[one]), block]);
        }
        self.finish_loading(table, &words)
    }

    /// Add the last rows to a table that is being loaded. Return false if two have the same key.
    pub fn finish_loading(&mut self, table: usize, words: &[Word]) -> bool {
        let relation = &mut self.relations[table];
        relation.reserve(words.len() / relation.arity);
        let fits = relation.insert_all(words, 0, TABLE).is_empty();
        let loaded = (relation.len() - relation.start()) as usize * relation.arity;
        relation.commit();
        self.interner.keep_fresh(loaded);
        fits
    }
}
