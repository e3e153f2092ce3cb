// Writes or reads trips with @kafkajs/confluent-schema-registry. ../schema-clients.py describes the arguments.
import { SchemaRegistry } from "@kafkajs/confluent-schema-registry";
import { Kafka, logLevel } from "kafkajs";

const job = JSON.parse(process.argv[2]);
const { topic } = job;
const registry = new SchemaRegistry({ host: job.url });
const kafka = new Kafka({ brokers: [job.bootstrap], logLevel: logLevel.NOTHING });

if (job.value) {
  const { id } = await registry.register({ type: job.format, schema: job.schema }, { subject: `${topic}-value` });
  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic, messages: [{ value: await registry.encode(id, job.value) }] });
  await producer.disconnect();
} else {
  const consumer = kafka.consumer({ groupId: `kafkajs-${topic}`, maxWaitTimeInMs: 100 });
  const values = [];
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  await new Promise((resolve, reject) => {
    const eachMessage = async ({ message }) => values.push(message.value) === job.count && resolve();
    consumer.run({ eachMessage }).catch(reject);
  });
  await consumer.disconnect();
  for (const value of await Promise.all(values.map((it) => registry.decode(it)))) console.log(JSON.stringify(value));
}
