"""The changes between any two images are the same with and without their notes of edits."""

from dataclasses import replace
from itertools import product
from random import Random

from logd.metadata import DeleteTopic, topic_changes
from tests.unit.metadata.samples import create, machine_with_nodes, run


def test_near_far_later_and_unrelated_images():
    machine, dice, images = machine_with_nodes(1), Random(0), []
    for step in range(100):
        if step == 90:
            machine.reset(images[80])
        if machine.image.topics and dice.random() < 0.4:
            run(machine, DeleteTopic(dice.choice(list(machine.image.topic_ids))))
        else:
            create(machine, f"t{step}")
        images.append(machine.image)
    assert len(images[50].topics_touched_since(images[49])) == 1
    for before, after in product(images[::3], repeat=2):
        noted, compared = topic_changes(before, after), topic_changes(before, replace(after))
        assert noted.changed == compared.changed
        gone = before.topics.keys() - after.topics.keys()
        assert sorted(each.topic_id for each in noted.deleted) == sorted(gone)
