// A transactional producer.
import { Kafka, logLevel, Partitioners } from "kafkajs";
import { api } from "./fixtures.js";

/** No transaction times out while a case runs. */
const TRANSACTION_TIMEOUT_MS = 600_000;

/** Calls `body` with a function that opens a transaction and writes values to partition 0 of the topic. */
export async function withProducer(transactionalId, topic, body) {
  const [{ host, port }] = JSON.parse(await api.call("GET", "/api/v1/cluster")).brokers;
  const producer = new Kafka({ brokers: [`${host}:${port}`], logLevel: logLevel.NOTHING }).producer({
    transactionalId,
    transactionTimeout: TRANSACTION_TIMEOUT_MS,
    createPartitioner: Partitioners.DefaultPartitioner,
  });
  await producer.connect();
  try {
    await body(async (...values) => {
      const transaction = await producer.transaction();
      await transaction.send({ topic, messages: values.map((value) => ({ partition: 0, value })) });
      return transaction;
    });
  } finally {
    await producer.disconnect();
    // An open transaction would become a fault in later cases.
    await api.call("POST", `/api/v1/transactions/${encodeURIComponent(transactionalId)}/abort`, "{}");
  }
}
