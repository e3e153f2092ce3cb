"""What all Python tests share. It needs only the standard library.

- `server` starts one node, or Apache Kafka. `cluster` starts several nodes and workers.
- `http_api` sends HTTP requests to a node. `api_client` does so over one connection, and tells retryable errors from others.
- `messages` and `wire` send raw Kafka requests.
- `manual` runs the commands of a manual page.
"""


class ServerError(Exception):
    """The server failed to start, respond or stop."""
