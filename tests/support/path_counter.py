"""Shows that a load on real nodes has taken the compiled produce path."""

from logd_wire import CODEC

from tests.support.probes import Probes

FIGURE = "batches on the compiled path"


def compiled_batches(*nodes):
    """Return the batches that these nodes, made `with_metrics`, have taken since their start.

    With the compiled codec there must be some, and with the pure one none.
    """
    name = "logd_compiled_path_batches_total"
    count = int(sum(Probes(node.admin_address).metric(name) for node in nodes))
    assert (count > 0) == (CODEC == "compiled"), f"{count} {FIGURE}, with the {CODEC} codec"
    return count
