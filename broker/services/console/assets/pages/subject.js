// One subject: its versions, and what changed between two of them.

import { get } from "../api.js";
import { diffLines } from "../diff.js";
import { UNKNOWN, count, plural, time } from "../format.js";
import { changeButton } from "../ui/change.js";
import { h, update } from "../ui/dom.js";
import { field, select } from "../ui/forms.js";
import { indentJson, layOutText } from "../ui/payload.js";
import { badge, card, empty, figures, heading, notice, subjectLink } from "../ui/widgets.js";
import { compatibilityChange, registration } from "./registration.js";

/** Unchanged lines around a change. */
const CONTEXT_LINES = 4;
const LINES_MAX = 5000;

/**
 * Versions may differ only in their references or their contract, so these are compared too.
 * @param {SchemaVersion} version
 */
function linesOf({ text, references, metadata, rule_set }) {
  const parts = [
    indentJson(text).trimEnd(),
    ...references.map(([name, subject, number]) => `Reference ${name}: ${subject} v${number}`),
    metadata && `Metadata ${indentJson(metadata)}`,
    rule_set && `Rules ${indentJson(rule_set)}`,
  ];
  return parts.filter(Boolean).join("\n").split("\n");
}

/** @type {(old: SchemaVersion, fresh: SchemaVersion) => Child} */
function differences(old, fresh) {
  const lines = diffLines(linesOf(old), linesOf(fresh));
  /** @param {string} sign */
  const total = (sign) => lines.filter((line) => line.sign === sign).length;
  const [added, removed] = [total("+"), total("-")];
  if (added + removed === 0) return empty("The versions do not differ.");
  /** @param {number} index */
  const isShown = (index) =>
    lines
      .slice(Math.max(0, index - CONTEXT_LINES), index + CONTEXT_LINES + 1)
      .some((line) => line.sign !== " ");
  const rows = lines.flatMap(({ sign, text }, index) => {
    if (isShown(index)) return [{ sign, text: `${sign} ${text}` }];
    return index === 0 || isShown(index - 1) ? [{ sign: " ", text: "  ⋯" }] : [];
  });
  const shown = rows
    .slice(0, LINES_MAX)
    .map(({ sign, text }) => h(sign === "+" ? "ins" : sign === "-" ? "del" : "span", text));
  return [
    h("p.muted", `${plural(added, "line")} added, ${count(removed)} removed`),
    h("pre.diff", shown),
    rows.length > LINES_MAX &&
      notice("info", `Only the first ${count(LINES_MAX)} lines are shown.`),
  ];
}

/** @param {SchemaVersion} version */
const definition = ({ text, references, metadata, rule_set }) => [
  h("pre", layOutText(text)),
  references.length > 0 && h("h3", "References"),
  references.map(([name, subject, number]) =>
    h("p", h("code", name), " is ", subjectLink(subject, number), `, version ${number}`),
  ),
  metadata && [h("h3", "Metadata"), h("pre", layOutText(metadata))],
  rule_set && [h("h3", "Rules"), h("pre", layOutText(rule_set))],
];

/** @type {(view: View, name: string, label: string, choices: number[], chosen?: number) => Child} */
function versionChoice(view, name, label, choices, chosen) {
  const control = select(name, choices.map(String), `${chosen}`);
  control.addEventListener("change", ({ target }) => {
    if (target instanceof HTMLSelectElement) view.remember({ base: "", [name]: target.value });
    view.refresh();
  });
  return field(label, control);
}

/** @param {View} view */
export function subjectPage(view) {
  const subject = view.param("name");
  const [summary, choices, changes, text] = [
    h("div"),
    h("div.row"),
    h("div.stack"),
    h("div.stack"),
  ];
  const changesCard = card("Differences", changes);
  const actions = h("div.row");
  let shown = "";
  /** @type {string | null} */
  let level = null;
  /** @param {number} number */
  const read = (number) => get("schema", { subject, version: `${number}` });
  const load = async () => {
    const { compatibility, version_count, versions } = await get("subject", { subject });
    level = compatibility;
    const numbers = versions.map((it) => it.version);
    const number = Number(view.param("version")) || numbers[0];
    const base = Number(view.param("base")) || numbers.find((it) => it < number);
    const chosen = versions.find((it) => it.version === number);
    update(
      summary,
      figures({
        Type: chosen?.schema_type ?? UNKNOWN,
        "Schema id": chosen?.id ?? UNKNOWN,
        Registered: time(chosen?.timestamp_ms ?? null).slice(0, 10),
        Versions: count(version_count),
        Compatibility: badge(compatibility ?? UNKNOWN, "info"),
      }),
    );
    // A version never changes, so it is read only when the choice does.
    const choice = JSON.stringify([number, base, versions]);
    if (choice === shown) return;
    const [fresh, old] = await Promise.all([read(number), base ? read(base) : null]);
    const latest = view.isWritable && number !== numbers[0] ? await read(numbers[0]) : fresh;
    shown = choice;
    const start = { subject, schema_type: versions[0].schema_type, version: latest };
    update(
      actions,
      changeButton(view, "Set compatibility", () => compatibilityChange(subject, level)),
      changeButton(view, "Register version", () => registration(start), "primary"),
    );
    const listed = [...new Set([...numbers, number, base ?? number])];
    update(
      choices,
      versionChoice(view, "version", "Version", listed, number),
      base !== undefined && versionChoice(view, "base", "Compared with", listed, base),
    );
    changesCard.hidden = !old;
    changes.replaceChildren(h("div.stack", old && differences(old, fresh)));
    text.replaceChildren(h("div.stack", definition(fresh)));
  };
  return [
    heading(subject, badge("Subject"), actions),
    view.poll(15_000, load, summary, choices, changesCard, card("Schema", text)),
  ];
}
