// SCRAM users, beside the tab of the ACLs.

import { get, post, remove } from "../api.js";
import { changeButton } from "../ui/change.js";
import { h } from "../ui/dom.js";
import { field, input, select } from "../ui/forms.js";
import { Table, numeric } from "../ui/table.js";
import { card, heading, href, tabs } from "../ui/widgets.js";
import { aclsPanel } from "./acls.js";

/** @typedef {import("../ui/change.js").Change} Change */

/** @returns {Change} */
const upsert = () => ({
  title: "Add a user or change a password",
  verb: "Save",
  fields: [
    field("User", input("user", { required: true })),
    field(
      "Password",
      input("password", { type: "password", autocomplete: "new-password", required: true }),
    ),
    field("Mechanism", select("mechanism", ["SCRAM-SHA-512", "SCRAM-SHA-256"])),
    h("p.muted", "This also replaces a password that the user has for the other mechanism."),
  ],
  async submit({ user, password, mechanism }) {
    await post("user", { user, mechanism }, { password });
    return `Saved the password of ${user}.`;
  },
});

/** @type {(user: User) => Change} */
const deletion = ({ user, mechanism }) => ({
  title: `Delete a password of ${user}`,
  verb: "Delete",
  isDestructive: true,
  fields: h(
    "p",
    `${user} can then no longer log in with ${mechanism}, and those connections are closed. ` +
      "The last password takes the user's delegation tokens and webhook endpoints with it. " +
      "The ACLs stay.",
  ),
  submit: () => remove("user", { user, mechanism }).then(() => "Deleted the password."),
});

/** @param {View} view */
function usersPanel(view) {
  /** @type {Column<User>[]} */
  const columns = [
    {
      title: "User",
      style: "wrap",
      sort: (it) => it.user,
      // The filter looks at an ACL's sentence, in which this word ends the principal.
      cell: ({ user }) =>
        h("a", { href: href("security", { tab: "acls", q: `User:${user} from` }) }, user),
    },
    { title: "Mechanism", cell: (it) => it.mechanism },
    numeric("Iterations", (it) => it.iterations),
  ];
  if (view.isWritable) {
    columns.push({
      title: "Action",
      style: "number",
      cell: (it) => changeButton(view, "Delete", () => deletion(it), "quiet bad"),
    });
  }
  const table = new Table("users", columns, {
    view,
    search: (it) => it.user,
    tools: changeButton(view, "Set password", upsert, "primary"),
    empty: "The cluster has no SCRAM users. Users of other mechanisms are not listed.",
  });
  return view.poll(15_000, async () => table.show(await get("users")), card("", table.element));
}

/** @param {View} view */
export const securityPage = (view) => [
  heading("Security"),
  tabs(view, {}, { Users: () => usersPanel(view), ACLs: () => aclsPanel(view) }),
];
