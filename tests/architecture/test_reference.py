"""Every public name, option, command and error is in the reference, with a description.

The generators read the source text. These tests ask the imported objects instead, so that they also
see what a generator has missed.
"""

import inspect
import pkgutil
import re
from functools import cache
from importlib import import_module

import logd_client
import pytest
import typer
from logd_wire.errors import ErrorCode

from logd.cli.exits import ExitCode
from logd.cli.main import app
from tools.reference import __main__ as reference
from tools.reference import markdown, python

RUN = "run 'make reference'"


@cache
def sections(pattern):
    """The text under each heading of the pages, by the heading without `class` and backticks."""
    text = "".join(page.read_text() for page in sorted(reference.FOLDER.glob(pattern)))
    parts = re.split(r"(?m)^#{2,} (?:class )?`?(.+?)`?$", text)
    return dict(zip(parts[1::2], parts[2::2], strict=True))


def public_objects():
    """Heading and object of each exported name. An object is under the first name that it has."""
    found = {}
    for module in map(import_module, python.MODULES):
        for name in getattr(module, "__all__", ()):
            heading = f"{module.__name__}.{name}".removeprefix("logd_client.")
            found.setdefault(id(value := getattr(module, name)), (heading, value))
    return [(heading, value) for heading, value in found.values() if not inspect.ismodule(value)]


def is_error(value):
    return value is ErrorCode or (inspect.isclass(value) and issubclass(value, Exception))


def members_of(cls):
    ours = [base for base in cls.__mro__ if base.__module__.startswith(("logd.", "logd_client"))]
    return {name: getattr(cls, name) for base in ours for name in vars(base) if name[0] != "_"}


def keywords_of(function):
    parameters = inspect.signature(function).parameters.values()
    return {p.name for p in parameters if p.kind is not p.VAR_KEYWORD} - {"self"}


def text_of(cls, heading):
    """The sections of a class and its methods, and those of its public base classes."""
    names = [heading, *(name for name, value in public_objects() if value in cls.__mro__)]
    starts = tuple(f"{name}." for name in names)
    found = sections("python-*.md").items()
    return "".join(text for name, text in found if f"{name}.".startswith(starts))


def test_the_generated_pages_are_up_to_date():
    assert list(reference.stale(reference.FOLDER)) == [], RUN


def test_every_module_that_exports_names_is_in_the_reference():
    exported = {id(value) for _, value in public_objects()}
    for _, name, _ in pkgutil.walk_packages(logd_client.__path__, "logd_client."):
        if "._" not in name and not name.startswith("logd_client.django."):
            module = import_module(name)
            names = getattr(module, "__all__", ())
            assert [each for each in names if id(getattr(module, each)) not in exported] == [], name


def test_every_public_name_and_member_is_on_a_page():
    missing = []
    for heading, value in public_objects():
        if is_error(value):
            continue
        if heading not in sections("python-*.md"):
            missing.append(heading)
        elif inspect.isclass(value):
            words = set(re.findall(r"\w+", text_of(value, heading)))
            missing += [f"{heading}.{name}" for name in members_of(value) if name not in words]
    assert missing == [], RUN


def test_every_public_class_and_function_has_a_docstring():
    described = []
    for heading, value in public_objects():
        members = members_of(value) if inspect.isclass(value) else {}
        described += [(heading, value), *((f"{heading}.{n}", m) for n, m in members.items())]
    has_code = (inspect.isclass, inspect.isfunction, lambda value: isinstance(value, property))
    described = [(name, v) for name, v in described if any(test(v) for test in has_code)]
    assert [name for name, value in described if not value.__doc__] == []


@pytest.mark.parametrize("name", ["Producer", "Consumer", "Admin"])
def test_every_option_of_a_client_is_described(name):
    description = sections("python-*.md")[name].partition("```")[0]
    options = keywords_of(getattr(logd_client, name).__init__)
    assert [option for option in sorted(options) if f"`{option}`" not in description] == []


def test_every_option_in_a_group_is_described():
    groups = {n: text for n, text in sections("python-*.md").items() if n.endswith("Options")}
    assert {"JobOptions", "QueueOptions", "SecurityOptions"} <= groups.keys()
    assert [row for text in groups.values() for row in re.findall(r"(?m)^.*\|  \|$", text)] == []


def commands(command, path):
    yield path, command
    for name, child in getattr(command, "commands", {}).items():
        yield from commands(child, f"{path} {name}")


def test_every_command_and_flag_is_on_a_page():
    page = sections("commands.md")
    missing = []
    for path, command in commands(typer.main.get_command(app), "logd"):
        if command.hidden:
            assert f"`{path}`" in page[path.rpartition(" ")[0]]
            continue
        text = page["Global options"] + ("" if path == "logd" else page[path])
        shown = set(re.findall(r"-[\w-]+", " ".join(re.findall(r"(?m)^\| `(.*?)` \|", text))))
        flags = (flag for each in command.params for flag in (*each.opts, *each.secondary_opts))
        missing += [f"{path} {flag}" for flag in flags if flag[0] == "-" and flag not in shown]
    assert missing == [], RUN


def test_every_error_is_on_a_page_with_its_meaning():
    page = sections("errors.md")
    classes = {value.__name__ for _, value in public_objects() if is_error(value)}
    assert classes - page.keys() == {"ErrorCode"}, RUN
    for code in ErrorCode:
        assert re.search(rf"(?m)^\| {code.value} \| `{code.name}`.*\. \|$", page["Error codes"])
    for code in ExitCode:
        assert re.search(rf"(?m)^\| {code.value} \| .*\. \|$", page["Exit codes"])


def test_no_page_names_a_private_module_or_has_a_heading_twice():
    for page in reference.FOLDER.glob("python*.md"):
        text = page.read_text()
        assert re.findall(r"logd[\w.]*\._[a-z]\w*", text) == []
        anchors = [markdown.anchor(heading) for heading in re.findall(r"(?m)^#+ (.*)", text)]
        assert [each for each in anchors if anchors.count(each) > 1] == []


def test_a_docstring_stays_text():
    assert markdown.prose("* a <b> 2*3 `<c>*`") == "* a &lt;b> 2\\*3 `<c>*`"
    assert markdown.table(("A", "B"), [("x | y\nz", "")]) == "| A |\n| --- |\n| x \\| y z |"
