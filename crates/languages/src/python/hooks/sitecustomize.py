"""Installs the hook of unittest, and then runs the module of this name that it hides."""

import os
import sys
from importlib.machinery import PathFinder

if "SEEDFAST_SUITE" in os.environ and os.environ.get("SEEDFAST_RUNNER") != "pytest":
    import unittest

    def run_suite(suite: unittest.BaseTestSuite, *arguments: object) -> object:
        unittest.BaseTestSuite.__call__ = call_suite  # type: ignore[method-assign]
        import seedfast_suite

        return seedfast_suite.run_unittest(suite, *arguments)

    call_suite = unittest.BaseTestSuite.__call__
    unittest.BaseTestSuite.__call__ = run_suite  # type: ignore[method-assign, assignment]

hidden = PathFinder.find_spec(__name__, [path for path in sys.path if path != os.path.dirname(__file__)])
if hidden and hidden.loader:
    from importlib.util import module_from_spec

    hidden.loader.exec_module(module_from_spec(hidden))
