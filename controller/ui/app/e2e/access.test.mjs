// Tests the administration of roles, column masks and row policies.
import { after, before, test } from "node:test";
import { base, open } from "./browser.mjs";

let ui, page;
before(async () => {
  ui = await open();
  page = ui.page;
});
after(() => ui?.close());

const fill = async (values) => {
  for (const [name, value] of Object.entries(values)) await ui.dialog(`[name=${name}]`).fill(value);
};

test("a role is made, granted a table, given a mask and a policy, and taken away again", async () => {
  await ui.sql("CREATE TABLE guarded_notes (region text, note text)");
  await page.goto(`${base}/ui/security/roles`);
  await page.click("button:has-text('New role')");
  await fill({ roleName: "desk", attributes: "region=eu" });
  await ui.agree("Create");
  const role = page.locator("table[aria-label=roles] tr", { hasText: "region=eu" });
  await role.locator("button:has-text('Grant')").click();
  await fill({ name: "guarded_notes", columns: "note" });
  await ui.agree("Grant");
  await role.locator("text=SELECT (note) on table guarded_notes").waitFor();
  await ui.check("roles");

  await page.goto(`${base}/ui/security/policies`);
  for (const [button, values] of [["New column mask", { name: "hashed", column: "note" }], ["New row policy", { name: "regional", using: "region = user_attribute('region')" }]]) {
    await page.click(`button:has-text('${button}')`);
    await fill({ table: "guarded_notes", roles: "desk", ...values });
    await ui.agree("Create");
    await page.waitForSelector(`table[aria-label=policies] >> text=${values.name}`);
  }
  await ui.check("policies");
  await page.locator("table[aria-label=policies] tr", { hasText: "hashed" }).locator("button").click();
  await ui.agree("Drop");
  await page.waitForSelector("text=note AS HASH", { state: "detached" });

  await ui.sql("DROP TABLE guarded_notes");
  await page.goto(`${base}/ui/security/roles`);
  await role.locator("button:has-text('Drop')").click();
  await ui.agree("Drop");
  await role.waitFor({ state: "detached" });
});
