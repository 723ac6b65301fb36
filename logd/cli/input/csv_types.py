"""The type of each column of a CSV file, decided by all of its cells.

A column becomes numbers, booleans or dates only if every cell is one beyond doubt. Where another
reading is possible, the error names the cell and the option that settles it.
"""

from __future__ import annotations

from collections import Counter
from decimal import Decimal
from enum import StrEnum, auto
from typing import Any, Final, NamedTuple

import polars as pl
from logd_wire.errors import InvalidRecordError

from logd.cli.exits import UsageProblem
from logd.cli.input.csv_rows import Block


class CsvOptions(NamedTuple):
    """What the user has said about a file."""

    text: tuple[str, ...] = ()
    missing: tuple[str, ...] = ()
    decimal: str | None = None
    date_format: str | None = None


class _Kind(StrEnum):
    """What a cell looks like. The first that fits counts."""

    INTEGER = auto()
    #: Digits that a number would change: 007, +4930123, or too many.
    CODE = auto()
    DATE = auto()
    #: 1.234 or 1,234
    EITHER = auto()
    POINT = auto()
    COMMA = auto()
    #: With a currency or a percent sign, or in another notation.
    AMOUNT = auto()
    FLAG = auto()
    TEXT = auto()


def _number(mark: str, group: str) -> str:
    whole = rf"(0|[1-9][0-9]*|[1-9][0-9]{{0,2}}([{group}][0-9]{{3}})+)"
    return rf"-?({whole}([{mark}][0-9]+)?|[{mark}][0-9]+)([eE][+-]?[0-9]+)?"


_UNIT: Final = r"\s?[%\p{Sc}]\s?"
_FIGURE: Final = r"[0-9][0-9.,]*"
_PATTERNS: Final = {
    _Kind.CODE: r"[+-]?[0-9]+",
    _Kind.DATE: r"([0-9]{1,2}[./-][0-9]{1,2}[./-][0-9]{4}|[0-9]{1,2}/[0-9]{1,2}/[0-9]{2}"
    r"|[0-9]{2}\.[0-9]{2}\.[0-9]{2}|[0-9]{4}/[0-9]{1,2}/[0-9]{1,2})([ T,]+[0-9:.]+( ?[AP]M)?)?",
    _Kind.EITHER: r"-?[1-9][0-9]{0,2}[.,][0-9]{3}",
    _Kind.POINT: _number(".", ","),
    _Kind.COMMA: _number(",", "."),
    _Kind.AMOUNT: rf"-?{_UNIT}-?{_FIGURE}|-?{_FIGURE}{_UNIT}|\u2212{_FIGURE}|\({_FIGURE}\)"
    rf"|{_FIGURE}-|\+[0-9]+[.,][0-9]+|-?[1-9][0-9]{{0,2}}([\s'\u2019][0-9]{{3}})+([.,][0-9]+)?",
    _Kind.FLAG: r"(?i)true|false|wahr|falsch",
}
_FRACTIONS: Final = frozenset({_Kind.EITHER, _Kind.POINT, _Kind.COMMA})
_NUMBERS: Final = _FRACTIONS | {_Kind.INTEGER}
#: Where dates have dots, the day comes first.
_DOTTED_DATES: Final = ("%d.%m.%Y", "%d.%m.%Y %H:%M:%S", "%d.%m.%Y %H:%M")
_DOTTED: Final = r"^[0-9]+\.[0-9]+\.[0-9]{4}"
_SIGNS: Final = {".": r"\.", ",": ",", ":": ":", "large": "[eE]|.{24}"}
#: A float keeps so many digits for certain.
_EXACT_DIGITS: Final = 15


def _tests(cell: pl.Expr, date_format: str | None) -> list[tuple[_Kind, pl.Expr]]:
    is_integer = cell.cast(pl.Int64, strict=False).cast(pl.String).eq_missing(cell)
    tests = [(_Kind.INTEGER, is_integer | (cell == "-0"))]
    if date_format is not None:
        tests.insert(0, (_Kind.DATE, _times(cell, date_format).is_not_null()))
    tests += [(kind, cell.str.contains(f"^(?:{it})$")) for kind, it in _PATTERNS.items()]
    return [*tests, (_Kind.TEXT, cell.is_not_null())]


def _times(cell: pl.Expr, date_format: str | None) -> pl.Expr:
    """Null where the cell does not fit."""
    if date_format is None:
        dotted = pl.when(cell.str.contains(_DOTTED)).then(cell)
        return pl.coalesce(_times(dotted, each) for each in _DOTTED_DATES)
    times = cell.str.to_datetime(date_format, time_unit="us", strict=False)
    # %Y would take the 24 of 1/2/24 for a year.
    return pl.when(times.dt.year() >= 100).then(times)


def _check_format(date_format: str | None) -> None:
    try:
        pl.select(_times(pl.lit("?"), date_format))
    except pl.exceptions.PolarsError as error:
        why = str(error).partition("\n")[0]
        raise UsageProblem(f"--date-format {date_format!r}: {why}") from None


def _digits(cell: pl.Expr, mark: str) -> pl.Expr:
    if mark == ".":
        return cell.str.replace_all(",", "", literal=True)
    return cell.str.replace_all(".", "", literal=True).str.replace(",", ".", literal=True)


class _Column:
    """What the cells of one column have been so far."""

    def __init__(self, name: str) -> None:
        self.name = name
        #: Different cells, counted within each block.
        self.counts: Counter[_Kind] = Counter()
        #: The first row and cell of each kind.
        self.firsts: dict[_Kind, tuple[int, str]] = {}
        #: Which of `_SIGNS` its numbers or dates have.
        self.signs: set[str] = set()
        #: The first date that does not fit the format, or number that a float would change.
        self.odd: tuple[int, str] | None = None

    def note(self, kind: _Kind, facts: dict[str, Any]) -> None:
        self.counts[kind] += facts["count"]
        self.firsts.setdefault(kind, (facts["first"]["row"], facts["first"]["cell"]))
        self.signs.update(filter(facts.get, _SIGNS))
        if self.odd is None and (odd := facts.get("odd")):
            self.odd = odd["row"], odd["cell"]

    def doubt(self, place: tuple[int, str], what: str, remedy: str) -> InvalidRecordError:
        return InvalidRecordError(
            f"row {place[0]}: {place[1][:40]!r} in the column {self.name!r} {what}",
            hint=f"{remedy}; --text {self.name!r} sends the column as it is written",
        )

    def first_of(self, kinds: set[_Kind] | frozenset[_Kind]) -> tuple[int, str]:
        return min(place for kind, place in self.firsts.items() if kind in kinds)


class CsvTypes:
    """`examine` every block, and then `decide`."""

    def __init__(self, options: CsvOptions, names: list[str], separator: str) -> None:
        self._options, self._separator = options, separator
        _check_format(options.date_format)
        self._tests = _tests(pl.col("cell"), options.date_format)
        self._columns = {name: _Column(name) for name in names}

    def _cell(self, name: str) -> pl.Expr:
        # `pl.col` would take a name such as ^a$ or * for a pattern.
        cell = pl.nth(list(self._columns).index(name))
        is_missing = cell.str.strip_chars().is_in(["", *self._options.missing])
        return pl.when(~is_missing).then(cell)

    def examine(self, block: Block) -> None:
        cells, numbers = [], pl.Series("row", block.numbers)
        for at, series in enumerate(block.frame):
            if series.name not in self._options.text:
                firsts = series.alias("cell").arg_unique()
                found = pl.DataFrame([numbers, series.alias("cell")])[firsts]
                cells.append(found.with_columns(column=at))
        if not cells:
            return
        cell, columns = pl.col("cell"), list(self._columns.values())
        left = pl.concat(cells).with_columns(cell.str.strip_chars())
        left = left.filter(~cell.is_in(["", *self._options.missing]))
        for kind, test in self._tests:
            fits = left.select(test).to_series()
            if fits.any():
                for at, facts in self._facts(kind, left.filter(fits)).items():
                    columns[at].note(kind, facts)
                left = left.filter(~fits)

    def _facts(self, kind: _Kind, cells: pl.DataFrame) -> dict[int, dict[str, Any]]:
        """What the cells of one kind show about each column."""
        cell, place = pl.col("cell"), pl.struct("row", "cell")
        facts = {"count": pl.len(), "first": place.first()}
        odd: pl.Series | None = None
        if kind is _Kind.DATE:
            odd = cells.select(_times(cell, self._options.date_format).is_null()).to_series()
        elif kind in _NUMBERS:
            odd = _are_inexact(cells["cell"], kind)
        if odd is not None:
            cells, facts["odd"] = cells.with_columns(odd=odd), place.filter("odd").first()
        if kind in _FRACTIONS or kind is _Kind.DATE:
            facts |= {sign: cell.str.contains(it).any() for sign, it in _SIGNS.items()}
        found = cells.group_by("column").agg(**facts)
        return {each["column"]: each for each in found.iter_rows(named=True)}

    def decide(self) -> dict[str, pl.Expr]:
        """What turns a block into typed columns. Raises InvalidRecordError."""
        given, columns = self._options.date_format, self._columns.values()
        if given is not None and not any(_Kind.DATE in each.counts for each in columns):
            raise UsageProblem(f"--date-format {given!r} fits no cell of the input")
        return {name: self._typed(column).alias(name) for name, column in self._columns.items()}

    def _typed(self, column: _Column) -> pl.Expr:
        counts, text = column.counts, self._cell(column.name)
        cell, kinds = text.str.strip_chars(), set(column.counts)
        if kinds == {_Kind.FLAG}:
            return cell.str.to_lowercase().is_in(["true", "wahr"])
        if kinds == {_Kind.DATE}:
            return self._dates(column, cell)
        if kinds == {_Kind.INTEGER}:
            return cell.cast(pl.Int64)
        if kinds and kinds <= _NUMBERS:
            return self._numbers(column, cell)
        if _Kind.AMOUNT in kinds and kinds <= _NUMBERS | {_Kind.AMOUNT}:
            place = column.firsts[_Kind.AMOUNT]
            raise column.doubt(place, "is no plain number", "save the cells without a format")
        for wanted, what in ((_NUMBERS, "numbers"), ({_Kind.DATE}, "dates")):
            fitting = sum(counts[kind] for kind in wanted)
            if fitting and 2 * fitting >= counts.total() and _Kind.CODE not in kinds:
                place = column.first_of(kinds - wanted)
                remedy = f"correct it, or pass --missing {place[1][:40]!r} if it means no value"
                raise column.doubt(place, f"stands among {what}", remedy)
        return text

    def _dates(self, column: _Column, cell: pl.Expr) -> pl.Expr:
        given = self._options.date_format
        if column.odd is not None:
            what = "is a date of an unknown format" if given is None else f"does not fit {given!r}"
            remedy = "pass its --date-format, such as '%d/%m/%Y' or '%m/%d/%y %H:%M'"
            raise column.doubt(column.odd, what, remedy)
        times = _times(cell, given)
        return times if ":" in column.signs or "%H" in (given or "") else times.dt.date()

    def _numbers(self, column: _Column, cell: pl.Expr) -> pl.Expr:
        mark = self._options.decimal or self._mark_of(column)
        if (other := _Kind.COMMA if mark == "." else _Kind.POINT) in column.counts:
            what = f"is no number with the decimal mark {mark!r}"
            raise column.doubt(column.firsts[other], what, "write all numbers in one notation")
        if column.odd is not None:
            raise column.doubt(column.odd, "has more digits than a float", "round it")
        is_whole = column.signs.isdisjoint((mark, "large"))
        return _digits(cell, mark).cast(pl.Int64 if is_whole else pl.Float64)

    def _mark_of(self, column: _Column) -> str:
        """The column's own cells show it, or else those of the other columns."""
        if self._separator == "," and "," not in column.signs and _Kind.COMMA not in column.counts:
            return "."
        # Between commas, "1,2" may as well be a list.
        if self._separator != ",":
            numeric = [each for each in self._columns.values() if set(each.counts) <= _NUMBERS]
            for columns in ([column], numeric):
                kinds = {kind for each in columns for kind in each.counts}
                if len(marks := kinds & {_Kind.POINT, _Kind.COMMA}) == 1:
                    return "." if _Kind.POINT in marks else ","
        places = [place for kind, place in column.firsts.items() if kind in _FRACTIONS]
        place = min(places, key=lambda each: ("," not in each[1], each))
        remedy = "name the decimal mark with --decimal '.' or --decimal ','"
        raise column.doubt(place, "can be read in several ways", remedy)


def _are_inexact(cells: pl.Series, kind: _Kind) -> pl.Series | None:
    """Which numbers would have another value as a float; None if all are too short for that."""
    is_long = (cells.str.len_bytes() > _EXACT_DIGITS) | cells.str.contains("[eE][+-]?[0-9]{3}")
    if not is_long.any():
        return None
    digits = _digits(pl.col("cell"), "," if kind is _Kind.COMMA else ".")
    both = cells.to_frame().select(digits, again=digits.cast(pl.Float64).cast(pl.String))
    rows = (is_long & (both["cell"] != both["again"])).arg_true()
    inexact = [not _is_kept(given, again) for given, again in both[rows].iter_rows()]
    return pl.repeat(False, len(cells), eager=True).scatter(rows, inexact) if inexact else None


def _is_kept(given: str, shortest: str) -> bool:
    """Whether a number survives as the float that is written as `shortest`."""
    number = Decimal(given)
    if number == Decimal(shortest):
        return True
    # %.17g and NumPy print more digits of a float than it needs. An integer needs all of its own.
    places = len(number.as_tuple().digits) - 1
    return not given.lstrip("-").isdigit() and number == Decimal(f"{float(shortest):.{places}e}")
