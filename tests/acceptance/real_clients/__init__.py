"""Real clients: librdkafka, Java and logd's producers beside an operator at work.

Read `seed`, `operations`, `load`, `history` and `checker` first.
"""
