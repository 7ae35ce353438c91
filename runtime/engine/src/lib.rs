//! The engine: it runs the join plans that `bloomish.runtime.evaluate.plan.planner` makes.
//!
//! The engine knows nothing of syntax or analysis. Its folders are layers. A file imports only
//! from the layers before its own, and no files import each other in a circle.
//! `tests/runtime/engine/test_layers.py` checks that.
//!
//! The engine also takes over the work that a running node does for each row, and in each ordinary
//! step. Without the engine, Python does the same work, and writes the same bytes:
//!
//! | work | here | in Python |
//! |---|---|---|
//! | take a step | `node/steps.rs` | `runtime/node/step/tick_loop.py` |
//! | decide what may leave before a sync | `node/core.rs` | `runtime/node/step/core.py` |
//! | encrypt | `node/tls.rs` | `ssl` |
//! | write a commit | `store/journal.rs` | `runtime/store/journal.py` |
//! | read a question, pack its answer | `node/request_decoding.rs`, `answers.rs` | `runtime/node/clients/pending_questions.py` |
//! | check the arguments of a call | `python/arguments.rs` | `runtime/client/service/call_encoding.py` |
//! | read and write frames | `values/wire.rs` | `runtime/evaluate/reference/frame_codec.py` |
//! | read the lines of a source | `python/source_lines.rs` | `runtime/input/record_parsing.py` |
//! | read the lines of a file for `load` | `python/table_lines.rs` | `runtime/input/row_reader.py` |
//! | find what is left of a full journal | `store/net_changes.rs` | `runtime/store/net_changes.py` |
//! | write rows for SQLite, and digests | `store/sql.rs`, `json.rs`, `digest.rs` | `runtime/store/sql_tables.py` |
//! | read a store | `store/pages.rs` | `sqlite3` |
//! | hide and restore cells at a rollback | `maintenance/state_transfer.rs` | `runtime/store/rollback_hiding.py` |
//!
//! Python also handles the unusual cases: a question that is repeated or does not fit its columns,
//! and a set or a Decimal that is written to SQLite.

mod allocator;

/// What a value is, and how it becomes bytes or a Python object.
mod values {
    pub mod interner;
    pub mod interner_translation;
    pub mod lattice;
    pub mod lattice_increase;
    pub mod layered_sets;
    pub mod long_value_references;
    pub mod operators;
    pub mod or_set;
    pub mod python_conversion;
    pub mod row_parts;
    pub mod scalar;
    pub mod scalar_text;
    pub mod types;
    pub mod wire;
    pub mod word;
}

/// A program as data.
mod plan {
    pub mod expr;
    pub mod program;
    pub mod python_plan_reader;
    pub mod steps;
}

/// Where rows are kept, and how they are found.
mod relations {
    pub mod batch_lanes;
    pub mod hash_table;
    pub mod index;
    pub mod prefetch;
    pub mod readers;
    pub mod relation;
    pub mod renumbering;
    pub mod row_selection;
    pub mod sorted_chunks;
    pub mod sorted_index;
    pub mod sorted_multiset;
}

/// How one join plan runs. Begin with `exec`.
mod execution {
    pub mod call_timing;
    pub mod error;
    pub mod eval;
    pub mod exec;
    pub mod gil;
    pub mod index_ranges;
    pub mod limits;
    pub mod log_packing;
    pub mod log_rounds;
    pub mod match_batch;
    pub mod relation_access;
    pub mod tick_environment;
    pub mod vectorized;
}

/// How a tick brings all relations up to date.
///
/// - A tick: `engine` holds a node's state, and `tick` is the course of one tick. `tick_agenda`
///   lists its work, `event_rule_skipping` skips rules, `tick_staging` ends it, and `state` has
///   what passes on. `standing_sends` queues the rows that leave, and repeats some of them
///   when `repetitions` says so.
/// - Views: `strata` applies the changes of lower relations. `stored_matches` and `match_updates`
///   keep the matches of a rule, and `cancelling_changes` drops changes that undo each other.
///   `batch_merging` merges the new lattice values of a key before they meet the stored one.
/// - Aggregates: `aggregate` groups matches. `group_summary`, `group_ranks` and `maintained_totals`
///   keep enough of a large group to update its result without reading it again.
/// - Before a run: `indexes` builds what a plan reads, and `plan_prefetch` loads the plan.
///   `large_relations` builds in advance what would take long.
/// - Complete states: `snapshot` saves and restores one, and `state_transfer` passes one to a new
///   engine.
mod maintenance {
    pub mod aggregate;
    pub mod batch_merging;
    pub mod cancelling_changes;
    pub mod engine;
    pub mod event_rule_skipping;
    pub mod group_ranks;
    pub mod group_summary;
    pub mod indexes;
    pub mod large_relations;
    pub mod maintained_totals;
    pub mod match_updates;
    pub mod plan_prefetch;
    pub mod repetitions;
    pub mod row_limits;
    pub mod snapshot;
    pub mod standing_sends;
    pub mod state;
    pub mod state_transfer;
    pub mod stored_matches;
    pub mod strata;
    pub mod tick;
    pub mod tick_agenda;
    pub mod tick_staging;
}

/// The work that `runtime/store` does for each row. The store also has Python code for all of it.
mod store {
    pub mod digest;
    pub mod journal;
    pub mod json;
    pub mod net_changes;
    pub mod pages;
    pub mod sql;
    pub mod sqlite_values;
    pub mod stored_rows;
    pub mod sync;
}

/// The ordinary steps of a running node. Begin with `steps`, which needs the epoll of Linux.
mod node {
    #[cfg(target_os = "linux")]
    pub mod answers;
    #[cfg(target_os = "linux")]
    pub mod clocks_and_polling;
    #[cfg(target_os = "linux")]
    pub mod connections;
    pub mod core;
    pub mod delivery;
    pub mod durable_frames;
    pub mod frames;
    #[cfg(target_os = "linux")]
    pub mod outbound;
    pub mod reply_encoding;
    pub mod request_decoding;
    #[cfg(target_os = "linux")]
    pub mod steps;
    pub mod tls;
    #[cfg(target_os = "linux")]
    pub mod traffic_counters;
    #[cfg(target_os = "linux")]
    pub mod watch_updates;
}

/// The evaluator as Python sees it.
mod python {
    pub mod arguments;
    pub mod delivery;
    pub mod fast_path;
    pub mod fast_path_calls;
    pub mod fast_path_questions;
    pub mod native_core;
    #[cfg(target_os = "linux")]
    pub mod native_loop;
    pub mod node;
    pub mod plan;
    pub mod questions;
    pub mod request_batches;
    pub mod source_lines;
    pub mod table_lines;
}

#[global_allocator]
static ALLOCATOR: allocator::Allocator = allocator::Allocator;

use pyo3::prelude::*;

#[pymodule]
fn _engine(module: &Bound<'_, PyModule>) -> PyResult<()> {
    #[cfg(target_os = "linux")]
    {
        module.add_class::<python::native_loop::NativeLoop>()?;
        module.add_class::<node::answers::Asked>()?;
    }
    module.add_class::<node::tls::TlsSession>()?;
    module.add_class::<node::tls::TlsSettings>()?;
    module.add_class::<python::delivery::Delivery>()?;
    module.add_class::<python::native_core::NativeCore>()?;
    module.add_class::<python::node::Node>()?;
    module.add_class::<python::node::State>()?;
    module.add_class::<python::plan::ReadPlan>()?;
    module.add_function(wrap_pyfunction!(python::questions::answered, module)?)?;
    module.add_class::<python::arguments::Forms>()?;
    module.add_class::<python::request_batches::Batches>()?;
    module.add_class::<python::source_lines::Lines>()?;
    module.add_class::<python::table_lines::TableLines>()?;
    module.add_class::<store::net_changes::Net>()?;
    module.add_class::<store::pages::Pages>()?;
    module.add_class::<store::sql::Translator>()?;
    module.add_function(wrap_pyfunction!(node::frames::crc32, module)?)?;
    module.add_function(wrap_pyfunction!(store::digest::digest, module)?)?;
    module.add_function(wrap_pyfunction!(store::digest::checksum, module)?)?;
    module.add_function(wrap_pyfunction!(store::json::to_json, module)?)?;
    module.add_function(wrap_pyfunction!(store::json::from_json, module)?)?;
    module.add_function(wrap_pyfunction!(store::sync::start_syncing, module)?)?;
    Ok(())
}
