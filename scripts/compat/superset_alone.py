"""Makes the Superset engine specs that scripts/services/superset.sh installs importable.

The rest of Superset, which the specs import, is replaced with stubs.
"""
import enum
import importlib.abc
import importlib.machinery
import pathlib
import sys
import types
from typing import Any, NamedTuple

REAL = {"superset.constants", "superset.db_engine_specs.base", "superset.db_engine_specs.postgres", "superset.db_engine_specs.pinot"}
FILES = pathlib.Path(__file__).parents[2] / ".tools/superset"
ABSENT = {"apispec", "deprecation", "flask", "flask_appbuilder", "flask_babel", "marshmallow", "pandas", "requests"}


class Nothing(type):
    """The metaclass of stubs, which can be called, indexed, subclassed and used as decorators."""

    def __getattr__(cls, name):
        if name.startswith("__"):
            raise AttributeError(name)
        return Anything

    def __call__(cls, *args, **_):
        return args[0] if len(args) == 1 and callable(args[0]) else Anything

    def __getitem__(cls, _):
        return cls

    def __iter__(cls):
        return iter(())

    def __or__(cls, _):
        return cls

    __ror__ = __or__


class Anything(metaclass=Nothing):
    pass


class Absent(types.ModuleType):
    def __getattr__(self, name):
        if name.startswith("__") and name != "__":
            raise AttributeError(name)
        if name == "deprecated":
            return lambda **_: lambda f: f
        return Nothing(name, (Anything,), {})


class Finder(importlib.abc.MetaPathFinder, importlib.abc.Loader):
    def find_spec(self, name, path, target=None):
        top = name.partition(".")[0]
        if top in ABSENT or top == "superset" and name not in REAL:
            return importlib.machinery.ModuleSpec(name, self, is_package=True)
        return None

    def create_module(self, spec):
        module = Absent(spec.name)
        module.__path__ = [str(FILES / spec.name.replace(".", "/"))]
        return module

    def exec_module(self, module):
        pass


class ColumnSpec(NamedTuple):
    sqla_type: Any
    generic_type: Any
    is_dttm: bool
    python_date_format: Any = None


sys.meta_path.insert(0, Finder())
import superset.utils.core as core  # noqa: E402

core.GenericDataType = enum.IntEnum("GenericDataType", "NUMERIC STRING TEMPORAL BOOLEAN")
core.ColumnSpec = ColumnSpec
