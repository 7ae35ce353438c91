//! A plan that the engine has read. The nodes of a simulation share it.

use crate::maintenance::tick_agenda::Agenda;
use crate::plan::program::Plan;
use crate::plan::python_plan_reader::read_plan;
use crate::values::interner::Interner;
use pyo3::prelude::*;
use std::sync::Arc;

#[pyclass(frozen, module = "bloomish._engine")]
pub struct ReadPlan {
    pub plan: Arc<Plan>,
    pub agenda: Arc<Agenda>,
    /// The constants of the plan. Each node begins with a copy of this interner.
    pub constants: Interner,
}

#[pymethods]
impl ReadPlan {
    #[new]
    fn new(plan: &Bound<'_, PyAny>) -> PyResult<ReadPlan> {
        let mut constants = Interner::default();
        let plan = read_plan(plan, &mut constants)?;
        Ok(ReadPlan { agenda: Arc::new(Agenda::new(&plan)), plan: Arc::new(plan), constants })
    }
}
