"""A mypy plugin that reports Python code which uses a member that the compiled build hides from Python.

Such code raises AttributeError in that build alone. It takes mypy to know the class of `x` in `x.size`.
In a compiled module, only what is reached from a parameter is checked.
"""

from __future__ import annotations

import sys
from functools import cache, partial
from pathlib import Path

from mypy.nodes import CallExpr, FuncDef, MemberExpr, NameExpr, TypeInfo
from mypy.plugin import AttributeContext, MethodContext, Plugin

sys.path.append(str(Path(__file__).parents[2]))  # mypy loads a plugin as a single file.
from tests.lint.outlines import Outline, read_outline


def _cython_files(module: Path) -> list[Path]:
    return [path for suffix in (".pyx", ".pxd") if (path := module.with_suffix(suffix)).exists()]


@cache
def _declarations(module: Path) -> dict[str, Outline]:
    """Returns what the .pxd file of a module declares, and what only its .pyx file does."""
    found: dict[str, Outline] = {}
    for path in _cython_files(module):
        for name, each in read_outline(path).members.items():
            each.members = found.get(name, each).members | each.members
            found[name] = each
    return found


class VisibilityPlugin(Plugin):
    def report_config_data(self, ctx):
        """Makes mypy check a module, and those that import it, again after a change of its declarations."""
        return [path.read_text() for path in _cython_files(Path(ctx.path)) if ctx.id.startswith("starling.")]

    def get_attribute_hook(self, fullname: str):
        return self._hook(fullname)

    def get_method_hook(self, fullname: str):
        return self._hook(fullname)

    def _hook(self, fullname: str):
        owner, _, name = fullname.rpartition(".")
        found = self.lookup_fully_qualified(owner) if owner.startswith("starling.") else None
        for each in found.node.mro if found and isinstance(found.node, TypeInfo) else ():
            if not each.module_name.startswith("starling."):
                continue
            declared = _declarations(Path(*each.module_name.split("."))).get(each.name)
            if declared and (member := declared.members.get(name)):
                if member.visibility == "public":
                    return None
                return partial(_check, f"{each.name}.{name}", member.visibility)
        return None


def _check(name: str, visibility: str, ctx: AttributeContext | MethodContext):
    is_attribute = isinstance(ctx, AttributeContext)
    if (visibility == "private" or (is_attribute and ctx.is_lvalue)) and _is_python_access(ctx):
        problem = "exists only in C" if visibility == "private" else "is readonly"
        ctx.api.fail(f"{name} {problem} in the compiled build, and this is a Python access", ctx.context)
    return ctx.default_attr_type if is_attribute else ctx.default_return_type


def _is_python_access(ctx: AttributeContext | MethodContext) -> bool:
    """Whether Cython cannot know the object's class. It is trusted to know that of a local variable."""
    path = Path(ctx.api.path)
    if path.with_suffix(".pyx").exists():  # The compiled build does not run this file.
        return False
    if not path.with_suffix(".pxd").exists():
        return True
    root = ctx.context.callee if isinstance(ctx.context, CallExpr) else ctx.context
    while isinstance(root, MemberExpr):
        root = root.expr
    function = ctx.api.scope.top_level_function()
    if not (isinstance(root, NameExpr) and isinstance(function, FuncDef) and root.name in function.arg_names):
        return False
    declared = _declarations(path)
    if function.info:
        owner = declared.get(function.info.name)
        if root.name == "self":
            return owner is None
        declared = owner.members if owner else {}
    return function.name not in declared or root.name not in declared[function.name].typed


def plugin(_version: str) -> type[Plugin]:
    return VisibilityPlugin
