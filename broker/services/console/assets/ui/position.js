// Chooses a position in a topic, for the record browser and for resetting a group.

import { time } from "../format.js";
import { field, input, select } from "./forms.js";

const CHOICES = { newest: "Newest", oldest: "Oldest", time: "Time", offset: "Offset" };

/** @type {(name: string, value: string, required?: boolean) => HTMLInputElement} */
export const timeInput = (name, value, required) =>
  input(name, { type: "datetime-local", step: 0.001, required, value });

/** @type {(label: string, initial: Record<string, string>) => Child} */
export function positionFields(label, initial) {
  const from = select("from", CHOICES, initial.from);
  const start = time(Date.parse(initial.time) || Math.floor(Date.now() / 1000 - 3600) * 1000);
  const controls = [
    timeInput("time", start, true),
    input("offset", {
      pattern: "[0-9]{1,19}",
      size: 12,
      required: true,
      value: initial.offset ?? 0,
    }),
  ];
  const fields = [field("Local time", controls[0]), field("Offset", controls[1])];
  const reveal = () =>
    controls.forEach((control, index) => {
      fields[index].hidden = control.disabled = control.name !== from.value;
    });
  from.addEventListener("change", reveal);
  reveal();
  return [field(label, from), fields];
}

/** @param {Record<string, string>} values */
export function positionOf({ from, time, offset }) {
  if (from === "time") return { time: Date.parse(time) };
  return from === "offset" ? { offset } : from;
}
