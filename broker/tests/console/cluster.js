// The console of the first of three brokers with logins, while brokers hang and die.

const assert = require("node:assert/strict");
const { User, parseLines, produce, ringlane, run } = require("./browser.js");

const [BROKER_1, BROKER_2, BROKER_3] = process.env.BROKER_PIDS.split(" ").map(Number);

/** What the page must show follows within this time. */
const SOON = { timeout: 15_000 };

async function logIn(user, hash, name = "admin") {
  await user.open(hash);
  await user.submit({ user: name, password: "first" }, "Log in");
  await user.sees("Log out");
}

async function whileHung(pid, look) {
  process.kill(pid, "SIGSTOP");
  await look().finally(() => process.kill(pid, "SIGCONT"));
}

async function names(user, page) {
  await logIn(user, "#security?tab=acls");
  const deny = {
    principal: "User:alice",
    permission: "2",
    resource_name: "shop",
    pattern: "4",
    host: "*",
  };
  await user.click("Add ACL");
  for (const wrong of [
    { resource_name: "shop.item*" },
    { resource_name: "shop " },
    { host: "localhost" },
    { principal: "user:alice" },
  ]) {
    const refusal = page.waitForResponse("**/api/acl?*");
    await user.submit({ ...deny, ...wrong }, "Add", user.dialog);
    assert.equal((await refusal).status(), 400, JSON.stringify(wrong));
    await user.dialog.getByRole("alert").waitFor();
  }
  await user.click("Cancel");
  for (const name of ["alice", "alice2"])
    await user.change("Add ACL", { principal: `User:${name}`, resource_name: "shop" }, "Add");
  await user.open("#quotas");
  await user.click("Set quota");
  const quota = { "user-scope": "name", user: "bob ", "client-id-scope": "none", value: "9" };
  await user.submit(quota, "Save", user.dialog);
  await user.dialog.getByRole("alert").waitFor();
  await user.open("#security");
  await user.click("Set password");
  await user.submit({ user: "User:alice", password: "first" }, "Save", user.dialog);
  await user.dialog.getByRole("alert").waitFor();
  await user.submit({ user: "alice" }, "Save", user.dialog);
  await page.getByRole("link", { name: "alice" }).click();
  await user.sees("User:alice");
  assert.equal(await page.locator("tbody tr").count(), 1);

  const other = new User(await page.context().newPage());
  await other.open("");
  await other.click("Log out");
  await other.submit({ user: "alice", password: "first" }, "Log in");
  await page.locator(".account").getByText("alice").waitFor();
}

async function plan(user, page) {
  ringlane("topic create spread --partitions 3 --replication-factor 3");
  produce(
    "spread",
    Array.from({ length: 900 }, (_, n) => ({ key: `${n}`, value: "v" })),
  );
  await logIn(user, "#moves");
  await user.click("Rebalance");
  assert(await user.dialog.getByRole("button", { name: "Start" }).isDisabled());
  await user.dialog.getByRole("columnheader", { name: "Leaders" }).waitFor();
  await user.checkAccessibility();
  await user.click("Start", user.dialog);
  await page.getByText("The rebalance has started.").waitFor();
}

async function hangs(user, page) {
  await logIn(user, "#overview");
  const verdict = (text) => page.locator("main > header").getByText(text, { exact: true });
  await verdict("Healthy").waitFor();
  await user.sees(/^As of \d\d:/);
  await whileHung(BROKER_2, async () => {
    await page.getByText(/^Broker 2 (does not respond|is fenced)/).waitFor(SOON);
    await user.sees("Live brokers2 of 3");
    await user.sees("Voter 2 is down.");
  });
  await verdict("Healthy").waitFor({ timeout: 60_000 });
  await whileHung(BROKER_1, async () => {
    await page.getByText("What you see is out of date").waitFor(SOON);
    await verdict("Unknown").waitFor();
    await user.checkAccessibility();
  });
  await verdict("Healthy").waitFor({ timeout: 60_000 });
}

async function deaths(user, page) {
  ringlane("topic create single --partitions 3 --replication-factor 1");
  for (const partition of [0, 1, 2]) ringlane(`produce single --partition ${partition}`, "a");
  ringlane("topic create strict --replication-factor 3 --config min.insync.replicas=3");
  ringlane("topic create tailed --partitions 3 --replication-factor 3");
  const values = Array.from({ length: 900 }, (_, n) => `${n}`);
  produce(
    "tailed",
    values.map((value) => ({ key: value, value })),
  );
  await logIn(user, "#topic?name=tailed&filter=later");
  await user.click("Live tail");

  // The leader dies between two pages of an export in another tab.
  const exporter = new User(await page.context().newPage());
  let pages = 0;
  await exporter.page.route("**/api/search*", async (route) => {
    if (route.request().postDataJSON().is_export && ++pages === 2)
      process.kill(BROKER_3, "SIGKILL");
    await route.continue();
  });
  await exporter.open("#topic?name=tailed");
  const [name, lines] = await exporter.exportRecords({});
  assert.equal(name, "tailed.jsonl");
  assert.deepEqual(
    parseLines(lines)
      .map((it) => it.value)
      .sort(),
    values.sort(),
  );
  await exporter.page.close();
  for (const partition of [0, 1, 2]) ringlane(`produce tailed --partition ${partition}`, "later");
  await user.sees("3 records shown");

  await user.open("#topic?name=single");
  assert.equal((await user.exportRecords({}))[0], "single-partial.jsonl");
  await user.sees("Left out: 1 partition without a leader.");
  await user.open("#topics");
  await page.getByRole("row", { name: /strict Rejects acks=all/ }).waitFor();
  await user.open("#broker?id=3&tab=maintenance");
  await user.sees("State Fenced");
  await user.open("#overview");
  await user.sees("Live brokers2 of 3");
  process.kill(BROKER_2, "SIGKILL");
  await page.getByText("Live brokers1 of 3").waitFor(SOON);
  await user.sees("as last known");
}

run({ names, plan, hangs, deaths }[process.argv[2]]);
