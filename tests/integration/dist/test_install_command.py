"""The advice for each kind of environment. test_installers.py follows it with real installers."""

import subprocess
import venv

import pytest
from logd_wire import installing

PIP = "'{python}' -m pip install 'a[b]' c"
BUILD = "docker build -f cluster/Dockerfile -t logd:local --build-arg"
PIPX = {"pipx_metadata.json": "{}", "pip.py": ""}
CASES = {
    "with-pip": ({"pip.py": ""}, PIP),
    "without-pip": ({}, "'{python}' -m ensurepip && " + PIP),
    "uv": ({"pyvenv.cfg": "uv = 0.9\n"}, "uv pip install --python '{python}' 'a[b]' c"),
    "venvs/app": (PIPX, "pipx inject app 'a[b]' c"),
    "pipx-run": (PIPX, PIP),
    "image": ({"logd-image-packages": "\n"}, f"{BUILD} 'PACKAGES=a[b] c' ."),
    "extended-image": ({"logd-image-packages": "d\n"}, f"{BUILD} 'PACKAGES=d a[b] c' ."),
}


@pytest.mark.parametrize("kind", CASES)
def test_the_command_fits_the_environment(kind, tmp_path):
    files, expected = CASES[kind]
    folder = tmp_path / "my tools" / kind
    venv.create(folder, symlinks=True)
    for name, text in files.items():
        with (folder / name).open("a") as file:
            file.write(text)
    python = folder / "bin/python"
    program = (
        "import runpy, sys; print(runpy.run_path(sys.argv[1])['install_command']('a[b]', 'c'))"
    )
    command = [python, "-Ec", program, installing.__file__]
    printed = subprocess.check_output(command, cwd=folder, text=True)
    assert printed.strip() == expected.format(python=python)
