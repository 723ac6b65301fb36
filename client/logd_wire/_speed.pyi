"""The compiled codec, in the words of the pure one."""

from logd_wire._pure_chain import pass_visible as pass_visible
from logd_wire._pure_chain import verify_chain as verify_chain
from logd_wire._pure_decode import decode_batch as decode_batch
from logd_wire._pure_decode import decode_records as decode_records
from logd_wire._pure_decode import decode_rows as decode_rows
from logd_wire._pure_decode import decode_span as decode_span
from logd_wire._pure_decode import iter_keys as iter_keys
from logd_wire._pure_decode import iter_records as iter_records
from logd_wire._pure_encode import BatchBuilder as BatchBuilder
from logd_wire._pure_encode import encode_batch as encode_batch
from logd_wire._pure_filter import filter_batch as filter_batch
from logd_wire._pure_handling import Walk as Walk
from logd_wire._pure_handling import send_noter as send_noter
from logd_wire._pure_intake import Budget as Budget
from logd_wire._pure_intake import Intake as Intake
from logd_wire._pure_intake import RecordFields as RecordFields
from logd_wire._pure_keymap import KeyMap as KeyMap
from logd_wire._pure_outlet import Lease as Lease
from logd_wire._pure_outlet import Outlet as Outlet
from logd_wire._pure_outlet import Place as Place
from logd_wire._pure_outlet import convert_row as convert_row
from logd_wire._pure_outlet import fields_as_members as fields_as_members
from logd_wire._pure_outlet import shortcut as shortcut
from logd_wire._pure_receipts import Receipt as Receipt
from logd_wire._pure_receipts import call_back as call_back
from logd_wire._pure_receipts import locate as locate
from logd_wire.flat import pack_flat as pack_flat
from logd_wire.flat import unpack_flat as unpack_flat
from logd_wire.partitioner import murmur2 as murmur2
from logd_wire.partitioner import partition_for_key as partition_for_key
from logd_wire.produced import produced_header as produced_header
from logd_wire.producer_table import ProducerTable as ProducerTable
from logd_wire.pure_wide import remove_wide as remove_wide
from logd_wire.runs import copied_run as copied_run
from logd_wire.runs import stamp_run as stamp_run
from logd_wire.sockets import receive as receive
from logd_wire.sockets import receive_into as receive_into
from logd_wire.sockets import send as send
from logd_wire.uptime import uptime_ms as uptime_ms

def write_slot() -> object: ...
def fill_slot(slot: object, writes: list[tuple[int, bytes, int]], commits: bool, /) -> None: ...
def serve_slot(slot: object, wakes: int, reports: int, /) -> None: ...
def empty_slot(slot: object, /) -> list[int]: ...
