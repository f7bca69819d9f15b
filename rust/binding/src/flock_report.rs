//! Reports of members as dictionaries of plain numbers and strings.

use flocktime_flock::correction::State;
use flocktime_flock::{Counters, PeerReport, RefusedSender, Report};
use flocktime_os::flock::{MemberReport, NameReport, Status};
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyList};

use crate::convert::set_fields;

/// Nanoseconds as microseconds.
pub(crate) fn us(ns: Option<f64>) -> Option<f64> {
    ns.map(|ns| ns / 1e3)
}

fn report_dict<'py>(py: Python<'py>, report: &Report) -> PyResult<Bound<'py, PyDict>> {
    let values = PyDict::new(py);
    values.set_item("state", report.state.name())?;
    set_fields!(values, report, [joined, node, origin, round, voters, quorum]);
    set_fields!(values, report, [raw_ns, time_ns, offset_ns, error_ns, os_offset_ns, gate_ns]);
    set_fields!(values, report, [rate, rate_settled, slew, utc_slew, suspects_itself, shared_origins]);
    values.set_item("utc", report.utc.map(|utc| (utc.ns, utc.error_ns)))?;
    let peers: Vec<_> = report.peers.iter().map(|peer| peer_dict(py, peer)).collect::<PyResult<_>>()?;
    values.set_item("peers", PyList::new(py, peers)?)?;
    values.set_item("counters", counters_dict(py, &report.counters)?)?;
    let refused: Vec<_> =
        report.refused.iter().map(|sender| refused_dict(py, sender, report.round)).collect::<PyResult<_>>()?;
    values.set_item("refused", refused)?;
    Ok(values)
}

fn refused_dict<'py>(py: Python<'py>, sender: &RefusedSender, round: u64) -> PyResult<Bound<'py, PyDict>> {
    let values = PyDict::new(py);
    values.set_item("address", sender.address.to_string())?;
    values.set_item("reason", sender.refusal.counter())?;
    values.set_item("packets", sender.count)?;
    values.set_item("silent_rounds", round - sender.round)?;
    Ok(values)
}

fn peer_dict<'py>(py: Python<'py>, peer: &PeerReport) -> PyResult<Bound<'py, PyDict>> {
    let values = PyDict::new(py);
    values.set_item("name", peer.route.to_string())?;
    values.set_item("state", peer.state.map(State::name))?;
    values.set_item("verdict", peer.verdict.name())?;
    values.set_item("offset_us", us(peer.offset_ns))?;
    values.set_item("os_offset_us", us(peer.os_offset_ns))?;
    values.set_item("error_us", us(peer.error_ns))?;
    values.set_item("delay_us", us(peer.delay_ns))?;
    values.set_item("rate_ppm", peer.rate.map(|rate| rate * 1e6))?;
    set_fields!(values, peer, [node, origin, voted, silent_rounds, oscillator_jumps]);
    Ok(values)
}

fn counters_dict<'py>(py: Python<'py>, counters: &Counters) -> PyResult<Bound<'py, PyDict>> {
    let values = PyDict::new(py);
    for (name, count) in counters.named() {
        values.set_item(name, count)?;
    }
    Ok(values)
}

pub(crate) fn member_report_dict<'py>(py: Python<'py>, report: &MemberReport) -> PyResult<Bound<'py, PyDict>> {
    let values = PyDict::new(py);
    values.set_item(
        "status",
        match report.status {
            Status::Running => "running",
            Status::Stopped => "stopped",
            Status::Failed { .. } => "failed",
            Status::Detached => "detached",
        },
    )?;
    let flock = report.flock.as_ref().map(|flock| report_dict(py, flock)).transpose()?;
    values.set_item("flock", flock)?;
    values.set_item("io", io_dict(py, report)?)?;
    values.set_item("replaced_by", report.io.replaced_by)?;
    let names: Vec<_> = report.names.iter().map(|name| name_dict(py, name)).collect::<PyResult<_>>()?;
    values.set_item("names", PyList::new(py, names)?)?;
    Ok(values)
}

fn io_dict<'py>(py: Python<'py>, report: &MemberReport) -> PyResult<Bound<'py, PyDict>> {
    let values = PyDict::new(py);
    for (name, count) in report.io.counters() {
        values.set_item(name, count)?;
    }
    values.set_item("listening", report.io.listening)?;
    values.set_item("kernel_clock_refused", report.io.kernel_clock_refused)?;
    let failure = if let Status::Failed { reason } = &report.status { Some(reason.as_str()) } else { None };
    values.set_item("failure", failure)?;
    values.set_item("last_error", report.io.last_error.as_deref())?;
    Ok(values)
}

fn name_dict<'py>(py: Python<'py>, name: &NameReport) -> PyResult<Bound<'py, PyDict>> {
    let values = PyDict::new(py);
    set_fields!(values, name, [name, error, resolved]);
    let addresses: Vec<String> = name.addresses.iter().map(ToString::to_string).collect();
    values.set_item("addresses", addresses)?;
    Ok(values)
}
