// Records as lines of a file. Lines are joined from text, so no integer passes through a float.

/**
 * @typedef {object} Format
 * @property {string} extension
 * @property {string} start what precedes the first record
 * @property {(topic: string, record: KafkaRecord) => string} line
 */

/** @param {KafkaRecord} record */
export const defect = ({ error, is_truncated }) =>
  error ?? (is_truncated ? "This record is too large for the console, and incomplete." : null);

/** @type {(name: string, payload: Payload | null) => string} */
function jsonField(name, payload) {
  if (!payload) return `"${name}":null`;
  const { format, content, underlying, schema, is_truncated } = payload;
  if (format === "binary") return `"${name}_base64":"${content}"`;
  if (!schema || is_truncated) return `"${name}":${JSON.stringify(content)}`;
  const id = schema.slice(schema.lastIndexOf(" ") + 1);
  const idJson = /^-?\d+$/.test(id) ? id : JSON.stringify(id);
  return `"${name}":${underlying ?? content},"${name}_schema_id":${idJson}`;
}

/** @param {Payload} name of a header. If it is not UTF-8, only base64 holds it exactly. */
function headerName({ format, content }) {
  if (format === "text") return `"key":${JSON.stringify(content)}`;
  const bytes = Uint8Array.from(atob(content), (character) => character.charCodeAt(0));
  const text = new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes);
  const isExact = new TextEncoder().encode(text).join() === bytes.join();
  return `"key":${JSON.stringify(text)}${isExact ? "" : `,"key_base64":"${content}"`}`;
}

/** @param {KafkaRecord} record */
function jsonHeaders({ headers }) {
  const objects = headers.map(
    ([name, value]) => `{${headerName(name)},${jsonField("value", value)}}`,
  );
  return `[${objects.join(",")}]`;
}

/**
 * As `ringlane consume --json` prints it. `ringlane produce --json` refuses a line with `error` or
 * `transaction`.
 * @type {Format["line"]}
 */
function jsonLine(topic, record) {
  const { partition, offset, timestamp, key, value } = record;
  const error = defect(record);
  const fields = [
    `"topic":${JSON.stringify(topic)},"partition":${partition}`,
    `"offset":${offset},"timestamp":${timestamp}`,
    jsonField("key", key),
    jsonField("value", value),
    `"headers":${jsonHeaders(record)}`,
    record.uncommitted && `"transaction":"${record.uncommitted}"`,
    error && `"error":${JSON.stringify(error)}`,
  ];
  return `{${fields.filter(Boolean).join(",")}}\n`;
}

/** A spreadsheet would run the first as a formula, and round the second to 15 digits. */
const FORMULA = /^[\t\r\n]|^\s*[=+\-@＝＋－＠]/;
const LONG_NUMBER = /^\s*(?=(?:\.?\d){16})\d*(?:\.\d*)?\s*$/;

/** @param {string} text */
function csvCell(text) {
  const guard = FORMULA.test(text) || LONG_NUMBER.test(text) ? "'" : "";
  return `"${guard}${text.replaceAll('"', '""')}"`;
}

/** @param {Payload | null} payload */
const csvField = (payload) => [
  csvCell(payload?.content ?? ""),
  payload ? (payload.format === "binary" ? "base64" : "text") : "null",
];

/** @type {Format["line"]} */
function csvLine(_, record) {
  const { partition, offset, timestamp, key, value } = record;
  const rest = [csvCell(jsonHeaders(record)), csvCell(defect(record) ?? ""), record.uncommitted];
  return `${[partition, offset, timestamp, ...csvField(key), ...csvField(value), ...rest]}\r\n`;
}

/** @type {Record<string, Format>} */
export const FORMATS = {
  json: { extension: "jsonl", start: "", line: jsonLine },
  csv: {
    extension: "csv",
    // Without the byte order mark, Excel does not read UTF-8.
    start:
      "\ufeffpartition,offset,timestamp,key,key_format,value,value_format,headers,error,transaction\r\n",
    line: csvLine,
  },
};
