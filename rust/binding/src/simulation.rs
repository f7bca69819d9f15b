//! Exposes the flock simulator to Python. Scenarios and outcomes are passed as JSON.

use flocktime_simulator::{Scenario, run};
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;

/// Runs a JSON scenario with the GIL released, and returns the outcome as JSON. ``flocktime.simulation.simulate`` calls this.
#[pyfunction]
#[pyo3(signature = (scenario, seed, progress = None))]
pub(crate) fn simulate(py: Python<'_>, scenario: &str, seed: u64, progress: Option<Py<PyAny>>) -> PyResult<String> {
    let scenario = Scenario::from_json(scenario).map_err(PyValueError::new_err)?;
    let mut raised = None;
    let mut report = |share: f64| {
        let Some(callback) = &progress else { return true };
        let go_on = Python::attach(|py| callback.call1(py, (share,))?.is_truthy(py));
        go_on.map_err(|error| raised = Some(error)).unwrap_or(false)
    };
    let outcome = py.detach(|| run(&scenario, seed, &mut report).map(|outcome| serde_json::to_string(&outcome)));
    if let Some(error) = raised {
        return Err(error);
    }
    let text = outcome.map_err(PyValueError::new_err)?;
    text.map_err(|error| PyValueError::new_err(format!("the outcome cannot be written: {error}")))
}
