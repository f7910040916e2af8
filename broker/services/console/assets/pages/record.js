// The dialog that shows one record in full.

import { get, recordQuery } from "../api.js";
import { time } from "../format.js";
import { changeButton } from "../ui/change.js";
import { h, update } from "../ui/dom.js";
import { showDetails } from "../ui/forms.js";
import { payloadSection, preview } from "../ui/payload.js";
import { badge, failure, figures, href, notice } from "../ui/widgets.js";
import { resending } from "./resend.js";

/** @type {Record<string, [label: string, tone: Tone, explanation: string]>} */
const UNCOMMITTED = {
  aborted: [
    "Aborted",
    "bad",
    "Its transaction was aborted. Consumers with read_committed skip it.",
  ],
  open: [
    "Open",
    "warn",
    "Its transaction, or an earlier one, is open. Consumers with read_committed wait for that.",
  ],
  unknown: [
    "Unconfirmed",
    "warn",
    "The broker has not said whether its transaction was committed.",
  ],
};

/** @type {(record: KafkaRecord) => Child} */
export function marks({ uncommitted, original }) {
  const [label, tone] = uncommitted ? UNCOMMITTED[uncommitted] : [];
  return [label && [badge(label, tone), " "], original && [badge("Dead letter", "info"), " "]];
}

/** @type {(place: RecordPlace, text: Child) => HTMLElement} */
function recordLink({ topic, partition, offset }, text) {
  const params = { name: topic, partition: `${partition}`, from: "offset", offset: `${offset}` };
  return h("a", { href: href("topic", params), title: "Link to this record" }, text);
}

/** @type {(topic: string, record: KafkaRecord) => Child} */
function details(topic, record) {
  const { partition, offset, timestamp, key, value, headers, error, uncommitted, original } =
    record;
  if (error) return notice("bad", error);
  const file = `${topic}-${partition}-${offset}`;
  const lines = headers.map(([name, value]) =>
    h("div", preview(name, Infinity), ": ", preview(value, Infinity)),
  );
  return [
    uncommitted && notice("warn", UNCOMMITTED[uncommitted][2]),
    original &&
      notice(
        "info",
        "This is the dead letter of ",
        recordLink(
          original,
          `offset ${original.offset} of ${original.topic}-${original.partition}`,
        ),
        ".",
      ),
    figures({
      Partition: partition,
      Offset: recordLink({ topic, partition, offset }, offset),
      "Local time": time(timestamp),
      Timestamp: timestamp,
    }),
    payloadSection("Key", key, `${file}.key`),
    payloadSection("Value", value, `${file}.value`),
    lines.length > 0 && [h("h3", "Headers"), h("pre", lines)],
  ];
}

/** @type {(view: View, topic: string, record: KafkaRecord) => Promise<void>} */
export async function showRecord(view, topic, record) {
  const content = h("div.stack", details(topic, record));
  // The message of success would be hidden behind this dialog.
  const change = () => resending(topic, [record], () => dialog.close());
  const resend = !record.error && changeButton(view, "Send again", change);
  const dialog = showDetails(`Record of ${topic}`, [
    content,
    resend && h("div.row.buttons", resend),
  ]);
  if (!record.is_truncated) return;
  try {
    const whole = await get("record", recordQuery(topic, record));
    const remedy = "This record is too large for the console. Read it with ringlane consume.";
    update(content, whole.is_truncated && notice("info", remedy), details(topic, whole));
  } catch (error) {
    content.prepend(failure(error));
  }
}
