"""Pickled queries name the module of each fold, so that name must not depend on the file that defines the fold."""

import pickle

from flocktime.stream.folds import ColumnFold

#: Released pickles contain these modules instead of ``flocktime.stream.folds``.
RELEASED = {
    "_Distinct": "flocktime.stream.folds._holistic",
    "_Quantile": "flocktime.stream.folds._holistic",
    "_TextDistinct": "flocktime.stream.folds._holistic",
}
#: No query contains an instance of these classes.
NOT_PICKLED = {"TextFold", "_Added", "_Holistic"}


def descendants(kind):
    return [each for child in kind.__subclasses__() for each in (child, *descendants(child))]


def test_each_built_in_fold_has_a_fixed_module():
    """A new fold joins the loop at the end of ``folds/__init__.py``."""
    folds = [kind for kind in descendants(ColumnFold) if kind.__module__.startswith("flocktime.")]
    modules = {kind.__name__: kind.__module__ for kind in folds if kind.__name__ not in NOT_PICKLED}
    assert modules == dict.fromkeys(modules, "flocktime.stream.folds") | RELEASED
    assert pickle.loads(pickle.dumps(folds)) == folds
