// The dialogs that register a schema, and that set a subject's compatibility.

import { post, read } from "../api.js";
import { h, update } from "../ui/dom.js";
import { field, input, pairs, select, valuesOf } from "../ui/forms.js";
import { indentJson } from "../ui/payload.js";
import { button, failure, notice } from "../ui/widgets.js";

/** @typedef {import("../ui/change.js").Change} Change */

const TYPES = ["AVRO", "PROTOBUF", "JSON"];
const LEVELS = ["BACKWARD", "FORWARD", "FULL"].flatMap((level) => [level, `${level}_TRANSITIVE`]);

/** @param {Record<string, string>} values */
function candidateOf({ schema_type, text, references }) {
  const parsed = pairs(references).map(([name, target]) => {
    const [, subject, version] = /^(.+):(\d+)$/.exec(target) ?? [];
    if (!subject) throw new Error(`Expected name=subject:version, not “${name}=${target}”.`);
    return [name, subject, Number(version)];
  });
  return { schema_type, text, references: parsed };
}

/**
 * Without `latest`, the dialog asks for the subject.
 * @param {{subject: string, schema_type: string, version: SchemaVersion}} [latest]
 * @returns {Change}
 */
export function registration(latest) {
  const verdict = h("div.stack");
  const text = h("textarea", { name: "text", rows: 10, required: true, spellcheck: "false" });
  const references = h("textarea", { name: "references", placeholder: "name=subject:version" });
  text.value = indentJson(latest?.version.text ?? "");
  references.value = (latest?.version.references ?? [])
    .map(([name, subject, number]) => `${name}=${subject}:${number}`)
    .join("\n");
  /** @param {Record<string, string>} values */
  const subjectOf = (values) => ({ subject: latest?.subject ?? values.subject.trim() });
  /** @param {Record<string, string>} values */
  const check = async (values) => {
    update(verdict);
    const result = await read("schema/check", subjectOf(values), candidateOf(values));
    const known = result.version && `This schema is already version ${result.version}.`;
    const reasons = result.reasons.map((reason) => h("li", reason));
    update(
      verdict,
      result.is_compatible
        ? notice(known ? "info" : "good", known || "This schema is compatible.")
        : notice("bad", "This schema is not compatible.", h("ul.doubts", { tabindex: 0 }, reasons)),
    );
    return result.is_compatible && !known;
  };
  const checkButton = button("Check compatibility", async () => {
    if (!text.form?.reportValidity()) return;
    await check(valuesOf(text.form)).catch((error) => update(verdict, failure(error)));
  });
  const fields = h(
    "div.stack",
    !latest && field("Subject", input("subject", { required: true, placeholder: "orders-value" })),
    field("Type", select("schema_type", TYPES, latest?.schema_type)),
    field("Schema", text),
    field("References, one on each line", references),
    h("div.row", checkButton),
    verdict,
  );
  fields.addEventListener("input", () => update(verdict));
  return {
    title: latest ? `Register a version of ${latest.subject}` : "Register a schema",
    verb: "Register",
    style: "wide",
    fields,
    async submit(values) {
      if (!(await check(values))) throw new Error("Nothing was registered.");
      const { id, version } = await post("schema", subjectOf(values), candidateOf(values));
      const what = version ? `version ${version}` : "a version";
      return `Registered ${what} of ${subjectOf(values).subject}, with the schema id ${id}.`;
    },
  };
}

/** @type {(subject: string, current: string | null) => Change} */
export const compatibilityChange = (subject, current) => ({
  title: `Set the compatibility of ${subject}`,
  verb: "Save",
  fields: [
    h("p", "It applies to new versions. Those that are registered stay."),
    field("Level", select("level", [...LEVELS, "NONE"], current ?? undefined)),
  ],
  async submit({ level }) {
    await post("compatibility", { subject, level }, {});
    return `New versions of ${subject} are checked as ${level}.`;
  },
});
