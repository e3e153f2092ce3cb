"""Tests the Python clients against a bootstrap server."""

from tests.clients.python import kafka_python_cases, librdkafka_cases, transaction_client_cases
from tests.clients.python.suite import Suite


def main():
    suite = Suite()
    librdkafka_cases.add_to(suite)
    kafka_python_cases.add_to(suite)
    transaction_client_cases.add_to(suite)
    suite.main()


if __name__ == "__main__":
    main()
