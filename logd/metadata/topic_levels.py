"""The cluster levels that stored settings need."""

from __future__ import annotations

from typing import Final

from logd.metadata.records import Overrides
from logd.model.group_config import GROUP_SETTINGS
from logd.model.levels import BASE_LEVEL
from logd.model.topic_config import ALL_TOPIC_SETTINGS

_SETTING_LEVELS: Final = {
    setting.name: setting.level for setting in (*ALL_TOPIC_SETTINGS, *GROUP_SETTINGS.values())
}


def level_of_settings(overrides: Overrides) -> int:
    """The lowest level at which every node reads these stored names and values."""
    return max((_SETTING_LEVELS.get(name, BASE_LEVEL) for name, _ in overrides), default=BASE_LEVEL)
