// The dialog that produces one record, in the encodings that the topic's consumers expect.

import { get, post, read } from "../api.js";
import { h, update } from "../ui/dom.js";
import { checkbox, field, input, integer, optionalNumber, pairs, select } from "../ui/forms.js";
import { failure, notice } from "../ui/widgets.js";

const PLAIN = { text: "Text", int32: "32-bit integer", int64: "64-bit integer" };

/**
 * Returns the labels of the schemas on offer, by names such as `AVRO schema 7`, the best first.
 * The records add those whose subject is not named after the topic.
 * @type {(subject: Subject | null, recent: Payload[]) => Map<string, string>}
 */
function schemaChoices(subject, recent) {
  const choices = new Map();
  if (subject) {
    const { schema_type, id, version } = subject.latest;
    const name = `${schema_type} schema ${id}`;
    choices.set(name, `${name}: ${subject.subject}, version ${version}`);
  }
  for (const { schema } of recent) {
    if (schema && / \d+$/.test(schema) && !choices.has(schema))
      choices.set(schema, `${schema}, as in recent records`);
  }
  return choices;
}

/** Clients hash keys differently, and a key's records must share a partition. */
export const partitionerField = () =>
  field(
    "Partitioner",
    select("partitioner", {
      "": "As the topic's recent records",
      murmur2: "murmur2 (Java)",
      crc32: "crc32 (librdkafka)",
      fnv1a: "fnv1a (Sarama)",
    }),
  );

/** The choice of how the key or the value is encoded. */
class EncodingField {
  #note = h("div.stack");
  #problem = h("div.stack");
  #isChosen = false;
  #expectsBytes = false;

  /** @param {"key" | "value"} part */
  constructor(part) {
    this.part = part;
    this.choice = select(`${part}-encoding`, PLAIN);
    this.choice.addEventListener("change", () => {
      this.#isChosen = true;
      this.#render();
    });
    this.message = input(`${part}-message`, { placeholder: "The schema's first" });
    this.messageField = field(`Protobuf message of the ${part}`, this.message);
    this.content = [
      field(`Encoding of the ${part}`, this.choice),
      this.messageField,
      this.#problem,
      this.#note,
    ];
    this.#render();
  }

  /** @type {(topic: string, newest: Promise<KafkaRecord[]>) => Promise<void>} */
  async load(topic, newest) {
    const subject = await get("topic/subject", { topic, part: this.part }).catch((error) => {
      update(this.#problem, failure(error, `The ${this.part} may need a schema.`));
      return null;
    });
    const recent = (await newest).flatMap((record) => record[this.part] ?? []);
    const schemas = [...schemaChoices(subject, recent)];
    this.choice.append(...schemas.map(([value, label]) => h("option", { value }, label)));
    // Among many numbers, one may look like a record with a schema.
    const integer = !subject && recent[0]?.integer && `int${8 * recent[0].bytes}`;
    if (!this.#isChosen) this.choice.value = integer || (schemas[0]?.[0] ?? "text");
    this.#expectsBytes = schemas.length > 0 || recent[0]?.format === "binary";
    this.#render();
  }

  /** Returns the choice as the API takes it. */
  encoding() {
    const [type, , id] = this.choice.value.split(" ");
    const message = (type === "PROTOBUF" && this.message.value) || null;
    return id ? { schema: { id: Number(id), message } } : type;
  }

  #render() {
    const { value } = this.choice;
    const warning = `This topic's ${this.part}s are not text. Its consumers may fail on this one.`;
    this.messageField.hidden = !value.startsWith("PROTOBUF");
    update(
      this.#note,
      value === "text" && this.#expectsBytes && notice("warn", warning),
      !(value in PLAIN) && h("small.muted", `Write the ${this.part} as JSON.`),
    );
  }
}

/** @type {(topic: string) => import("../ui/change.js").Change} */
export function production(topic) {
  const [keys, values] = [new EncodingField("key"), new EncodingField("value")];
  // A user who may write need not be allowed to read.
  const newest = read("search", { topic }, { from: "newest" }).then(
    (page) => page.rows,
    () => [],
  );
  const loaded = Promise.all([keys.load(topic, newest), values.load(topic, newest)]);
  return {
    title: `Produce to ${topic}`,
    verb: "Produce",
    style: "wide",
    ready: loaded,
    fields: h(
      "div.pairs",
      field("Key", input("key", { placeholder: "None" })),
      h("div.stack", keys.content),
      field("Value", h("textarea", { name: "value", rows: 7, spellcheck: "false" })),
      h("div.stack", values.content, checkbox("Send a tombstone instead", "tombstone")),
      field(
        "Headers, one on each line",
        h("textarea", { name: "headers", placeholder: "name=value" }),
      ),
      h(
        "div.stack",
        field("Partition", integer("partition", { placeholder: "By key" })),
        partitionerField(),
      ),
    ),
    async submit({ key, value, tombstone, headers, partition, partitioner }, job) {
      const record = {
        key: key || null,
        key_encoding: keys.encoding(),
        value: tombstone ? null : value,
        value_encoding: values.encoding(),
        headers: pairs(headers),
        partition: optionalNumber(partition),
        partitioner: partitioner || null,
      };
      const written = await job.confirmed((consent) =>
        post("record", { topic, ...consent }, record),
      );
      return `Written to partition ${written.partition} at offset ${written.offset}.`;
    },
  };
}
