//! The engine: it runs the join plans that `bloomish.runtime.plan.planner` makes.
//!
//! The engine knows nothing of syntax or analysis. Read its files in this order:
//!
//! 1. `values`, `scalar` and `interner`: what a value is.
//! 2. `relation`, with `table` and `index`: where rows are kept.
//! 3. `plan`: a program as data. `read` receives it from Python, and `steps` prepares it.
//! 4. `batch`, `exec`, `atoms` and `expr`: how one join plan runs.
//! 5. `maintain` and `aggregate`: how a stratum follows the strata below it.
//! 6. `agenda`: which strata a tick has to visit.
//! 7. `tick` and `stage`: how a tick begins and ends. `engine` puts them together.
//! 8. `wire`, `snapshot` and `select`, and `node`, the Python class.
//!
//! `digest`, `allocator` and `limits` stand alone: they check stored rows, find memory, and say how
//! much a tick may derive.

mod agenda;
mod aggregate;
mod allocator;
mod atoms;
mod batch;
mod digest;
mod engine;
mod env;
mod exec;
mod expr;
mod index;
mod interner;
mod lattice;
mod limits;
mod maintain;
mod node;
mod plan;
mod python;
mod read;
mod relation;
mod scalar;
mod select;
mod snapshot;
mod sorted;
mod stage;
mod state;
mod steps;
mod table;
mod tick;
mod turns;
mod values;
mod wire;

#[global_allocator]
static ALLOCATOR: allocator::Allocator = allocator::Allocator;

use pyo3::prelude::*;

#[pymodule]
fn _engine(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_class::<node::Node>()?;
    module.add_class::<node::State>()?;
    module.add_function(wrap_pyfunction!(digest::digest, module)?)?;
    Ok(())
}
