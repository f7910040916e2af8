// The console asks before it does harm, and says only what is so. One broker, without logins.

const assert = require("node:assert/strict");
const { spawn } = require("node:child_process");
const { readFileSync, renameSync, writeFileSync } = require("node:fs");
const { consume, parseLines, produce, ringlane, run } = require("./browser.js");

const numbered = (length) => Array.from({ length }, (_, n) => ({ key: "k", value: `${n}` }));

function create(topic, records, options = "--partitions 1") {
  ringlane(`topic create ${topic} ${options}`);
  produce(topic, records);
}

async function settings(user) {
  create("kept", numbered(40));
  for (const page of ["broker?id=1&q=log.retention.ms", "topic?name=kept&q=retention.ms"]) {
    await user.open(`#${page}&tab=settings&sort=-Setting`);
    await user.click("Edit");
    await user.submit({ value: "30" }, "Save", user.dialog);
    await user.sees("retention.ms=30 means 30 milliseconds");
    await user.sees(/deletes up to about .* of kept \(40 records\)/);
    await user.checkAccessibility();
    await user.click("Back");
  }
  assert.doesNotMatch(ringlane("broker config") + ringlane("topic describe kept"), /\b30\n/);
  await user.submit({ value: "30d" }, "Save", user.dialog);
  await user.sees("Changed: retention.ms=30d means 30 days.");
  await user.open("#broker?id=1&tab=settings&q=ringlane.balance.continuous");
  await user.click("Edit");
  await user.submit({ value: "true" }, "Save", user.dialog);
  await user.sees("set it for all brokers");
  await user.open("#topics");
  await user.change(
    "Create topic",
    { topic: "m", settings: "retention.ms=6m" },
    "Create",
    "6 minutes",
  );
}

async function deleting(user, page) {
  await user.open("#topic?name=kept");
  for (const [opener, text] of [
    ["Empty topic", "(40 records)"],
    ["Delete topic", "the groups' offsets"],
    ["Add partitions", "It has 1 partition."],
  ]) {
    await user.click(opener);
    await user.sees(text);
    await user.click("Cancel");
  }
  await user.click("Live tail");
  await user.sees("40 records shown");
  ringlane("topic delete-records kept --before 30");
  await user.sees("10 records shown");
  await user.open("#topic?name=kept&partition=0&from=offset&offset=7");
  await user.sees("Partition 0 has no record at offset 7.");
  await user.click("30");
  await user.click("Send again");
  ringlane("topic delete kept");
  create("kept", numbered(40));
  await user.click("Send", user.dialog.last());
  await user.sees("The topic was deleted and created again.");
  assert.equal(consume("kept").length, 40);
  await user.open("#topic?name=never");
  await page.getByRole("button", { name: "Delete topic" }).waitFor({ state: "hidden" });
}

async function cancelling(user, page) {
  let sent = 0;
  await page.route(/api\/record\/resend\?/, async (route) => {
    if (++sent === 3) {
      await user.sees("2 of 40 records written.");
      await page.keyboard.press("Escape");
      await user.dialog.waitFor({ state: "detached" });
    }
    await route.continue();
  });
  await user.open("#topic?name=kept");
  await user.click("Select all");
  await user.click("Send selected again");
  await user.click("Send", user.dialog);
  await user.sees("Stopped: 3 of 40 records written.");
  assert.equal(consume("kept").length, 43);
}

async function producing(user, page) {
  create("keyed", numbered(1), "--partitions 2 --config cleanup.policy=compact");
  const other = `${1 - consume("keyed")[0].partition}`;
  await user.open("#topic?name=keyed");
  await user.click("Produce record");
  await user.submit({ value: "v" }, "Produce", user.dialog);
  await user.sees(/^Compacted topic cannot accept message without key/);
  await user.submit({ key: "k", partition: other }, "Produce", user.dialog);
  await user.sees("but the key has records in partition");
  await user.click("Back");
  assert.equal(consume("keyed").length, 1);
  await user.submit({ partition: "", value: "x".repeat(1 << 20) }, "Produce", user.dialog);
  await user.sees("This is too large for the console");
  await page.route(/api\/record\?/, (route) => route.fetch().then(() => route.abort()));
  await user.submit({ value: "lost" }, "Produce", user.dialog);
  await user.sees("The change may have happened all the same");
  assert.equal(consume("keyed").length, 2);
}

async function searching(user, page) {
  const at = (minute) => Date.parse(`2027-01-08T01:${minute}:00Z`);
  const order = (minute) => ({
    timestamp: at(minute),
    value: `{"ms":${at(minute)},"id":${minute}}`,
  });
  create("timed", [10, 30, 15, 40, 50].map(order), "--partitions 1 --config retention.ms=-1");
  await user.open("#topic?name=timed&from=time&time=2027-01-08T01:30:00Z");
  await user.sees(/^3 records shown/);
  await user.submit({ until: "2027-01-08T10:45" }, "Search");
  await user.sees(/^2 records shown/);
  await user.submit({ from: "newest", field: "id > 10 and ms < 2027-01-08T01:35:00Z" }, "Search");
  await user.sees("2 records shown · 4 offsets searched");
  const [, lines] = await user.exportRecords({});
  assert.deepEqual(
    parseLines(lines).map(({ offset }) => offset),
    [1, 2],
  );
  await user.click("Close");
  await user.submit({ field: "ms < 2027-01-08 06:00:00" }, "Search");
  await user.sees("write a time with a zone");

  const record = (name, field, type) => ({ type: "record", name, fields: [{ name: field, type }] });
  const schema = record("Sale", "customer", ["null", record("Customer", "id", "int")]);
  ringlane("schema register sales-value - --type AVRO", JSON.stringify(schema));
  ringlane("topic create sales --partitions 1");
  const sales = '{"customer":null}\n{"customer":{"Customer":{"id":7}}}';
  ringlane("produce sales --schema sales-value", sales);
  await user.open("#topic?name=sales&field=customer.id=7");
  await user.sees("1 record shown");
  assert.equal(await page.getByText('{"customer":{"Customer":{"id":7}}}').count(), 1);
}

async function subjects(user, page) {
  const field = (name) => ({ name, type: "int", default: 0 });
  const avro = (names) =>
    JSON.stringify({ type: "record", name: "R", fields: [...names].map(field) });
  for (const names of ["a", "ab"]) ringlane("schema register r - --type AVRO", avro(names));
  await user.open("#subject?name=r");
  await user.change("Register version", { text: avro("abc") }, "Register");
  await user.sees("Versions3");
  await user.sees('"name": "c"');
  await user.click("Register version");
  assert.match(await user.dialog.locator("[name=text]").inputValue(), /"c"/);
  await user.submit({ text: avro("ab") }, "Register", user.dialog);
  await user.sees("This schema is already version 2.");
  await user.submit({ text: "{" }, "Register", user.dialog);
  await user.sees("Invalid schema");
  assert.equal(await page.getByText("not compatible").count(), 0);
  await user.submit({ text: avro("abcd") }, "Register", user.dialog);
  await user.sees("Registered version 4 of r");
  await user.sees('"name": "d"');
  for (const [version, newest] of Object.entries({ 3: "c", 4: "d" })) {
    await page.locator("[name=version]").selectOption(version);
    await page.locator("ins", { hasText: `"name": "${newest}"` }).waitFor();
    const boxes = await page.locator("main select").evaluateAll((all) => all.map((it) => it.value));
    assert.deepEqual(boxes, [version, `${version - 1}`]);
  }
}

async function groups(user, page) {
  create("work", numbered(20));
  ringlane("group reset workers --topic work --to 5");
  await user.open("#groups");
  await user.click("Lag");
  await page.getByRole("link", { name: "workers" }).click();
  await user.sees(/^Behind[\d.]+ (ms|s)$/);
  await user.click("Reset offsets");
  await user.submit({ from: "time", time: "2100-01-01T00:00:00.001" }, "Reset", user.dialog);
  await user.sees("this makes workers skip up to 15 of the records of work");
  await page.keyboard.press("Escape");
  assert.match(ringlane("group describe workers"), /total lag: 15/);
  await page.goBack();
  await page.locator("th[aria-sort=descending]", { hasText: "Lag" }).waitFor();
}

async function clients(user, page) {
  ringlane("rule set work --max partitions=4 --max total.partitions=9");
  await user.open("#topics");
  await page.getByRole("row", { name: /work.*partitions<=4.* 1 of 9/ }).waitFor();
  const options = "-P -t work -X transactional.id=slow -X client.id=bursts -b".split(" ");
  const producer = spawn("kcat", [...options, process.env.RINGLANE_BOOTSTRAP]);
  try {
    await user.open("#load");
    await user.sees("Rates over the last");
    // kcat sends a line only when it has read the whole block that ends it.
    producer.stdin.write(`${"x".repeat(500_000)}\n${"y".repeat(10_000)}`);
    const row = page.getByRole("row", { name: /bursts.* [1-9][\d.]* KiB\/s/ });
    await row.waitFor();
    for (let reports = 0; reports < 3; reports++) await page.waitForResponse("**/api/load*");
    assert.equal(await row.count(), 1);
    await user.open("#transactions");
    await page.getByRole("row", { name: /slow Ongoing [\d.]+ s work-0/ }).waitFor();
    await user.open("#topic?name=work&tab=connections&q=bursts");
    await user.sees("bursts");
    await user.checkAccessibility();
    await user.open("#topic?name=work&filter=xxx");
    await user.click("Export");
    await user.dialog.getByLabel("Include aborted and open").check();
    const download = page.waitForEvent("download");
    await user.click("Export", user.dialog);
    const text = readFileSync(await (await download).path(), "utf8");
    assert.equal(parseLines(text)[0].transaction, "open");
    await user.open("#topic?name=work&tab=connections&q=bursts");
    await user.change("Close", {}, "Close");
    await user.sees("Closed the connection from");
  } finally {
    producer.kill("SIGKILL");
  }
}

async function stores(user, page) {
  const tiered = "--config remote.storage.enable=true --config local.retention.ms=1";
  create("history", numbered(300), `--partitions 1 ${tiered}`);
  await user.open("#tiering");
  await page.getByRole("row", { name: /history Tiered 0 B 0 B [1-9]/ }).waitFor();
  await user.open("#topic?name=history");
  await user.sees("50 records shown · 250 more to read");
  assert.equal(parseLines((await user.exportRecords({}))[1]).length, 300);
  const store = process.env.STORE;
  renameSync(store, `${store}.away`);
  writeFileSync(store, "");
  await user.open("#tiering");
  await page.getByRole("row", { name: /history Failing/ }).waitFor({ timeout: 90_000 });
  await user.open("#overview");
  await user.sees("The tiered data of topic history cannot be read.");
  await user.sees("Unhealthy");
}

async function mirrors(user, page) {
  const { SOURCE, SOURCE_PID } = process.env;
  ringlane(`topic create copied --bootstrap ${SOURCE}`);
  ringlane(`mirror create dr --source ${SOURCE}`);
  await user.open("#mirrors");
  await page.getByRole("row", { name: "copied dr Mirroring" }).waitFor();
  process.kill(Number(SOURCE_PID), "SIGKILL");
  await page.getByRole("row", { name: /^dr Failing/ }).waitFor({ timeout: 90_000 });
  await page.getByRole("row", { name: "copied dr Failing" }).waitFor();
}

const all = {
  settings,
  deleting,
  cancelling,
  producing,
  searching,
  subjects,
  groups,
  clients,
  stores,
  mirrors,
};
run(all[process.argv[2]]);
