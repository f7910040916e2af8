// The ACLs. The numbers are the codes of Kafka's protocol.

import { get, post, remove } from "../api.js";
import { changeButton } from "../ui/change.js";
import { h } from "../ui/dom.js";
import { field, input, select } from "../ui/forms.js";
import { Table } from "../ui/table.js";
import { badge, card, notice } from "../ui/widgets.js";

/** @typedef {import("../ui/change.js").Change} Change */

/** @type {Record<string, string>} */
const RESOURCES = {
  2: "Topic",
  3: "Group",
  4: "Cluster",
  5: "TransactionalId",
  6: "DelegationToken",
  7: "User",
};
/** @type {Record<string, string>} */
const OPERATIONS = {
  2: "All",
  3: "Read",
  4: "Write",
  5: "Create",
  6: "Delete",
  7: "Alter",
  8: "Describe",
  9: "ClusterAction",
  10: "DescribeConfigs",
  11: "AlterConfigs",
  12: "IdempotentWrite",
  13: "CreateTokens",
  14: "DescribeTokens",
  15: "TwoPhaseCommit",
};
/** @type {Record<string, string>} */
const PERMISSIONS = { 2: "Deny", 3: "Allow" };
/** @type {Record<string, string>} */
const PATTERNS = { 3: "Literal", 4: "Prefixed" };
const [ALLOW, READ] = [3, 3];

/** @param {Acl} acl */
const sentence = (acl) =>
  `${PERMISSIONS[acl.permission]} ${acl.principal} from ${acl.host}: ` +
  `${OPERATIONS[acl.operation]} on ${RESOURCES[acl.resource_type]} ${acl.resource_name} ` +
  `(${PATTERNS[acl.pattern]})`;

/** @type {Column<Acl>[]} */
const COLUMNS = [
  { title: "Principal", style: "wrap", cell: (it) => it.principal, sort: (it) => it.principal },
  {
    title: "Permission",
    cell: (it) => badge(PERMISSIONS[it.permission], it.permission === ALLOW ? "good" : "bad"),
  },
  { title: "Operation", cell: (it) => OPERATIONS[it.operation] },
  {
    title: "Resource",
    style: "wrap",
    sort: (it) => `${it.resource_type} ${it.resource_name}`,
    cell: (it) => [`${RESOURCES[it.resource_type]} `, h("code", it.resource_name)],
  },
  { title: "Pattern", cell: (it) => PATTERNS[it.pattern] },
  { title: "Host", cell: (it) => it.host },
];

/** @returns {Change} */
const creation = () => ({
  title: "Add an ACL",
  verb: "Add",
  fields: [
    field("Principal", input("principal", { required: true, placeholder: "User:NAME" })),
    field("Permission", select("permission", PERMISSIONS, `${ALLOW}`)),
    field("Operation", select("operation", OPERATIONS, `${READ}`)),
    field("Resource type", select("resource_type", RESOURCES)),
    field(
      "Resource name",
      input("resource_name", { required: true, placeholder: "A name, *, or kafka-cluster" }),
    ),
    field("Pattern", select("pattern", PATTERNS)),
    field("Host", input("host", { required: true, value: "*" })),
  ],
  async submit({ principal, resource_name, host, ...chosen }) {
    const codes = Object.entries(chosen).map(([name, code]) => [name, Number(code)]);
    await post("acl", {}, { principal, resource_name, host, ...Object.fromEntries(codes) });
    return "Added the ACL.";
  },
});

/** @type {(acl: Acl) => Change} */
const deletion = (acl) => ({
  title: "Delete this ACL",
  verb: "Delete",
  isDestructive: true,
  fields: h("p", sentence(acl)),
  submit: () => remove("acl", {}, acl).then(() => "Deleted the ACL."),
});

/** @param {View} view */
export function aclsPanel(view) {
  /** @type {Column<Acl>} */
  const action = {
    title: "Action",
    cell: (acl) => changeButton(view, "Delete", () => deletion(acl), "quiet bad"),
  };
  const table = new Table("ACLs", view.isWritable ? [...COLUMNS, action] : COLUMNS, {
    view,
    search: sentence,
    tools: changeButton(view, "Add ACL", creation, "primary"),
    empty: "The cluster has no ACLs.",
  });
  const list = card("", table.element);
  const off = notice("info", "Every client may do everything: authorizer.class.name is not set.");
  const load = async () => {
    const acls = await get("acls");
    [list.hidden, off.hidden] = [acls === null, acls !== null];
    table.show(acls ?? []);
  };
  return view.poll(15_000, load, off, list);
}
