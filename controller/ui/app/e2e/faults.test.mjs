// Tests the console while processes of the cluster are suspended or killed.
// scripts/ci/console-check.sh starts the cluster, and UI_CLUSTER is the path of its endpoints.json.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, describe, test } from "node:test";
import { base, open, until } from "./browser.mjs";

describe("a cluster", { skip: !process.env.UI_CLUSTER && "no UI_CLUSTER" }, () => {
  let ui, page, cluster;
  const of = (role) => cluster.processes.filter((p) => p.role === role);
  const row = (label, text) => page.locator(`table[aria-label=${label}] tbody tr`, { hasText: text }).first();
  const holders = async () => (await ui.api("GET", "/v1/tables/sales/segments")).segments.flatMap((s) => s.replicas.map((r) => r.instance));

  /** Runs f while a process is suspended. */
  async function frozen(p, f) {
    process.kill(p.pid, "SIGSTOP");
    try {
      await f();
    } finally {
      process.kill(p.pid, "SIGCONT");
    }
  }

  before(async () => {
    cluster = JSON.parse(readFileSync(process.env.UI_CLUSTER, "utf8"));
    ui = await open();
    page = ui.page;
    // The console must warn about a table that has only one replica.
    await ui.api("POST", "/cluster/configs", { data: { "alluvium.replication": "1" } });
  });
  after(() => ui?.close());

  test("a folder of a bucket becomes a table", async () => {
    const csv = "shop,amount,at\nnorth,5,2024-05-01T08:00:00Z\nsouth,7,2024-05-01T09:00:00Z\n";
    assert.ok((await fetch(`${cluster.s3}/alluvium/sales/one.csv`, { method: "PUT", body: csv })).ok);
    await page.goto(`${base}/ui/new-table`);
    await page.click("button:has-text('Amazon S3')");
    await page.getByLabel("S3 URI").fill("s3://alluvium/sales/");
    await page.click("button[type=submit]");
    await page.click("#create");
    await page.waitForSelector("[data-figure=rows] b:text-is('2')");
    for (let i = 0; i < 5; i++) { // load enough files to give every server a segment
      const file = { name: `more${i}.csv`, mimeType: "text/csv", buffer: Buffer.from(`${csv}west,${i},2024-05-01T10:00:00Z\n`) };
      await ui.api("POST", "/ingestFromFile?tableNameWithType=sales_OFFLINE", { multipart: { file } });
    }
  });

  test("a server is drained and put back to work, and a rebalance fills it", async () => {
    const { instance } = of("server")[0];
    assert.ok((await holders()).includes(instance));
    await page.goto(`${base}/ui/cluster/instances/${instance}`);
    await page.click("text=Drain…");
    await ui.dialog("p:has-text('can be drained safely')").waitFor();
    await ui.dialog("li:has-text('Queries on sales would fail')").waitFor();
    await ui.check("drain");
    await ui.agree("Drain");
    await row("jobs", "drain").locator(".state:text-is('done')").waitFor();
    assert.ok(!(await holders()).includes(instance));

    await ui.api("POST", "/cluster/configs", { data: { "alluvium.rebalance": "off" } });
    await page.goto(`${base}/ui/cluster/instances/${instance}`);
    await page.click("text=Undrain…");
    await ui.agree("Undrain");
    await page.goto(`${base}/ui/cluster/jobs`);
    await page.click("text=Rebalance table");
    await ui.dialog("button:has-text('Preview')").click();
    await ui.dialog("p:has-text('2 segments (')").waitFor();
    await ui.agree("Rebalance");
    await row("jobs", "rebalance").locator(".state:text-is('done')").waitFor();
    assert.ok((await holders()).includes(instance));
  });

  test("a task is paused, given up and tried again", async () => {
    const press = (text) => row("jobs", "MergeRollupTask").locator(`text=${text}`).click();
    const comes = (state) => row("jobs", "MergeRollupTask").locator(`.state:text-is('${state}')`).waitFor();
    await ui.api("POST", "/cluster/configs", { data: { "alluvium.merge.age": "1ms" } });
    const { OFFLINE } = await ui.api("GET", "/tables/sales");
    const MergeRollupTask = { "day.mergeType": "concat", "day.bucketTimePeriod": "1d", "day.bufferTimePeriod": "1d", schedule: "0 0 0 29 2 ?" };
    await ui.api("PUT", "/tables/sales", { data: { ...OFFLINE, task: { taskTypeConfigsMap: { MergeRollupTask } } } });
    await page.goto(`${base}/ui/cluster/jobs`);
    await frozen(of("minion")[0], async () => {
      await page.click("text=Run task…");
      await ui.dialog("select[name=type]").selectOption("MergeRollupTask");
      await ui.agree("Run");
      await press("Pause");
      await comes("paused");
      await ui.check("jobs");
      await press("Resume");
      await comes("running");
      await press("Cancel…");
      await ui.agree("Cancel job");
      await comes("cancelled");
    });
    await press("Retry…");
    await ui.agree("Run");
    await comes("done");
    assert.deepEqual(await ui.sql("SELECT count(*) FROM sales"), [[17]]);
  });

  test("tags make a tenant", async () => {
    await page.goto(`${base}/ui/cluster/instances/${of("broker")[1].instance}`);
    await page.click("text=Edit tags…");
    await ui.dialog("input[name=tags]").fill("DefaultTenant_BROKER, shop_BROKER");
    await ui.agree("Save");
    await page.click("nav.tabs >> text=Tenants");
    await row("tenants", "shop").waitFor();
  });

  test("a frozen server is not shown as alive", async () => {
    const server = of("server")[1];
    await page.goto(`${base}/`);
    await frozen(server, async () => {
      await page.waitForSelector(`[data-health=bad] li a:text-is("${server.instance}")`);
      assert.equal(await page.textContent("[data-figure=servers] b"), "2 of 3");
      await ui.check("overview-trouble");
    });
    await page.waitForSelector("[data-health=good]");
  });

  test("a change that meets the death of the leader is made, once", async () => {
    const { leader } = await ui.api("GET", "/v1/status");
    const follower = of("controller").find((p) => p.instance !== leader);
    await ui.visit(`http://${follower.addresses.http}/ui/security/users`); // the session is valid on the follower too
    await page.click("text=Add user");
    await ui.dialog("input[name=username]").fill("<script>ann");
    await ui.dialog("input[name=password]").fill("correct horse");
    const { pid } = of("controller").find((p) => p.instance === leader);
    process.kill(pid, "SIGSTOP"); // so that the request is in flight when the process dies
    await Promise.all([page.waitForRequest((r) => r.method() === "POST"), ui.dialog("button[type=submit]").click()]);
    process.kill(pid, "SIGKILL");
    await page.waitForSelector("dialog[open]", { state: "detached" });
    await row("users", "<script>ann").waitFor();
    await page.click("nav >> text=Overview");
    await until("the dead controller is missed", async () => (await page.textContent("[data-figure=controllers] b")) === "2 of 3");
  });

  test("what servers have reported of their usage outlives that leader", async () => {
    await page.click("nav >> text=Cluster");
    await page.click("nav.tabs >> text=Usage");
    await until("reads of the deep store are shown", async () => Number(await row("tables", "sales").locator("td").last().textContent()) > 0);
  });
});
