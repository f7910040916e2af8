// The dialog that shows one record in full, and sends it again.

import { get, post } from "../api.js";
import { time } from "../format.js";
import { h, update } from "../ui/dom.js";
import { changeButton, field, input, optionalNumber, showDetails } from "../ui/forms.js";
import { payloadSection, preview } from "../ui/payload.js";
import { failure, figures, href, notice } from "../ui/widgets.js";

/** @type {(topic: string, record: KafkaRecord) => Child} */
function details(topic, { partition, offset, timestamp, key, value, headers, error }) {
  if (error) return notice("bad", error);
  const link = href("topic", {
    name: topic,
    partition: `${partition}`,
    from: "offset",
    offset: `${offset}`,
  });
  const file = `${topic}-${partition}-${offset}`;
  const lines = headers.map(([name, value]) =>
    h("div", preview(name, Infinity), ": ", preview(value, Infinity)),
  );
  return [
    figures({
      Partition: partition,
      Offset: h("a", { href: link, title: "Link to this record" }, offset),
      "Local time": time(timestamp),
      Timestamp: timestamp,
    }),
    payloadSection("Key", key, `${file}.key`),
    payloadSection("Value", value, `${file}.value`),
    lines.length > 0 && [h("h3", "Headers"), h("pre", lines)],
  ];
}

/**
 * The broker copies the stored bytes, because a page has only a decoded or shortened form.
 * @type {(topic: string, record: KafkaRecord, onSent: () => void) => import("../ui/forms.js").Change}
 */
const resending = (topic, record, onSent) => ({
  title: "Send this record again",
  verb: "Send",
  fields: [
    h("p", "The copy has the same key, value and headers, and a new timestamp."),
    field("To the topic", input("to", { required: true, value: topic })),
    field(
      "Partition",
      input("partition", {
        type: "number",
        min: 0,
        placeholder: "The same, or in another topic by key",
      }),
    ),
  ],
  async submit({ to, partition }) {
    const from = { topic, partition: `${record.partition}`, offset: `${record.offset}` };
    const target = { topic: to.trim(), partition: optionalNumber(partition) };
    const written = await post("record/resend", from, target);
    onSent();
    return `Written to ${target.topic}, partition ${written.partition}, at offset ${written.offset}.`;
  },
});

/** @type {(view: View, topic: string, record: KafkaRecord) => Promise<void>} */
export async function showRecord(view, topic, record) {
  const content = h("div.stack", details(topic, record));
  // The message of success would be hidden behind this dialog.
  const change = () => resending(topic, record, () => dialog.close());
  const resend = !record.error && changeButton(view, "Send again", change);
  const dialog = showDetails(`Record of ${topic}`, [
    content,
    resend && h("div.row.buttons", resend),
  ]);
  if (!record.is_truncated) return;
  try {
    const whole = await get("record", {
      topic,
      partition: `${record.partition}`,
      offset: `${record.offset}`,
    });
    const remedy = "This record is too large for the console. Read it with ringlane consume.";
    update(content, whole.is_truncated && notice("info", remedy), details(topic, whole));
  } catch (error) {
    content.prepend(failure(error));
  }
}
