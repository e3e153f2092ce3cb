"""Pipelines behind real Debezium give PostgreSQL's own answers, while the nodes and Kafka Connect are killed.

The tables, the connector's settings and the pipeline `sales` are those of the manual's recipe.
"""

import random
from collections.abc import Callable

from tests.cluster.pipeline_results import on_nodes
from tests.cluster.steps.admin import Admin
from tests.cluster.steps.debezium import connect_worker
from tests.cluster.steps.pipeline_cases import Expected
from tests.cluster.steps.pipelines import RESULT_SECONDS_MAX, Pipelines, total
from tests.cluster.steps.postgres import Postgres, postgres
from tests.cluster.steps.scenario import contains, equal, extended_scenario
from tests.harness.cluster import Cluster, until
from tests.harness.manual import Page

RECIPES = "docs/processing/recipes.md"
CUSTOMER_IDS = 60
ORDER_IDS = 400
CHANGES_PER_ROUND = 400
# There are so many countries that some lose their last order.
COUNTRIES = [f"country-{number}" for number in range(25)]
STATES = ("open", "paid", "cancelled")
# PostgreSQL stores a note of this size outside its row, and leaves it out of updates that do not change it.
LARGE_NOTE_CHARACTERS = 3000
MORE_COLUMNS = "ALTER TABLE orders ADD note text, ADD due date, ALTER note SET STORAGE EXTERNAL"
# A restarted worker repeats the changes since it last stored its position, by default up to a minute ago.
WORKER_SETTINGS = {"offset.flush.interval.ms": 5000}

LEFT_JOIN = """
pipelines:
  buyers:
    from: shop.public.orders
    steps:
      - table: { format: debezium }
      - join: { topic: shop.public.customers, format: debezium, kind: left, on: value.customer, as: buyer }
    to: orders-with-buyers
"""
QUERIES = {
    "sales-by-country": """
        SELECT country AS key, count(*) AS orders, sum(amount) AS total, max(amount) AS largest,
          (array_agg(orders.id ORDER BY amount DESC NULLS LAST, orders.id DESC))[1:3] AS top_orders
        FROM orders JOIN customers ON customers.id = customer
        WHERE state <> 'cancelled' GROUP BY country""",
    "orders-with-buyers": """
        SELECT orders.id::text AS key, orders.*, to_json(customers) AS buyer
        FROM orders LEFT JOIN customers ON customers.id = customer""",
}


class Rows(Expected):
    """The last value of each key, without the keys that are deleted."""

    def differences(self, records: list[tuple]) -> list[str]:
        latest = {key: value for key, value, _ in records}
        return super().differences([(key, value, None) for key, value in latest.items() if value is not None])


class Shop:
    """Changes random rows. The ids are few, so rows are deleted and inserted again, and some orders name no customer."""

    def __init__(self, database: Postgres) -> None:
        self._database = database
        self._dice = random.Random(1)

    def change(self) -> None:
        changes = (self._order_change, self._order_change, self._customer_change)
        statements = [self._dice.choice(changes)() for _ in range(CHANGES_PER_ROUND)]
        self._database.run(";\n".join(statements))

    def truncate_and_change(self) -> None:
        """The rows that come back in the same transaction show whether the events keep their order."""
        self.change()
        for table in self._dice.choice((["orders"], ["customers"], ["orders", "customers"])):
            keep = f"CREATE TEMPORARY TABLE kept ON COMMIT DROP AS SELECT * FROM {table} WHERE id % 3 <> {self._dice.randrange(3)}"
            self._database.run(f"BEGIN; {keep}; TRUNCATE {table}; INSERT INTO {table} SELECT * FROM kept; COMMIT")

    def _customer_change(self) -> str:
        customer = self._dice.randrange(CUSTOMER_IDS)
        country = self._dice.choice(COUNTRIES)

        insert = f"INSERT INTO customers VALUES ({customer}, '{country}') ON CONFLICT DO NOTHING"
        return self._dice.choice(
            [
                *[insert] * 3,
                f"UPDATE customers SET country = '{country}' WHERE id = {customer}",
                f"DELETE FROM customers WHERE id = {customer}",
                self._new_key("customers", customer, CUSTOMER_IDS),
            ]
        )

    def _order_change(self) -> str:
        order = self._dice.randrange(ORDER_IDS)
        customer = self._or_null(self._dice.randrange(CUSTOMER_IDS))
        state = self._dice.choice(STATES)
        amount = self._or_null(self._dice.choice((19.99, self._dice.randrange(-1000, 100_000) / 100)))
        note = f"rpad('{self._dice.random()}', {self._dice.choice((20, LARGE_NOTE_CHARACTERS))}, '.')"
        due = f"date '2025-03-01' + {self._dice.randrange(100)}"

        insert = f"INSERT INTO orders VALUES ({order}, {customer}, '{state}', {amount}, {note}, {due}) ON CONFLICT DO NOTHING"
        return self._dice.choice(
            [
                *[insert] * 4,
                f"UPDATE orders SET customer = {customer} WHERE id = {order}",
                f"UPDATE orders SET state = '{state}' WHERE id = {order}",
                f"UPDATE orders SET amount = {amount}, customer = {customer} WHERE id = {order}",
                f"UPDATE orders SET customer = {self._dice.randrange(CUSTOMER_IDS)} WHERE customer = {customer}",
                f"DELETE FROM orders WHERE id = {order}",
                # The event for the new key would lack an unchanged large note.
                self._new_key("orders", order, ORDER_IDS, f", note = {note}"),
            ]
        )

    def _new_key(self, table: str, old_id: int, id_count: int, also: str = "") -> str:
        new_id = self._dice.randrange(id_count)
        return f"UPDATE {table} SET id = {new_id}{also} WHERE id = {old_id} AND NOT EXISTS (SELECT FROM {table} WHERE id = {new_id})"

    def _or_null(self, value: float) -> str:
        return "NULL" if self._dice.random() < 0.1 else str(value)


def expect_the_answers_of(database: Postgres, pipelines: Pipelines) -> None:
    expected = {}
    for topic, query in QUERIES.items():
        expected[topic] = Rows([(row.pop("key"), row) for row in database.rows(query)])
        assert expected[topic].results, f"PostgreSQL has no rows for {topic}"

    for name, status in pipelines.expect(["sales", "buyers"], expected).items():
        equal((0, []), (total(status, "rejected"), status["faults"]), f"the rejected records and the faults of {name}")


def wait_for_a_stored_position(database: Postgres, shop: Shop) -> None:
    """Without one, Debezium takes a new snapshot after a restart, and never reports the rows that were deleted meanwhile."""
    position = database.run("SELECT pg_current_wal_lsn()").strip()
    shop.change()

    stored = f"SELECT slot_name FROM pg_replication_slots WHERE confirmed_flush_lsn > '{position}'"
    until(lambda: database.rows(stored), "Debezium has stored its position", seconds=RESULT_SECONDS_MAX)


def follow_through_kills(
    cluster: Cluster, database: Postgres, sales: str, connector: str, change: Callable[[Shop], None]
) -> None:
    pipelines = on_nodes(cluster, 3)
    pipelines.apply(sales)
    pipelines.apply(LEFT_JOIN)
    shop = Shop(database)
    shop.change()

    connector = connector.replace("port=5432", f"port={database.port}")
    with connect_worker(cluster.directory, cluster.bootstrap, connector, WORKER_SETTINGS) as worker:
        worker.start()
        expect_the_answers_of(database, pipelines)
        wait_for_a_stored_position(database, shop)

        for node in cluster.brokers:
            change(shop)
            node.kill()
            change(shop)
            worker.kill()
            change(shop)
            worker.start()
            node.start().wait_caught_up()
            change(shop)
            expect_the_answers_of(database, pipelines)


@extended_scenario
def pipelines_follow_postgresql_through_kills(cluster: Cluster, _admin: Admin) -> None:
    recipe = Page(RECIPES)
    with postgres() as database:
        for statements in (recipe.block("CREATE TABLE"), recipe.block("refuse_truncate"), MORE_COLUMNS):
            database.run(statements)
        follow_through_kills(cluster, database, recipe.block("# sales.yaml"), recipe.block("connector.class"), Shop.change)

        for table in ("customers", "orders"):
            contains(database.error_of(f"TRUNCATE {table}"), "use DELETE")


@extended_scenario
def pipelines_follow_a_truncate_through_kills(cluster: Cluster, _admin: Admin) -> None:
    recipe = Page(RECIPES)
    sales = recipe.block("# sales.yaml").replace("cleanup.policy: compact", "retention.ms: -1")
    connector = "\n".join([recipe.block("connector.class"), recipe.block("skipped.operations")])

    with postgres() as database:
        for statements in (recipe.block("CREATE TABLE"), MORE_COLUMNS):
            database.run(statements)
        follow_through_kills(cluster, database, sales, connector, Shop.truncate_and_change)
