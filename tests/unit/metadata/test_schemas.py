"""The decisions of the schema registry, and their replay."""

from __future__ import annotations

from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from logd.metadata import ClusterImage, image_records, replay, schemas
from logd.metadata.replay import InconsistentLogError
from logd.metadata.schema_image import IMPORTS_DEPTH_MAX
from logd.metadata.schema_records import SchemaAdded, SchemaVersionAdded, SchemaVersionsDeleted
from logd.metadata.schemas import ALL_VERSIONS, ConfigureSubject, DeleteSchemas, RegisterSchema
from logd.model.schemas import GLOBAL, NUMBER_MAX, SchemaError
from logd.runtime.quorum.image_codec import decode_image, encode_image
from tests.support.schema_values import stored
from tests.support.topologies import Declarer


class Registry(Declarer):
    """Its methods return the id or the versions, or raise the refusal."""

    @property
    def image(self):
        return self.machine.image.schemas

    def checked(self, subject, schema, schema_id=0, number=0):
        image = self.image
        compared = tuple(each.schema_id for each in image.compared(subject))
        used = tuple(image.referenced(each, deleted=True).schema_id for each in schema.references)
        level = image.level(subject)
        return RegisterSchema(subject, schema, level, compared, used, schema_id, number)

    def decided(self, command):
        reply = self.run(command)
        if reply.refusal:
            raise SchemaError(reply.refusal, reply.message)
        return reply

    def add(self, subject, text, *references, schema_id=0, number=0):
        command = self.checked(subject, stored(text, *references), schema_id, number)
        return self.decided(command).schema_id

    def delete(self, subject, number=ALL_VERSIONS, *, permanent=False):
        return self.decided(DeleteSchemas(subject, number, permanent, self.new_id())).numbers

    def purge(self, subject, number=ALL_VERSIONS):
        self.delete(subject, number)
        self.delete(subject, number, permanent=True)

    def level(self, subject, value):
        self.decided(ConfigureSubject(subject, False, value, False, self.new_id()))

    def mode(self, subject, value, *, force=True):
        self.decided(ConfigureSubject(subject, True, value, force, self.new_id()))

    def versions(self, subject):
        return [(each.number, each.schema_id) for each in self.image.newest_first(subject)][::-1]

    def restart(self):
        self.machine.reset(decode_image(encode_image(self.machine.image)))


@pytest.fixture
def registry():
    return Registry()


def code(call, *arguments, **options):
    with pytest.raises(SchemaError) as caught:
        call(*arguments, **options)
    return caught.value.registry_code


def test_equal_schemas_share_an_id_and_add_no_version(registry):
    assert [registry.add(*each) for each in ("sa", "sb", "sa", "tb", "tc")] == [1, 2, 1, 2, 3]
    assert registry.versions("s") == [(1, 1), (2, 2)]
    assert registry.versions("t") == [(1, 2), (2, 3)]


@pytest.mark.parametrize(
    "meanwhile",
    [
        lambda it: it.add("s", "c"),
        lambda it: it.delete("s", 1),
        lambda it: it.level(GLOBAL, "FULL"),
        lambda it: (it.purge("r"), it.add("r", "other")),
    ],
    ids=["version", "delete", "level", "reference"],
)
def test_a_registration_holds_only_against_what_was_checked(registry, meanwhile):
    registry.add("s", "a")
    registry.add("r", "used")
    command = registry.checked("s", stored("b", ("r", 1)))
    meanwhile(registry)
    before = registry.image
    assert registry.run(command).stale
    assert registry.image is before


def test_other_subjects_and_level_none_outdate_no_check(registry):
    registry.level("free", "NONE")
    commands = [registry.checked(name, stored(text)) for name, text in ("sa", "tb")]
    commands += [registry.checked("free", stored(text)) for text in "cd"]
    assert [registry.run(each).schema_id for each in commands] == [1, 2, 3, 4]


def test_a_soft_delete_comes_first_and_keeps_the_id(registry):
    for text in "abc":
        registry.add("s", text)
    registry.level("s", "FULL")
    assert (code(registry.delete, "t"), code(registry.delete, "s", 4)) == (40401, 40402)
    assert code(registry.delete, "s", permanent=True) == 40405
    assert code(registry.delete, "s", 3, permanent=True) == 40407
    assert registry.delete("s", 3) == (3,)
    assert code(registry.delete, "s", 3) == 40406
    assert (registry.add("s", "c"), registry.versions("s")[-1]) == (3, (4, 3))
    assert registry.delete("s") == (1, 2, 4)
    assert code(registry.delete, "s") == 40404
    assert (list(registry.image.schemas), registry.image.own_level("s")) == ([1, 2, 3], None)
    assert registry.delete("s", permanent=True) == (1, 2, 3, 4)
    assert not registry.image.schemas


def test_a_delete_that_is_sent_again_spares_later_versions(registry):
    registry.add("s", "a")
    registry.delete("s")
    again = registry.last
    registry.add("s", "b")
    assert not registry.run(again).refusal
    assert registry.versions("s") == [(2, 2)]


def test_the_id_of_a_deleted_schema_gets_no_other_meaning(registry):
    registry.add("s", "a")
    registry.purge("s")
    registry.restart()
    assert registry.add("s", "b") == 2
    registry.mode(GLOBAL, "IMPORT")
    assert code(registry.add, "t", "c", schema_id=1) == 42205
    assert registry.add("t", "a", schema_id=1) == 1


def test_a_referenced_version_stays_while_its_user_is_served(registry):
    registry.add("base", "a")
    registry.add("user", "b", ("base", 1))
    assert code(registry.delete, "base") == code(registry.delete, "base", 1) == 42206
    registry.delete("user")
    registry.delete("base")
    assert code(registry.add, "other", "c", ("base", 1)) == 42201
    assert code(registry.delete, "base", permanent=True) == 42206
    assert registry.image.resolved(2).imports == (("base", stored("a")),)
    registry.delete("user", permanent=True)
    assert registry.delete("base", permanent=True) == (1,)


def test_imports_come_once_in_order_and_have_a_greatest_depth(registry):
    registry.add("0", "0")
    for depth in range(1, IMPORTS_DEPTH_MAX + 1):
        last = registry.add(str(depth), "x", (str(depth - 1), 1), ("0", 1))
    names = [name for name, _ in registry.image.resolved(last).imports]
    assert names == [str(depth) for depth in range(IMPORTS_DEPTH_MAX)]
    with pytest.raises(SchemaError, match="more than 32 levels"):
        registry.image.imports(stored("x", (str(IMPORTS_DEPTH_MAX), 1)).references)


def test_an_import_keeps_ids_and_versions(registry):
    registry.add("own", "x")
    assert code(registry.add, "s", "a", schema_id=7) == 42205
    assert code(registry.mode, GLOBAL, "IMPORT", force=False) == 42205
    registry.mode("s", "IMPORT", force=False)
    assert code(registry.add, "s", "a") == 42205
    for _ in range(2):
        registry.add("s", "a", schema_id=70, number=5)
        registry.add("s", "b", schema_id=7, number=2)
        registry.add("s", "a", schema_id=71, number=6)
        registry.add("s", "c", schema_id=8)
    assert registry.versions("s") == [(2, 7), (5, 70), (6, 71), (7, 8)]
    assert code(registry.add, "s", "d", schema_id=1) == 42205
    assert code(registry.add, "s", "d", schema_id=9, number=5) == 42205
    assert (registry.add("t", "a"), registry.add("t", "new")) == (70, 72)
    registry.add("s", "last", schema_id=NUMBER_MAX, number=NUMBER_MAX)
    assert code(registry.add, "t", "more") == code(registry.add, "s", "e", schema_id=9) == 42205


def test_read_only_refuses_changes_and_answers_what_is_there(registry):
    registry.add("s", "a")
    registry.mode(GLOBAL, "READONLY")
    assert registry.add("s", "a") == 1
    assert code(registry.add, "s", "b") == code(registry.delete, "s") == 42205
    assert code(registry.level, "s", "NONE") == 42205
    registry.mode("s", "READWRITE")
    assert registry.add("s", "b") == 2


@pytest.mark.parametrize(
    ("count", "place", "size", "words"),
    [
        (schemas.SUBJECTS_MAX, lambda n: (f"s{n}", 1), 1, "has 20000 subjects"),
        (schemas.VERSIONS_MAX, lambda n: ("s", n), 1, "has 10000 versions"),
        (127, lambda n: ("s", n), 256 * 1024, r"is full: it holds \d+ of 33554432 bytes"),
    ],
    ids=["subjects", "versions", "bytes"],
)
def test_a_permanent_delete_makes_room(registry, count, place, size, words):
    records = []
    for number in range(1, count + 1):
        records.append(SchemaAdded(number, stored(str(number).ljust(size))))
        records.append(SchemaVersionAdded(*place(number), number))
    registry.machine.replay(*records)
    with pytest.raises(SchemaError, match=words):
        registry.add("s", "x" * size)
    assert registry.add("billing.invoice", "y" * size) == count + 1, "another prefix has room"
    registry.purge("billing.invoice")
    registry.purge(*place(1))
    assert registry.add("s", "x" * size) == count + 2


def test_names_and_sizes_are_bounded(registry):
    assert {code(registry.add, name, "a") for name in ("", "a\nb", "s" * 513, "\ud800")} == {42208}
    assert code(registry.add, "s", "a" * (schemas.STORED_BYTES_MAX + 1)) == 42201


def test_other_changes_leave_the_registry_alone(registry):
    registry.add("s", "a")
    before = registry.image
    registry.exchange("x")
    assert registry.image is before


@pytest.mark.parametrize(
    "record",
    [
        SchemaAdded(1, stored("b")),
        SchemaVersionAdded("s", 1, 1),
        SchemaVersionAdded("s", 2, 2),
        SchemaVersionsDeleted("s", (2,), False),
    ],
)
def test_replay_refuses_what_contradicts_the_log(registry, record):
    registry.add("s", "a")
    with pytest.raises(InconsistentLogError):
        registry.machine.replay(record)


def test_a_snapshot_holds_10_000_schemas(registry):
    registry.add("s1", "1")
    records = []
    for number in range(2, 10_001):
        records += (
            SchemaAdded(number, stored(str(number))),
            SchemaVersionAdded(f"s{number}", 1, number),
        )
    registry.machine.replay(*records)
    before = registry.image
    registry.restart()
    assert registry.image == before
    assert registry.add("s1", "new") == 10_001


SUBJECTS, TEXTS, SMALL = st.sampled_from("stu"), st.sampled_from("abcd"), st.integers(0, 3)
REFERENCES = st.lists(st.tuples(SUBJECTS, st.integers(1, 2)), max_size=1)
WHOSE = SUBJECTS | st.just(GLOBAL)
STEPS = st.one_of(
    st.tuples(st.just("add"), SUBJECTS, TEXTS, REFERENCES),
    st.tuples(st.just("import"), SUBJECTS, TEXTS, st.integers(1, 6), SMALL),
    st.tuples(st.sampled_from(["delete", "purge"]), SUBJECTS, SMALL),
    st.tuples(st.just("level"), WHOSE, st.sampled_from(["", "NONE", "FULL_TRANSITIVE"])),
    st.tuples(st.just("mode"), WHOSE, st.sampled_from(["", "READWRITE", "READONLY"])),
    st.just(("restart",)),
)


def take(registry, step):
    match step:
        case ("add", subject, text, references):
            registry.add(subject, text, *references)
        case ("import", subject, text, schema_id, number):
            registry.mode(subject, "IMPORT")
            try:
                registry.add(subject, text, schema_id=schema_id, number=number)
            finally:
                registry.mode(subject, "")
        case (name, *arguments):
            getattr(registry, name)(*arguments)


@given(st.lists(STEPS, min_size=10, max_size=40))
def test_in_any_history_an_id_has_one_schema_and_a_snapshot_is_equal(steps):
    registry, meanings = Registry(), {}
    for step in steps:
        with suppress(SchemaError):
            take(registry, step)
        image = registry.image
        for schema_id, schema in image.schemas.items():
            assert meanings.setdefault(schema_id, schema) == schema
            assert all(image.find(each.subject, each.version) for each in schema.references)
        held = {each.schema_id for versions in image.subjects.values() for each in versions}
        assert held == image.schemas.keys() == meanings.keys() - image.retired.keys()
        assert replay(ClusterImage(), image_records(registry.machine.image)).schemas == image
