//! The Python class: the state of one node behind the `Evaluator` interface.
//!
//! Unusual cases go to Python: values that must be converted, frames with anything irregular in
//! them, and the exceptions.

use crate::execution::exec::TickFailure;
use crate::execution::gil::Gil;
use crate::execution::limits::{Limits, unbuilt_indexes};
use crate::execution::tick_environment::Externals;
use crate::maintenance::engine::{Engine, TickSeries, failure_sources};
use crate::maintenance::large_relations::LargeRelations;
use crate::maintenance::row_limits::RowLimit;
use crate::maintenance::state::{Outcome, OutputRows, Snapshot, recycle};
use crate::maintenance::state_transfer::{CellsToRestore, HiddenRowLayout, OldEngineRows};
use crate::node::frames::{Destination, USUAL, take_frame};
use crate::plan::program::{Kind, TABLE};
use crate::python::fast_path::Any;
use crate::python::plan::ReadPlan;
use crate::python::questions::QuestionReader;
use crate::relations::batch_lanes::LANES;
use crate::relations::relation::Relation;
use crate::relations::row_selection::{Selection, Test};
use crate::store::journal::{Changes, take_changes};
use crate::store::pages::Pages;
use crate::values::interner::Interner;
use crate::values::long_value_references::{LAYER, LongValues, Packer};
use crate::values::python_conversion::{
    Shared, convert_unchanged, from_python, row_to_python, to_python,
};
use crate::values::row_parts::PartWalk;
use crate::values::types::Type;
use crate::values::wire::{Reader, Undecodable, put_array, require};
use crate::values::word::{Mixer, Word};
use hashbrown::HashMap;
use pyo3::exceptions::{PyKeyError, PyRuntimeError, PyValueError};
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyByteArray, PyBytes, PyDict, PyList, PyTuple};
use pyo3::{PyTraverseError, PyVisit};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The packed elements of a set's layer. Python copies them only if a journal lacks them.
#[pyclass(frozen)]
pub struct Layer(pub Arc<[u8]>);

#[pymethods]
impl Layer {
    fn __len__(&self) -> usize {
        self.0.len()
    }

    fn __bytes__(&self) -> &[u8] {
        &self.0
    }
}

/// A snapshot for Python. It keeps its node alive, because the node's interner holds its values.
#[pyclass(frozen)]
pub struct State {
    snapshot: Arc<Snapshot>,
    node: Py<Node>,
}

#[pymethods]
impl State {
    fn __traverse__(&self, visit: PyVisit<'_>) -> Result<(), PyTraverseError> {
        visit.call(&self.node)
    }
}

/// A selection for Python: an iterator of lists of rows. Making one list takes about `time_limit`.
#[pyclass]
pub struct Selected {
    selection: Selection,
    relation: usize,
    time_limit: Duration,
    /// How many parts of the next row earlier steps have taken.
    taken_parts: usize,
    node: Py<Node>,
}

impl Selected {
    /// Take one step over the parts of the rows. Return the rows with unknown parts, as packed cells.
    fn walk_parts(&mut self, engine: &Engine, walk: &mut PartWalk) -> Vec<Vec<u8>> {
        let (types, mut rows) = (&engine.plan.relations[self.relation].types, Vec::new());
        while !(walk.is_full() || self.selection.is_done()) {
            let relation = &engine.relations[self.relation];
            if let Some(row) = self.selection.advance(&engine.interner, relation) {
                rows.extend(walk.row(row, types, &mut self.taken_parts));
                if self.taken_parts > 0 {
                    self.selection.repeat_row();
                }
            }
        }
        rows
    }
}

#[pymethods]
impl Selected {
    fn __traverse__(&self, visit: PyVisit<'_>) -> Result<(), PyTraverseError> {
        visit.call(&self.node)
    }

    fn __iter__(slf: PyRef<'_, Self>) -> PyRef<'_, Self> {
        slf
    }

    fn __next__<'py>(&mut self, py: Python<'py>) -> PyResult<Option<Rows<'py>>> {
        if self.selection.is_done() {
            return Ok(None);
        }
        let engine = &self.node.borrow(py).engine;
        let (interner, relation) = (&engine.interner, &engine.relations[self.relation]);
        let (rows, begun) = (PyList::empty(py), Instant::now());
        for count in 1.. {
            let row = self.selection.advance(interner, relation);
            // Check the clock after each row, which may be very long.
            let looks = row.is_some() || count % 256 == 0;
            if let Some(row) = row {
                rows.append(row_to_python(py, interner, row)?)?;
            }
            if self.selection.is_done() || looks && begun.elapsed() >= self.time_limit {
                break;
            }
        }
        Ok(Some(rows))
    }

    /// Return the next rows as packed changes of about `size` bytes. Return empty bytes at the end.
    fn packed<'py>(&mut self, py: Python<'py>, size: usize) -> Bound<'py, PyBytes> {
        let (engine, mut long) = (&self.node.borrow(py).engine, LongValues::default());
        let (interner, relation) = (&engine.interner, &engine.relations[self.relation]);
        let (mut packer, mut rows, mut count) = (Packer::new(interner, &mut long), Vec::new(), 0);
        while rows.len() < size && !self.selection.is_done() {
            if let Some(row) = self.selection.advance(interner, relation) {
                packer.row(&mut rows, row, row.len());
                count += 1;
            }
        }
        let mut changes = Vec::new();
        if count > 0 {
            [2, 0, count].into_iter().for_each(|length| put_array(&mut changes, length));
            changes.append(&mut rows);
        }
        PyBytes::new(py, &changes)
    }

    /// Return the sorted hashes of the next parts, or `None` at the end.
    fn part_hashes<'py>(&mut self, py: Python<'py>, parts: usize) -> Option<Bound<'py, PyBytes>> {
        if self.selection.is_done() {
            return None;
        }
        let node = self.node.clone_ref(py);
        let engine = &node.borrow(py).engine;
        let mut walk = PartWalk::new(&engine.interner, None, parts, usize::MAX);
        self.walk_parts(engine, &mut walk);
        walk.hashes.sort_unstable();
        let bytes: Vec<u8> = walk.hashes.iter().flat_map(|hash| hash.to_le_bytes()).collect();
        Some(PyBytes::new(py, &bytes))
    }

    /// Return the next rows with unknown parts, and whether the last row goes on. `None` is the end.
    fn unknown_parts<'py>(
        &mut self,
        py: Python<'py>,
        known: &[u8],
        parts: usize,
        bytes: usize,
    ) -> Option<(Vec<Bound<'py, PyBytes>>, bool)> {
        if self.selection.is_done() {
            return None;
        }
        let node = self.node.clone_ref(py);
        let engine = &node.borrow(py).engine;
        let mut walk = PartWalk::new(&engine.interner, Some(known), parts, bytes);
        let rows = self.walk_parts(engine, &mut walk);
        Some((rows.iter().map(|cells| PyBytes::new(py, cells)).collect(), self.taken_parts > 0))
    }
}

#[pyclass(subclass)]
pub struct Node {
    pub engine: Engine,
    pub post: Destination,
    /// `conform(collection, rows) -> rows`. It raises `RowRefused`.
    conform: Py<PyAny>,
    /// `odd_frame(node, bytes) -> Received`: the full decoder, for frames that the fast decoder
    /// rejects.
    odd_frame: Py<PyAny>,
    /// Classes of `bloomish.runtime.evaluate.evaluator`.
    tick_class: Py<PyAny>,
    series_class: Py<PyAny>,
    received_class: Py<PyAny>,
    /// `failed(rule, rows, message) -> TickFailed`.
    failed: Py<PyAny>,
    /// The relation of each collection, by name. This is a map because a node looks up some
    /// collections after every series.
    named: HashMap<String, usize, Mixer>,
}

// Python aligns its objects to 16 bytes. A field that needs more, as a `Relation` does, needs a box.
const _: () = assert!(align_of::<Node>() <= 16);

type Rows<'py> = Bound<'py, PyList>;

impl Node {
    fn arrival(&self, collection: &str) -> Option<usize> {
        let arrivals = &self.engine.plan.arrivals;
        arrivals.iter().position(|spec| spec.name == collection)
    }

    pub fn relation(&self, collection: &str) -> PyResult<usize> {
        let unknown = || PyKeyError::new_err(format!("no collection {collection:?}"));
        self.named.get(collection).copied().ok_or_else(unknown)
    }

    /// Return the relation of a collection, after which `Engine::rows` has all its rows.
    fn completed(slf: &Bound<'_, Node>, collection: &str) -> PyResult<usize> {
        let node = slf.try_borrow()?;
        let place = node.relation(collection)?;
        if node.engine.plan.cuts.iter().all(|cut| cut.relation != place) {
            return Ok(place);
        }
        drop(node);
        let mut node = slf.try_borrow_mut()?;
        match node.engine.complete(slf.py(), place) {
            Ok(()) => Ok(place),
            Err(fail) => Err(PyErr::from_value(node.failure(slf.py(), &fail)?)),
        }
    }

    fn rows_out<'py>(&self, py: Python<'py>, rows: &[Vec<Word>]) -> PyResult<Rows<'py>> {
        // A row often repeats a value of the previous row, such as the token in a reply.
        let (list, mut last) = (PyList::empty(py), Vec::<(Word, Bound<PyAny>)>::new());
        let shared = Shared::new(py, &self.engine.interner);
        for row in rows {
            for (place, &word) in row.iter().enumerate() {
                if last.get(place).is_none_or(|known| known.0 != word) {
                    let value = (word, shared.convert(word)?);
                    match last.get_mut(place) {
                        Some(known) => *known = value,
                        None => last.push(value),
                    }
                }
            }
            list.append(PyTuple::new(py, last[..row.len()].iter().map(|known| &known.1))?)?;
        }
        Ok(list)
    }

    /// Return rows, by the name of their output.
    fn shown<'py>(&self, py: Python<'py>, shown: &OutputRows) -> PyResult<Bound<'py, PyDict>> {
        let dict = PyDict::new(py);
        for (output, rows) in shown {
            dict.set_item(&self.engine.plan.outputs[*output].name, self.rows_out(py, rows)?)?;
        }
        Ok(dict)
    }

    /// Return rows, each list with the name of its output. An output may come several times.
    pub fn untold<'py>(
        &self,
        py: Python<'py>,
        shown: &OutputRows,
    ) -> PyResult<Vec<(&str, Rows<'py>)>> {
        let name = |output: usize| &self.engine.plan.outputs[output].name[..];
        shown.iter().map(|(output, rows)| Ok((name(*output), self.rows_out(py, rows)?))).collect()
    }

    /// Return the changes of durable tables since the last call.
    fn durable<'py>(&mut self, py: Python<'py>) -> PyResult<Bound<'py, PyDict>> {
        let (dict, mut found) = (PyDict::new(py), Vec::new());
        self.engine.take_durable(|table, sides, interner, _| {
            let sorted = sides.map(|side| {
                let mut rows: Vec<_> = side.rows().map(<[Word]>::to_vec).collect();
                rows.sort_unstable_by(|a, b| interner.cmp_rows(a, b));
                rows
            });
            found.push((table, sorted));
        });
        for (table, [removed, added]) in found {
            let pair = (self.rows_out(py, &removed)?, self.rows_out(py, &added)?);
            dict.set_item(&self.engine.plan.tables[table].name, pair)?;
        }
        Ok(dict)
    }

    /// Return packed changes by table, as a store writes them.
    ///
    /// `long` caches the long values that earlier changes have copied to Python, by serial number.
    pub fn packed<'py>(
        &self,
        py: Python<'py>,
        all: &[Changes],
        long: &mut HashMap<u64, Bound<'py, PyBytes>, Mixer>,
    ) -> PyResult<Bound<'py, PyDict>> {
        let dict = PyDict::new(py);
        for changes in all {
            let mut packed = PyBytes::new(py, &changes.rows).into_any();
            if !changes.long.is_empty() {
                let values = PyDict::new(py);
                for (serial, form, bytes) in &changes.long {
                    if *form == LAYER {
                        values.set_item(serial, (form, Layer(Arc::clone(bytes))))?;
                        continue;
                    }
                    let bytes = long.entry(*serial).or_insert_with(|| PyBytes::new(py, bytes));
                    values.set_item(serial, (form, &*bytes))?;
                }
                static MAKE: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
                let make = MAKE.import(py, "bloomish.runtime.evaluate.changes", "referring")?;
                packed = make.call1((packed, values))?;
            }
            dict.set_item(&self.engine.plan.tables[changes.table].name, packed)?;
        }
        Ok(dict)
    }

    /// Convert a series to Python's class `Series`.
    pub fn done<'py>(
        &self,
        py: Python<'py>,
        series: &TickSeries,
        changes: &[Changes],
    ) -> PyResult<Bound<'py, PyAny>> {
        let shown = series.shown.iter().map(|outcome| self.show(py, outcome, PyDict::new(py)));
        self.series_class.bind(py).call1((
            self.engine.number,
            series.again,
            series.rows_in,
            series.rows_out,
            series.ticks,
            shown.collect::<PyResult<Vec<_>>>()?,
            self.packed(py, changes, &mut HashMap::default())?,
        ))
    }

    fn show<'py>(
        &self,
        py: Python<'py>,
        outcome: &Outcome,
        durable: Bound<'py, PyDict>,
    ) -> PyResult<Bound<'py, PyAny>> {
        self.tick_class.bind(py).call1((
            outcome.number,
            outcome.again,
            self.shown(py, &outcome.events)?,
            self.shown(py, &outcome.added)?,
            self.shown(py, &outcome.removed)?,
            durable,
            outcome.rows_in,
            outcome.rows_out,
        ))
    }

    pub fn failure<'py>(&self, py: Python<'py>, fail: &TickFailure) -> PyResult<Bound<'py, PyAny>> {
        let plan = &self.engine.plan;
        let mut rows = Vec::new();
        for (relation, row) in &fail.rows {
            let row = row_to_python(py, &self.engine.interner, row)?;
            rows.push((plan.relations[*relation].name.clone(), row));
        }
        let rule = failure_sources(plan, &fail.origins);
        self.failed.bind(py).call1((rule, rows, &fail.message, &fail.cause))
    }

    /// Convert rows that have the right types already. Return `None` if some value must be
    /// converted.
    fn quick_rows(
        engine: &mut Engine,
        place: usize,
        rows: &Bound<'_, PyAny>,
    ) -> PyResult<Option<Vec<Word>>> {
        let plan = Arc::clone(&engine.plan);
        let types = &plan.relations[plan.arrivals[place].relation].types;
        let mut words = Vec::new();
        if let Ok(list) = rows.cast::<PyList>() {
            words.reserve(list.len() * types.len());
            for row in list {
                if !quick_row(&mut engine.interner, &row, types, &mut words) {
                    return Ok(None);
                }
            }
        } else if let Some(packed) = packed_form(rows) {
            return Ok(packed_rows(engine, packed.as_bytes(), types).ok());
        } else {
            for row in rows.try_iter()? {
                if !quick_row(&mut engine.interner, &row?, types, &mut words) {
                    return Ok(None);
                }
            }
        }
        Ok(Some(words))
    }

    /// Convert arrivals, given as (collection, row), to words for each arrival plan.
    fn given(&mut self, arrivals: &Bound<'_, PyAny>) -> PyResult<Vec<Vec<Word>>> {
        let py = arrivals.py();
        let mut all = vec![Vec::new(); self.engine.arrivals.len()];
        for arrival in arrivals.try_iter()? {
            let (collection, row): (String, Bound<'_, PyAny>) = arrival?.extract()?;
            let rows = self.conform.bind(py).call1((&collection, (row,)))?;
            let place =
                self.arrival(&collection).ok_or_else(|| PyKeyError::new_err(collection.clone()))?;
            let arity = self.engine.plan.relations[self.engine.plan.arrivals[place].relation].arity;
            all[place].extend(words_of(&mut self.engine.interner, &rows, arity)?);
        }
        Ok(all)
    }

    fn word(&mut self, value: &Any<'_>) -> PyResult<Word> {
        from_python(&mut self.engine.interner, value).map_err(PyValueError::new_err)
    }

    fn words(&mut self, row: &Any<'_>) -> PyResult<Vec<Word>> {
        row.try_iter()?.map(|value| self.word(&value?)).collect()
    }

    fn sorted(&self, relation: &Relation, mut ids: Vec<u32>) -> Vec<u32> {
        ids.sort_by(|&a, &b| self.engine.interner.cmp_rows(relation.row(a), relation.row(b)));
        ids
    }
}

fn words_of(interner: &mut Interner, rows: &Bound<'_, PyAny>, arity: usize) -> PyResult<Vec<Word>> {
    let mut words = Vec::new();
    for row in rows.try_iter()? {
        let before = words.len();
        for item in row?.try_iter()? {
            words.push(from_python(interner, &item?).map_err(PyValueError::new_err)?);
        }
        if words.len() - before != arity {
            return Err(PyValueError::new_err("a row has the wrong number of columns"));
        }
    }
    Ok(words)
}

/// Return the bytes of `PackedRows`: see `runtime/node/pipes/source_requests.py`.
fn packed_form<'py>(rows: &Bound<'py, PyAny>) -> Option<Bound<'py, PyBytes>> {
    if rows.is_instance_of::<PyTuple>() {
        return None;
    }
    rows.getattr_opt(pyo3::intern!(rows.py(), "packed_rows")).ok()??.cast_into().ok()
}

/// Read an array of rows in MessagePack, unless some value must be converted.
fn packed_rows(
    engine: &mut Engine,
    packed: &[u8],
    types: &[Type],
) -> Result<Vec<Word>, Undecodable> {
    let mut reader = Reader::new(packed);
    let rows = reader.array()?;
    let mut words = Vec::with_capacity(packed.len().min(rows * types.len()));
    for _ in 0..rows {
        require(reader.array()? == types.len())?;
        for type_ in types {
            let word = reader.value(&mut engine.interner, type_)?;
            words.push(engine.normalize_lattice(word, type_).ok_or(Undecodable)?);
        }
    }
    require(reader.at_end()).map(|()| words)
}

/// Append a row that has the right types already. Return false if some value must be converted.
fn quick_row(
    interner: &mut Interner,
    row: &Bound<'_, PyAny>,
    types: &[Type],
    words: &mut Vec<Word>,
) -> bool {
    let Ok(row) = row.cast::<PyTuple>() else {
        return false;
    };
    row.len() == types.len()
        && row.iter_borrowed().zip(types).all(|(item, type_)| {
            let word = convert_unchanged(interner, &item, type_);
            words.extend(word);
            word.is_some()
        })
}

#[pymethods]
impl Node {
    #[new]
    #[allow(clippy::too_many_arguments)]
    fn new(
        read: PyRef<'_, ReadPlan>,
        address: String,
        functions: Vec<Py<PyAny>>,
        merges: Vec<Py<PyAny>>,
        misfit: Py<PyAny>,
        priority: Py<PyAny>,
        conform: Py<PyAny>,
        odd_frame: Py<PyAny>,
        tick_class: Py<PyAny>,
        series_class: Py<PyAny>,
        received_class: Py<PyAny>,
        failed: Py<PyAny>,
        stopwatch: Py<PyAny>,
        left_out: Py<PyAny>,
    ) -> PyResult<Node> {
        let limits = Limits::read(read.py())?;
        let (plan, mut interner) = (Arc::clone(&read.plan), read.constants.clone());
        let here = interner.str(&address);
        interner.pin(here);
        let externals =
            Externals { functions, merges, misfit, priority, stopwatch, left_out, limits };
        let engine = Engine::new(plan, Arc::clone(&read.agenda), interner, externals, here);
        Ok(Node {
            named: engine.plan.contents.iter().cloned().collect(),
            post: Destination::new(&engine, address),
            engine,
            conform,
            odd_frame,
            tick_class,
            series_class,
            received_class,
            failed,
        })
    }

    /// Show Python's collector the callbacks that may lead back here, as the stopwatch does.
    ///
    /// Each class that keeps a node must show that node, too. Otherwise the cycle is never freed.
    fn __traverse__(&self, visit: PyVisit<'_>) -> Result<(), PyTraverseError> {
        let Externals { functions, merges, stopwatch, .. } = &*self.engine.externals;
        functions.iter().chain(merges).chain([stopwatch]).try_for_each(|one| visit.call(one))
    }

    fn insert(&mut self, collection: &str, rows: &Bound<'_, PyAny>) -> PyResult<()> {
        let Some(place) = self.arrival(collection) else {
            self.conform.bind(rows.py()).call1((collection, rows))?;
            return Err(PyKeyError::new_err(collection.to_string()));
        };
        if let Some(words) = Node::quick_rows(&mut self.engine, place, rows)? {
            self.engine.arrivals[place].extend_from_slice(&words);
            return Ok(());
        }
        let rows = self.conform.bind(rows.py()).call1((collection, rows))?;
        self.insert_conformed(collection, &rows)
    }

    /// Insert rows that are in the form of their columns already.
    fn insert_conformed(&mut self, collection: &str, rows: &Bound<'_, PyAny>) -> PyResult<()> {
        let place =
            self.arrival(collection).ok_or_else(|| PyKeyError::new_err(collection.to_string()))?;
        let arity = self.engine.plan.relations[self.engine.plan.arrivals[place].relation].arity;
        let words = words_of(&mut self.engine.interner, rows, arity)?;
        self.engine.arrivals[place].extend_from_slice(&words);
        Ok(())
    }

    /// Insert the rows of a file of ints, one row per line. Return how many there are.
    fn insert_file(&mut self, collection: &str, path: &str, separator: char) -> PyResult<usize> {
        let place =
            self.arrival(collection).ok_or_else(|| PyKeyError::new_err(collection.to_string()))?;
        let text = std::fs::read_to_string(path)?;
        let arity = self.engine.plan.relations[self.engine.plan.arrivals[place].relation].arity;
        let mut words = Vec::new();
        let mut count = 0;
        for line in text.lines() {
            let before = words.len();
            for field in line.split([separator]) {
                let int: i64 = field
                    .trim_ascii()
                    .parse()
                    .map_err(|_| PyValueError::new_err(format!("{path}: {line:?} is not ints")))?;
                words.push(self.engine.interner.int(int));
            }
            if words.len() - before != arity {
                let message = format!("{path}: {line:?} has not {arity} fields");
                return Err(PyValueError::new_err(message));
            }
            count += 1;
        }
        self.engine.arrivals[place].extend_from_slice(&words);
        Ok(count)
    }

    fn receive<'py>(slf: Bound<'py, Node>, frame: &[u8]) -> PyResult<Bound<'py, PyAny>> {
        let py = slf.py();
        let taken = take_frame(&mut slf.borrow_mut().engine, frame);
        match taken {
            Some((rows, sender)) => {
                let class = slf.borrow().received_class.clone_ref(py);
                class.bind(py).call1((rows, PyTuple::empty(py), sender))
            }
            None => {
                let odd_frame = slf.borrow().odd_frame.clone_ref(py);
                odd_frame.bind(py).call1((slf, PyBytes::new(py, frame)))
            }
        }
    }

    #[pyo3(signature = (now = 0.0))]
    fn tick<'py>(&mut self, py: Python<'py>, now: f64) -> PyResult<Bound<'py, PyAny>> {
        let gil = Gil::new(py);
        self.engine.sweep(&gil);
        let result = self.engine.tick(&gil, now);
        drop(gil);
        match result {
            Ok(outcome) => {
                let durable = self.durable(py)?;
                self.show(py, &outcome, durable)
            }
            Err(fail) => Err(PyErr::from_value(self.failure(py, &fail)?)),
        }
    }

    #[pyo3(signature = (now, limit, time_limit, until_sent = false))]
    fn series<'py>(
        &mut self,
        py: Python<'py>,
        now: f64,
        limit: usize,
        time_limit: f64,
        until_sent: bool,
    ) -> PyResult<Bound<'py, PyAny>> {
        let time_limit = Duration::try_from_secs_f64(time_limit).unwrap_or_default();
        let gil = Gil::new(py);
        self.engine.sweep(&gil);
        let result = self.engine.run(&gil, now, limit, time_limit, until_sent);
        drop(gil);
        match result {
            Ok(series) => {
                let changes = take_changes(&mut self.engine);
                self.done(py, &series, &changes)
            }
            Err(fail) => Err(PyErr::from_value(self.failure(py, &fail)?)),
        }
    }

    fn probe<'py>(
        &mut self,
        py: Python<'py>,
        now: f64,
        arrivals: &Bound<'py, PyAny>,
    ) -> PyResult<Option<Bound<'py, PyAny>>> {
        if self.engine.must_sweep {
            self.engine.sweep(&Gil::new(py));
        }
        let given = self.given(arrivals)?;
        match self.engine.would_tick_fail(py, now, &given) {
            Some(fail) => self.failure(py, &fail).map(Some),
            None => Ok(None),
        }
    }

    /// Return the arrivals as (collection, row), sorted.
    fn arrivals<'py>(&self, py: Python<'py>) -> PyResult<Vec<(String, Bound<'py, PyTuple>)>> {
        let plan = &self.engine.plan;
        let interner = &self.engine.interner;
        let mut order: Vec<usize> = (0..plan.arrivals.len()).collect();
        order.sort_by(|&a, &b| plan.arrivals[a].name.cmp(&plan.arrivals[b].name));
        let mut found = Vec::new();
        for place in order {
            let spec = &plan.arrivals[place];
            let arity = plan.relations[spec.relation].arity.max(1);
            let mut rows: Vec<&[Word]> = self.engine.arrivals[place].chunks_exact(arity).collect();
            rows.sort_unstable_by(|a, b| interner.cmp_rows(a, b));
            rows.dedup();
            for row in rows {
                found.push((spec.name.clone(), row_to_python(py, interner, row)?));
            }
        }
        Ok(found)
    }

    fn set_arrivals(&mut self, arrivals: &Bound<'_, PyAny>) -> PyResult<()> {
        self.engine.arrivals = self.given(arrivals)?;
        Ok(())
    }

    #[pyo3(signature = (limit = USUAL))]
    fn frames<'py>(
        &mut self,
        py: Python<'py>,
        limit: usize,
    ) -> PyResult<Vec<(Bound<'py, PyAny>, Bound<'py, PyBytes>)>> {
        let mut found = Vec::new();
        for (peer, frame) in self.post.frames(&mut self.engine, limit) {
            found.push((to_python(py, &self.engine.interner, peer)?, PyBytes::new(py, &frame)));
        }
        Ok(found)
    }

    #[allow(clippy::type_complexity)]
    fn sends<'py>(
        &mut self,
        py: Python<'py>,
    ) -> PyResult<Vec<(Bound<'py, PyAny>, String, Bound<'py, PyTuple>)>> {
        let mut found = Vec::new();
        for (peer, place, rows) in self.post.rows_by_destination(&self.engine) {
            let peer = to_python(py, &self.engine.interner, peer)?;
            for row in rows {
                let row = row_to_python(py, &self.engine.interner, row)?;
                let wire = self.engine.plan.sends[place].wire.clone();
                found.push((peer.clone(), wire, row));
            }
        }
        self.engine.queue.iter_mut().for_each(recycle);
        Ok(found)
    }

    fn resend(&mut self) -> usize {
        self.engine.resend(None)
    }

    #[pyo3(signature = (now = 0.0, first = 0.0, last = 0.0, at_once = false))]
    fn resend_stood(&mut self, now: f64, first: f64, last: f64, at_once: bool) -> (usize, usize) {
        self.engine.resend_due(now, first, last, at_once)
    }

    fn next_resend(&self) -> Option<f64> {
        self.engine.repetitions.next_due()
    }

    fn set_absorbed(&mut self, peer: &str, wires: &Any<'_>, increases: bool) -> PyResult<()> {
        let wires = wires.try_iter()?.map(|wire| wire?.extract());
        let wires: Vec<String> = wires.collect::<PyResult<_>>()?;
        let peer = self.engine.interner.str(peer);
        self.engine.set_absorbed(peer, |wire| wires.iter().any(|one| one == wire), increases);
        Ok(())
    }

    fn limit_rows(&mut self, limits: Vec<(String, bool, Vec<String>, usize, String)>) {
        let known = limits.into_iter().filter_map(|limit| RowLimit::new(&self.engine.plan, limit));
        self.engine.row_limits = known.collect();
    }

    fn resend_absorbed(&mut self, peer: &str) -> usize {
        let peer = self.engine.interner.str(peer);
        self.engine.resend(Some(peer))
    }

    /// Let a tick ask for another one if one of these collections has rows.
    fn wake_after(&mut self, collections: Vec<String>) {
        let contents = self.engine.plan.contents.iter();
        let named = contents.filter(|(name, _)| collections.contains(name));
        self.engine.waking = named.map(|(_, relation)| *relation).collect();
    }

    /// Put the questions at the start of a client's frames into the next tick: see
    /// `QuestionReader`.
    fn take_questions(
        &mut self,
        buffer: &Bound<'_, PyByteArray>,
        span: (usize, usize),
        taker: QuestionReader<'_>,
    ) -> PyResult<(usize, usize, i64)> {
        // SAFETY: the buffer belongs to one connection, which reads nothing until this returns.
        let frames = unsafe { buffer.as_bytes() }.get(span.0..span.1).unwrap_or_default();
        taker.take(&mut self.engine, frames)
    }

    fn save_memory(&mut self, thrift: u32, at_once: bool) {
        self.engine.interner.thrift = thrift.min(16);
        self.engine.must_sweep |= at_once;
    }

    fn index_in_advance(&mut self, rows: usize, for_views: bool) {
        self.engine.prepare_in_advance(LargeRelations::new(rows, for_views));
    }

    /// Return each index that is built, for tests: its relation, its columns, and whether it is
    /// sorted.
    fn built_indexes(&self) -> Vec<(&str, &[u16], bool)> {
        let relations = self.engine.plan.relations.iter().zip(&self.engine.relations);
        let built = relations.filter(|(spec, _)| !spec.ephemeral).flat_map(|(spec, relation)| {
            let indexes = (0..spec.indexes.len()).filter_map(|slot| relation.index(slot));
            indexes.map(|index| (&spec.name[..], &index.columns[..], index.is_sorted()))
        });
        built.collect()
    }

    fn unbuilt_indexes(&self) -> usize {
        unbuilt_indexes(&self.engine.plan, &self.engine.relations)
    }

    fn visited(&self) -> Vec<(String, usize)> {
        let visited = self.engine.visited().filter(|&(_, rows)| rows > 0);
        visited.map(|(rule, rows)| (rule.to_owned(), rows)).collect()
    }

    fn seconds(&self) -> Vec<(String, f64)> {
        let taken = self.engine.seconds().filter(|&(_, seconds)| seconds > 0.0);
        taken.map(|(rule, seconds)| (rule.to_owned(), seconds)).collect()
    }

    fn keep_to_itself(&mut self) {
        self.engine.keep_to_itself();
    }

    fn keep_only(&mut self, collections: std::collections::HashSet<String>) -> PyResult<()> {
        let kept = collections.iter().map(|name| self.relation(name));
        self.engine.keep_only(&kept.collect::<PyResult<Vec<_>>>()?);
        Ok(())
    }

    fn hide(&mut self, outputs: &Bound<'_, PyAny>) -> PyResult<()> {
        let names = self.engine.plan.outputs.iter().map(|output| &output.name);
        self.engine.hidden = names.map(|name| outputs.contains(name)).collect::<PyResult<_>>()?;
        Ok(())
    }

    fn contents<'py>(slf: Bound<'py, Node>, collection: &str) -> PyResult<Rows<'py>> {
        let (py, place) = (slf.py(), Node::completed(&slf, collection)?);
        let node = slf.try_borrow()?;
        let relation = node.engine.rows(place);
        let mut rows = Vec::with_capacity(relation.live());
        for id in node.sorted(relation, relation.ids().collect()) {
            rows.push(row_to_python(py, &node.engine.interner, relation.row(id))?);
        }
        PyList::new(py, rows)
    }

    /// Begin a selection, and return it with the part of `work` that is left. Return `None` if
    /// copying the rows would cost more than `work`.
    fn select(
        slf: Bound<'_, Node>,
        collection: &str,
        tests: Vec<(usize, [bool; 3], Bound<'_, PyAny>)>,
        limit: Option<usize>,
        mut work: isize,
        time_limit: f64,
    ) -> PyResult<Option<(Selected, isize)>> {
        let place = Node::completed(&slf, collection)?;
        let engine = &mut slf.borrow_mut().engine;
        let mut known = Vec::new();
        for (column, holds, value) in tests {
            let value = from_python(&mut engine.interner, &value).map_err(PyValueError::new_err)?;
            known.push(Test { column, holds, value });
        }
        let spec = &engine.plan.relations[place];
        let is_table = spec.kind == Kind::Table && !spec.ephemeral;
        let selection = match is_table && known.is_empty() && limit.is_none() {
            true => Selection::whole(&mut engine.relations[place], &mut work),
            false => Selection::new(engine.rows(place), known, limit, &mut work),
        };
        Ok(selection.map(|selection| {
            engine.selections.retain(|words| words.strong_count() > 0);
            engine.selections.push(Arc::downgrade(&selection.words));
            let time_limit = Duration::try_from_secs_f64(time_limit).unwrap_or_default();
            let node = slf.clone().unbind();
            (Selected { selection, relation: place, time_limit, taken_parts: 0, node }, work)
        }))
    }

    /// Return a number that stays the same for as long as a table or view does not change.
    fn version(slf: Bound<'_, Node>, collection: &str) -> PyResult<u64> {
        let place = Node::completed(&slf, collection)?;
        Ok(slf.try_borrow_mut()?.engine.relations[place].named_version())
    }

    /// Return the number of rows of a collection.
    fn count(slf: Bound<'_, Node>, collection: &str) -> PyResult<usize> {
        let place = Node::completed(&slf, collection)?;
        Ok(slf.try_borrow()?.engine.rows(place).live())
    }

    /// Return the names of the rules that have derived something since this node was made.
    fn fired(&self) -> Vec<&str> {
        self.engine.fired().collect()
    }

    fn fingerprint<'py>(&self, py: Python<'py>) -> Bound<'py, PyBytes> {
        PyBytes::new(py, &self.engine.fingerprint())
    }

    fn snapshot(slf: Bound<'_, Node>) -> State {
        let snapshot = slf.borrow_mut().engine.snapshot();
        State { snapshot, node: slf.unbind() }
    }

    fn restore(slf: Bound<'_, Node>, snapshot: &Bound<'_, State>) -> PyResult<()> {
        let state = snapshot.get();
        if state.node.is(&slf) {
            slf.borrow_mut().engine.restore(&state.snapshot);
            return Ok(());
        }
        let from = state.node.bind(slf.py()).borrow();
        let mut node = slf.borrow_mut();
        if from.engine.plan.relations.len() != node.engine.plan.relations.len() {
            return Err(PyValueError::new_err("a snapshot of another program"));
        }
        node.engine.adopt(&state.snapshot, &from.engine.interner);
        Ok(())
    }

    /// Load the rows of durable tables. `convert(table, rows)` gives rows the form of
    /// their columns.
    fn load(&mut self, tables: &Bound<'_, PyDict>, convert: &Bound<'_, PyAny>) -> PyResult<()> {
        if self.engine.number > 0 {
            return Err(PyRuntimeError::new_err("load comes before the first tick"));
        }
        let plan = Arc::clone(&self.engine.plan);
        for (name, rows) in tables {
            let name: String = name.extract()?;
            let table = plan.tables.iter().find(|table| table.name == name);
            let place = table.ok_or_else(|| PyKeyError::new_err(name.clone()))?.relation;
            let types = &plan.relations[place].types;
            let mut pages = rows.cast::<Pages>().ok().map(Bound::borrow_mut);
            let mut others = if pages.is_none() { Some(rows.try_iter()?) } else { None };
            let converted = |interner: &mut Interner, row: Bound<'_, PyAny>| {
                words_of(interner, &convert.call1((&name, (row.unbind(),)))?, types.len())
            };
            // Reserve two values for each row: in most tables, a row has a unique key and one
            // unique value.
            self.engine.interner.reserve(pages.as_ref().map_or(0, |pages| 2 * pages.rows));
            let mut words = Vec::new();
            loop {
                words.clear();
                let interner = &mut self.engine.interner;
                if let Some(pages) = &mut pages {
                    pages.words(tables.py(), interner, types, &mut words, converted)?;
                }
                for row in others.iter_mut().flatten().take(LANES) {
                    let (row, start) = (row?, words.len());
                    if !quick_row(interner, &row, types, &mut words) {
                        words.truncate(start);
                        words.extend(converted(interner, row)?);
                    }
                }
                if words.is_empty() {
                    break;
                }
                if !self.engine.relations[place].insert_all(&words, 0, TABLE).is_empty() {
                    return Err(PyValueError::new_err(format!("two rows of {name} have one key")));
                }
            }
            self.engine.finish_loading(place, &[]);
        }
        self.engine.loaded = true;
        Ok(())
    }

    /// Load rows that another node holds. The arguments after `other` are the fields of
    /// `OldEngineRows`.
    #[allow(clippy::too_many_arguments)]
    fn take_over(
        &mut self,
        table: &str,
        mut other: PyRefMut<'_, Node>,
        collection: &str,
        places: Vec<Option<usize>>,
        constants: Any<'_>,
        revealing: Option<(String, Any<'_>, Any<'_>)>,
        hiding: Option<(Any<'_>, usize, Option<Any<'_>>, usize)>,
    ) -> PyResult<()> {
        let place = self.relation(table)?;
        let source = (!collection.is_empty()).then(|| other.relation(collection)).transpose()?;
        let revealing = match revealing {
            None => None,
            Some((hidden, name, defaults)) => Some(CellsToRestore {
                relation: other.relation(&hidden)?,
                name: other.word(&name)?,
                defaults: other.words(&defaults)?,
            }),
        };
        let held = OldEngineRows { source, revealing, places, constants: other.words(&constants)? };
        let fits = match hiding {
            None => self.engine.take_over(place, &other.engine, &held),
            Some((name, key, defaults, block)) => {
                let defaults = defaults.map(|row| other.words(&row)).transpose()?;
                let how = HiddenRowLayout { name: other.word(&name)?, key, defaults, block };
                self.engine.take_hidden(place, &other.engine, &held, &how)
            }
        };
        match fits {
            true => Ok(()),
            false => Err(PyValueError::new_err(format!("two rows of {table} have one key"))),
        }
    }

    /// Return the number of the last tick.
    #[getter]
    fn number(&self) -> i64 {
        self.engine.number
    }

    /// Return the number of interned values, for tests.
    #[getter]
    fn interned(&self) -> usize {
        self.engine.interner.len()
    }

    /// Return the size of all values that were ever interned, in small values, for tests.
    #[getter]
    fn created(&self) -> usize {
        self.engine.interner.created()
    }
}
