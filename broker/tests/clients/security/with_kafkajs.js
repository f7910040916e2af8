// The client of logins.sh for KafkaJS.
const fs = require("node:fs");
const { Kafka, logLevel } = require("kafkajs");

async function attempt(address, protocol, mechanism, secret, seconds) {
  const producer = new Kafka({
    brokers: [address],
    logLevel: logLevel.NOTHING,
    retry: { retries: 0 },
    reauthenticationThreshold: 1000,
    ssl: protocol === "SASL_SSL" && { ca: fs.readFileSync("ca.pem") },
    sasl: {
      mechanism,
      username: "app",
      password: secret,
      oauthBearerProvider: async () => ({ value: fs.readFileSync(`${secret}.jwt`, "utf8") }),
    },
  }).producer();
  try {
    await producer.connect();
    const end = Date.now() + 1000 * seconds;
    do {
      await producer.send({ topic: "logins", messages: [{ value: "record" }] });
    } while (Date.now() < end);
    return "ok";
  } catch (error) {
    return String(error.cause ?? error);
  } finally {
    await producer.disconnect();
  }
}

async function main() {
  for (const line of fs.readFileSync(0, "utf8").trim().split("\n")) {
    console.log(await attempt(...line.split(" ")));
  }
}

main();
