// KafkaJS and its schema registry client. The argument is write or read.
const { Kafka, Partitioners, logLevel } = require("kafkajs");
const { SchemaRegistry, SchemaType } = require("@kafkajs/confluent-schema-registry");

const kafka = new Kafka({ brokers: [process.env.RINGLANE_BOOTSTRAP], logLevel: logLevel.ERROR });
const registry = new SchemaRegistry({ host: process.env.RINGLANE_REGISTRY });
const fields = [{ type: "string", name: "author" }];
const properties = { author: { type: "string" } };
const schemas = {
  avro: [SchemaType.AVRO, { name: "Note", namespace: "test", type: "record", fields }],
  json: [SchemaType.JSON, { title: "Note", type: "object", properties }],
};

async function write() {
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  await producer.connect();
  for (const [topic, [type, schema]] of Object.entries(schemas)) {
    const subject = `${topic}-value`;
    const { id } = await registry.register({ type, schema: JSON.stringify(schema) }, { subject });
    const value = await registry.encode(id, { author: "javascript" });
    await producer.send({ topic, messages: [{ value }] });
  }
}

async function read() {
  for (const topic of Object.keys(schemas)) {
    const consumer = kafka.consumer({ groupId: `javascript-${topic}` });
    await consumer.subscribe({ topic, fromBeginning: true });
    await new Promise((resolve, reject) => {
      consumer.on(consumer.events.CRASH, (event) => reject(event.payload.error));
      const eachMessage = async ({ message }) => {
        console.log(`${topic}:${(await registry.decode(message.value)).author}`);
        if (message.offset === "2") resolve();
      };
      consumer.run({ eachMessage });
    });
  }
}

({ write, read })[process.argv[2]]().then(() => process.exit(0));
