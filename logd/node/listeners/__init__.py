"""What the listeners of all protocols share: they admit connections and calls, and end them.

Kafka and AMQP  `tcp_listener`
gRPC            `call_limits`, `client_calls`
before a stop   `catching_up`
"""
