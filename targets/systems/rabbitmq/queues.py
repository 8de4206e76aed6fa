"""Connections and queues, for the client program and for `init.py`."""

import pika
from pika.adapters.blocking_connection import BlockingChannel
from shakedown_client import ACCESS, tls_context

# Since RabbitMQ 4.0 a message that was returned 20 times is dropped, unless the queue has another limit.
ARGUMENTS = {"x-queue-type": "quorum", "x-delivery-limit": 1_000_000}


def connect(address: str, port: int, timeout_s: float) -> pika.BlockingConnection:
    """pika neither connects again nor sends a message again. It sends no heartbeats between operations, so they are off."""
    context = tls_context()
    parameters = pika.ConnectionParameters(
        address,
        port,
        virtual_host=ACCESS.database or "/",
        credentials=pika.PlainCredentials(ACCESS.user or "guest", ACCESS.password or "guest"),
        ssl_options=pika.SSLOptions(context) if context else None,
        heartbeat=0,
        socket_timeout=timeout_s,
        stack_timeout=timeout_s,
    )
    return pika.BlockingConnection(parameters)


def declare(channel: BlockingChannel, queue: str) -> None:
    channel.queue_declare(queue, durable=True, arguments=ARGUMENTS)


def first(count: int) -> list[str]:
    """The queues that the workloads use first."""
    return [f"q{number}" for number in range(count)]
