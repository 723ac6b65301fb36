"""The pages of the schema registry. They change nothing.

pages       `/schemas`, a subject, a version, an id, and two versions compared
difference  the layout of a schema's text, and the lines in which two texts differ
"""

from __future__ import annotations

from logd.console.schemas import pages
from logd.console.web import get

ROUTES = [
    get("/schemas", pages.subjects_page),
    get("/schemas/ids/{id}", pages.id_page),
    get("/schemas/subjects/{subject}", pages.subject_page),
    get("/schemas/subjects/{subject}/versions/{version}", pages.version_page),
    get("/schemas/subjects/{subject}/difference", pages.difference_page),
]
