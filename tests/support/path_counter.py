"""Shows that a load on real nodes has taken the compiled paths."""

from logd_wire import CODEC

from tests.support.probes import Probes

FIGURE = "batches on the compiled path"
IN_TAILS = "batches appended by tails"
SHIPPED = "chunks shipped"
READS = "reads served by tails"


def compiled_batches(*nodes):
    """Return the batches that these nodes, made `with_metrics`, have taken since their start.

    With the compiled codec there must be some, and with the pure one none.
    """
    return _count(nodes, "logd_compiled_path_batches_total", FIGURE)


def tail_batches(*nodes):
    """The same for the batches that tails have appended, a follower's copies among them."""
    return _count(nodes, "logd_tail_batches_total", IN_TAILS)


def shipped_chunks(*nodes):
    """The same for what tails have sent to followers."""
    return _count(nodes, "logd_shipped_chunks_total", SHIPPED)


def tail_reads(*nodes):
    """The same for what tails have sent to consumers."""
    return _count(nodes, "logd_tail_reads_total", READS)


def produced_batches(*nodes):
    return _sum(nodes, "logd_produced_batches_total")


def _sum(nodes, metric):
    return int(sum(Probes(node.admin_address).metric(metric) for node in nodes))


def _count(nodes, metric, figure):
    count = _sum(nodes, metric)
    assert (count > 0) == (CODEC == "compiled"), f"{count} {figure}, with the {CODEC} codec"
    return count


def tail_figures(*nodes):
    """In words, for a cluster whose topics have a replica on each of these nodes."""
    appended, stored = tail_batches(*nodes), produced_batches(*nodes) * len(nodes)
    return f"{appended} of about {stored} {IN_TAILS}; {shipped_chunks(*nodes)} {SHIPPED}"
