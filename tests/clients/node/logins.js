// Produces and consumes with the logins on standard input. tests/cluster/client_logins.py describes the format.

import { readFileSync } from "node:fs";
import kafkajs from "kafkajs";

const { Kafka, logLevel, Partitioners } = kafkajs;
const ca = readFileSync(process.argv[2]);

function login(mechanism, secret) {
  if (mechanism === "certificate") return { ssl: { ca, cert: readFileSync(secret), key: readFileSync(secret) } };
  return { ssl: { ca }, sasl: { mechanism, username: "ada", password: secret, oauthBearerProvider: async () => ({ value: secret }) } };
}

async function consume(consumer, topic, name) {
  await consumer.subscribe({ topic, fromBeginning: true });
  const offset = await new Promise((resolve, reject) => {
    consumer.on(consumer.events.CRASH, ({ payload }) => reject(payload.error));
    const eachMessage = async ({ message }) => String(message.value) === name && resolve(message.offset);
    consumer.run({ autoCommit: false, eachMessage }).catch(reject);
  });
  await consumer.commitOffsets([{ topic, partition: 0, offset: String(Number(offset) + 1) }]);
}

for (const line of readFileSync(0, "utf8").trimEnd().split("\n")) {
  const [action, address, mechanism, secret, topic, name] = line.split("\t");
  const kafka = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING, connectionTimeout: 30_000, ...login(mechanism, secret) });
  const client =
    action === "produce"
      ? kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
      : kafka.consumer({ groupId: name, maxWaitTimeInMs: 100 });
  try {
    await client.connect();
    await (action === "produce" ? client.send({ topic, messages: [{ value: name }] }) : consume(client, topic, name));
    console.log("ok");
  } catch (error) {
    console.log(JSON.stringify(`${error.name}: ${error.message}`));
  } finally {
    await client.disconnect();
  }
}
