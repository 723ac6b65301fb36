"""Compact sets and maps that hold a queue's state. They import nothing else of the node.

offsets       a set of offsets, as a paged bitmap
offset_map    a number for each of some offsets
offset_rows   a few numbers for each of some offsets
offset_texts  a text for each of some offsets, stored in the blocks of `text_block`
sorted_pairs  a sorted set of pairs of integers, on which the maps of numbers are built
wide_set      a sorted set of 128-bit numbers
packing       arrays of numbers in few bytes
"""
