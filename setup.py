"""Maps the source folders into the `starling` package, and builds the compiled modules (see
starling/hot_path.py). Without a C compiler, the pure-Python build is used.

Nothing here follows the symbolic links in the source tree, because a zip archive or a Git checkout may lack
them. All other packaging settings are in pyproject.toml.
"""

from __future__ import annotations

import gc
import json
import os
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import Executor, ProcessPoolExecutor, ThreadPoolExecutor
from contextlib import chdir, suppress
from functools import partial
from importlib.machinery import EXTENSION_SUFFIXES
from pathlib import Path
from shutil import copy, copy2, copytree, ignore_patterns, rmtree
from textwrap import shorten
from typing import Any

from setuptools import Extension, find_packages, setup
from setuptools.command.build_ext import build_ext
from setuptools.errors import BaseError, CCompilerError
from setuptools.modified import newer_group

ROOT = Path(__file__).absolute().parent
sys.path.insert(0, str(ROOT))

from starling.direct_calls import with_direct_calls  # noqa: E402
from starling.hot_path import (  # noqa: E402
    COMPILED,
    FOLDERS,
    IS_COMPILED,
    IS_SANITIZED,
    LIBRARY,
    MANIFEST,
    VARIABLE,
    digest,
    entry_point,
)


def modules_with(suffix: str) -> list[str]:
    """Returns the names of the modules that have a source file with this suffix."""
    paths = (path for folder in FOLDERS for path in (ROOT / folder).rglob(f"*{suffix}"))
    return sorted(".".join(("starling", *path.relative_to(ROOT).with_suffix("").parts)) for path in paths)


CYTHON = modules_with(".pyx")
"""Low-level modules written in Cython. The pure-Python build uses the .py file of the same name instead."""

PYTHON = [name for name in modules_with(".pxd") if name not in CYTHON]
"""Modules that Cython compiles from their .py file, with the C types that their .pxd file declares."""

RUNTIME = "starling._cython"
"""Cython generates this module from the support code that it would otherwise repeat in every module."""

C_FLAGS = [
    "-O2", "-fno-plt", "-ffunction-sections", "-g0", "-w", "-Wno-all", "-DCYTHON_CLINE_IN_TRACEBACK=0",
    # On ARM64, a fused multiply-add would round coordinates and distances differently from Redis and Python.
    "-ffp-contract=off",
    # Python 3.15 asks for frame pointers, which each of a request's many small functions would set up.
    "-fomit-frame-pointer", "-momit-leaf-frame-pointer",
]  # fmt: skip
"""The modules mostly call the Python runtime, and -fno-plt saves a jump in each such call. -w only hides
warnings; without -Wno-all, GCC still spends a tenth of its time on finding them.
"""

LIGHT_GCC_FLAGS = [
    "-O1",
    # These parts of -O2 are cheap, and keep error handling out of the way of the usual path.
    "-freorder-blocks-algorithm=stc", "-freorder-blocks-and-partition", "-freorder-functions", "-fpeephole2",
    "-foptimize-sibling-calls", "-falign-functions",
    # These passes are slow on functions with hundreds of error exits, and find little between opaque calls.
    "-fno-thread-jumps", "-fno-tree-dominator-opts", "-fno-tree-pta", "-fno-ipa-modref", "-fno-tree-dse",
    "-fno-dse", "-fno-tree-loop-optimize", "-fno-move-loop-invariants", "-fno-tree-bit-ccp", "-fno-tree-slsr",
    "-fno-tree-reassoc", "-fno-tree-sink", "-fno-if-conversion2", "-fno-forward-propagate",
    "-fno-ipa-reference", "-fno-tree-copy-prop", "-fno-tree-ch", "-fira-region=one",
    # Less code to optimize. The only arrays on the stack are Cython's own argument lists.
    "-DCYTHON_UNPACK_METHODS=0", "-fno-stack-protector",
    # GCC collects its own garbage less often.
    "--param=ggc-min-heapsize=262144",
]  # fmt: skip
"""For the code that Cython generates from Python, which is large and mostly calls other functions."""

PRELUDE = """\
#define PY_SSIZE_T_CLEAN
#include <Python.h>
__attribute__((cold)) static void __Pyx_AddTraceback(const char *, int, int, const char *);
"""
"""Precedes each module. Every error exit adds a traceback, so GCC moves those exits to pages of their own."""

GLOBAL_LOOKUP = "#define __Pyx_GetModuleGlobalName(var, name)  (var) = __Pyx__GetModuleGlobalName(name)\n"
CACHED_GLOBAL_LOOKUP = """\
typedef struct { uint64_t version; PyObject *value; } starling_Global;
__attribute__((weak, visibility("hidden"))) uint64_t starling_globals_version = 1;
__attribute__((weak, visibility("hidden"))) int starling_globals_watcher = -1;
static PyObject *__Pyx__GetModuleGlobalName(PyObject *name);

static int starling_globals_change(PyDict_WatchEvent event, PyObject *dict, PyObject *key, PyObject *value) {
    starling_globals_version++;
    return 0;
}

__attribute__((noinline, cold))
static PyObject *starling_find_global(starling_Global *cached, PyObject *globals, PyObject *name) {
    if (starling_globals_watcher < 0)
        starling_globals_watcher = PyDict_AddWatcher(starling_globals_change);
    if (starling_globals_watcher < 0 || PyDict_Watch(starling_globals_watcher, globals) < 0)
        return NULL;
    if ((cached->value = PyDict_GetItem(globals, name)))
        cached->version = starling_globals_version;
    return __Pyx__GetModuleGlobalName(name);
}

#define __Pyx_GetModuleGlobalName(var, name) do { \\
    static starling_Global cached; \\
    (var) = likely(cached.version == starling_globals_version) \\
        ? Py_NewRef(cached.value) : starling_find_global(&cached, __pyx_mstate_global->__pyx_d, name); \\
} while (0)
"""
"""Python no longer has the dict versions by which Cython cached global names, so each use would search the
module's dict. This keeps the last result at each place until a global of any compiled module changes.
"""

DECLARED_TYPES = ("arrays", "bloom", "cms", "cuckoo", "json", "tdigest", "timeseries", "topk")
FULLY_OPTIMIZED = (
    *CYTHON,
    *(f"starling.cluster.{layer}.{name}." for layer in ("commands", "store") for name in DECLARED_TYPES),
    "starling.cluster.durability.",
    "starling.cluster.engine.",
    "starling.cluster.node.",
    "starling.cluster.replication.",
    "starling.cluster.search.bitmaps",
    "starling.cluster.search.collecting.best",
    "starling.cluster.search.fields.numeric",
    "starling.cluster.search.ranking.scor",
    "starling.cluster.search.text.occurrences",
    "starling.cluster.search.text.patterns",
    "starling.cluster.server.aof_buffer",
    "starling.cluster.server.context",
    "starling.cluster.server.stored_writes",
    "starling.cluster.spec.command",
    "starling.cluster.store.keyspace",
    "starling.cluster.store.random_keys",
    "starling.cluster.store.scan",
    "starling.cluster.store.values.geohash",
    "starling.protocol.aof",
    "starling.protocol.psync",
    "starling.protocol.resp.",
)
"""The modules that every request passes through, or that spend their time in their own loops and arithmetic.
Each entry is a prefix of module names.
"""

LINK_FLAGS = ["-Wl,--sort-section=name"] if sys.platform == "linux" else []
"""Cython names C functions by kind. Sorting them keeps startup code, typed code and Python wrappers on
separate pages, of which a node then uses fewer.
"""

SANITIZERS = ["-fsanitize=address,undefined", "-fno-sanitize-recover=all"]
SANITIZED_C_FLAGS = [*SANITIZERS, "-O0", "-g1", "-fno-wrapv"]
"""Python's own -fwrapv would hide signed overflows. Instrumented code is slow to optimize."""

STACK_CHECKED = [
    name for name in CYTHON if not name.startswith(("starling.cluster.scripting", "starling.cluster.engine"))
]
"""The modules that are never on the stack while a script yields. greenlet copies the stack, which
AddressSanitizer would report if it held redzones.
"""

DIRECTIVES = {
    "annotation_typing": False,  # Annotated bytes may be a subclass, and an int may exceed 64 bits.
    "auto_pickle": False,
    "binding": False,
    "always_allow_keywords": False,
    "initializedcheck": False,
    "c_api_binop_methods": False,
}


class Compile(build_ext):
    """Builds the modules into one library in starling/compiled/, with a manifest of their sources."""

    def run(self) -> None:
        if os.environ.get(VARIABLE) == "interpreted":
            return
        self._folder = COMPILED if self.inplace else Path(self.build_lib) / "starling" / "compiled"
        self._folder.mkdir(parents=True, exist_ok=True)
        if IS_COMPILED and not self.inplace:
            for name in (LIBRARY, MANIFEST):
                copy(COMPILED / name, self._folder)
            return
        for outdated in self._folder.glob(f"*{EXTENSION_SUFFIXES[0]}*"):
            outdated.unlink()
        source_digest = digest(sources())
        self.inplace = False
        if IS_SANITIZED:
            self.build_temp = str(COMPILED / "objects")
        try:
            self._c_files = to_c()
            super().run()
        except (ImportError, BaseError, CCompilerError) as error:
            reason = shorten(str(error), 100, placeholder=" ...")
            print(f"Compilation failed; using the pure-Python build: {reason}", file=sys.stderr)
            self.extensions = []
            return
        made = {"modules": [*self._c_files], "sources": sources(), "digest": source_digest}
        (self._folder / MANIFEST).write_text(json.dumps(made, indent=1))

    def build_extension(self, ext: Extension) -> None:
        self._gcc_prelude = "" if IS_SANITIZED else self._precompile_prelude()
        with ThreadPoolExecutor(os.cpu_count()) as pool:
            merged = self._merge_request_path(pool) if self._gcc_prelude else {}
            others = [name for name in self._c_files if name not in merged]
            ext.extra_objects = [*{*merged.values()}, *in_parallel("Compiling", pool, self._compile, others)]
        ext.extra_link_args = SANITIZERS if IS_SANITIZED else LINK_FLAGS
        super().build_extension(ext)

    def _precompile_prelude(self) -> str:
        """Precompiles PRELUDE with LIGHT_GCC_FLAGS, and returns its path. Returns "" if the compiler rejects
        those flags, as Clang does.
        """
        header = Path(self.build_temp, "precompiled.h")
        header.parent.mkdir(parents=True, exist_ok=True)
        header.write_text(PRELUDE)
        includes = [f"-I{folder}" for folder in self.compiler.include_dirs]
        command = [*self.compiler.compiler_so, *includes, *C_FLAGS, *LIGHT_GCC_FLAGS, "-c", header]
        try:
            subprocess.run(command, check=True, capture_output=True)
        except OSError, subprocess.CalledProcessError:
            return ""
        return str(header)

    def _merge_request_path(self, pool: Executor) -> dict[str, str]:
        """Compiles the request path into one object file, and returns its path for each of those modules.
        Returns none if the toolchain lacks link-time optimization.
        """
        sources = with_direct_calls(self._c_files)
        made = str(Path(self.build_temp, "request_path.o"))
        try:
            objects = [*pool.map(self._compile, sources, sources.values())]
            if newer_group(objects, made):
                flags = [*C_FLAGS, "-r", "-nostdlib", "-flto=auto", "-flinker-output=nolto-rel"]
                subprocess.run([*self.compiler.compiler_so, *flags, *objects, "-o", made], check=True)
        except CCompilerError, subprocess.CalledProcessError:
            return {}
        return dict.fromkeys(sources, made)

    def _compile(self, name: str, merged_source: str = "") -> str:
        """Compiles a module unless its object file is up to date, and returns the path of that file."""
        source = merged_source or self._c_files[name]
        (made,) = self.compiler.object_filenames([source], output_dir=self.build_temp)
        if not newer_group([source, __file__], made):
            return str(made)
        flags = [*C_FLAGS, f"-DPyInit_{name.rpartition('.')[2]}=PyInit_{entry_point(name)}"]
        if IS_SANITIZED:
            flags += [*SANITIZED_C_FLAGS, f"--param=asan-stack={int(name in STACK_CHECKED)}"]
        elif self._gcc_prelude:
            flags += ["-include", self._gcc_prelude]
            if merged_source:
                flags += ["-flto", "--param=large-function-growth=1000"]
            elif not name.startswith(FULLY_OPTIMIZED):
                flags += LIGHT_GCC_FLAGS
        return str(self.compiler.compile([source], self.build_temp, extra_postargs=flags)[0])

    def get_ext_fullpath(self, _ext_name: str) -> str:
        return str(self._folder / LIBRARY)


def to_c() -> dict[str, str]:
    """Translates the modules that have changed, and returns the path of each module's C file."""
    from Cython.Build import cythonize

    translate = partial(
        cythonize,
        build_dir=str(ROOT / "build" / "cython"),
        language_level=3,
        compiler_directives=DIRECTIVES,
        shared_utility_qualified_name=RUNTIME,
        quiet=True,
        cache=bool(os.environ.get("CYTHON_CACHE_DIR")),
    )
    wanted = [
        Extension(name, [path_of(name, suffix)])
        for suffix, names in ((".py", PYTHON), (".pyx", CYTHON))
        for name in names
    ]
    wanted.append(Extension(RUNTIME, []))
    # With the default threshold, garbage collection takes a fifth of Cython's time.
    pool = ProcessPoolExecutor(initializer=gc.set_threshold, initargs=(500_000,))
    with chdir(staged_sources()), pool:
        found = in_parallel("Translating to C", pool, translate, wanted)
    for (each,) in found:
        path = Path(each.sources[0])
        if GLOBAL_LOOKUP in (text := path.read_text()):
            path.write_text(text.replace(GLOBAL_LOOKUP, CACHED_GLOBAL_LOOKUP))
    return {each.name: each.sources[0] for (each,) in found}


def in_parallel(step: str, pool: Executor, work: Callable[[Any], Any], modules: list[Any]) -> list[Any]:
    """Returns the result of `work` for each module, and shows the progress."""
    results = []
    for result in pool.map(work, modules):
        results.append(result)
        show_progress(step, len(results), len(modules))
    return results


def show_progress(step: str, done: int, total: int) -> None:
    """Updates one line on a terminal, and prints every tenth module to a log."""
    text = f"{step}: {done} of {total} modules"
    if not sys.stdout.isatty() and (done % 10 == 0 or done == total):
        print(text, flush=True)
    # pip hides a build's output, so this goes straight to the terminal, unless the job is in the background.
    with suppress(OSError), Path("/dev/tty").open("w") as terminal:
        if os.tcgetpgrp(terminal.fileno()) == os.getpgrp():
            print(f"\r{text} \x1b[K", end="\n" if done == total else "", file=terminal)


def path_of(name: str, suffix: str) -> str:
    """Returns the path of a module's source file, relative to the directory that holds the package."""
    return name.replace(".", "/") + suffix


def staged_sources() -> Path:
    """Copies the sources into the layout of the installed package, in which Cython resolves `cimport
    starling...`. Returns the directory that holds the copy.

    The copies keep their modification times, so Cython still translates only what has changed.
    """
    import Cython

    stage = ROOT / "build" / "sources"
    rmtree(stage, ignore_errors=True)
    # Cython's cache key has the path of each .pxd file. In .venv, that would differ between checkouts.
    includes = Path(Cython.__file__).with_name("Includes")
    for path in includes.rglob("*.pxd"):  # copytree() would also copy the mode of read-only folders.
        folder = stage / path.parent.relative_to(includes)
        folder.mkdir(parents=True, exist_ok=True)
        copy2(path, folder)
    for name in FOLDERS:
        copytree(ROOT / name, stage / "starling" / name, ignore=ignore_patterns("__pycache__", "course"))
    copy(ROOT / "starling" / "__init__.py", stage / "starling")
    return stage


def sources() -> list[str]:
    """Returns the source files of the compiled build, relative to the package."""
    paths = (
        path_of(name.removeprefix("starling."), suffix)
        for name in (*PYTHON, *CYTHON)
        for suffix in (".py", ".pxd", ".pyx")
    )
    return sorted(path for path in paths if (ROOT / path).exists())


def package_folders() -> dict[str, str]:
    """Returns the source folder of each package that is installed."""
    found = {"starling": "starling"}
    for folder in FOLDERS:
        for name in (folder, *(f"{folder}.{each}" for each in find_packages(ROOT / folder))):
            found[f"starling.{name}"] = name.replace(".", "/")
    if (ROOT / "docs" / "course").is_dir():
        found["starling.tools.dashboard.play.course"] = "docs/course"
    else:
        print("docs/course is missing, so `starling dashboard --play` will offer no scenes", file=sys.stderr)
    return found


# Cython's worker processes import this file on platforms where Python does not fork them.
if __name__ == "__main__":
    folders = package_folders()
    setup(
        packages=list(folders),
        package_dir=folders,
        # Compile supplies the library's object files.
        ext_modules=[Extension("starling.compiled.modules", [])],
        cmdclass={"build_ext": Compile},
    )
