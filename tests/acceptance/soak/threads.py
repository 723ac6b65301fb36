"""Threads whose first error ends the soak."""

import itertools
import queue
import threading

from tests.support.quorum import PATIENCE_S


class Threads:
    """Clients that are stopped together, each on a thread. Their errors go to `errors`."""

    def __init__(self, errors: queue.Queue):
        self._errors, self._threads, self._stopping = errors, [], threading.Event()

    def start(self, *clients):
        """Call each as `client(turns)`."""

        def run(client):
            try:
                client(self.turns)
            except BaseException as error:
                self._errors.put(error)

        for client in clients:
            thread = threading.Thread(target=run, args=[client], name=repr(client), daemon=True)
            self._threads.append(thread)
            thread.start()

    def turns(self, pause_s=0):
        """Count from 0, with a pause before each number, until the stop."""
        return itertools.takewhile(lambda _: not self._stopping.wait(pause_s), itertools.count())

    def stop(self):
        self._stopping.set()
        for thread in self._threads:
            thread.join(2 * PATIENCE_S)
        assert [thread.name for thread in self._threads if thread.is_alive()] == []
