// The dialog that sends records again. The broker copies the stored bytes, because a page has only
// a decoded or shortened form.

import { ApiError, post, read, recordQuery } from "../api.js";
import { count, plural } from "../format.js";
import { h } from "../ui/dom.js";
import { field, input, integer, optionalNumber } from "../ui/forms.js";
import { partitionerField } from "./produce.js";

const GONE = 410;

/** @typedef {{record: KafkaRecord, isGone: boolean, doubts: string[]}} Step */

/** @param {KafkaRecord} record */
const nameOf = ({ partition, offset }) => `Partition ${partition}, offset ${offset}`;

/** @type {(topic: string, record: KafkaRecord, target: {}) => Promise<Step>} */
async function check(topic, record, target) {
  try {
    const { doubts } = await read("record/resend/check", recordQuery(topic, record), target);
    return { record, isGone: false, doubts };
  } catch (error) {
    if (!(error instanceof ApiError) || error.status !== GONE) throw error;
    return { record, isGone: true, doubts: [error.message] };
  }
}

/** Sends records in their order, after the user has seen every doubt. None is sent twice. */
class Resending {
  /** @type {RecordPlace[]} */
  written = [];

  /**
   * @param {string} topic
   * @param {KafkaRecord[]} records
   */
  constructor(topic, records) {
    this.topic = topic;
    this.left = records.toSorted(
      (a, b) => a.partition - b.partition || Number(BigInt(a.offset) - BigInt(b.offset)),
    );
  }

  /** @type {(target: {}, job: import("../ui/change.js").Job) => Promise<void>} */
  async send(target, job) {
    const steps = await this.#check(target, job);
    const total = this.written.length + steps.length;
    const progress = () => `${count(this.written.length)} of ${plural(total, "record")} written.`;
    for (const { record, doubts } of steps) {
      if (job.isStopped) throw new Error(`Stopped: ${progress()}`);
      job.progress(progress());
      const query = { ...recordQuery(this.topic, record), ...(doubts[0] && { confirmed: "" }) };
      try {
        this.written.push(await post("record/resend", query, target));
      } catch (error) {
        if (error instanceof Error && total > 1)
          error.message = `${nameOf(record)}: ${error.message} ${progress()} Send goes on with this one.`;
        throw error;
      }
      this.left = this.left.filter((it) => it !== record);
    }
  }

  /**
   * Returns what to send, after the user has accepted every doubt.
   * @type {(target: {}, job: import("../ui/change.js").Job) => Promise<Step[]>}
   */
  async #check(target, job) {
    const steps = [];
    for (const record of this.left) {
      if (job.isStopped)
        throw new Error(`Stopped: ${plural(this.written.length, "record")} written.`);
      job.progress(`${count(steps.length)} of ${plural(this.left.length, "record")} checked.`);
      steps.push(await check(this.topic, record, target));
    }
    const lines = steps.flatMap(({ record, isGone, doubts }) =>
      doubts.map((doubt) => `${nameOf(record)}: ${doubt}${isGone ? " It is not sent." : ""}`),
    );
    const remaining = steps.filter(({ isGone }) => !isGone);
    if (remaining.length === 0) throw new Error(lines.join("\n"));
    if (lines.length > 0) await job.ask(lines);
    return remaining;
  }

  summary() {
    const [first, ...others] = this.written;
    const topics = [...new Set(this.written.map((it) => it.topic))].join(", ");
    const gone =
      this.left.length > 0 ? ` Left out as gone: ${plural(this.left.length, "record")}.` : "";
    if (others.length > 0)
      return `${plural(this.written.length, "record")} written to ${topics}.${gone}`;
    return `Written to ${topics}, partition ${first.partition}, at offset ${first.offset}.${gone}`;
  }
}

/** @type {(topic: string, records: KafkaRecord[], onSent?: () => void) => import("../ui/change.js").Change} */
export function resending(topic, records, onSent) {
  const copies = new Resending(topic, records);
  const homes = new Set(records.map((record) => record.original?.topic ?? topic));
  const value = homes.size === 1 ? [...homes][0] : "";
  return {
    title: `Send ${records.length > 1 ? plural(records.length, "record") : "this record"} again`,
    verb: "Send",
    fields: [
      h(
        "p",
        "A copy has the same key, value and headers, and a new timestamp.",
        records.some((record) => record.original) && " For a dead letter, its original is sent.",
      ),
      field("To the topic", input("to", { value, placeholder: "Where each came from" })),
      field(
        "Partition",
        integer("partition", {
          placeholder: "The same, or in another topic by key",
        }),
      ),
      partitionerField(),
    ],
    async submit({ to, partition, partitioner }, job) {
      const target = {
        topic: to.trim() || null,
        partition: optionalNumber(partition),
        partitioner: partitioner || null,
      };
      await copies.send(target, job);
      onSent?.();
      return copies.summary();
    },
  };
}
