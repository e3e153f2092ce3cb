"""A PostgreSQL sink writes each record exactly once, as its columns need it, whichever process dies."""

import contextlib
import json
import shlex

from tests.cluster.pipeline_results import ONE_NODE, THREE_NODES
from tests.cluster.steps.pipeline_cases import Record
from tests.cluster.steps.pipelines import RESULT_SECONDS_MAX
from tests.cluster.steps.postgres import postgres, postgres_programs
from tests.cluster.steps.scenario import contains, equal, extended_scenario, java_scenario, scenario
from tests.cluster.steps.security import Authority
from tests.cluster.steps.sinks import Sinks, define_connections
from tests.cluster.workers import apache_kafka, expect_members
from tests.harness.cluster import until, until_equal
from tests.harness.manual import Page, Shell

PARTITIONS = 3


class Tables(Sinks):
    def text(self, name, partitions=1, **fields):
        sink = {"from": "orders", "start": "earliest", "postgres": {"connection": "reports", "table": name} | fields}
        return json.dumps({"topics": {"orders": {"partitions": partitions}}, "sinks": {name: sink}})

    def create(self, name, partitions=1, **fields):
        """By default, the table has the name of the sink."""
        return self.apply(self.text(name, partitions, **fields))

    def refusal(self, name, **fields):
        return self.command("apply", self.save(self.text(name, **fields)), code=1)

    def reasons(self, name):
        self.settle(name)
        return dict(self.letters(name))


@contextlib.contextmanager
def with_database(cluster, statements, nodes=1):
    with postgres() as database:
        database.run(statements)
        settings = define_connections(cluster, {"reports.url": database.url})
        cluster.form(combined=nodes, settings=settings | (ONE_NODE if nodes == 1 else THREE_NODES))
        yield Tables(cluster.directory, cluster.bootstrap, lambda: cluster.brokers[0]), database


def column(database, query):
    return [value for row in database.rows(query) for value in row.values()]


@scenario
def the_last_record_of_a_row_wins_and_a_tombstone_deletes_it(cluster, _admin):
    tables = "CREATE TABLE stock (id int PRIMARY KEY, name text, note text); CREATE TABLE pairs (a text, b int, UNIQUE (b, a))"
    with with_database(cluster, tables) as (sinks, database):
        sinks.create("stock", upsert="id")
        first = [("2", {"id": 2, "name": "first"}), ("2", {"id": "2", "name": "second"}), ("3", {"id": 3, "name": "gone"}), ("3", None)]
        from_keys = [("4", {"name": "back"}), ('{"id":4}', None), ("4", {"note": "again"}), ("2", {"id": 2.0, "note": "kept"})]
        sinks.send([*first, *from_keys, ("x", None), (None, None), ("null-id", {"id": None})])

        reasons = sinks.reasons("stock")
        expected = [{"id": 2, "name": "second", "note": "kept"}, {"id": 4, "name": None, "note": "again"}]
        equal(expected, database.rows("SELECT * FROM stock ORDER BY id"), "the rows")
        equal({"x", None, "null-id"}, set(reasons), "the keys of the dead letters")
        contains(reasons["x"], "invalid input syntax for type integer")
        contains(sinks.command("sink", "redrive", "stock", code=1), "would replace newer rows", "start: earliest")
        contains(sinks.command("sink", "status", "stock"), "8 delivered, 3 rejected", "written")

        # The way that the refusal names.
        database.run("TRUNCATE stock")
        sinks.command("sink", "delete", "stock", "--yes")
        sinks.create("stock", upsert="id")
        sinks.settle("stock")
        equal(expected, database.rows("SELECT * FROM stock ORDER BY id"), "the rows after a new start")

        # All its columns identify the row.
        sinks.create("pairs", upsert=["a", "b"])
        sinks.send([("k", {"a": "x", "b": 1}), ("k", {"b": 1, "a": "x"}), ("k", {"a": "y", "b": 1}), ('["y",1]', None)])
        sinks.settle("pairs")
        equal([{"a": "x", "b": 1}], database.rows("SELECT * FROM pairs"), "the pairs")


@scenario
def partial_records_protobuf_and_merged_sessions_leave_the_right_rows(cluster, _admin):
    tables = """
        CREATE TABLE stock (id int PRIMARY KEY, name text NOT NULL, count int);
        CREATE TABLE offers (id int PRIMARY KEY, note text, cents int, percent int);
        CREATE TABLE visits (name text, start timestamp, clicks int, PRIMARY KEY (name, start));
    """
    schema = 'syntax = "proto3"; message Offer { int32 id = 1; optional string note = 2; optional string unused = 3; oneof off { int32 cents = 4; int32 percent = 5; } }'
    file = """
topics: { offers: {}, clicks: { partitions: 1 } }
pipelines:
  sessions:
    from: clicks
    time: value.at
    steps:
      - aggregate: { window: { type: session, gap: 10m, grace: 1h }, fields: { clicks: count() } }
      - key: [key, window.start]
    to: visits
sinks:
  offer-rows: { from: offers, postgres: { connection: reports, table: offers, upsert: id } }
  visit-rows: { from: visits, postgres: { connection: reports, table: visits, upsert: [name, start] } }
"""
    with with_database(cluster, tables) as (sinks, database):
        sinks.create("stock", upsert="id")
        sinks.send([("1", {"name": "tea", "count": 1}), ("1", {"count": 2}), ("1", {"count": 3}), ("1", {}), ("2", {"count": 1})])
        equal(["2"], list(sinks.reasons("stock")), "the keys of the dead letters")
        equal([{"id": 1, "name": "tea", "count": 3}], database.rows("SELECT * FROM stock"), "the stock")

        sinks.apply(file)
        cluster.brokers[0].text("POST", "/subjects/offers-value/versions", {"schemaType": "PROTOBUF", "schema": schema})
        for value in ({"id": 1, "note": "old", "cents": 50}, {"id": 1, "percent": 7}):
            sinks.api("POST", "topics/offers/records?value_format=schema", {"records": [{"key": "1", "value": value}]})
        equal({}, sinks.reasons("offer-rows"), "the dead letters of the offers")
        equal([{"id": 1, "note": None, "cents": None, "percent": 7}], database.rows("SELECT * FROM offers"), "the offers")

        sinks.writer.write([Record("clicks", 0, "ada", {"at": f"2026-01-31T10:{minute:02}:00Z"}) for minute in (0, 15, 8)])
        until_equal([{"name": "ada", "start": "2026-01-31T10:00:00", "clicks": 3}], lambda: database.rows("SELECT * FROM visits"), "the visits")


@scenario
def a_sink_whose_table_is_locked_leaves_a_session_to_the_others(cluster, _admin):
    table = """
        CREATE TABLE slow (n int);
        CREATE TABLE quick (n int);
        CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_sleep(600); RETURN NEW; END $$;
        CREATE TRIGGER hold BEFORE INSERT ON slow FOR EACH ROW WHEN (NEW.n > 0) EXECUTE FUNCTION hold();
    """
    with with_database(cluster, table) as (sinks, database):
        for name in ("slow", "quick"):
            sinks.create(name, 8)
        sinks.send([(None, {"n": 0})])
        sinks.settle("slow")

        sinks.writer.write([Record("orders", partition, None, {"n": 1}) for partition in range(8)])
        equal(9, sinks.settle("quick")["delivered"], "the deliveries")
        until_equal([3], lambda: column(database, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'"), "the held sessions")


@scenario
def a_sink_that_does_not_fit_its_table_is_refused(cluster, _admin):
    tables = """
        CREATE TABLE loose (id int, day int, UNIQUE (id, day), UNIQUE (day) INCLUDE (id));
        CREATE UNIQUE INDEX ON loose (id) WHERE day > 0;
        CREATE TABLE millstream_offsets ();
    """
    with with_database(cluster, tables) as (sinks, database):
        contains(sinks.refusal("loose", upsert=["id"]), "unique index on exactly (id)", "which has one on (id, day) and (day)")
        contains(sinks.refusal("loose", upsert=["name"]), "no column `name`")
        contains(sinks.refusal("missing"), "no table missing")
        contains(sinks.refusal("own", table="millstream_offsets"), "holds the positions")
        sinks.refusal("hostile", table="loose; DROP TABLE loose")
        equal([], [topic["name"] for topic in sinks.api("GET", "topics")["topics"] if not topic["internal"]], "the topics")

        database.run("DROP TABLE millstream_offsets")
        sinks.create("loose", upsert=["day"])
        as_http = {"sinks": {"loose": {"from": "orders", "http": {"connection": "reports"}}}}
        contains(sinks.command("apply", sinks.save(json.dumps(as_http)), code=1), "has the target `postgres`")

        database.kill()
        sinks.create("loose", upsert=["day"])
        contains(sinks.refusal("loose"), "cannot check its table", "cannot connect")


@scenario
def the_mistakes_of_a_pipeline_are_refused_or_can_be_repaired(cluster, _admin):
    def file(steps, source="orders", name="rows"):
        sink = {"from": name, "start": "earliest", "postgres": {"connection": "reports", "table": "ledger"}}
        pipeline = {"from": source, "steps": steps, "to": name}
        return json.dumps({"topics": {"orders": {"partitions": 1}}, "pipelines": {name: pipeline}, "sinks": {f"{name}-sink": sink}})

    with with_database(cluster, "CREATE TABLE ledger (n int, twice int GENERATED ALWAYS AS (2 * n) STORED)") as (sinks, database):
        sinks.apply(file([{"map": {"n": "value.n"}}]))
        totals = {"aggregate": {"window": {"type": "global"}, "fields": {"total": "count()"}}}
        for step, cause in [({"map": {"number": 1}}, "no column `number`"), ({"set": {"twice": 1}}, "generates"), (totals, "`total`")]:
            contains(sinks.command("plan", sinks.save(file([step], name="other")), code=1), "sink other-sink cannot write", cause)
        contains(sinks.command("apply", sinks.save(file([{"map": {"number": 1}}])), code=1), "no column `number`")

        sinks.send([("a", {"n": 1}), ("b", {"n": "two"})])
        sinks.wait("rows-sink", "has rejected a record", lambda status: status["rejected"] == 1)
        sinks.apply(file([{"map": {"n": 2}}], source="rows-sink-dead-letter", name="repaired"))
        until_equal([1, 2], lambda: column(database, "SELECT n FROM ledger ORDER BY n"), "the rows")


@scenario
def values_arrive_as_their_columns_need_them(cluster, _admin):
    table = """
        ALTER DATABASE postgres SET TimeZone = 'Asia/Tokyo';
        CREATE SCHEMA "My Shop";
        CREATE DOMAIN moment AS timestamp NOT NULL DEFAULT '2000-01-01';
        CREATE TABLE "My Shop"."All""; --" (
            id bigint GENERATED ALWAYS AS IDENTITY, orderId text, state text NOT NULL DEFAULT 'new', at moment, zoned timestamptz,
            times timestamp[], data bytea, amount numeric, short varchar(3), details jsonb, "a""); --" text, words tsvector,
            doubled numeric GENERATED ALWAYS AS (2 * amount) STORED
        );
        CREATE VIEW shown AS SELECT * FROM "My Shop"."All""; --";
    """
    hostile = "'); DROP TABLE shown; -- \\ $1 \" \N{SNOWMAN}"
    values = {
        "times": {"at": "2026-01-31T10:00:00+02:00", "zoned": "2026-01-31T10:00:00", "times": [1700000000123, "2026-01-31T10:00:00-01:00"]},
        "others": {"data": "aGk=", "amount": 12345678901234567890123, "details": {"a": [1]}, "orderId": hostile, 'a"); --': hostile},
        "empty": {},
        "unknown": {"colour": "red"},
        "zero": {"state": "a\0b"},
        "long": {"short": "abcd"},
        "null": {"state": None},
        "generated": {"doubled": 1},
        "syntax": {"words": "'open"},
        "list": [1],
        "tombstone": None,
        "last": {"state": "paid"},
    }
    with with_database(cluster, table) as (sinks, database):
        sinks.create("all", table='"My Shop"."All""; --"')
        sinks.send(values.items())
        reasons = sinks.reasons("all")

        causes = {
            "unknown": "no column `colour`", "zero": "22P05", "long": "too long", "null": "not-null", "generated": "generates",
            "syntax": "tsvector", "list": "not a JSON object", "tombstone": "`upsert`",
        }  # fmt: skip
        equal(sorted(causes), sorted(key for key, _reason in sinks.letters("all")), "the keys of the dead letters")
        for key, cause in causes.items():
            contains(reasons[key], cause)

        times, others, empty, last = database.rows("SELECT *, amount::text AS digits FROM shown ORDER BY id")
        expected = ("2026-01-31T08:00:00", "2026-01-31T19:00:00+09:00", ["2023-11-14T22:13:20.123", "2026-01-31T11:00:00"])
        equal(expected, (times["at"], times["zoned"], times["times"]), "the times")
        expected = ("\\x6869", "12345678901234567890123", {"a": [1]}, hostile, hostile)
        equal(expected, tuple(map(others.get, ("data", "digits", "details", "orderid", 'a"); --'))), "the other values")
        equal(("new", "2000-01-01T00:00:00", "paid"), (empty["state"], empty["at"], last["state"]), "the defaults")

        database.run('ALTER TABLE "My Shop"."All""; --" ADD colour text')
        sinks.command("sink", "redrive", "all")
        equal(5, sinks.settle("all")["delivered"], "the deliveries after a new column")
        equal([5], column(database, 'SELECT records FROM "My Shop".millstream_offsets'), "the count in the database")


@scenario
def an_outage_or_an_exception_makes_no_dead_letters(cluster, _admin):
    table = """
        CREATE TABLE events (n int);
        CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'not number %', NEW.n USING ERRCODE = '42601'; END $$;
        CREATE TRIGGER refuse BEFORE INSERT ON events FOR EACH ROW WHEN (NEW.n = 37) EXECUTE FUNCTION refuse();
        CREATE FUNCTION tell() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE check_violation USING MESSAGE = 'from another table'; END $$;
        CREATE TRIGGER tell BEFORE INSERT ON events FOR EACH ROW WHEN (NEW.n = 99) EXECUTE FUNCTION tell();
    """
    with with_database(cluster, table) as (sinks, database):
        sinks.create("events")
        database.kill()
        sinks.send((str(number), {"n": number}) for number in range(100))
        sinks.wait("events", "holds its records", lambda status: status["state"] == "backing_off")
        contains(sinks.command("sink", "status", "events"), "cannot connect")

        database.start()
        status = sinks.wait("events", "waits at the exception", lambda status: "42601" in json.dumps(status["warnings"]))
        equal((37, 0), (status["tasks"][0]["position"], status["rejected"]), "the position and the dead letters")
        contains(status["attempts"][0]["answer"], "not number 37")
        public = json.dumps([status["warnings"], status["attempts"][0]["error"]]) + cluster.brokers[0].log()
        assert "number 37" not in public, "a text for everybody quotes the record"

        sinks.command("sink", "skip", "events")
        reasons = sinks.reasons("events")
        equal(["37", "99"], list(reasons), "the keys of the dead letters")
        equal("the database answers with SQLSTATE 23514: a constraint is violated", reasons["99"], "the reason from a trigger")
        equal([n for n in range(99) if n != 37], column(database, "SELECT n FROM events ORDER BY n"), "the rows")


@scenario
def rows_that_the_database_has_lost_are_written_again(cluster, _admin):
    with with_database(cluster, "CREATE TABLE events (n int)") as (sinks, database):

        def write(numbers):
            sinks.send((None, {"n": number}) for number in numbers)
            sinks.settle("events")

        sinks.create("events")
        write(range(5))
        database.run("CREATE TABLE saved AS TABLE millstream_offsets")
        write(range(5, 10))
        restore = "UPDATE millstream_offsets SET (next_offset, records) = (SELECT next_offset, records FROM saved)"
        database.run(f"BEGIN; {restore}; DELETE FROM events WHERE n > 4; END")

        # No further record arrives that would let the task notice it.
        until_equal(list(range(10)), lambda: column(database, "SELECT n FROM events ORDER BY n"), "the rows")
        equal(10, sinks.settle("events")["delivered"], "the deliveries")

        database.run("DROP TABLE millstream_offsets")
        sinks.send([(None, {"n": 10})])
        contains(sinks.wait_for_fault("events", "processor_failed"), "has lost the row of this task")
        equal([10], column(database, "SELECT count(*) FROM events"), "the number of rows")


@scenario
def a_database_needs_a_trusted_certificate_a_password_and_rights(cluster, _admin):
    authority = Authority(cluster.directory / "authority")
    authority.issue("database")
    password = "p@ss/word of the writer"

    with postgres((authority["database.pem"], authority["database.key"])) as database, postgres() as plain:
        database.run(f"CREATE USER writer PASSWORD '{password}'; CREATE TABLE events (n int); REVOKE CREATE ON SCHEMA public FROM PUBLIC")
        url = f"postgres://writer@127.0.0.1:{database.port}/postgres"
        keys = {"stranger.url": url, "plain.url": plain.url.removesuffix("?sslmode=disable")}
        for name, secret in [("reports", password), ("wrong", f"{password}!")]:
            own = {"url": url, "password": secret, "ssl.truststore.type": "PEM", "ssl.truststore.location": authority["ca.pem"]}
            keys |= {f"{name}.{key}": value for key, value in own.items()}
        [node] = cluster.form(combined=1, settings=ONE_NODE | define_connections(cluster, keys))
        sinks = Tables(cluster.directory, cluster.bootstrap, lambda: node)

        shown = [sinks.command("connection", "check", "reports"), sinks.command("connection", "list")]
        for name, cause in [("stranger", "certificate"), ("plain", "sslmode=disable"), ("wrong", "password authentication failed")]:
            shown.append(sinks.command("connection", "check", name, code=1))
            contains(shown[-1], cause)

        contains(sinks.refusal("events"), "lacks INSERT on public.events")
        database.run("GRANT INSERT ON events TO writer")
        contains(sinks.refusal("events"), "lacks CREATE on schema public")
        database.run(Page("docs/processing/postgres.md").block("CREATE TABLE millstream_offsets"))

        shown.append(sinks.create("events"))
        sinks.send([(None, {"n": 1})])
        shown += [json.dumps(sinks.settle("events")), node.log()]
        equal([1], column(database, "SELECT n FROM events"), "the rows")
        equal([], [text for text in shown if password in text], "the texts with the password")


class Orders:
    """Numbered orders for a table that appends them, and one that keeps the latest of each key."""

    TABLES = "CREATE TABLE events (id serial, k text, n int CHECK (n % 97 <> 0)); CREATE TABLE latest (k text PRIMARY KEY, n int)"
    PER_ROUND = 600
    KEYS = 12

    def __init__(self, sinks, database):
        self.sinks, self.database, self.count = sinks, database, 0
        sinks.create("events", PARTITIONS)
        sinks.create("latest", PARTITIONS, upsert="k")

    def write(self):
        """Returns while the sinks are at work."""
        self.sinks.writer.begin([Record("orders", 0, "aborted", {"k": "aborted", "n": -1})])
        self.sinks.writer.abort()

        numbers = range(self.count, self.count + self.PER_ROUND)
        self.sinks.writer.write([Record("orders", n % PARTITIONS, str(n), {"k": f"k{n % self.KEYS}", "n": n}) for n in numbers])
        self.count += self.PER_ROUND
        begun = f"SELECT FROM events WHERE n >= {numbers.start} LIMIT 1"
        until(lambda: self.database.rows(begun), "the sink has begun", bool, RESULT_SECONDS_MAX)

    def check(self):
        rejected = list(range(0, self.count, 97))
        status = self.sinks.settle("events")
        equal((self.count - len(rejected), len(rejected)), (status["delivered"], status["rejected"]), "the counts")
        letters = self.sinks.read("events-dead-letter")["events-dead-letter"]
        equal(rejected, sorted(value["n"] for _key, value, _start in letters), "the dead letters")

        expected = {f"k{key}": [n for n in range(key, self.count, self.KEYS) if n % 97] for key in range(self.KEYS)}
        rows = self.database.rows("SELECT k, array_agg(n ORDER BY id) AS numbers FROM events GROUP BY k")
        equal(expected, {row["k"]: row["numbers"] for row in rows}, "the appended rows of each key")

        equal(self.count, self.sinks.settle("latest")["delivered"], "the deliveries with `upsert`")
        equal(list(range(self.count - self.KEYS, self.count)), column(self.database, "SELECT n FROM latest ORDER BY n"), "the latest rows")


def kill_in_turn(cluster, rounds):
    with with_database(cluster, Orders.TABLES, nodes=3) as (sinks, database):
        orders = Orders(sinks, database)
        for victim in cluster.brokers * rounds:
            orders.write()
            victim.kill()
            orders.write()
            database.kill()
            cluster.start()
            database.start()
            victim.wait_caught_up()
        orders.check()
        print(f"{orders.count} records", flush=True)


@scenario
def each_record_is_written_once_while_nodes_and_the_database_die(cluster, _admin):
    kill_in_turn(cluster, rounds=1)


@extended_scenario
def thirty_kills_of_nodes_and_of_the_database(cluster, _admin):
    kill_in_turn(cluster, rounds=10)


@java_scenario
def postgres_sinks_run_on_workers_beside_kafka(cluster, _admin):
    with apache_kafka(cluster) as kafka, postgres() as database:
        database.run(Orders.TABLES)
        workers = [cluster.add_worker(kafka.bootstrap) for _ in range(2)]
        for worker in workers:
            worker.settings |= define_connections(cluster, {"reports.url": database.url})
            worker.start()
        expect_members(cluster)

        orders = Orders(Tables(cluster.directory, kafka.bootstrap, lambda: cluster.workers[0]), database)
        orders.write()
        workers[1].kill()
        orders.write()
        orders.check()


@scenario
def the_example_of_a_postgres_sink_gives_the_results_that_its_page_shows(cluster, _admin):
    page = Page("docs/processing/postgres.md")
    with postgres() as database, page:
        [node] = cluster.form(combined=1, settings=ONE_NODE)
        node.stop()
        node.arguments += shlex.split(page.take("millstream serve").replace(":5432", f":{database.port}"))[2:]
        cluster.start()

        with Shell(cluster.directory, node) as shell:
            page.shell = shell
            shell.run(f'{page.take("export PGHOST")} PGPORT={database.port} PATH={postgres_programs()}:$PATH')
            (shell.directory / "revenue.yaml").write_text(page.block("# revenue.yaml"))
            for words in ("CREATE TABLE revenue", "millstream apply", "topic produce"):
                page.run(words)
            shell.until(page.take("SELECT"), lambda output: output.split() == page.output().split())
