// The quotas of users, client ids and addresses.

import { get, post, remove } from "../api.js";
import { UNKNOWN, byteRate } from "../format.js";
import { changeButton } from "../ui/change.js";
import { h } from "../ui/dom.js";
import { field, input, select } from "../ui/forms.js";
import { Table } from "../ui/table.js";
import { badge, card, heading } from "../ui/widgets.js";

/** @typedef {import("../ui/change.js").Change} Change */

const ENTITIES = Object.entries({ user: "User", "client-id": "Client id", ip: "Address" });
const SCOPES = { none: "Not used", name: "This one", default: "Each, by default" };

/** @type {Record<string, string>} */
const UNITS = {
  producer_byte_rate: "bytes/s",
  consumer_byte_rate: "bytes/s",
  request_percentage: "% of a core",
  controller_mutation_rate: "partitions/s",
  connection_creation_rate: "connections/s",
};

/** @param {Quota} quota */
const owner = ({ entity }) =>
  ENTITIES.filter(([type]) => type in entity)
    .map(([type, label]) => [label.toLowerCase(), entity[type]])
    .map(([label, name]) => (name === null ? `the default ${label}` : `${label} ${name}`))
    .join(" with ");

/** @param {Quota} quota */
const limit = ({ key, value }) => [
  `${value.toLocaleString("en", { maximumFractionDigits: 20 })} ${UNITS[key] ?? ""}`,
  UNITS[key] === "bytes/s" && value >= 1024 && h("small", byteRate(value)),
];

/** @type {(label: string, value?: number) => Child} */
const limitField = (label, value) =>
  field(label, input("value", { type: "number", min: 0, step: "any", required: true, value }));

/** @param {[string, string]} entity */
function entityFields([type, label]) {
  const scope = select(`${type}-scope`, SCOPES, type === "client-id" ? "name" : "none");
  const name = input(type, { required: true });
  const nameField = field(type === "ip" ? "IP address" : `${label} name`, name);
  const reveal = () => (nameField.hidden = name.disabled = scope.value !== "name");
  scope.addEventListener("change", reveal);
  reveal();
  return h("div.row", field(label, scope), nameField);
}

/** @type {(quota: Quota) => Promise<string>} */
async function save(quota) {
  await post("quota", {}, quota);
  return `Set ${quota.key} for ${owner(quota)}.`;
}

/** @returns {Change} */
function creation() {
  const keys = Object.entries(UNITS).map(([key, unit]) => [key, `${key} (${unit})`]);
  return {
    title: "Set a quota",
    verb: "Save",
    fields: [
      ENTITIES.map(entityFields),
      field("Quota", select("key", Object.fromEntries(keys))),
      limitField("Limit on each broker"),
      h("p.muted", "An address stands alone, and takes only connection_creation_rate."),
    ],
    submit(values) {
      const used = ENTITIES.filter(([type]) => values[`${type}-scope`] !== "none");
      const entity = Object.fromEntries(used.map(([type]) => [type, values[type] ?? null]));
      return save({ entity, key: values.key, value: Number(values.value) });
    },
  };
}

/** @type {(quota: Quota) => Change} */
const edit = (quota) => ({
  title: `${quota.key} of ${owner(quota)}`,
  verb: "Save",
  fields: limitField(`Limit on each broker, in ${UNITS[quota.key] ?? "its unit"}`, quota.value),
  submit: ({ value }) => save({ ...quota, value: Number(value) }),
});

/** @type {(quota: Quota) => Change} */
const deletion = (quota) => ({
  title: `Delete ${quota.key} of ${owner(quota)}`,
  verb: "Delete",
  isDestructive: true,
  fields: h("p", "A less specific quota applies instead, or else no limit."),
  submit: () => remove("quota", {}, quota).then(() => "Deleted the quota."),
});

/** @type {(entity: [string, string]) => Column<Quota>} */
const entityColumn = ([type, title]) => ({
  title,
  style: "clip",
  sort: ({ entity }) => entity[type] ?? "",
  cell({ entity }) {
    const name = entity[type];
    if (name === undefined) return UNKNOWN;
    return name === null ? badge("Default", "info") : h("code", { title: name }, name);
  },
});

/** @param {View} view */
export function quotasPage(view) {
  /** @type {Column<Quota>[]} */
  const columns = [
    ...ENTITIES.map(entityColumn),
    { title: "Quota", cell: (it) => h("code", it.key), sort: (it) => it.key },
    { title: "Limit on each broker", style: "number", cell: limit, sort: (it) => it.value },
  ];
  if (view.isWritable) {
    columns.push({
      title: "Action",
      style: "number",
      cell: (it) => [
        changeButton(view, "Edit", () => edit(it), "quiet"),
        changeButton(view, "Delete", () => deletion(it), "quiet bad"),
      ],
    });
  }
  const table = new Table("quotas", columns, {
    view,
    search: (it) => `${owner(it)} ${it.key}`,
    empty: "No quotas. Clients may use all that the brokers can do.",
  });
  return [
    heading("Quotas", null, changeButton(view, "Set quota", creation, "primary")),
    view.poll(10_000, async () => table.show(await get("quotas")), card("", table.element)),
  ];
}
