"""Reads the names and signatures in a .py, .pxd or .pyx file, without importing or compiling it."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from dataclasses import dataclass, field
from io import StringIO
from pathlib import Path

from Cython.Compiler import Errors, ExprNodes, Nodes, Parsing
from Cython.Compiler.Scanning import PyrexScanner, StringSourceDescriptor
from Cython.Compiler.TreeFragment import StringParseContext


@dataclass
class Outline:
    """A definition or a declaration."""

    kind: str
    """One of module, class, function, import, property and variable."""
    line: int
    members: dict[str, Outline] = field(default_factory=dict)
    signature: list[str] = field(default_factory=list)
    """A class's bases, or a function's parameters, such as `key`, `count=...` and `*rest`."""
    assigned: dict[str, int] = field(default_factory=dict)
    """The attributes of `self` that a class assigns, each with a line number."""
    origin: str = ""
    """The full name of what is imported."""
    is_cdef_class: bool = False
    has_body: bool = True
    visibility: str = "public"
    """What Python code may do with it: public, readonly, or private for what exists only in C."""
    typed: set[str] = field(default_factory=set)
    """The parameters of a C function that have a type other than `object`."""

    def settable(self) -> set[str]:
        """Returns the attributes that need no `__dict__`. An annotation in a .py file declares none."""
        kinds = ("property", "variable") if self.is_cdef_class else ("property",)
        return {name for name, each in self.members.items() if each.kind in kinds}


def read_outline(path: Path) -> Outline:
    """Raises SyntaxError or Cython's CompileError if the file cannot be parsed."""
    text = path.read_text(encoding="utf-8")
    if path.suffix == ".py":
        return Outline("module", 1, dict(_python_members(ast.parse(text, path))))
    Errors.init_thread()
    context = StringParseContext(path.stem)
    context.set_language_level(3)
    source = StringSourceDescriptor(str(path), text)
    scope = context.find_module(path.stem, need_pxd=False)
    scanner = PyrexScanner(StringIO(text), source, source_encoding="utf-8", scope=scope, context=context)
    tree = Parsing.p_module(scanner, path.suffix == ".pxd", path.stem)
    return Outline("module", 1, dict(_cython_members(tree)))


def _signature(
    positional: list[tuple[str, object]], rest: object, named: list[tuple[str, object]], keywords: object
) -> list[str]:
    """Formats parameters, which are given with their defaults. Callers cannot see the starred ones' names."""
    star = [("*rest", None)] if rest else [("*", None)] if named else []
    parameters = [*positional, *star, *named, *([("**keywords", None)] if keywords else [])]
    return [name if default is None else f"{name}=..." for name, default in parameters]


def _python_members(parent: ast.AST) -> Iterator[tuple[str, Outline]]:
    for node in ast.iter_child_nodes(parent):
        match node:
            case ast.ClassDef():
                bases = [ast.unparse(base) for base in node.bases]
                members, assigned = dict(_python_members(node)), dict(_python_assignments(node))
                yield node.name, Outline("class", node.lineno, members, bases, assigned)
            case ast.FunctionDef() | ast.AsyncFunctionDef():
                yield node.name, _python_function(node)
            case ast.ImportFrom():
                for alias in node.names:
                    origin = f"{node.module}.{alias.name}"
                    yield alias.asname or alias.name, Outline("import", node.lineno, origin=origin)
            case ast.Name(ctx=ast.Store()):
                yield node.id, Outline("variable", node.lineno)
            case ast.stmt() | ast.Tuple():
                yield from _python_members(node)


def _python_function(node: ast.FunctionDef | ast.AsyncFunctionDef) -> Outline:
    if any(ast.unparse(each).endswith(("property", ".setter")) for each in node.decorator_list):
        return Outline("property", node.lineno)
    args = node.args
    names = [each.arg for each in args.posonlyargs + args.args]
    positional = list(zip(names, [None] * (len(names) - len(args.defaults)) + args.defaults, strict=True))
    named = [(each.arg, default) for each, default in zip(args.kwonlyargs, args.kw_defaults, strict=True)]
    return Outline("function", node.lineno, signature=_signature(positional, args.vararg, named, args.kwarg))


def _python_assignments(parent: ast.AST) -> Iterator[tuple[str, int]]:
    for node in ast.iter_child_nodes(parent):
        match node:
            case ast.Attribute(ctx=ast.Store(), value=ast.Name(id="self")):
                yield node.attr, node.lineno
            case ast.ClassDef():
                pass
            case _:
                yield from _python_assignments(node)


def _children(node: Nodes.Node) -> Iterator[Nodes.Node]:
    for name in node.child_attrs:
        child = getattr(node, name, None)
        children = child if isinstance(child, list) else [child]
        yield from (each for each in children if isinstance(each, Nodes.Node))


def _cython_members(parent: Nodes.Node) -> Iterator[tuple[str, Outline]]:
    for node in _children(parent):
        line = node.pos[1]
        match node:
            case Nodes.CClassDefNode():
                yield node.as_name or node.class_name, _cython_class(node)
            case Nodes.PyClassDefNode():
                yield node.name, _cython_class(node)
            case Nodes.DefNode():
                yield node.name, _def_function(node)
            case Nodes.CFuncDefNode():
                yield _declared(node, node.declarator)
            case Nodes.CVarDefNode():
                yield from (_declared(node, each) for each in node.declarators)
            case Nodes.FromCImportStatNode():
                for _, name, alias in node.imported_names:
                    yield alias or name, Outline("import", line, origin=f"{node.module_name}.{name}")
            case Nodes.FromImportStatNode():
                for name, alias in node.items:
                    origin = f"{node.module.module_name.value}.{name}"
                    yield alias.name, Outline("import", line, origin=origin)
            case Nodes.CEnumDefItemNode():
                yield node.name, Outline("variable", line)
            case Nodes.AssignmentNode():
                yield from ((each.name, Outline("variable", line)) for each in _targets(node) if each.is_name)
            case Nodes.CDefExternNode() | Nodes.CStructOrUnionDefNode():
                pass
            case _:
                yield from _cython_members(node)


def _cython_class(node: Nodes.ClassDefNode) -> Outline:
    bases = [getattr(base, "name", "") for base in node.bases.args] if node.bases else []
    members, assigned = dict(_cython_members(node)), dict(_cython_assignments(node))
    is_cdef = isinstance(node, Nodes.CClassDefNode)
    return Outline("class", node.pos[1], members, bases, assigned, is_cdef_class=is_cdef)


def _def_function(node: Nodes.DefNode) -> Outline:
    for each in node.decorators or ():
        match each.decorator:
            case ExprNodes.NameNode(name="property") | ExprNodes.AttributeNode(attribute="setter"):
                return Outline("property", node.pos[1])
    positional = [_parameter(each) for each in node.args if not each.kw_only]
    named = [_parameter(each) for each in node.args if each.kw_only]
    signature = _signature(positional, node.star_arg, named, node.starstar_arg)
    return Outline("function", node.pos[1], signature=signature)


def _declared(node: Nodes.StatNode, declarator: Nodes.CDeclaratorNode) -> tuple[str, Outline]:
    """The declarator next to the name decides the kind, so a pointer to a function is a variable."""
    outer = None
    while not isinstance(declarator, Nodes.CNameDeclaratorNode):
        outer, declarator = declarator, declarator.base
    if not isinstance(outer, Nodes.CFuncDeclaratorNode):
        return declarator.name, Outline("variable", declarator.pos[1], visibility=node.visibility)
    named = (each for each in outer.args if getattr(each.base_type, "name", "") != "object")
    return declarator.name, Outline(
        "function",
        declarator.pos[1],
        signature=_signature([_parameter(each) for each in outer.args], None, [], None),
        has_body=isinstance(node, Nodes.CFuncDefNode),
        visibility="public" if node.overridable else "private",
        typed={each.declarator.declared_name() for each in named},
    )


def _parameter(node: Nodes.CArgDeclNode) -> tuple[str, object]:
    # The parser takes the name of an untyped parameter for a type.
    return node.declarator.declared_name() or node.base_type.name, node.default


def _targets(node: Nodes.Node) -> Iterator[ExprNodes.ExprNode]:
    """Yields what an assignment, a loop or a `with` statement assigns to."""
    pending = [getattr(node, "lhs", None), getattr(node, "target", None), *getattr(node, "lhs_list", ())]
    for target in pending:
        if isinstance(target, ExprNodes.SequenceNode):
            pending += target.args
        elif target is not None:
            yield target


def _cython_assignments(parent: Nodes.Node) -> Iterator[tuple[str, int]]:
    for node in _children(parent):
        if not isinstance(node, ExprNodes.ExprNode | Nodes.ClassDefNode):
            for target in _targets(node):
                if target.is_attribute and target.obj.is_name and target.obj.name == "self":
                    yield target.attribute, target.pos[1]
            yield from _cython_assignments(node)
