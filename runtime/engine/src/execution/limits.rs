//! How much a tick may derive. The numbers and the messages are those of `bloomish.ir.limits`.

use pyo3::prelude::*;

pub struct Limits {
    /// Rounds of a recursion that computes new values.
    pub rounds: u32,
    /// Values that a tick derives.
    pub values: usize,
    /// Tuples and sets inside each other.
    pub depth: u8,
    pub too_many_rounds: String,
    pub too_many_rows: String,
}

impl Limits {
    pub fn read(py: Python<'_>) -> PyResult<Limits> {
        let limits = py.import("bloomish.ir.limits")?;
        let values = limits.call_method0("tick_values")?.extract()?;
        Ok(Limits {
            rounds: limits.getattr("ROUNDS")?.extract()?,
            values,
            depth: py.import("bloomish.lattices.values")?.getattr("DEPTH")?.extract()?,
            too_many_rounds: limits.call_method0("too_many_rounds")?.extract()?,
            too_many_rows: limits.call_method1("too_many_rows", (values,))?.extract()?,
        })
    }
}
