"""The compiled codec, in the words of the pure one."""

from logd_wire._pure_decode import decode_batch as decode_batch
from logd_wire._pure_decode import decode_records as decode_records
from logd_wire._pure_decode import decode_rows as decode_rows
from logd_wire._pure_decode import decode_span as decode_span
from logd_wire._pure_decode import iter_keys as iter_keys
from logd_wire._pure_decode import iter_records as iter_records
from logd_wire._pure_encode import BatchBuilder as BatchBuilder
from logd_wire._pure_encode import encode_batch as encode_batch
from logd_wire._pure_filter import filter_batch as filter_batch
from logd_wire._pure_intake import Budget as Budget
from logd_wire._pure_intake import Intake as Intake
from logd_wire._pure_intake import RecordFields as RecordFields
from logd_wire._pure_keymap import KeyMap as KeyMap
from logd_wire._pure_outlet import Lease as Lease
from logd_wire._pure_outlet import Outlet as Outlet
from logd_wire._pure_outlet import Place as Place
from logd_wire._pure_outlet import convert_row as convert_row
from logd_wire._pure_outlet import shortcut as shortcut
from logd_wire._pure_receipts import Receipt as Receipt
from logd_wire._pure_receipts import call_back as call_back
from logd_wire._pure_receipts import locate as locate
from logd_wire.flat import pack_flat as pack_flat
from logd_wire.flat import unpack_flat as unpack_flat
from logd_wire.partitioner import murmur2 as murmur2
from logd_wire.partitioner import partition_for_key as partition_for_key
from logd_wire.uptime import uptime_ms as uptime_ms
