"""The optional compiled half of `logd_wire`; everything else is in pyproject.toml.

Where it cannot be built (Windows, no compiler, no headers of Python), the package is complete
without it and its wheel is a pure one.
"""

from __future__ import annotations

import os
import sys
import tempfile
from pathlib import Path

from setuptools import Extension, setup
from setuptools.command.bdist_wheel import bdist_wheel
from setuptools.command.build_ext import build_ext


class BuildWithoutNoise(build_ext):
    """A failed build of an optional extension is one line, not a page of a compiler's words."""

    def run(self) -> None:
        # setuptools clears `inplace` while it builds.
        self._is_in_place = self.inplace or self.editable_mode
        super().run()

    def build_extension(self, ext: Extension) -> None:
        try:
            super().build_extension(ext)
        except Exception as error:
            print(f"{ext.name} is not compiled, and Python stands in: {error}", file=sys.stderr)
            # One that was built from older sources would be taken for the one of today.
            Path(self.get_ext_fullpath(ext.name)).unlink(missing_ok=True)
            if self._is_in_place:
                package, _, _ = ext.name.rpartition(".")
                folder = self.get_finalized_command("build_py").get_package_dir(package)
                Path(folder, Path(self.get_ext_filename(ext.name)).name).unlink(missing_ok=True)


class WheelOfWhatWasBuilt(bdist_wheel):
    """Tags the wheel as pure when there is nothing compiled in it."""

    def run(self) -> None:
        self.run_command("build_ext")
        built = self.get_finalized_command("build_ext")
        if not any(Path(output).exists() for output in built.get_outputs()):
            self.distribution.ext_modules = []
            self.root_is_pure = True
        super().run()


def build(native: str, others: dict[str, str] | None = None) -> None:
    """Run setuptools for the project in the working directory.

    `native` is the folder of the codec's C sources. `others` has further extensions with their
    folders. They may include the codec's headers.
    """
    shared = list(Path(native).glob("*.[ch]"))
    extensions = [
        Extension(
            name,
            sources=sorted(map(str, Path(folder).glob("*.c"))),
            depends=sorted({*map(str, [*shared, *Path(folder).glob("*.h")])}),
            include_dirs=[native],
            extra_compile_args=["-O3", "-fvisibility=hidden"],
            optional=True,
        )
        for name, folder in {"logd_wire._speed": native, **(others or {})}.items()
    ]
    with tempfile.TemporaryDirectory(prefix="logd-build-") as scratch:
        # setuptools writes beside the sources, which a read-only checkout does not allow.
        elsewhere = {"egg_info": {"egg_base": scratch}, "build": {"build_base": scratch}}
        setup(
            # The sources need POSIX and the extensions of GCC or Clang, which MSVC lacks.
            ext_modules=[] if sys.platform == "win32" else extensions,
            cmdclass={"build_ext": BuildWithoutNoise, "bdist_wheel": WheelOfWhatWasBuilt},
            options={} if os.access(".", os.W_OK) else elsewhere,
        )


if __name__ == "__main__":
    build("native")
